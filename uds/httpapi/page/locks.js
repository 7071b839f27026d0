// Shows the locks and their changes, as they happen.

import { $, make, write, short, clock, listen } from './dom.js';
import { Holds } from './holds.js';

const rowHeight = 34; // as in agent.css
const drawEvery = 250; // milliseconds
const eventsMax = 30;
let opened; // when the page began to read changes

const holds = new Holds();
let found = [];
let due = false;

function drawSoon() {
  if (due) return;
  due = true;
  setTimeout(() => requestAnimationFrame(draw), drawEvery);
}

function draw() {
  due = false;
  const text = $('search').value.trim().toLowerCase();
  found = holds.find(text);
  $('rows').style.height = `${found.length * rowHeight}px`;
  $('locks').setAttribute('aria-rowcount', found.length + 1);
  write($('locks-title'), `Locks that are held: ${holds.locks.size.toLocaleString('en')}`);
  $('none').hidden = found.length > 0 || !holds.current;
  write($('none'), text ? 'No held lock matches.' : 'Nobody holds a lock.');
  drawRows();
  drawEvents();
}

// Draws only the rows that are in view.
function drawRows() {
  const view = $('locks');
  const first = Math.min(Math.max(0, Math.floor(view.scrollTop / rowHeight) - 4), found.length);
  const last = Math.min(found.length, first + Math.ceil(view.clientHeight / rowHeight) + 8);
  const rows = $('rows');
  while (rows.children.length > last - first) rows.lastChild.remove();
  while (rows.children.length < last - first) rows.append(makeRow());
  for (let i = first; i < last; i++) fillRow(rows.children[i - first], found[i], i);
  askSince(first, last);
}

// Fetches when and by which user the visible locks were acquired, once scrolling has stopped.
let asking = 0;

function askSince(first, last) {
  clearTimeout(asking);
  const unknown = found.slice(first, last).filter((hold) => (!hold.since || !hold.agent) && !hold.asked);
  if (!unknown.length || $('search').value) return; // search results do not match a page of /locks
  asking = setTimeout(async () => {
    for (const hold of unknown) hold.asked = true;
    const after = first ? `&after=${encodeURIComponent(found[first - 1].key)}` : '';
    const answer = await fetch(`locks?people=true${after}`).catch(() => null);
    if (!answer?.ok) return;
    for (const lock of (await answer.json()).locks) {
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
  row.style.top = `${i * rowHeight}px`;
  row.setAttribute('aria-rowindex', i + 2);
  write(lock, hold.key);
  lock.title = lock.textContent;
  write(holder, hold.kept ? 'nobody; it is kept for its minimum time' : who(hold));
  holder.title = holder.textContent;
  write(token.firstChild, short(hold.version));
  token.title = `token ${hold.version}`;
  write(since, hold.since ? dayOrTime(hold.since) : `before ${clock(opened).slice(0, 5)}`);
}

const day = (date) => date.toLocaleDateString([], { day: 'numeric', month: 'short' });

function dayOrTime(date) {
  const recent = Date.now() - date < 20 * 3600 * 1000;
  return recent ? clock(date) : day(date);
}

// Names a holder and its agent, or its user if it has no session. A session's owner name already
// ends with "@agent".
export function who({ owner, agent, user }) {
  if (user && user !== owner) return `${owner} (${user})`;
  return agent && !owner.endsWith(`@${agent}`) ? `${owner} on ${agent}` : owner;
}

const told = {
  taken: (c) => `${c.key}: ${who(c)} has it`,
  freed: (c) => `${c.key}: free${c.reason && c.reason !== 'RELEASED' ? `, ${c.reason.toLowerCase().replaceAll('_', ' ')}` : ''}`,
  kept: (c) => `${c.key}: kept for its minimum time`,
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
  const later = (live = []);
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
  listen('events', {
    begins: () => holds.apply({ what: 'missed' }),
    resumes: () => holds.current,
    receives(change, id) {
      const now = new Date();
      if (!holds.current) opened = now;
      if (holds.apply(change, now)) {
        news.push({ change, now });
        if (live.length < eventsMax) live.push({ change, now });
      }
      if (change.what === 'current') askHistory(id);
      if (holds.current) drawSoon(); // do not redraw during the initial list, which can be long
    },
  });
}
