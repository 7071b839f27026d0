// Draws how long requests took during the last hour.

import { $, write } from './dom.js';
import { when } from './words.js';

const width = 400, height = 120;
const fastest = 1e-4, slowest = 10; // seconds, at the bottom and at the top

function y(seconds) {
  const part = Math.log10(Math.max(seconds, fastest) / fastest) / Math.log10(slowest / fastest);
  return (height * (1 - Math.min(part, 1))).toFixed(1);
}

function draw(className, d) {
  const path = document.createElementNS('http://www.w3.org/2000/svg', 'path');
  path.setAttribute('class', className);
  path.setAttribute('d', d);
  $('chart').append(path);
}

function span(seconds) {
  if (seconds >= slowest) return `${slowest} s or more`; // the agent measures no further
  return seconds < 0.001 ? `${(seconds * 1000).toFixed(1)} ms` : seconds < 1 ? `${Math.round(seconds * 1000)} ms` : `${seconds.toFixed(1)} s`;
}

export function drawSpeed(minutes) {
  const busy = minutes.map((m, i) => ({ ...m, x: ((i / (minutes.length - 1)) * width).toFixed(1) })).filter((m) => m.count > 0);
  const now = busy.at(-1);
  write($('speed'), now
    ? `In the minute from ${when(new Date(now.start))}, half of the requests for locks were answered within ${span(now.median)}, and 99 of 100 within ${span(now.slow)}.`
    : 'Nobody on this host has asked for a lock in the last hour.');
  $('chart').replaceChildren();
  for (const line of [0.001, 0.01, 0.1, 1]) draw('grid', `M0 ${y(line)}H${width}`);
  if (!now) return;
  draw('slow', busy.map((m) => `M${m.x} ${y(m.slow)}V${y(m.median)}`).join(''));
  draw('', busy.map((m) => `M${m.x} ${y(m.median)}h0`).join(''));
}
