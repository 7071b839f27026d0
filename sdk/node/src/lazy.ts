// Keeps what the work has returned from running after the unlock: see docs/work.md.
import { types } from 'node:util';
import { clearTimeout, OVERDUE_MS, setTimeout } from './wait.js';
import type { Warnings } from './warnings.js';

/** The result of work that has ended. */
export interface Outcome<T> {
  /** Why promises in the result were rejected. Whoever does not pass the result on must report this. */
  failures: unknown[];
  /** Returns the result. Call it only when its receiver can handle its rejections at once. */
  take(): T;
}

/** How a promise has ended. */
type Settled = { value: unknown } | { error: unknown };

/** Waits for the promises in a collection, and refuses a result that runs only when somebody consumes it. */
export async function finish<T>(lock: string, result: T, warnings: Warnings): Promise<Outcome<T>> {
  const seen = new Set<unknown>();
  const settled = new Map<unknown, Settled>();
  const failures: unknown[] = [];
  let lazy: string | undefined;
  const begin = (value: unknown) => {
    const found = search(value, seen);
    lazy ??= found.lazy;
    return found.promises.map(settle);
  };
  const settle = async (promise: unknown): Promise<void> => {
    try {
      const value = await promise;
      settled.set(promise, { value });
      await Promise.all(begin(value));
    } catch (error) {
      settled.set(promise, { error });
      failures.push(error);
    }
  };
  const waits = begin(result);
  if (waits.length > 0) {
    const slow = `lock "${lock}": the work has returned promises that are still pending after ${OVERDUE_MS / 1000} s`;
    const timer = setTimeout(() => warnings.emit('pending', `${slow}. The call waits for them`), OVERDUE_MS).unref();
    await Promise.all(waits);
    clearTimeout(timer);
  }
  if (lazy) {
    const what = `the work has returned ${lazy}, which would run without the lock`;
    const advice = 'Consume it inside the work. If it needs no lock, return it inside an object';
    throw new TypeError(`lock "${lock}": ${what}. ${advice}`, failures.length > 0 ? { cause: failures[0] } : {});
  }
  // This wait has handled each rejection. With a new promise, Node.js reports it if the caller does not look.
  // A query builder needs one too, because it would run again for each await.
  const needsNewPromises = failures.length > 0 || ![...settled.keys()].every(types.isPromise);
  return { failures, take: () => (needsNewPromises ? (replace(result, settled, new Map()) as T) : result) };
}

// Looks at the result and into its collections. It skips the promises and collections in seen, and adds the others.
function search(result: unknown, seen: Set<unknown>): { promises: unknown[]; lazy?: string } {
  const promises: unknown[] = [];
  const groups: unknown[][] = [[result]];
  let lazy: string | undefined;
  for (const group of groups) {
    for (const value of group) {
      if (!canInspect(value) || seen.has(value)) continue;
      try {
        if (isCollection(value)) {
          seen.add(value);
          groups.push(Array.isArray(value) ? Object.values(value) : [...value.values()]);
        } else if ('then' in value && typeof value.then === 'function') {
          seen.add(value);
          promises.push(value);
        } else lazy ??= describeLazy(value);
      } catch {
        // The value inherits from a proxy that refuses unknown properties.
      }
    }
  }
  return { promises, lazy };
}

// A subclass of Set or Map, such as a cache, could not be copied.
function isCollection(value: object): value is unknown[] | Set<unknown> | Map<unknown, unknown> {
  const prototype = Object.getPrototypeOf(value);
  return Array.isArray(value) || prototype === Set.prototype || prototype === Map.prototype;
}

// Any question to a proxy would run the application's code.
function canInspect(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !types.isProxy(value);
}

// Gives the result new promises. It copies the collections, because the application may keep them, or have frozen them.
function replace(value: unknown, settled: Map<unknown, Settled>, copies: Map<unknown, unknown>): unknown {
  if (copies.has(value)) return copies.get(value);
  const inner = (element: unknown) => replace(element, settled, copies);
  const remember = <C>(copy: C): C => {
    copies.set(value, copy);
    return copy;
  };
  const end = settled.get(value);
  if (end && 'error' in end) return remember(Promise.reject(end.error));
  if (end) {
    const isFine = types.isPromise(value) && !(canInspect(end.value) && isCollection(end.value));
    return isFine ? value : remember(Promise.resolve(end.value).then(inner));
  }
  if (!(canInspect(value) && isCollection(value))) return value;
  if (Array.isArray(value)) {
    const copy = remember(value.slice());
    value.forEach((element, i) => {
      copy[i] = inner(element);
    });
    return copy;
  }
  if (value instanceof Set) {
    const copy = remember(new Set());
    for (const element of value) copy.add(inner(element));
    return copy;
  }
  const copy = remember(new Map());
  for (const [key, element] of value) copy.set(key, inner(element));
  return copy;
}

function describeLazy(value: object): string | undefined {
  if ('subscribe' in value && isColdObservable(value)) return 'an Observable';
  if (!('next' in value) || 'pipe' in value) return undefined; // a stream can have next too
  // The methods also tell a generator that a compiler has turned into a plain object.
  if ('throw' in value && 'return' in value) return 'a generator';
  if (Symbol.asyncIterator in value) return 'an async iterator';
  return Object(value)[Symbol.toStringTag] === 'Iterator Helper' ? 'a lazy iterator' : undefined;
}

function isColdObservable(value: object): boolean {
  // Libraries mark an Observable with Symbol.observable if a polyfill has defined that, and otherwise with the string.
  const { observable = '@@observable' } = Symbol as { observable?: symbol };
  if (!(observable in value || '@@observable' in value)) return false;
  if (!('forEach' in value || 'map' in value)) return false; // a store, as in Redux
  // To subscribe to a Subject or its asObservable() starts nothing. But what its pipe() returns has next too.
  const { operator, source } = value as { operator?: unknown; source?: unknown };
  if (operator) return true;
  return !('next' in value || (canInspect(source) && 'next' in source && !isColdObservable(source)));
}
