// Keeps what the work has returned from running after the unlock: see docs/work.md.
import { Readable } from 'node:stream';
import { types } from 'node:util';
import { clearTimeout, OVERDUE_MS, setTimeout } from './wait.js';
import type { Warnings } from './warnings.js';

/** The result of work that has ended. */
export interface Outcome<T> {
  result: T;
  /** Why promises in the result were rejected. The wait has handled them, so Node.js does not report them. */
  failures: unknown[];
}

/** Chooses the promises to wait for. */
type Filter = (promises: object[]) => object[];

const MAX_ROW = 32;
const COMMENTS = /\/\/.*|\/\*[\s\S]*?\*\//g;

/** Waits for the promises in a collection, and refuses a result that runs only when somebody consumes it. */
export async function finish<T>(lock: string, result: T, awaitable: Filter, warnings: Warnings): Promise<Outcome<T>> {
  const seen = new Set<unknown>();
  const awaited = new Map<unknown, Promise<unknown>>();
  const failures: unknown[] = [];
  let lazy: string | undefined;
  const begin = (value: unknown) => {
    const found = search(value, seen);
    lazy ??= found.lazy;
    return awaitable(found.promises).map(settle);
  };
  const settle = async (thenable: object): Promise<void> => {
    try {
      const promise = Promise.resolve(thenable);
      awaited.set(thenable, promise);
      await Promise.all(begin(await promise));
    } catch (error) {
      failures.push(error);
    }
  };
  const waits = begin(result);
  if (waits.length > 0) {
    const slow = `lock "${lock}": the work has returned promises that are still pending after ${OVERDUE_MS / 1000} s`;
    const advice = 'The call waits for them. If they need no lock, return them inside an object';
    const timer = setTimeout(() => warnings.emit('pending', `${slow}. ${advice}`), OVERDUE_MS).unref();
    await Promise.all(waits);
    clearTimeout(timer);
  }
  if (lazy) {
    const what = `the work has returned ${lazy}, which would run without the lock`;
    const advice = 'Consume it inside the work. If it needs no lock, return it inside an object';
    throw new TypeError(`lock "${lock}": ${what}. ${advice}`, failures.length > 0 ? { cause: failures[0] } : {});
  }
  // A query builder would run again for each await, so the caller gets a promise in its place.
  return {
    failures,
    result: awaited.keys().every(types.isPromise) ? result : (replace(result, awaited, new Map()) as T),
  };
}

// Looks at the result and into its collections. With seen, it finds each promise once, and ends at a cycle.
function search(result: unknown, seen: Set<unknown>): { promises: object[]; lazy?: string } {
  const promises: object[] = [];
  const groups: unknown[][] = [[result]];
  let lazy: string | undefined;
  for (const group of groups) {
    for (const value of group) {
      if (!canInspect(value)) continue;
      try {
        if (isRow(value)) {
          if (value.some((cell) => typeof cell === 'object' && cell)) groups.push(value);
        } else if (isCollection(value)) {
          if (!seen.has(value)) groups.push(Array.isArray(value) ? Object.values(value) : [...value.values()]);
          seen.add(value);
        } else if ('then' in value && typeof value.then === 'function') {
          if (!seen.has(value)) promises.push(value);
          seen.add(value);
        } else lazy ??= describeLazy(value);
      } catch {
        // The value inherits from a proxy that refuses unknown properties.
      }
    }
  }
  return { promises, lazy };
}

// A short array without collections costs less to read again than to remember.
function isRow(value: object): value is unknown[] {
  return (
    Array.isArray(value) && value.length <= MAX_ROW && !value.some((cell) => canInspect(cell) && isCollection(cell))
  );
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

// Gives the result real promises. It copies the collections, because the application may keep them, or have frozen them.
function replace(value: unknown, awaited: Map<unknown, Promise<unknown>>, copies: Map<unknown, unknown>): unknown {
  if (copies.has(value)) return copies.get(value);
  const inner = (element: unknown) => replace(element, awaited, copies);
  const remember = <C>(copy: C): C => {
    copies.set(value, copy);
    return copy;
  };
  const promise = awaited.get(value)?.then(inner);
  if (promise) {
    promise.catch(() => {}); // it is among the failures
    return remember(promise);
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
  if ('pipe' in value) return pullsFromCode(value) ? 'a stream over an iterator or a read function' : undefined;
  if (!('next' in value)) return hasOwnGenerator(value) ? 'a generator' : undefined;
  // The methods also tell a generator that a compiler has turned into a plain object.
  if ('throw' in value && 'return' in value) return 'a generator';
  if (Symbol.asyncIterator in value) return 'an async iterator';
  return Object(value)[Symbol.toStringTag] === 'Iterator Helper' ? 'a lazy iterator' : undefined;
}

function hasOwnGenerator(value: object): boolean {
  if (!(Symbol.asyncIterator in value)) return false;
  return types.isGeneratorFunction(Object.getOwnPropertyDescriptor(value, Symbol.asyncIterator)?.value);
}

// Files, sockets and responses have classes of their own. The other streams differ only in their read function.
function pullsFromCode(value: object): boolean {
  if (!(value instanceof Readable && Object.hasOwn(value, '_read') && value.readable)) return false;
  if ('unref' in value) return false; // Bun's pipes and responses have no class
  const readsLike = (sample: Readable) => String(value._read) === String(sample._read);
  if (Object.getPrototypeOf(value) !== Readable.prototype) return readsLike(Readable.from([])); // as from Duplex.from
  const isFedByPush = /\{\s*\}$/.test(String(value._read).replace(COMMENTS, ''));
  return !(isFedByPush || readsLike(Readable.from('')) || readsLike(Readable.fromWeb(new ReadableStream())));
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
