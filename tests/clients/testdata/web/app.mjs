// Sends five requests at once to Express and NestJS, with the lock in several places.
import 'reflect-metadata';
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { Controller, Module, Post, UseInterceptors } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import express from 'express';
import { Client } from 'raftlock';
import { map, timeout } from 'rxjs';
import { interceptor } from './interceptor.mjs';

const client = new Client();

let running = 0;
let most = 0;
let finished = 0;
async function work() {
  most = Math.max(most, ++running);
  await sleep(300);
  running--;
  finished++;
  return 'done';
}

async function send(url, runs) {
  most = finished = 0;
  const post = () => fetch(url, { method: 'POST' }).then((answer) => (answer.ok ? answer.text() : answer.status));
  const answers = [...new Set(await Promise.all(Array.from({ length: 5 }, post)))];
  while (finished < runs) await sleep(10);
  return { answers, overlapped: most > 1, finished };
}

const web = express();
web.post('/handler', async (_, response) => response.send(await client.withLock('report', work)));
web.post(
  '/middleware',
  (_request, _response, next) => client.withLock('report', () => next()),
  async (_, response) => response.send(await work()),
);
const server = web.listen(0, '127.0.0.1');
await once(server, 'listening');
const expressUrl = `http://127.0.0.1:${server.address().port}`;

// Returns a controller with one route. Plain JavaScript has no syntax for decorators.
function controller(path, handler, ...intercepts) {
  class Route {
    handle() {
      return handler();
    }
  }
  const method = [Route.prototype, 'handle', Object.getOwnPropertyDescriptor(Route.prototype, 'handle')];
  Post(path)(...method);
  UseInterceptors(...intercepts.map((intercept) => ({ intercept: (_, next) => intercept(next) })))(...method);
  Controller()(Route);
  return Route;
}
const locks = (next) => interceptor(client, next);
class App {}
Module({
  controllers: [
    controller('handler', () => client.withLock('report', work)),
    controller('interceptor', work, (next) => next.handle().pipe(map((text) => `${text}!`)), locks),
    controller('timeout', work, (next) => next.handle().pipe(timeout(50)), locks),
    controller('fails', () => work().then(() => Promise.reject(new Error('declined'))), locks),
    controller('wrong', work, (next) => client.withLock('report', () => next.handle())),
  ],
})(App);
const nest = await NestFactory.create(App, { logger: false });
await nest.listen(0, '127.0.0.1');
const nestUrl = await nest.getUrl();

for (const [url, answer, overlapped, runs] of [
  [`${expressUrl}/handler`, 'done', false, 5],
  [`${expressUrl}/middleware`, 'done', true, 5],
  [`${nestUrl}/handler`, 'done', false, 5],
  [`${nestUrl}/interceptor`, 'done!', false, 5],
  [`${nestUrl}/timeout`, 500, false, 5],
  [`${nestUrl}/fails`, 500, false, 5],
  [`${nestUrl}/wrong`, 500, false, 0],
]) {
  assert.deepEqual({ url, ...(await send(url, runs)) }, { url, answers: [answer], overlapped, finished: runs });
}
console.log('all trials passed');
process.exit(0);
