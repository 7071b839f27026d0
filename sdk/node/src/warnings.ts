import { describeLazy } from './lazy.js';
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
  | 'release'
  | 'revoked'
  | 'short'
  | 'trace'
  | 'waiting';

/** A shorter minimum time or grace was meant as seconds. */
const PLAUSIBLE_MS = 100;

type HeldBack = { count: number; last: string };

const summary = ({ count, last }: HeldBack): string => (count > 1 ? `${last} (and ${count - 1} more like it)` : last);

/** One client's warnings. One cause can hit thousands of calls, so it prints one of a kind in 5 s, and counts the others. */
export class Warnings {
  readonly #heldBack = new Map<Kind, HeldBack>();
  readonly #wrongUnits = new Set<string>();
  #warnedOfLazy = false;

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

  /** Warns once for each option of a time that is too short to have been meant. */
  checkUnit(option: string, ms: number | undefined): void {
    if (!(ms && ms > 0 && ms < PLAUSIBLE_MS) || this.#wrongUnits.has(option)) return;
    this.#wrongUnits.add(option);
    const advice = `Its unit is milliseconds: for ${ms} s, write ${Math.round(ms * 1000)}`;
    process.emitWarning(`${option} is only ${ms} ms. ${advice}`, 'RaftLockWarning');
  }

  /** Warns of a result that runs only after the unlock. It may as well be harmless, so this warns only once. */
  checkResult(lock: string, result: unknown): void {
    const lazy = !this.#warnedOfLazy && describeLazy(result);
    if (!lazy) return;
    this.#warnedOfLazy = true;
    const risk = 'if it does the work, that runs without the lock';
    process.emitWarning(`lock "${lock}": the work has returned ${lazy.what}; ${risk}. ${lazy.cure}`, 'RaftLockWarning');
  }

  /** For calls that release: to refuse one because of its arguments would keep a lock taken. */
  ignored(call: string, rest: unknown[]): void {
    if (rest.every((value) => value == null)) return;
    this.emit('arguments', `${call}() ignores its arguments: it takes no options or callback, and returns a promise`);
  }
}
