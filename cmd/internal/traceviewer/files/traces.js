// Draws the slow acquires that raftlock trace has received.

import { $, make, write, clock } from './dom.js';

const pause = 1000; // polling interval in milliseconds

const items = new Map(); // list elements by acquire id
let acquires = [];
let chosen = ''; // the id of the acquire that is shown
let drawn = '';
let showQuick = false;

// Durations are in nanoseconds.
function time(d) {
  const ms = d / 1e6;
  return ms >= 1000 ? `${(ms / 1000).toFixed(2)}\u00a0s` : `${ms.toFixed(ms < 10 ? 2 : 0)}\u00a0ms`;
}

// Positions e on the timeline, given its start, its duration and the total duration.
function place(e, from, took, all) {
  const part = (d) => Math.min(Math.max(d / Math.max(all, 1), 0), 1) * 100;
  e.style.left = `min(${part(from)}%, 100% - 3px)`;
  e.style.width = `${Math.max(part(from + took) - part(from), 0)}%`;
}

function mainCause(a) {
  const [main] = a.causes;
  return main?.span === 'wait' && a.behind ? `behind ${a.behind}` : main?.text ?? a.outcome;
}

function makeItem(a) {
  const e = make('li');
  const b = make('button');
  b.append(make('span', 'name', a.lock || '(no name)'), make('span', '', time(a.took)),
    make('span', 'soft'), make('span', 'soft', clock(new Date(a.ended))));
  b.onclick = () => { chosen = a.id; draw(); $('one').focus(); };
  e.append(b);
  return e;
}

// Reuses existing list elements, so that keyboard focus survives a redraw.
function drawList() {
  acquires.forEach((a, i) => {
    if (!items.has(a.id)) items.set(a.id, makeItem(a));
    const e = items.get(a.id);
    write(e.querySelector('.soft'), mainCause(a)); // late spans can change it
    e.firstChild.ariaCurrent = a.id === chosen ? 'true' : null;
    if ($('list').children[i] !== e) $('list').insertBefore(e, $('list').children[i] || null);
  });
  for (const [id, e] of items) {
    if (!acquires.some((a) => a.id === id)) {
      e.remove();
      items.delete(id);
    }
  }
}

function drawHolder(h, all) {
  const e = make('li', '', h.token ? `${h.who}, token ${h.token}` : h.who);
  e.title = `${h.who} had the lock for ${time(h.to - h.from)}`;
  if (h.token) e.title += `, with token ${h.token}`;
  place(e, h.from, h.to - h.from, all);
  return e;
}

function drawStep(s, all) {
  const e = make('li', s.name === 'wait' ? 'waits' : '');
  const what = make('span', 'what', s.means || s.name);
  what.append(make('span', 'soft', ` ${s.means ? `${s.name}, ` : ''}at ${s.process}`));
  what.style.paddingLeft = `${Math.min(s.depth, 6) * 18}px`;
  const line = make('div', 'line');
  const bar = make('div', 'bar');
  place(bar, s.from, s.took, all);
  line.append(bar);
  e.append(what, make('span', 'took', time(s.took)), line);
  return e;
}

const endings = { granted: 'The lock was granted', cancelled: 'The application gave up', refused: 'The request was refused', ended: 'It ended' };

function causesText(a) {
  const parts = a.causes.filter((c) => c.took >= a.took / 100)
    .map((c, i) => `${Math.round(100 * c.took / a.took)}% ${i === 0 ? 'of its time ' : ''}${c.text}`);
  return parts.length ? `The acquire spent ${new Intl.ListFormat('en').format(parts)}.` : '';
}

// The main cause comes first.
function summary(a) {
  const ending = `${endings[a.outcome] || `It ended (${a.outcome})`} after ${time(a.took)}.`;
  const wait = a.waited ? `For ${time(a.waited)}, the acquire waited behind ${a.behind || 'somebody'}.` : '';
  if (a.causes[0]?.span !== 'wait') return `${causesText(a)} ${ending} ${wait}`;
  return `${wait} ${a.causes.length > 1 ? `${causesText(a)} ` : ''}${ending}`;
}

function drawOne(a) {
  write($('lock'), a.lock || '(no name)');
  write($('summary'), summary(a));
  $('meanwhile').hidden = a.holders.length === 0;
  $('holders').replaceChildren(...a.holders.map((h) => drawHolder(h, a.took)));
  $('steps').replaceChildren(...a.steps.filter((s) => showQuick || !s.folded).map((s) => drawStep(s, a.took)));
  const hidden = a.steps.filter((s) => s.folded).length;
  $('quick').hidden = hidden === 0;
  write($('quick'), showQuick ? 'Hide quick steps' : `Show ${hidden} quick ${hidden === 1 ? 'step' : 'steps'}: less than 1% of the time each`);
  write($('half'), time(a.took / 2));
  write($('end'), time(a.took));
  write($('trace'), a.trace);
}

function draw() {
  const a = acquires.find((x) => x.id === chosen) || acquires[0];
  $('none').hidden = Boolean(a);
  $('all').hidden = $('one').hidden = !a;
  if (!a) return;
  chosen = a.id;
  drawList();
  drawOne(a);
}

$('quick').onclick = () => { showQuick = !showQuick; draw(); };

async function ask() {
  const answer = await fetch('acquires').then((r) => (r.ok ? r.text() : null)).catch(() => null);
  write($('trouble'), 'raftlock trace has ended. These are the last traces that it had.');
  $('trouble').hidden = answer !== null;
  if (answer !== null && answer !== drawn) {
    drawn = answer;
    acquires = JSON.parse(answer);
    draw();
  }
  setTimeout(ask, pause);
}

ask();
