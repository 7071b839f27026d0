// Reads from the agent.

// The agent has not answered at all, or something else has answered in its place.
export class Silence extends Error {}

// patience is in milliseconds. The agent itself gives up a read of locks after 10 s.
export async function ask(path, patience = 15000) {
  const body = await fetch(path, { signal: AbortSignal.timeout(patience) }).then((answer) => answer.json()).catch(() => null);
  if (!body) throw new Silence('This agent does not answer.');
  if (body.error) throw new Error(body.error.message.replace(/^./, (first) => first.toUpperCase()));
  return body;
}

// Yields the locks of all pages of a list.
async function* list(query) {
  let after = {};
  while (after) {
    const { locks, next } = await ask(`locks?${new URLSearchParams({ ...query, ...after })}`);
    yield* locks;
    after = next && { after: next };
  }
}

// Returns the waiters of all locks, by the name of the lock.
export async function askQueues() {
  const queues = new Map();
  for await (const lock of list({ contested: true, people: true })) {
    const queue = lock.queue ?? [];
    // A list has only the front of a long queue. The lock may be free by the time that it is read.
    const whole = lock.waiters > queue.length && (await ask(`locks/${encodeURIComponent(lock.key)}?people=true`).catch(() => null));
    queues.set(lock.key, whole?.lock?.queue ?? queue);
  }
  return queues;
}
