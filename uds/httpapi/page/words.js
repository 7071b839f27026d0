// Words for holders, waiters, numbers and times.

import { clock } from './dom.js';

// Names a holder or a waiter as names.Holder does in Go, without the quotes: billing (pid 12) of uid:0@web-1.
export function who({ owner, agent, command, pid }) {
  const program = command ? `${command}${pid ? ` (pid ${pid})` : ''} of ` : '';
  return program + (agent && !owner.endsWith(`@${agent}`) ? `${owner} on ${agent}` : owner);
}

// Adds what only a list tells: the user of a holder without a session, and the process of a program without a name.
export const withProcess = (w) => who(w) + (w.user && w.user !== w.owner ? ` (${w.user})` : '') + (w.pid && !w.command ? `, pid ${w.pid}` : '');

// Says how a lock is held or wanted. An exclusive lock needs no word.
export const mode = ({ shared, permit }) => (shared ? 'shared' : permit === undefined ? '' : `permit ${permit}`);

// Shared holders all have the same token, so only their sessions tell them apart.
export const session = (hold) => hold.shared && hold.session && `session ${hold.session.slice(0, 8)}`;

export const metadataOf = ({ metadata = {} }) => listed(...Object.entries(metadata).map(([name, value]) => `${name}=${value}`));

// Joins the parts that are not empty.
export const listed = (...parts) => parts.filter(Boolean).join(', ');

export const number = (n) => n.toLocaleString('en');

export const more = (n, noun) => `${number(n)} more ${noun}${n === 1 ? '' : 's'}`;

// Formats a time, with its day unless that is today.
export function when(date) {
  if (!date) return 'not known';
  if (date.toDateString() === new Date().toDateString()) return clock(date);
  return `${date.toLocaleDateString([], { day: 'numeric', month: 'short' })}, ${clock(date)}`;
}
