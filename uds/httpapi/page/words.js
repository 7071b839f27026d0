// Words for holders, waiters, numbers and times.

import { clock } from './dom.js';

// Names a holder and its agent, or its user if it has no session. A session's owner name already
// ends with "@agent".
export function who({ owner, agent, user }) {
  if (user && user !== owner) return `${owner} (${user})`;
  return agent && !owner.endsWith(`@${agent}`) ? `${owner} on ${agent}` : owner;
}

// Names a holder or a waiter, with its process and its program.
export const withProcess = (w) => who(w) + (w.pid ? `, pid ${w.pid}` : '') + (w.command ? ` (${w.command})` : '');

// Says how a lock is held or wanted. An exclusive lock needs no word.
export const mode = ({ shared, permit }) => (shared ? 'shared' : permit === undefined ? '' : `permit ${permit}`);

// Shared holders all have the same token, so only their sessions tell them apart.
export const session = (hold) => hold.shared && hold.session && `session ${hold.session.slice(0, 8)}`;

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
