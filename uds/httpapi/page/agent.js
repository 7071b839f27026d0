// Shows the cluster as this agent sees it. The page changes nothing.

import { $, make, group, write, fill, trouble } from './dom.js';
import { ask, Silence } from './ask.js';
import { drawSpeed } from './speed.js';
import { watchLocks, drawLocks, describeShown, lookUp, askChanges } from './locks.js';
import { watchSearch } from './search.js';
import { askWaits, drawWaits } from './waits.js';
import { when } from './words.js';

const askEvery = 2000; // milliseconds
const checkEvery = 500; // milliseconds; for the parts that ask only if something has changed
const statePatience = 5000; // milliseconds; the agent waits for its peers for less than 2 s
const agentsMax = 12;

// ---- agents ----

// With more than agentsMax agents, collapses the healthy forwarders into one entry.
function grouped(nodes) {
  const well = nodes.filter((n) => n.role === 'forwarder' && n.alive);
  if (nodes.length <= agentsMax || well.length < 2) return nodes;
  return [...nodes.filter((n) => !well.includes(n)), { name: `${well.length} others`, role: 'forwarder', alive: true, hint: 'see raftlock members' }];
}

const order = ['voter', 'standby', 'unknown', 'fresh', 'forwarder'];
const roles = { unknown: 'role unknown', fresh: 'new' }; // other roles keep their API names

function drawAgents(state) {
  const nodes = grouped(state.nodes).sort((a, b) => order.indexOf(a.role) - order.indexOf(b.role));
  fill($('agents'), nodes.map((node) => {
    const leads = node.name === state.leader;
    const sign = make('span', `sign ${node.alive ? '' : 'dead'} ${leads ? 'leads' : ''} ${node.role === 'forwarder' ? 'forwards' : ''}`);
    const role = (node.alive ? (leads ? 'leader' : roles[node.role] ?? node.role) : 'missing') + (node.zone ? `, ${node.zone}` : '');
    return group('li', `${node.role} ${node.alive ? '' : 'missing'}`, node.name, group('div', 'rail', '', sign),
      make('span', 'name', node.name), make('span', 'role', role), make('span', 'machine', node.machine ? `on ${node.machine}` : node.hint ?? ''));
  }));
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

// ---- everything ----

const read = new Map(); // part of the page -> when it was last drawn
const failures = new Map(); // part of the page -> why it is old

// Draws a part again and again. Each part has its own pace, so a slow one does not hold up the headline.
// A hidden tab shows only its title, so it does not read the locks.
async function repeat(draw, pause) {
  if (draw === drawCluster || !document.hidden) {
    try {
      await draw();
      failures.delete(draw);
      read.set(draw, Date.now());
    } catch (error) {
      failures.set(draw, error);
    }
  }
  const [failure] = failures.values();
  const old = read.has(askWaits) ? `The grey parts are from ${when(new Date(Math.min(...read.values())))}.` : 'The locks cannot be read.';
  document.body.classList.toggle('old-locks', Boolean(failure));
  trouble(failure ? `${old} ${failure.message}` : '');
  setTimeout(repeat, failures.has(draw) ? askEvery : pause, draw, pause);
}

watchSearch(() => {
  drawWaits();
  drawLocks();
});
watchLocks();
for (const draw of [drawCluster, askWaits, lookUp]) repeat(draw, askEvery);
for (const draw of [askChanges, describeShown]) repeat(draw, checkEvery);
