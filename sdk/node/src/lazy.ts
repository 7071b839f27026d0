// Recognizes results whose code may run after the unlock, because it waits for a consumer or is not awaited.
import { types } from 'node:util';

/** If the work's result is lazy, returns what it is and how to finish it. It never throws, and calls no getter. */
export function describeLazy(result: unknown): { what: string; cure: string } | undefined {
  try {
    // Any question to a proxy would run the application's code.
    if (typeof result !== 'object' || result === null || types.isProxy(result)) return undefined;
    // This is what items.map(async ...) returns.
    if (Array.isArray(result) && types.isPromise(Object.getOwnPropertyDescriptor(result, 0)?.value)) {
      return { what: 'an array of promises', cure: 'Await them all inside the work' };
    }
    if (types.isGeneratorObject(result) || ('next' in result && Symbol.asyncIterator in result)) {
      return { what: 'a generator', cure: 'Loop over it inside the work' };
    }
    if ('subscribe' in result && observableKeys().some((key) => key in result)) {
      return { what: 'an Observable', cure: "Await its end inside the work, as with RxJS's lastValueFrom" };
    }
  } catch {
    // The result inherits from a proxy that refuses unknown properties.
  }
  return undefined;
}

// Libraries mark an Observable with Symbol.observable if a polyfill has defined that, and otherwise with the string.
function observableKeys(): PropertyKey[] {
  const { observable } = Symbol as { observable?: symbol };
  return observable ? [observable, '@@observable'] : ['@@observable'];
}
