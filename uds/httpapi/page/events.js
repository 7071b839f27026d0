// Shows what has happened. It all comes from the history, because only that has the times of changes.

import { $, make, group, write, fill } from './dom.js';
import { ask } from './ask.js';
import { holds } from './holds.js';
import { who, mode, session, listed, when } from './words.js';

// Why a hold has ended. None says that the lock is free, because others may still hold it.
const ended = {
  RELEASED: 'released it',
  SESSION_ENDED: 'left it, as its session ended',
  EXPIRED: 'lost it, as its lease expired',
  REVOKED: 'lost it, as it was revoked',
  LOST: 'lost it',
};

const told = {
  taken: (c) => `${who(c)} has it`,
  freed: (c) => (c.kept ? `the minimum time of ${who(c)} is over` : `${who(c)} ${ended[c.reason] ?? 'no longer has it'}`),
  kept: (c) => `${who(c)} has left, and it is kept for its minimum time`,
  converted: (c) => `${who(c)} has converted it to ${c.shared ? 'shared' : 'exclusive'}`,
  described: (c) => `${who(c)} has changed its metadata`,
  asked: (c) => `${who(c)} is asked to give it up`,
  revoked: (c) => `${who(c)} has to give it up`,
};

const timeOf = (change) => change.time && new Date(change.time);

function drawEvent(c) {
  const how = listed(mode(c), session(c));
  const text = `${c.key}: ${told[c.what]?.(c) ?? c.what}${how && ` (${how})`}`;
  return group('li', '', JSON.stringify(c), make('time', '', when(timeOf(c))), make('span', '', text));
}

// Reads the history of all locks or of one, and tells the holds what it says about them.
async function askHistory(query) {
  const answer = await ask(`page/history?${new URLSearchParams({ up_to: holds.lastId, ...query })}`);
  for (const change of answer.changes.toReversed()) holds.recall(change, timeOf(change));
  return answer;
}

// A list has no age for a shared hold, and says only of a lock's first holder whether it is revoked.
// So this reads the history of such locks, once for each hold. It returns whether it has read any.
export async function recall(some) {
  const lacking = holds.current ? some.filter((hold) => !hold.recalled && (mode(hold) || !hold.since)) : [];
  for (const lock of new Set(lacking.map((hold) => hold.key))) await askHistory({ lock });
  for (const hold of lacking) hold.recalled = true;
  return lacking.length > 0;
}

let past = null; // the last answer
let upTo = null; // the id of its newest event

// Shows the changes up to the last one that the holds have applied, and gives the holds their times.
// It returns whether there were new ones.
export async function drawEvents() {
  const id = holds.lastId;
  const fresh = holds.current && id !== upTo;
  if (fresh) {
    past = await askHistory();
    upTo = id;
  }
  if (!past) return false;
  fill($('events'), past.changes.map(drawEvent)); // also without new ones: after midnight, their times need a day
  const nothing = `Nothing ${past.changes.length ? 'else ' : ''}since ${when(new Date(past.since))}. What happened before is not known.`;
  write($('reach'), past.full ? `These are the last ${past.changes.length} changes. For more, run raftlock history.` : nothing);
  return fresh;
}
