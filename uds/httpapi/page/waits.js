// Shows who waits for whom.

import { $, make, group, fill } from './dom.js';
import { askPage, askWhole, holdersOf, waitersOf, holderCount, unlisted } from './ask.js';
import { recall } from './events.js';
import { holds, same } from './holds.js';
import { sought, finds, addressOf } from './search.js';
import { who, withProcess, mode, metadataOf, listed, number, more } from './words.js';

const locksMax = 12;
const peopleMax = 5; // holders of a lock, and waiters; a search shows all

const processes = { silent: 'its process does not answer', unreachable: 'its host cannot be reached' };

// The locks with waiters, as they were last read. rest counts the unread ones that follow them, and
// next is set if even more follow. whole means that all were read, for a search.
let read = null;

export async function askWaits() {
  read = await (sought() ? askAll() : askFirst());
  drawWaits();
  const several = find(sought()).slice(0, locksMax).filter((lock) => holderCount(lock) > 1);
  if (await recall(several.flatMap((lock) => holds.of(lock.key)))) drawWaits();
}

async function askFirst() {
  const first = await askPage({ contested: true, people: true, limit: locksMax });
  const rest = first.next ? await askPage({ contested: true }, first.next) : { locks: [] };
  return { locks: first.locks, rest: rest.locks.length, next: rest.next };
}

async function askAll() {
  const locks = [];
  let page = {};
  do {
    page = await askPage({ contested: true, people: true }, page.next);
    for (const lock of page.locks) locks.push(unlisted(lock) ? await askWhole(lock) : lock);
  } while (page.next);
  return { locks, rest: 0, whole: true };
}

// Formats a duration for display: "75.2s" becomes "1 min".
function age(span, round = Math.floor) {
  const seconds = parseFloat(span);
  if (seconds < 60) return `${round(seconds)} s`;
  return seconds < 7200 ? `${round(seconds / 60)} min` : `${round(seconds / 3600)} h`;
}

// Describes a holder: how and how long it has held the lock, what it waits for, and its process's state.
function holderText(h, lock) {
  const rest = lock.kept && same(lock, h) && `at most ${age(lock.kept, Math.ceil)} more`;
  if (h.process === 'gone') return listed(`${withProcess(h)} has left, and it is kept for its minimum time`, rest, mode(h));
  const next = holds.of(h.waits_for).find((hold) => hold.owner === h.waits_for_owner) ?? { owner: h.waits_for_owner };
  const other = listed(`waits for ${h.waits_for}`, next.kept ? 'which is kept for its minimum time' : next.owner && `which ${who(next)} holds`);
  const waits = h.waits_for && (h.waits_for === lock.key ? 'another of its calls waits' : other);
  const revoked = (lock.revoked && same(lock, h)) || holds.about(lock.key, h).some((hold) => hold.revoked); // a list tells it of one holder only
  return listed(withProcess(h), mode({ ...h, shared: lock.shared }), h.held_for && `for ${age(h.held_for)}`, revoked && 'revoked', waits, processes[h.process]);
}

// Draws some of a lock's holders or waiters, and says how many more there are.
function drawPeople(lock, noun, people, count, textOf) {
  const all = people.slice(0, sought() ? Infinity : peopleMax).map((p) => make('span', noun, textOf(p, lock), p.session || p.owner));
  if (count <= all.length) return all;
  const rest = make(sought() ? 'span' : 'a', 'more', `and ${more(count - all.length, noun)}`, noun);
  rest.href = addressOf(lock.key);
  return [...all, rest];
}

function drawWait(lock) {
  const queue = group('div', 'queue', '',
    ...drawPeople(lock, 'holder', holdersOf(lock), holderCount(lock), holderText),
    ...drawPeople(lock, 'waiter', waitersOf(lock), lock.waiters, (w) => listed(withProcess(w), mode(w))),
  );
  const about = metadataOf(lock);
  return group('li', '', lock.key, make('div', 'lock', lock.key), queue, make('div', 'about', about && `Metadata${holderCount(lock) > 1 ? ` of ${withProcess(lock)}` : ''}: ${about}`));
}

// Returns the locks that a search finds. The one with exactly that name comes first, so it is always shown.
function find(text) {
  const people = (lock) => [...holdersOf(lock), ...waitersOf(lock)].flatMap((p) => [withProcess(p), p.agent, p.version]);
  const exact = (lock) => lock.key.trim().toLowerCase() === text.trim();
  return read.locks.filter((lock) => finds(text, lock.key, metadataOf(lock), ...people(lock))).sort((a, b) => exact(b) - exact(a));
}

// Says what the list leaves out, or why it is empty.
function remarks(found) {
  if (sought() && !read.whole) return ['Looking for waiters…'];
  const rest = Math.max(found - locksMax, 0) + read.rest;
  const unread = sought() ? read.locks.reduce((sum, lock) => sum + unlisted(lock), 0) : 0;
  return [
    (rest || read.next) && `And ${read.next ? 'over ' : ''}${more(rest, 'lock')}. Search for one, or run raftlock ls --contested.`,
    !found && !rest && !read.next && (sought() ? 'No lock with waiters matches.' : 'Nobody waits for a lock.'),
    unread && `The search leaves out ${number(unread)} holders and waiters: the agent lists only a lock's first 1,000 of each.`,
  ].filter(Boolean);
}

export function drawWaits() {
  if (!read) return;
  const found = find(sought());
  fill($('waits'), [...found.slice(0, locksMax).map(drawWait), ...remarks(found.length).map((text) => make('li', 'soft', text))]);
}
