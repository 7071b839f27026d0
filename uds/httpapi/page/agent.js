// Shows the cluster as this agent sees it. The page changes nothing.

import { $, make, write, trouble } from './dom.js';
import { ask, Silence } from './ask.js';
import { drawSpeed } from './speed.js';
import { watchLocks, lookUp, dayOrTime } from './locks.js';
import { withProcess } from './holds.js';

const askEvery = 2000; // milliseconds
const statePatience = 5000; // milliseconds; the agent waits for its peers for less than 2 s
const agentsMax = 12;

// ---- agents ----

// With more than agentsMax agents, collapses the healthy forwarders into one entry.
function grouped(nodes) {
  const well = nodes.filter((n) => n.role === 'forwarder' && n.alive);
  if (nodes.length <= agentsMax || well.length < 2) return nodes;
  return [...nodes.filter((n) => !well.includes(n)), { name: `${well.length} others`, role: 'forwarder', alive: true, zone: '' }];
}

const order = ['voter', 'standby', 'unknown', 'fresh', 'forwarder'];
const roles = { unknown: 'role unknown', fresh: 'new' }; // other roles keep their API names

function drawAgents(state) {
  const nodes = grouped(state.nodes).sort((a, b) => order.indexOf(a.role) - order.indexOf(b.role));
  const list = $('agents');
  while (list.children.length > nodes.length) list.lastChild.remove();
  nodes.forEach((node, i) => {
    if (!list.children[i]) {
      const e = make('li');
      const rail = make('div', 'rail');
      rail.append(make('span'));
      e.append(rail, make('span', 'name'), make('span', 'role'), make('span', 'machine'));
      list.append(e);
    }
    const e = list.children[i];
    const [rail, name, role, machine] = e.children;
    const leads = node.name === state.leader;
    e.className = `${node.role} ${node.alive ? '' : 'missing'}`;
    rail.firstChild.className = `sign ${node.alive ? '' : 'dead'} ${leads ? 'leads' : ''} ${node.role === 'forwarder' ? 'forwards' : ''}`;
    write(name, node.name);
    write(role, (node.alive ? (leads ? 'leader' : roles[node.role] ?? node.role) : 'missing') + (node.zone ? `, ${node.zone}` : ''));
    write(machine, node.machine ? `on ${node.machine}` : '');
  });
}

let agent = location.host; // until it has told its name

function drawHeadline(health, headline, detail) {
  $('intro').className = `intro ${health}`;
  document.title = `${headline} ${agent}, RaftLock`;
  write($('headline'), headline);
  write($('detail'), detail);
}

async function drawCluster() {
  const state = await ask('page/cluster', statePatience).catch((error) => {
    if (error instanceof Silence) drawHeadline('down', error.message, 'Look at another one, or at its log.');
    else drawHeadline('down', 'This agent does not tell its state.', error.message);
    document.body.classList.add('old-cluster');
    throw error;
  });
  document.body.classList.remove('old-cluster');
  agent = state.agent;
  write($('agent'), `seen by ${agent}`);
  drawHeadline(state.health, state.headline, state.leader ? `${state.leader} leads. ${state.detail}` : state.detail);
  drawAgents(state);
  drawSpeed(state.latency);
}

// ---- who waits for whom ----

const waitsMax = 12; // locks
const queueMax = 5;

const processes = { silent: 'its process does not answer', unreachable: 'its host cannot be reached', gone: 'which is gone' };

// Formats a duration for display: "75.2s" becomes "1 min".
function age(span) {
  const seconds = parseFloat(span);
  if (seconds < 60) return `${Math.floor(seconds)} s`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3600)} h`;
}

// Describes a holder: how long it has held the lock, what it waits for, and its process's state.
function state(holder, name) {
  const other = `waits for ${holder.waits_for}${holder.waits_for_owner ? `, which ${holder.waits_for_owner} holds` : ''}`;
  const waits = holder.waits_for && (holder.waits_for === name ? 'another of its calls waits' : other);
  return [holder.held_for && `for ${age(holder.held_for)}`, waits, processes[holder.process]].filter(Boolean).map((text) => `, ${text}`).join('');
}

function drawWait(lock) {
  const e = make('li');
  const queue = make('div', 'queue');
  for (const h of (lock.holders ?? [lock]).slice(0, queueMax)) queue.append(make('span', 'holder', withProcess(h) + state(h, lock.key)));
  const waiters = (lock.queue ?? []).slice(0, queueMax);
  for (const w of waiters) queue.append(make('span', '', withProcess(w)));
  if (lock.waiters > waiters.length) queue.append(make('span', 'more', `and ${lock.waiters - waiters.length} more`));
  const about = Object.entries(lock.metadata).map(([name, value]) => `${name} ${value}`);
  e.append(make('div', 'lock', lock.key), queue, make('div', 'about', about.join(', ')));
  return e;
}

let drawn = '';

async function drawWaits() {
  const { locks, next } = await ask(`locks?contested=true&people=true&limit=${waitsMax}`);
  const all = locks.map(drawWait);
  if (!all.length) all.push(make('li', 'soft', 'Nobody waits for a lock.'));
  if (next) all.push(make('li', 'soft', 'There are more: raftlock ls --contested'));
  const text = all.map((e) => e.textContent).join('\n');
  if (text !== drawn) $('waits').replaceChildren(...all); // redrawing would clear the user's text selection
  drawn = text;
}

// ---- everything ----

let read = null; // when the locks were last read
const failures = new Map(); // part of the page -> why it is old

async function drawLocks() {
  await drawWaits();
  read = new Date();
}

// Draws a part again and again. Each part has its own pace, so a slow one does not hold up the headline.
// A hidden tab shows only its title, so it does not read the locks.
async function repeat(draw) {
  if (draw === drawCluster || !document.hidden) await draw().then(() => failures.delete(draw), (error) => failures.set(draw, error));
  const [failure] = failures.values();
  document.body.classList.toggle('old-locks', Boolean(failure));
  trouble(failure ? `${read ? `The grey parts are from ${dayOrTime(read)}.` : 'The locks cannot be read.'} ${failure.message}` : '');
  setTimeout(repeat, askEvery, draw);
}

watchLocks();
[drawCluster, drawLocks, lookUp].forEach(repeat);
