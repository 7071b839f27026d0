// Locks are not reentrant, so code that asks for a lock which it holds waits for ever. It looks the
// same as two tasks that take turns, except that the hold in its way does not end.
import type { Request } from './request.js';

const MAX_WARNED = 1000;
const holds = new Map<string, Set<Request>>();
const warned = new Set<string>();

/** What all clients of this process hold of one lock. */
export class OwnHolds {
  readonly #key: string;

  constructor(socket: string | undefined, name: string) {
    this.#key = `${socket}\n${name}`;
  }

  add(hold: Request): void {
    const same = holds.get(this.#key) ?? new Set();
    holds.set(this.#key, same.add(hold));
    void hold.gone.promise.then(() => same.delete(hold) && same.size === 0 && holds.delete(this.#key));
  }

  /** Returns the oldest hold, if the process has all permits. */
  inTheWay(permits = 1): Request | undefined {
    const same = holds.get(this.#key);
    const [oldest] = same && same.size >= permits ? same : [];
    return oldest?.isOver ? undefined : oldest;
  }

  /** Is true once for each lock, because tasks that take turns slowly are no mistake. */
  shouldWarn(): boolean {
    if (warned.has(this.#key)) return false;
    if (warned.size >= MAX_WARNED) warned.clear();
    warned.add(this.#key);
    return true;
  }
}
