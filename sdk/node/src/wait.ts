import timers from 'node:timers';

/** How long to wait for an answer that needs no queue. An election takes less. */
export const PATIENCE_MS = 5000;
/** Work that takes this long to stop or to settle gets a warning. */
export const OVERDUE_MS = 10_000;

// The agent runs on real time, so the fake timers of an application's tests must not replace these.
export const { setTimeout, clearTimeout, setInterval, setImmediate } = timers;

/** Reports whether the promise resolved in time. By default it keeps the process alive meanwhile. */
export function within(ms: number, promise: Promise<unknown>, keepsAlive = true): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms, false);
    if (!keepsAlive) timer.unref();
    void promise.then(() => {
      clearTimeout(timer);
      resolve(true);
    });
  });
}

/** Waits for this long, or until one of the signals aborts. */
export async function pause(ms: number, ...signals: Signal[]): Promise<void> {
  const aborted = Promise.withResolvers();
  const forget = onAbort(signals, aborted.resolve);
  await within(ms, aborted.promise);
  forget();
}

/** Keeps the process alive until the promise settles. */
export async function keepAlive<T>(promise: T): Promise<Awaited<T>> {
  const timer = setInterval(() => {}, PATIENCE_MS);
  try {
    return await promise;
  } finally {
    clearTimeout(timer);
  }
}

export type Signal = AbortSignal | null | undefined;
type Action = (reason: unknown) => void;
const actions = new WeakMap<AbortSignal, Set<Action>>();

function runActions(this: AbortSignal): void {
  for (const action of actions.get(this) ?? []) action(this.reason);
}

/**
 * Calls the action when one of the signals aborts, or has aborted, and returns a function that undoes
 * this. All calls share one listener for each signal, because Node.js warns of more than ten.
 */
export function onAbort(signals: Signal[], action: Action): () => void {
  const given = signals.filter((signal) => !!signal);
  for (const signal of given) {
    if (!actions.get(signal)?.size) signal.addEventListener('abort', runActions);
    actions.set(signal, (actions.get(signal) ?? new Set()).add(action));
    if (signal.aborted) action(signal.reason);
  }
  return () => {
    for (const signal of given) {
      actions.get(signal)?.delete(action);
      if (!actions.get(signal)?.size) signal.removeEventListener('abort', runActions);
    }
  };
}
