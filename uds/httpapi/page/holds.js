// Keeps every hold of every lock, from the changes that /events sends.

import { finds } from './search.js';
import { withProcess, session, metadataOf } from './words.js';

// Identifies a hold by its session, or else its owner name, and by its permit: one process can hold
// several permits.
export const idOf = (hold) => `${hold.session || hold.owner} ${hold.permit ?? ''}`;

// Reports whether a change, or a holder in a list, is about this hold. The fencing token decides,
// except for shared holds, which all have the same token.
export const same = (hold, other) => hold.version === other.version && (!hold.shared || idOf(hold) === idOf(other));

export class Holds {
  constructor() {
    this.locks = new Map(); // name of the lock -> (id of the hold -> hold)
    this.current = false; // the initial list of held locks is complete
    this.lastId = null; // of the last event
  }

  apply(change, id) {
    this.lastId = id;
    switch (change.what) {
      case 'missed':
        this.locks = new Map();
        this.current = false;
        break;
      case 'current':
        this.current = true;
        break;
      case 'freed':
        this.free(change);
        break;
      default:
        this.hold(change);
    }
  }

  hold(change) {
    const id = idOf(change);
    let holds = this.locks.get(change.key);
    const alone = !change.shared && change.permit === undefined;
    if (!holds || (alone && !holds.has(id))) {
      holds = new Map();
      this.locks.set(change.key, holds);
    }
    const known = holds.get(id);
    holds.set(id, {
      ...change,
      user: known?.user,
      pid: change.pid ?? known?.pid,
      command: change.command ?? known?.command,
      since: known?.since,
      metadata: known?.metadata,
      times: known ? known.times + (change.what === 'taken') : 1, // one process can hold a shared lock several times
      kept: change.what === 'kept',
      revoked: change.what === 'revoked' || known?.revoked,
    });
  }

  free(change) {
    const holds = this.locks.get(change.key) ?? new Map();
    for (const [id, hold] of holds) if (same(hold, change) && --hold.times === 0) holds.delete(id);
    if (!holds.size) this.locks.delete(change.key);
  }

  of(key) {
    return [...(this.locks.get(key)?.values() ?? [])];
  }

  // Returns the holds of a lock that a change, or a holder in a list, is about.
  about(key, other) {
    return this.of(key).filter((hold) => same(hold, other));
  }

  // Records what a change in the history tells: when a hold began, or that it is revoked.
  recall(change, time) {
    for (const hold of this.about(change.key, change)) {
      if (change.what === 'taken') Object.assign(hold, { since: time, recalled: true, revoked: hold.what === 'revoked' }); // by a later change
      if (change.what === 'revoked') hold.revoked = true;
    }
  }

  // Records what a list tells about a holder. The history's time is more exact than its age, and stays.
  describe(key, { user, pid, command, held_for: age, revoked, metadata, ...holder }) {
    for (const hold of this.about(key, holder)) {
      Object.assign(hold, { user, pid: pid ?? hold.pid, command: command ?? hold.command, metadata: metadata ?? hold.metadata });
      hold.since ??= age && new Date(Date.now() - 1000 * parseFloat(age));
      hold.revoked ||= revoked;
    }
  }

  // Returns the holds whose lock, holder, agent, token or metadata contain the text, sorted by lock.
  find(text) {
    const all = [...this.locks.keys()].sort().flatMap((name) => this.of(name));
    return text ? all.filter((hold) => finds(text, hold.key, withProcess(hold), session(hold) || '', hold.agent, hold.version, metadataOf(hold))) : all;
  }
}

export const holds = new Holds();
