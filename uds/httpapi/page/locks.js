// Shows the locks and their changes, as they happen.

import { $, make, write, short, clock, listen } from './dom.js';
import { ask, askQueues } from './ask.js';
import { Holds, who, withProcess } from './holds.js';

const rowHeight = 34; // the least, as in agent.css
const margin = 4 * rowHeight; // how far rows are drawn above and below the view
const drawEvery = 250; // milliseconds
const eventsMax = 30;
const limitMax = 1000; // locks in one answer, as in reads.go
let opened; // when the page began to read changes

const holds = new Holds();
let found = [];
let due = false;

function drawSoon() {
  if (due) return;
  due = true;
  setTimeout(() => requestAnimationFrame(draw), drawEvery);
}

const sought = () => $('search').value.trim().toLowerCase();

let lookedUp = false; // the search has the users and the waiters

// Reads what a search needs and the changes do not tell: the users of holders, and the waiters.
export async function lookUp() {
  if (!sought()) {
    holds.queues.clear();
    lookedUp = false;
    return;
  }
  holds.queues = await askQueues();
  drawSoon(); // the users can take much longer
  await askUsers();
  lookedUp = Boolean(sought());
  drawSoon();
}

// Changes do not name the user of a hold without a session.
const lacksUser = (hold) => !hold.agent && !hold.user && !hold.kept && !hold.searched;

// Reads only those parts of the list that begin with a hold whose user is unknown, and each hold only
// once: the list may not have it. So a search that stays open does not read all locks again and again.
async function askUsers() {
  const all = holds.find('');
  const lacking = all.filter(lacksUser);
  const limit = Math.min(lacking.length, limitMax);
  let page = null;
  for (const hold of lacking) {
    if (!page || (page.next && hold.key > page.next)) {
      if (!sought()) return;
      const before = all.findLast((other) => other.key < hold.key);
      page = await ask(`locks?${new URLSearchParams({ limit, ...(before && { after: before.key }) })}`);
      for (const lock of page.locks) {
        for (const holder of lock.holders ?? [lock]) holds.describe(lock.key, holder, null);
      }
    }
    hold.searched = true;
  }
}

function draw() {
  due = false;
  found = holds.find(sought());
  $('locks').setAttribute('aria-rowcount', found.length + 1);
  write($('locks-title'), `Locks that are held${holds.current ? `: ${holds.locks.size.toLocaleString('en')}` : ''}`);
  const searching = sought() && !lookedUp;
  $('none').hidden = !holds.current || (found.length > 0 && !searching);
  write($('none'), searching ? 'Looking for users and waiters…' : sought() ? 'No held lock matches.' : 'Nobody holds a lock.');
  drawRows();
  drawEvents();
}

// Long names wrap, so a row's height is known only after it has been drawn.
const heightOf = (hold) => hold.height ?? rowHeight;
const heightOfAll = (some) => some.reduce((sum, hold) => sum + heightOf(hold), 0);

// Draws only the rows that are in view. Padding takes the place of the others.
function drawRows() {
  const view = $('locks');
  const rows = $('rows');
  const { scrollTop } = view;
  const atEnd = scrollTop > 0 && scrollTop + view.clientHeight >= view.scrollHeight - 1;
  const count = Math.ceil((innerHeight + 2 * margin) / rowHeight);
  let first = 0;
  let above = 0;
  while (first < found.length - count && above + heightOf(found[first]) < scrollTop - margin) above += heightOf(found[first++]);
  const shown = found.slice(first, first + count);
  while (rows.children.length > shown.length) rows.lastChild.remove();
  while (rows.children.length < shown.length) rows.append(makeRow());
  for (const [i, hold] of shown.entries()) fillRow(rows.children[i], hold, first + i);
  rows.style.padding = `${above}px 0 ${heightOfAll(found.slice(first + count))}px`;
  for (const [i, hold] of shown.entries()) hold.height = rows.children[i].getBoundingClientRect().height;
  if (atEnd) view.scrollTop = view.scrollHeight;
  askSince(first, first + count);
}

// Fetches when and by which user and program the visible locks were acquired, once scrolling has stopped.
let asking = 0;

function askSince(first, last) {
  clearTimeout(asking);
  const unknown = found.slice(first, last).filter((hold) => !hold.asked);
  if (!unknown.length) return;
  asking = setTimeout(async () => {
    for (const hold of unknown) hold.asked = true;
    const before = holds.find('').findLast((other) => other.key < unknown[0].key);
    const answer = await fetch(`locks?people=true${before ? `&after=${encodeURIComponent(before.key)}` : ''}`).catch(() => null);
    if (!answer?.ok) return;
    const page = await answer.json();
    for (const hold of unknown) hold.asked = !page.next || hold.key <= page.next; // the results of a search can be pages apart
    unknown[0].asked = true;
    for (const lock of page.locks) {
      for (const holder of lock.holders ?? []) {
        holds.describe(lock.key, holder, holder.held_for ? new Date(Date.now() - 1000 * parseFloat(holder.held_for)) : null);
      }
    }
    drawRows();
  }, drawEvery);
}

function makeRow() {
  const row = make('div', 'row');
  row.setAttribute('role', 'row');
  for (const name of ['lock', 'holder', '', 'since']) {
    const cell = make('span', name);
    cell.setAttribute('role', 'cell');
    row.append(cell);
  }
  row.children[2].append(make('span', 'token small'));
  return row;
}

function fillRow(row, hold, i) {
  const [lock, holder, token, since] = row.children;
  row.setAttribute('aria-rowindex', i + 2);
  write(lock, hold.key);
  const [waiter, ...others] = holds.waiters(hold.key, sought());
  const waits = waiter ? `\nwaiting: ${withProcess(waiter)}${others.length ? `, and ${others.length} more` : ''}` : '';
  write(holder, (hold.kept ? 'nobody; it is kept for its minimum time' : withProcess(hold)) + waits);
  write(token.firstChild, short(hold.version));
  token.title = `token ${hold.version}`;
  write(since, hold.since ? dayOrTime(hold.since) : `before ${clock(opened).slice(0, 5)}`);
}

const day = (date) => date.toLocaleDateString([], { day: 'numeric', month: 'short' });

export function dayOrTime(date) {
  const recent = Date.now() - date < 20 * 3600 * 1000;
  return recent ? clock(date) : day(date);
}

// Why a hold has ended. None says that the lock is free, because others may still hold it.
const ended = {
  RELEASED: 'released it',
  SESSION_ENDED: 'left it, as its session ended',
  EXPIRED: 'lost it, as its lease expired',
  REVOKED: 'lost it, as it was revoked',
  LOST: 'lost it',
};

const told = {
  taken: (c) => `${c.key}: ${who(c)} has it`,
  freed: (c) => `${c.key}: ${c.kept ? `the minimum time of ${who(c)} is over` : `${who(c)} ${ended[c.reason] ?? 'no longer has it'}`}`,
  kept: (c) => `${c.key}: ${who(c)} has left, and it is kept for its minimum time`,
  converted: (c) => `${c.key}: ${c.shared ? 'shared now' : 'held by one now'}`,
  described: (c) => `${c.key}: has new metadata`,
  asked: (c) => `${c.key}: ${who(c)} is asked to give it up`,
  revoked: (c) => `${c.key}: ${who(c)} has to give it up`,
};

let news = []; // changes that are not drawn yet, the oldest first
let live = []; // the first changes after the last "current"
let reach = null; // the list has all changes after this time, unless it is full

// Replaces the list with the history up to an event, and what has happened since. Without a history,
// the list stays as it is.
async function askHistory(id) {
  live = [];
  const later = live;
  reach = null;
  const past = await fetch(`page/history?up_to=${id}`).then((answer) => answer.json()).catch(() => null);
  if (!past?.changes || later !== live || later.length >= eventsMax) return;
  news = [...past.changes.reverse().map((change) => ({ change, now: new Date(change.time) })), ...later];
  reach = new Date(past.since);
  $('events').replaceChildren();
  drawEvents();
}

function reachText(shown) {
  if (!reach) return shown ? '' : 'Nothing since this page was opened.';
  if (shown === eventsMax) return 'For more, run raftlock history.';
  return `Nothing ${shown ? 'else ' : ''}since ${day(reach)}, ${clock(reach)}. What happened before is not known.`;
}

function drawEvents() {
  const all = news.slice(-eventsMax).map(({ change, now }) => {
    const e = make('li');
    e.append(make('time', '', dayOrTime(now)), make('span', '', told[change.what]?.(change) ?? `${change.key}: ${change.what}`));
    return e;
  });
  news = [];
  $('events').prepend(...all.reverse());
  while ($('events').children.length > eventsMax) $('events').lastChild.remove();
  write($('reach'), reachText($('events').children.length));
}

export function watchLocks() {
  $('search').oninput = draw;
  $('locks').onscroll = drawRows;
  $('locks').onkeydown = (event) => {
    if (event.key !== 'End') return;
    event.preventDefault(); // a smooth scroll would stop short, because rows grow as they are drawn
    $('locks').scrollTop = $('locks').scrollHeight;
  };
  window.onresize = drawRows;
  listen('events', {
    begins: () => holds.apply({ what: 'missed' }),
    resumes: () => holds.current,
    receives(change, id) {
      const now = new Date();
      if (!holds.current) opened = now;
      change.kept = holds.isKept(change); // as in the history
      if (holds.apply(change, now)) {
        news.push({ change, now });
        if (live.length < eventsMax) live.push({ change, now });
      }
      if (change.what === 'current') askHistory(id);
      if (holds.current) drawSoon(); // do not redraw during the initial list, which can be long
    },
  });
}
