// Work can return a cache that has the promises of other lock calls. To wait under a lock for a call that needs that
// lock would never end, so a client knows the promises of its pending calls.

interface Call {
  readonly name: string;
  /** The locks that stay taken until this call has ended. */
  readonly delays: Set<string>;
}

const callOf = new WeakMap<object, Call>();

// The global Promise can be a library's, as with zone.js.
const NATIVE: Promise<unknown> = Object.getPrototypeOf((async () => {})());

// What then, catch and finally return cannot settle before the call does, so it counts as the call too.
const CALL_PROMISE = Object.create(NATIVE, {
  // biome-ignore lint/suspicious/noThenProperty: it is the prototype of promises
  then: {
    writable: true,
    value(this: Promise<unknown>, ...handlers: []): Promise<unknown> {
      return mark(NATIVE.then.apply(this, handlers), callOf.get(this));
    },
  },
});

function mark<T>(promise: Promise<T>, call: Call | undefined): Promise<T> {
  if (call) callOf.set(promise, call);
  return Object.getPrototypeOf(promise) === NATIVE ? Object.setPrototypeOf(promise, CALL_PROMISE) : promise;
}

/** One client's lock calls that have not ended. */
export class Calls {
  readonly #pending = new Set<Call>();

  /** Makes a call for this lock. */
  add<T>(name: string, body: () => Promise<T>): Promise<T> {
    const call: Call = { name, delays: new Set() };
    return mark(this.#run(call, body), call);
  }

  async #run<T>(call: Call, body: () => Promise<T>): Promise<T> {
    this.#pending.add(call);
    try {
      return await body();
    } finally {
      this.#pending.delete(call);
    }
  }

  /** Returns those of the promises that work under the held locks can wait for. It must then wait for them. */
  awaitable(promises: object[], held: string[]): object[] {
    let stuck: Set<string> | undefined;
    return promises.filter((promise) => {
      const call = callOf.get(promise);
      if (!call || !this.#pending.has(call)) return true;
      stuck ??= this.#stuckBehind(held);
      if (stuck.has(call.name)) return false;
      for (const name of held) call.delays.add(name);
      return true;
    });
  }

  // Returns the held locks, and those whose holders wait for one of them.
  #stuckBehind(held: string[]): Set<string> {
    const byName = Map.groupBy(this.#pending, (call) => call.name);
    const stuck = new Set(held);
    for (const name of stuck) {
      for (const call of byName.get(name) ?? []) for (const other of call.delays) stuck.add(other);
    }
    return stuck;
  }
}
