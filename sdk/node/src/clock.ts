import fs from 'node:fs';

/** /proc/uptime counts in steps of this many milliseconds. */
export const CLOCK_STEP_MS = 10;

const buffer = Buffer.alloc(64);
let uptime: number | undefined;

/**
 * Returns milliseconds since boot, rounded up to the next step. Unlike performance.now(), it
 * counts the time in which the host is suspended.
 */
export function clock(): number {
  uptime ??= fs.openSync('/proc/uptime', 'r');
  const length = fs.readSync(uptime, buffer, 0, buffer.length, 0);
  const seconds = Number.parseFloat(buffer.toString('latin1', 0, length));
  return Math.round(seconds * 1000) + CLOCK_STEP_MS;
}
