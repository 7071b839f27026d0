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

// Reads the page of a list that comes after a lock, or else its first page.
export const askPage = (query, after) => ask(`locks?${new URLSearchParams({ ...query, ...(after && { after }) })}`);

export const holdersOf = (lock) => lock.holders ?? [lock];
export const waitersOf = (lock) => lock.queue ?? [];
export const holderCount = (lock) => lock.holder_count ?? 1;

// Returns how many holders and waiters of a lock the agent has not listed.
export const unlisted = (lock) => holderCount(lock) - holdersOf(lock).length + lock.waiters - waitersOf(lock).length;

// Reads a lock of a list again, with up to 1000 holders and waiters. A list has only 10 of each.
export const askWhole = async (lock) => (await ask(`page/lock?${new URLSearchParams({ key: lock.key })}`)).lock ?? lock;
