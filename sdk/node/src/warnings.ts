import { PATIENCE_MS, setTimeout } from './wait.js';

type Kind =
  | 'arguments'
  | 'dropped'
  | 'grace'
  | 'lead'
  | 'left'
  | 'lost'
  | 'overdue'
  | 'own hold'
  | 'pending'
  | 'rejected'
  | 'release'
  | 'revoked'
  | 'short'
  | 'trace'
  | 'unreleased'
  | 'waiting';

/** A shorter minimum time was meant as seconds. */
const PLAUSIBLE_MS = 100;

type HeldBack = { count: number; last: string };

const summary = ({ count, last }: HeldBack): string => (count > 1 ? `${last} (and ${count - 1} more like it)` : last);

/** One client's warnings. One cause can hit thousands of calls, so it prints one of a kind in 5 s, and counts the others. */
export class Warnings {
  readonly #heldBack = new Map<Kind, HeldBack>();
  #warnedOfUnit = false;

  emit(kind: Kind, message: string): void {
    const others = this.#heldBack.get(kind);
    if (others) {
      others.count++;
      others.last = message;
      return;
    }
    process.emitWarning(message, 'RaftLockWarning');
    const next = { count: 0, last: '' };
    this.#heldBack.set(kind, next);
    setTimeout(() => {
      this.#heldBack.delete(kind);
      if (next.count) this.emit(kind, summary(next));
    }, PATIENCE_MS).unref();
  }

  /** Prints what was held back, because the process may exit before the 5 s are over. */
  flush(): void {
    for (const others of this.#heldBack.values()) {
      if (others.count) process.emitWarning(summary(others), 'RaftLockWarning');
      others.count = 0;
    }
  }

  /** Warns once of a minimum time that is too short to have been meant. */
  checkMinimum(ms: number | undefined): void {
    if (!(ms && ms > 0 && ms < PLAUSIBLE_MS) || this.#warnedOfUnit) return;
    this.#warnedOfUnit = true;
    const advice = `Its unit is milliseconds: for ${ms} s, write ${Math.round(ms * 1000)}`;
    process.emitWarning(`holdAtLeastMs is only ${ms} ms. ${advice}`, 'RaftLockWarning');
  }

  /** For calls that release: to refuse one because of its arguments would keep a lock taken. */
  ignored(call: string, rest: unknown[]): void {
    if (rest.every((value) => value == null)) return;
    this.emit('arguments', `${call}() ignores its arguments: it takes no options or callback, and returns a promise`);
  }
}
