// Draws the state that the demo sends after each change, and sends back what the visitor does.

import { $, make, write, clock, trouble, listen } from './dom.js';

const answerTimeout = 10000; // milliseconds

async function send(to, what) {
  try {
    const answer = await fetch(to, {
      method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(what),
      signal: AbortSignal.timeout(answerTimeout),
    });
    const refusal = answer.ok ? '' : await answer.text();
    if (!lost) trouble(refusal);
  } catch {
    drawLost(true);
  }
}

// A press puts another button in the place of the pressed one. The second click of a double click
// must not press that one, and neither must an Enter key that is held down.
addEventListener('click', (e) => { if (e.detail > 1) e.stopPropagation(); }, { capture: true });
addEventListener('keydown', (e) => { if (e.repeat && e.key === 'Enter') e.preventDefault(); });

function button(text, label, press) {
  const b = make('button', '', text);
  b.setAttribute('aria-label', label);
  b.onclick = press;
  return b;
}

// ---- hosts and workers ----

// Reports whether an agent has a fault that the visitor can undo.
const broken = (agent) => agent.condition !== 'up' && agent.condition !== 'starting';

const hosts = new Map();
const workers = new Map();

function makeHost(agent) {
  const e = make('li');
  const order = (name) => () => act(name, agent.name);
  const h = {
    e, place: make('div', 'place'), rail: make('div', 'rail'), sign: make('span', 'sign'),
    role: make('span', 'role'), actions: make('div', 'actions'),
    breaks: [
      button('Kill', `Kill ${agent.name}`, order('kill')),
      button('Pause', `Pause ${agent.name}`, order('pause')),
      button('Cut off', `Cut off ${agent.name} from the others`, order('cut')),
    ],
    restore: button('Bring back', `Bring back ${agent.name}`, order('restore')),
  };
  h.restore.className = 'restore';
  h.rail.append(h.sign);
  h.actions.append(...h.breaks, h.restore);
  const host = make('div', 'host');
  host.append(make('h3', 'name', agent.name), h.role, h.actions);
  e.append(host, h.rail, h.place); // the style sheet puts the worker on top
  $('hosts').append(e);
  return h;
}

function drawHost(agent, leader) {
  if (!hosts.has(agent.name)) hosts.set(agent.name, makeHost(agent));
  const h = hosts.get(agent.name);
  const up = !broken(agent);
  const leads = agent.name === leader;
  h.e.className = agent.votes ? 'voter' : 'forwarder';
  h.sign.className = `sign ${agent.condition === 'cut off' ? 'cut' : agent.condition} ${leads ? 'leads' : ''} ${agent.votes ? '' : 'forwards'}`;
  h.rail.className = agent.condition === 'cut off' ? 'rail broken' : 'rail';
  const role = leads ? 'leader' : agent.votes ? 'voter' : 'forwarder';
  write(h.role, { up: role, starting: 'no answer yet' }[agent.condition] ?? agent.condition);
  h.role.className = up ? 'role' : 'role bad';
  const focused = h.actions.contains(document.activeElement);
  const changed = h.restore.hidden !== up;
  for (const b of h.breaks) b.hidden = !up;
  h.restore.hidden = up;
  if (focused && changed) (up ? h.breaks[0] : h.restore).focus();
}

function makeWorker(worker) {
  const e = make('div', 'worker');
  const name = make('span', 'name', worker.name + ' ');
  name.append(make('span', 'soft', worker.language));
  const w = { e, name: worker.name, seat: make('div', 'seat'), doing: make('span', 'doing'), token: make('span', 'token') };
  w.pause = button('Pause', '', () => act(w.paused ? 'restore' : 'pause', worker.name));
  w.seat.append(w.token);
  e.append(w.seat, name, w.doing, w.pause);
  hosts.get(worker.agent).place.append(e);
  return w;
}

// Says what a worker does. A paused one keeps its place in the queue, and can get the lock without knowing.
function activity(worker, { lock, agents }, holds) {
  const paused = worker.condition === 'paused';
  if (worker.doing === 'holds') {
    if (paused) return holds ? 'paused' : 'paused; lock lost';
    return holds ? 'holds the lock' : 'has lost it';
  }
  const agent = agents.find((a) => a.name === worker.agent);
  if (paused && lock.worker === worker.name) return 'paused; has the lock';
  if (broken(agent) && lock.worker === worker.name) return 'no agent; has the lock';
  if (paused) return worker.place ? `paused; number ${worker.place}` : 'paused';
  if (worker.place) return `number ${worker.place} in queue`;
  if (worker.doing === 'rests') return 'rests';
  return agent.condition === 'up' ? 'asks for the lock' : 'waits for its agent';
}

// Reports whether a worker holds the lock. A worker can report its new token before the cluster does.
function isHolder({ doing, token }, { lock, workers: all }) {
  if (doing !== 'holds' || all.some((w) => w.token > token)) return false;
  return token > lock.token || token === lock.token && lock.worker !== '';
}

function drawWorker(worker, state) {
  if (!workers.has(worker.name)) workers.set(worker.name, makeWorker(worker));
  const w = workers.get(worker.name);
  w.paused = worker.condition === 'paused';
  const believes = worker.doing === 'holds';
  const holds = isHolder(worker, state);
  w.e.className = `worker ${w.paused ? 'paused' : holds ? 'holds' : ''}`;
  w.token.hidden = !believes;
  w.token.className = holds ? 'token' : 'token old';
  write(w.token, worker.token);
  w.token.classList.toggle('long', worker.token >= 1e4);
  write(w.doing, activity(worker, state, holds));
  write(w.pause, w.paused ? 'Resume' : 'Pause');
  w.pause.setAttribute('aria-label', `${w.pause.textContent} ${worker.name}`);
  return holds ? w : null;
}

const numbers = ['none', 'one', 'two', 'three', 'four', 'five'];

// Describes the leader, and how many more voters may fail.
function quorum({ agents, leader, busy }, holder) {
  const voters = agents.filter((a) => a.votes);
  const up = voters.filter((a) => a.condition === 'up').length;
  const running = voters.filter((a) => !broken(a)).length;
  const needed = Math.floor(voters.length / 2) + 1;
  if (running < needed) {
    const rule = voters.length === 1 ? 'the only voter must work'
      : `${numbers[needed]} of the ${numbers[voters.length]} voters must work, and ${numbers[running]} ${running === 1 ? 'does' : 'do'}`;
    return `Nobody gets the lock: ${rule}. Bring ${voters.length === 1 ? 'it' : numbers[needed - running]} back.`;
  }
  if (busy) return busy;
  if (up < needed) return 'Most voters run, but too few of them answer yet.';
  if (!leader) return `The voters elect a new leader.${holder ? ` ${holder} keeps the lock.` : ''}`;
  return `${leader} leads. ${['If one more voter fails, nobody gets the lock.', 'One more voter may fail.'][up - needed] ?? `${up - needed} more voters may fail.`}`;
}

// Animates the token's move from the previous holder to the next.
const still = matchMedia('(prefers-reduced-motion: reduce)');
let last = { number: '', at: null };

function moveToken(holder) {
  if (!holder) return;
  const number = holder.token.textContent;
  const seat = holder.seat.getBoundingClientRect(); // measure the seat: the token may be mid-animation
  const at = { x: seat.x + scrollX, y: seat.y + scrollY };
  if (number !== last.number && last.at && !still.matches) {
    const from = `translate(${last.at.x - at.x}px, ${last.at.y - at.y}px)`;
    holder.token.animate([{ transform: from }, { transform: 'none' }], { duration: 700, easing: 'cubic-bezier(.3, 0, .1, 1)' });
  }
  last = { number, at };
}

// ---- lists ----

// Draws a list whose newest element comes first. Existing elements are reused.
function drawList(list, items, keyOf, draw) {
  const keys = items.map(keyOf);
  for (const e of [...list.children]) if (!keys.includes(e.dataset.key)) e.remove();
  const known = new Set([...list.children].map((e) => e.dataset.key));
  for (let i = items.length - 1; i >= 0; i--) {
    if (known.has(keys[i])) continue;
    const e = draw(items[i]);
    e.dataset.key = keys[i];
    list.prepend(e);
    if (!still.matches) e.animate([{ opacity: 0 }, { opacity: 1 }], 400);
  }
}

function outcome({ refused, late, highest, number }) {
  if (refused) return `refused: token ${highest} was here`;
  return late ? `entry ${number}: late, but accepted, because the logbook has seen no higher token yet` : `entry ${number}`;
}

function drawEntry(entry) {
  const e = make('li', entry.refused ? 'refused' : '');
  e.append(
    make('span', entry.refused ? 'token small old' : 'token small', entry.token),
    make('span', 'who', entry.worker),
    make('span', entry.refused || entry.late ? '' : 'soft', outcome(entry)),
  );
  return e;
}

function drawNews(news) {
  const e = make('li');
  const time = make('time', '', clock(new Date(news.at)));
  time.dateTime = news.at;
  e.append(time, make('span', '', news.text));
  return e;
}

// ---- the story ----

// The guided tour (story) replaces the introduction while it plays. If it reaches its end, its last
// line stays while it is true, or until the visitor injects a fault.
const introduction = [...$('lines').children];
const line = make('p');
let told = false;

function introduce() {
  if (!told) return;
  told = false;
  $('lines').replaceChildren(...introduction);
  $('steps').querySelector('[aria-current]')?.removeAttribute('aria-current');
}

function act(what, name) {
  introduce();
  send('do', { do: what, name });
}

function drawPlaying(playing) {
  document.body.classList.toggle('playing', playing);
  const focused = document.activeElement === $('play') || document.activeElement === $('stop');
  for (const b of $('hosts').querySelectorAll('button')) b.disabled = playing;
  $('play').hidden = playing;
  $('stop').hidden = !playing;
  if (focused) (playing ? $('stop') : $('play')).focus();
}

function drawStory(story) {
  const steps = $('steps');
  if (!steps.children.length) {
    story.steps.forEach((title, i) => {
      const e = make('li');
      e.append(button(`${i + 1}. ${title}`, `Play step ${i + 1}: ${title}`, () => play(i + 1)));
      steps.append(e);
    });
  }
  drawPlaying(story.playing);
  if (!story.playing && !story.line) introduce();
  if (story.playing && !told) $('lines').replaceChildren(line);
  told ||= story.playing;
  if (!told) return;
  [...steps.children].forEach((e, i) => {
    if (i + 1 === story.step) e.firstChild.setAttribute('aria-current', 'step');
    else e.firstChild.removeAttribute('aria-current');
  });
  write(line, story.line);
}

const play = (step) => send('story', { step });

$('play').onclick = () => play(0);
$('stop').onclick = () => send('story', { stop: true });

// ---- everything ----

function draw(state) {
  for (const agent of state.agents) drawHost(agent, state.leader);
  let holder = null;
  for (const worker of state.workers) holder = drawWorker(worker, state) ?? holder;
  moveToken(holder);
  document.body.classList.toggle('leaderless', !state.leader);
  write($('leader'), quorum(state, holder?.name));
  drawList($('book'), state.book, (e) => `${e.number} ${e.token} ${e.refused}`, drawEntry);
  drawList($('news'), state.news, (n) => n.at, drawNews);
  drawStory(state.story);
}

const title = document.title;
let lost = false;

// Says that the demo does not answer, or takes that back. Only a new state takes it back.
function drawLost(now) {
  if (lost === now) return;
  lost = now;
  document.body.classList.toggle('lost', lost);
  document.title = lost ? `${title} does not answer` : title;
  trouble(lost ? 'The demo does not answer. If it has ended, start it again, and open its new link.' : '');
  if (!lost) return;
  write($('leader'), 'This is their last known state.');
  drawPlaying(false);
  introduce();
}

listen('state', {
  receives(state) {
    drawLost(false);
    draw(state);
  },
  fails: () => drawLost(true),
});
