// The clock on virtual time.
import assert from 'node:assert/strict';
import fs from 'node:fs';
import { performance } from 'node:perf_hooks';
import { type TestContext, test } from 'node:test';

function newHost(t: TestContext, uptime: 'works' | 'missing') {
  const host = { monotonic: 0, asleep: 0, wallShift: 0, uptime: uptime as string, pauseInRead: 0, clock: () => 0 };
  const path = require.resolve('../dist/clock.js');
  t.mock.method(performance, 'now', () => host.monotonic);
  t.mock.method(Date, 'now', () => Math.floor(1.7e12 + host.monotonic + host.asleep + host.wallShift));
  delete require.cache[path];
  host.clock = require(path).clock;
  const closes = t.mock.method(fs, 'closeSync', () => {}).mock;
  t.mock.method(fs, 'openSync', () => (host.uptime === 'missing' ? assert.fail('ENOENT') : -1));
  t.mock.method(fs, 'readSync', (_: number, buffer: Buffer) => {
    assert.notEqual(host.uptime, 'missing');
    const seconds = Math.floor((5e6 + host.monotonic + host.asleep) / 10) / 100;
    host.monotonic += host.pauseInRead;
    return buffer.write(host.uptime === 'works' ? `${seconds} 0` : host.uptime);
  });
  let last = host.clock();
  /** Checks that the clock has advanced by this much since the last check, give or take a step. */
  const expect = (ms: number) => {
    const step = host.clock() - last;
    assert.ok(step >= Math.max(ms - 10, 0) && step <= ms + 11, `the clock advanced by ${step} ms, not ${ms}`);
    last += step;
  };
  return { host, expect, closes };
}

for (const uptime of ['works', 'missing'] as const) {
  test(`/proc/uptime ${uptime}: the clock counts a suspend, and neither goes back nor runs fast`, (t) => {
    const { host, expect } = newHost(t, uptime);
    for (let i = 0; i < 2000; i++) {
      host.monotonic += 0.25;
      host.clock();
    }
    expect(500);
    host.asleep += 60_000;
    expect(60_000);
    host.wallShift -= 3_600_000;
    expect(0);
    host.asleep += 1000;
    expect(1000);
    host.wallShift += 3_600_000;
    expect(uptime === 'works' ? 0 : 3_600_000);
  });
}

for (const broken of ['missing', '', 'garbage']) {
  test(`the clock goes on while /proc/uptime is "${broken}", and then uses it again`, (t) => {
    const { host, expect, closes } = newHost(t, 'works');
    host.uptime = broken;
    host.asleep += 5000;
    expect(5000);
    assert.equal(closes.callCount(), 1);
    host.uptime = 'works';
    host.monotonic += 2000;
    expect(2000);
    host.wallShift += 5000;
    expect(0);
  });
}

test('an uptime that goes back or stands still does not stop the clock', (t) => {
  const { host, expect } = newHost(t, 'works');
  host.uptime = '1.00 0';
  for (let i = 0; i < 3; i++) {
    host.monotonic += 1000;
    expect(1000);
  }
});

test('a pause between two readings is no suspend', (t) => {
  const { host, expect } = newHost(t, 'works');
  host.pauseInRead = 500;
  expect(500);
  host.pauseInRead = 0;
  expect(0);
});
