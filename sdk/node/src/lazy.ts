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

/** Waits for the promises in an array, and refuses a result that runs only when somebody consumes it. */
export async function finish<T>(lock: string, result: T, warnings: Warnings): Promise<Outcome<T>> {
  const { promises, lazy } = search(result);
  const failures: unknown[] = [];
  const replacements = new Map<unknown, () => unknown>();
  if (promises.size > 0) {
    const slow = `lock "${lock}": the work has returned promises that are still pending after ${OVERDUE_MS / 1000} s`;
    const timer = setTimeout(() => warnings.emit('pending', `${slow}. The call waits for them`), OVERDUE_MS).unref();
    const settle = async (promise: unknown) => {
      try {
        const value = await promise;
        // A query builder would run again for each await.
        if (!types.isPromise(promise)) replacements.set(promise, () => Promise.resolve(value));
      } catch (error) {
        failures.push(error);
        // This wait has handled the rejection. With a new promise, Node.js reports it if the caller does not look.
        replacements.set(promise, () => Promise.reject(error));
      }
    };
    await Promise.all([...promises].map(settle));
    clearTimeout(timer);
  }
  if (lazy) {
    const what = `the work has returned ${lazy}, which would run without the lock`;
    const advice = 'Consume it inside the work. If it needs no lock, return it inside an object';
    throw new TypeError(`lock "${lock}": ${what}. ${advice}`, failures.length > 0 ? { cause: failures[0] } : {});
  }
  return { failures, take: () => (replacements.size > 0 ? (replace(result, replacements, new Map()) as T) : result) };
}

// Looks at the result and, if that is an array, at its elements and those of its arrays.
function search(result: unknown): { promises: Set<unknown>; lazy?: string } {
  const promises = new Set<unknown>();
  const arrays = new Set<unknown[]>([[result]]);
  let lazy: string | undefined;
  for (const array of arrays) {
    for (const value of Object.values(array)) {
      if (!canInspect(value)) continue;
      try {
        if (Array.isArray(value)) arrays.add(value);
        else if ('then' in value && typeof value.then === 'function') promises.add(value);
        else lazy ??= describeLazy(value);
      } catch {
        // The value inherits from a proxy that refuses unknown properties.
      }
    }
  }
  return { promises, lazy };
}

// Any question to a proxy would run the application's code.
function canInspect(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !types.isProxy(value);
}

// Copies the arrays, because the application may keep them, or have frozen them.
function replace(value: unknown, replacements: Map<unknown, () => unknown>, copies: Map<unknown, unknown>): unknown {
  if (copies.has(value)) return copies.get(value);
  if (!(canInspect(value) && Array.isArray(value))) return replacements.get(value)?.() ?? value;
  const copy = value.slice();
  copies.set(value, copy);
  value.forEach((element, i) => {
    copy[i] = replace(element, replacements, copies);
  });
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
