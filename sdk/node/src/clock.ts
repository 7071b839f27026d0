import fs from 'node:fs';
import { performance } from 'node:perf_hooks';

/** After a suspend, the clock can lag by this many milliseconds: /proc/uptime counts in such steps. */
export const CLOCK_STEP_MS = 10;
const REOPEN_MS = 1000;

/** Milliseconds on a clock that never goes back, but may stop while the host is suspended. */
export const monotonic: () => number = performance.now.bind(performance);
const wallClock = Date.now;

/** Measures how far a clock that runs during a suspend gets ahead of the monotonic one. */
class Lead {
  #mark = Infinity;

  /** Returns the gain since the last call. The clock was read between the monotonic times before and after. */
  gain(reading: number, before: number, after: number): number {
    const least = reading - after;
    const wasSetBack = reading + CLOCK_STEP_MS - before < this.#mark;
    const gain = Math.max(least - this.#mark, 0);
    if (wasSetBack || gain > 0) this.#mark = least;
    return gain;
  }
}

const uptimeLead = new Lead();
const wallLead = new Lead();
let hadUptime = false;
let suspendedMs = 0;

/**
 * Returns milliseconds on a clock that never goes back, and counts the time in which the host is
 * suspended. /proc/uptime tells that time. Without it (macOS, ProcSubset=pid, a broken lxcfs), every
 * jump forward of the wall clock counts as a suspend, which can only end a hold early.
 */
export function clock(): number {
  const before = monotonic();
  const uptime = readUptime(before);
  const wall = wallClock();
  const after = monotonic();
  const byWall = wallLead.gain(wall, before, after);
  const byUptime = uptime === undefined ? undefined : uptimeLead.gain(uptime, before, after);
  suspendedMs += hadUptime ? (byUptime ?? byWall) : byWall;
  hadUptime = uptime !== undefined;
  return after + suspendedMs + CLOCK_STEP_MS;
}

/** Returns the sum of the suspends that clock() has counted. */
export function suspended(): number {
  return suspendedMs;
}

const buffer = Buffer.alloc(64);
let file: number | undefined;
let nextOpen = 0;

function readUptime(now: number): number | undefined {
  if (now < nextOpen) return undefined;
  try {
    file ??= fs.openSync('/proc/uptime', 'r');
    const length = fs.readSync(file, buffer, 0, buffer.length, 0);
    const seconds = Number.parseFloat(buffer.toString('latin1', 0, length));
    if (Number.isFinite(seconds)) return Math.round(seconds * 1000);
  } catch {
    // The wall clock stands in until the file can be read again.
  }
  try {
    if (file !== undefined) fs.closeSync(file); // fs.close would wait for the application's thread pool
  } catch {
    // It was only read.
  }
  file = undefined;
  nextOpen = now + REOPEN_MS;
  return undefined;
}
