// Shows the locks that are held, as they change.

import { $, make, write, listen } from './dom.js';
import { askPage, askWhole, holdersOf, holderCount } from './ask.js';
import { drawEvents, recall } from './events.js';
import { holds } from './holds.js';
import { sought } from './search.js';
import { withProcess, mode, session, listed, number, when } from './words.js';

const rowHeight = 34; // the least, as in agent.css
const margin = 4 * rowHeight; // how far rows are drawn above and below the view
const drawEvery = 250; // milliseconds
const limitMax = 1000; // locks in one answer, as in reads.go

let found = [];
let shown = []; // those of them that are drawn
let due = false;
let interrupted = false; // no changes arrive

function drawSoon() {
  if (due) return;
  due = true;
  setTimeout(() => requestAnimationFrame(drawLocks), drawEvery);
}

// Changes name no users, processes or programs, so this reads them for the holds that lack a mark, and
// marks these. It reads only those parts of the list that begin with such a hold, and each hold only
// once: the list may not have it. So a page that stays open does not read all locks again and again.
async function describe(some, mark, query) {
  const lacking = some.filter((hold) => !hold[mark]);
  if (!lacking.length) return;
  const all = holds.find('');
  const limit = Math.min(lacking.length, limitMax);
  let page = null;
  const reaches = (hold) => page && (!page.next || hold.key <= page.next);
  for (const hold of lacking) {
    if (!reaches(hold)) {
      if (mark === 'searched' && !sought()) return;
      page = await askPage({ ...query, limit }, all.findLast((other) => other.key < hold.key)?.key);
      for (const brief of page.locks) {
        const hasAll = holderCount(brief) === (query.people ? holdersOf(brief).length : 1); // with their processes
        const lock = hasAll ? brief : await askWhole(brief);
        for (const holder of [lock, ...(lock.holders ?? [])]) holds.describe(lock.key, holder);
      }
      drawSoon();
    }
    hold[mark] = reaches(hold);
  }
}

// Only the rows in view need their ages, which take longer to read.
export async function describeShown() {
  const some = shown;
  await describe(some, 'described', { people: true });
  if (await recall(some)) drawSoon();
}

let lookedUp = null; // the locks whose users, processes and programs the search has; a new connection has others

export async function lookUp() {
  const locks = sought() && holds.current ? holds.locks : null;
  if (locks) await describe(holds.find(''), 'searched', {});
  if (locks !== lookedUp) drawSoon();
  lookedUp = sought() ? locks : null;
}

// Reads the times of the latest changes. It fails while none arrive, so that the page says that it is old.
export async function askChanges() {
  if (interrupted) throw new Error('The connection for changes is interrupted.');
  if (await drawEvents()) drawSoon();
}

export function drawLocks() {
  due = false;
  if (!holds.current) return; // the old rows stay until the list is complete
  found = holds.find(sought());
  $('locks').setAttribute('aria-rowcount', found.length + 1);
  write($('locks-title'), `Locks that are held: ${number(holds.locks.size)}`);
  const searching = sought() && lookedUp !== holds.locks;
  $('none').hidden = found.length > 0 && !searching;
  write($('none'), searching ? 'Looking for users and programs…' : sought() ? 'No held lock matches.' : 'Nobody holds a lock.');
  drawRows();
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
  shown = found.slice(first, first + count);
  while (rows.children.length > shown.length) rows.lastChild.remove();
  while (rows.children.length < shown.length) rows.append(makeRow());
  for (const [i, hold] of shown.entries()) fillRow(rows.children[i], hold, first + i);
  rows.style.padding = `${above}px 0 ${heightOfAll(found.slice(first + count))}px`;
  for (const [i, hold] of shown.entries()) hold.height = rows.children[i].getBoundingClientRect().height;
  if (atEnd) view.scrollTop = view.scrollHeight;
}

function makeRow() {
  const row = make('div', 'row');
  row.setAttribute('role', 'row');
  for (const name of ['lock', 'holder', '', 'since']) {
    const cell = make('span', name);
    cell.setAttribute('role', 'cell');
    row.append(cell);
  }
  row.children[1].append(make('span'), make('span', 'how'), make('span', 'revoked', 'revoked'));
  row.children[2].append(make('span', 'token small'));
  return row;
}

function fillRow(row, hold, i) {
  const [lock, holder, token, since] = row.children;
  row.setAttribute('aria-rowindex', i + 2);
  write(lock, hold.key);
  const [name, how, revoked] = holder.children;
  write(name, hold.kept ? 'nobody; it is kept for its minimum time' : withProcess(hold));
  write(how, listed(mode(hold), session(hold), hold.times > 1 && `${hold.times} times`));
  revoked.hidden = !hold.revoked || hold.kept;
  token.firstChild.classList.toggle('old', !revoked.hidden);
  write(token.firstChild, hold.version);
  write(since, when(hold.since));
}

export function watchLocks() {
  $('locks').onscroll = drawRows;
  $('locks').onkeydown = (event) => {
    if (event.key !== 'End') return;
    event.preventDefault(); // a smooth scroll would stop short, because rows grow as they are drawn
    $('locks').scrollTop = $('locks').scrollHeight;
  };
  window.onresize = drawRows;
  listen('events', {
    begins: () => holds.apply({ what: 'missed' }),
    fails: () => (interrupted = true),
    receives(change, id) {
      interrupted &&= change.what !== 'current';
      holds.apply(change, id);
      if (holds.current) drawSoon(); // do not redraw during the initial list, which can be long
    },
  });
}
