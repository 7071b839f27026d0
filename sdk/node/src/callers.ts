// Tells from which work a call comes. Every promise and timer that the work starts keeps its async context, which can
// be long after the work has returned. So that context has only symbols, and all clients share it.
import { AsyncLocalStorage } from 'node:async_hooks';

const context = new AsyncLocalStorage<symbol[]>();
const running = new Set<symbol>();

/** Returns the ids of the running work that the current call comes from. */
export function callers(): symbol[] {
  return context.getStore()?.filter((id) => running.has(id)) ?? [];
}

/** Calls the work. Its id is among the callers of all that it starts, until forgetCaller. */
export function callAs<T>(id: symbol, work: () => T): T {
  running.add(id);
  return context.run([...callers(), id], work);
}

export function forgetCaller(id: symbol): void {
  running.delete(id);
}
