// Shows the locks that are held, as they change.

import { $, make, group, write, fill, listen } from './dom.js';
import { askPage, askWhole, holdersOf, holderCount } from './ask.js';
import { drawEvents, recall } from './events.js';
import { holds, idOf } from './holds.js';
import { sought, finds } from './search.js';
import { withProcess, mode, session, metadataOf, listed, number, when } from './words.js';

const rowHeight = 34; // the least, as in agent.css
const margin = 4 * rowHeight; // how far rows are drawn above and below the view
const drawEvery = 250; // milliseconds
const limitMax = 1000; // locks in one answer, as in reads.go
const noMatch = "No held lock matches. The search covers names, holders, agents, tokens, and the metadata of each lock's first holder.";

let found = [];
let shown = []; // those of them that are drawn
let due = false;
let interrupted = false; // no changes arrive

function drawSoon() {
  if (due) return;
  due = true;
  setTimeout(() => requestAnimationFrame(drawLocks), drawEvery);
}

// Changes have no users and no metadata, so this reads them for the holds that lack a mark, and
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

let lookedUp = null; // the locks whose users, programs and metadata the search has; a new connection has others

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
  write($('none'), searching ? 'Looking for users, programs and metadata…' : sought() ? noMatch : 'Nobody holds a lock.');
  // A row with a selection stays in its place, or other locks could push it out of the rows that are drawn.
  const rows = [...$('rows').children];
  const selected = rows.find((row) => getSelection().containsNode(row, true));
  const index = selected ? found.findIndex((hold) => keyOf(hold) === selected.dataset.key) : -1;
  if (index < 0) return drawRows();
  const { top } = selected.getBoundingClientRect();
  drawRows(index - rows.indexOf(selected));
  $('locks').scrollTop += selected.getBoundingClientRect().top - top;
}

// An exclusive lock keeps its row when its holder changes.
const keyOf = (hold) => `${hold.key} ${mode(hold) && idOf(hold)}`;

// Long names wrap, so a row's height is known only after it has been drawn.
const heightOf = (hold) => hold.height ?? rowHeight;
const heightOfAll = (some) => some.reduce((sum, hold) => sum + heightOf(hold), 0);

// Draws only the rows that are in view. Padding takes the place of the others. from can name the first row instead.
function drawRows(from) {
  const view = $('locks');
  const rows = $('rows');
  const { scrollTop } = view;
  const atEnd = scrollTop > 0 && scrollTop + view.clientHeight >= view.scrollHeight - 1;
  const count = Math.ceil((innerHeight + 2 * margin) / rowHeight);
  let first = 0;
  let above = 0;
  while (first < found.length - count && (from === undefined ? above + heightOf(found[first]) < scrollTop - margin : first < from)) above += heightOf(found[first++]);
  shown = found.slice(first, first + count);
  fill(rows, shown.map((hold, i) => drawRow(hold, first + i)));
  rows.style.padding = `${above}px 0 ${heightOfAll(found.slice(first + count))}px`;
  for (const [i, hold] of shown.entries()) hold.height = rows.children[i].getBoundingClientRect().height;
  if (atEnd) view.scrollTop = view.scrollHeight;
}

function drawRow(hold, i) {
  const revoked = make('span', 'revoked', 'revoked');
  revoked.hidden = !hold.revoked || hold.kept;
  const matched = sought() && finds(sought(), metadataOf(hold)) && metadataOf(hold);
  const row = group('div', 'row', keyOf(hold),
    make('span', 'lock', hold.key),
    group('span', 'holder', '', make('span', '', hold.kept ? 'nobody; it is kept for its minimum time' : withProcess(hold)),
      make('span', 'how', listed(mode(hold), session(hold), hold.times > 1 && `${hold.times} times`, matched)), revoked),
    group('span', '', '', make('span', revoked.hidden ? 'token small' : 'token small old', hold.version)),
    make('span', 'since', when(hold.since)));
  row.setAttribute('role', 'row');
  row.setAttribute('aria-rowindex', i + 2);
  for (const cell of row.children) cell.setAttribute('role', 'cell');
  return row;
}

export function watchLocks() {
  $('locks').onscroll = () => drawRows();
  $('locks').onkeydown = (event) => {
    if (event.key !== 'End') return;
    event.preventDefault(); // a smooth scroll would stop short, because rows grow as they are drawn
    $('locks').scrollTop = $('locks').scrollHeight;
  };
  window.onresize = () => drawRows();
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
