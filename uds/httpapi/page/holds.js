// Keeps every hold of every lock, from the changes that /events sends.

// Identifies a hold by its session, or else its owner name, and by its permit: one process can hold
// several permits.
const idOf = (hold) => `${hold.session || hold.owner} ${hold.permit ?? ''}`;

// Reports whether a change, or a holder in a list, is about this hold. The fencing token decides,
// except for shared holds, which all have the same token.
const same = (hold, other) => hold.version === other.version && (!hold.shared || idOf(hold) === idOf(other));

// Names a holder and its agent, or its user if it has no session. A session's owner name already
// ends with "@agent".
export function who({ owner, agent, user }) {
  if (user && user !== owner) return `${owner} (${user})`;
  return agent && !owner.endsWith(`@${agent}`) ? `${owner} on ${agent}` : owner;
}

// Names a holder or a waiter, with its process and its program.
export const withProcess = (w) => who(w) + (w.pid ? `, pid ${w.pid}` : '') + (w.command ? ` (${w.command})` : '');

const has = (text, ...parts) => parts.join('\n').toLowerCase().includes(text);

export class Holds {
  constructor() {
    this.locks = new Map(); // name of the lock -> (id of the hold -> hold)
    this.queues = new Map(); // name of the lock -> its waiters; read only for a search
    this.current = false; // the initial list of held locks is complete
  }

  // Applies a change, and returns whether it is a live change, not part of the initial list.
  apply(change, now) {
    switch (change.what) {
      case 'missed':
        this.locks.clear();
        this.current = false;
        return false;
      case 'current':
        this.current = true;
        return false;
      case 'freed':
        this.free(change);
        break;
      default:
        this.hold(change, now);
    }
    return this.current;
  }

  hold(change, now) {
    const id = idOf(change);
    let holds = this.locks.get(change.key);
    const alone = !change.shared && change.permit === undefined;
    if (!holds || (alone && !holds.has(id))) {
      holds = new Map();
      this.locks.set(change.key, holds);
    }
    const known = holds.get(id);
    const taken = change.what === 'taken';
    holds.set(id, {
      ...change,
      user: known?.user,
      pid: known?.pid,
      command: known?.command,
      since: known ? known.since : taken && this.current ? now : null,
      times: known ? known.times + taken : 1, // one process can hold a shared lock several times
      kept: change.what === 'kept',
    });
  }

  free(change) {
    const holds = this.locks.get(change.key) ?? new Map();
    for (const [id, hold] of holds) if (same(hold, change) && --hold.times === 0) holds.delete(id);
    if (!holds.size) this.locks.delete(change.key);
  }

  // Reports whether a change is about a hold that is only kept for its minimum time.
  isKept(change) {
    return [...(this.locks.get(change.key)?.values() ?? [])].some((hold) => hold.kept && same(hold, change));
  }

  // Records the user and the process of a holder, and when it acquired a lock, unless that is known already.
  describe(key, holder, since) {
    for (const hold of this.locks.get(key)?.values() ?? []) {
      if (same(hold, holder)) Object.assign(hold, { user: holder.user, pid: holder.pid ?? hold.pid, command: holder.command, since: hold.since ?? since });
    }
  }

  // Returns the waiters of a lock that the text finds.
  waiters(name, text) {
    return text ? (this.queues.get(name) ?? []).filter((w) => has(text, withProcess(w), w.agent)) : [];
  }

  // Returns the holds whose lock, holder, agent or waiters contain the text, sorted by lock.
  find(text) {
    const out = [];
    for (const name of [...this.locks.keys()].sort()) {
      const all = !text || has(text, name) || this.waiters(name, text).length > 0;
      for (const hold of this.locks.get(name).values()) {
        if (all || has(text, who(hold), hold.agent)) out.push(hold);
      }
    }
    return out;
  }
}
