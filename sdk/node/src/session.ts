// The client's side of docs/protocol.md. "Duty" refers to the list on that page.
import { randomUUID } from 'node:crypto';
import { existsSync } from 'node:fs';
import net from 'node:net';
import { CLOCK_STEP_MS, clock } from './clock.js';
import { RaftLockError } from './error.js';

/** How long to wait for an answer that needs no queue. An election takes less. */
export const PATIENCE_MS = 5000;
const MAX_REQUESTS = 4096;
const REVOKED = 'an administrator revoked it';
const SOCKETS = ['/run/raftlock.sock', '/run/raftlock/raftlock.sock'] as const;

type Message =
  | { op: 'welcome' }
  | { op: 'valid'; until: number }
  | { op: 'reach' | 'bye'; reason: string; message?: string }
  | { op: 'held'; id: number; token: number; permit?: number }
  | { op: 'asked'; id: number; by?: string; why?: string }
  | { op: 'revoked'; id: number }
  | { op: 'gone'; id: number; reason: string; message?: string };

/** One call for a lock, and then its hold. One without a name only waits for the session, and ends with OK. */
export class Request {
  id = 0;
  /** 0 until the application has the lock (duty 7). */
  token = 0;
  permit = 0;
  /** The deadline at the time of a revocation (duty 5). */
  frozen = Infinity;
  unlockSent = false;
  /** Why the wait or the hold is over. It is set once. */
  error?: RaftLockError;
  markDecided = () => {};
  /** Resolves when the lock is granted or the request is over. */
  readonly decided = new Promise<void>((resolve) => {
    this.markDecided = resolve;
  });
  readonly over = new AbortController();
  readonly revoked = new AbortController();
  readonly asked = new AbortController();
  markGone = () => {};
  readonly gone = new Promise<void>((resolve) => {
    this.markGone = resolve;
  });

  constructor(
    readonly name: string,
    readonly fields: object,
  ) {}

  failure(reason: string, what: string): RaftLockError {
    const token = this.token ? ` with token ${this.token}` : '';
    return new RaftLockError(reason, this.name ? `lock "${this.name}"${token}: ${what}` : what);
  }

  end(reason: string, what: string): void {
    if (this.error) return;
    this.error = this.failure(reason, what);
    this.markDecided();
    notify(this.over, this.error);
  }
}

// Listeners run later, because they may call the session while it changes its state.
function notify(controller: AbortController, reason: Error): void {
  queueMicrotask(() => controller.abort(reason));
}

/** Opens a session when a lock is wanted, resumes it after a break, and replaces it when it ends. */
export class Session {
  /** Why the agent cannot serve us now, or '' if it can. */
  trouble = 'the agent has not answered';
  readonly #requests = new Map<number, Request>();
  readonly #unsent = new Set<Request>();
  #socket?: net.Socket;
  #timer?: NodeJS.Timeout;
  #key = '';
  #lastId = 0;
  #until = 0;
  #nextPing = 0;
  #opened = false; // the session was welcomed
  #ready = false; // this connection was welcomed
  #dialing = false; // there is a connection, or a timer for the next one
  #closed = false;

  constructor(
    private readonly path: string | undefined,
    private readonly ttlMs: number,
  ) {}

  ask(request: Request): void {
    if (this.#closed) {
      request.end('CLOSED', 'the client was closed');
    } else if (this.#ready && !request.name) {
      request.end('OK', '');
    } else if (this.#requests.size + this.#unsent.size >= MAX_REQUESTS) {
      request.end('LIMIT', `this client already holds or waits for ${MAX_REQUESTS} locks, which is the limit`);
    } else if (this.#ready) {
      request.id = ++this.#lastId;
      request.unlockSent = false;
      this.#requests.set(request.id, request);
      this.#send({ ...request.fields, op: 'lock', id: request.id, name: request.name });
    } else {
      this.#unsent.add(request);
      if (!this.#dialing) this.#dial();
    }
  }

  /** Ends a wait or a hold, and tells the agent. */
  release(request: Request, reason: string, what: string): void {
    request.end(reason, what);
    this.#unsent.delete(request);
    if (!request.unlockSent && this.#requests.get(request.id) === request) this.#unlock(request);
  }

  /** Returns how long a hold is still safe. One whose deadline has passed is lost (duties 3 and 4). */
  remainingMs(hold: Request, now = clock()): number {
    const remaining = Math.min(this.#until, hold.frozen) - now;
    if (remaining <= 0 && !hold.error) {
      const late = `it was not renewed within the TTL of ${this.ttlMs} ms`;
      this.release(hold, 'LOST', `lost: ${now < hold.frozen ? late : REVOKED}`);
    }
    return hold.error ? 0 : remaining;
  }

  async close(): Promise<void> {
    const socket = this.#socket;
    const opened = this.#opened;
    this.#closed = true;
    this.#end('CLOSED', 'the client was closed'); // before the agent can release anything (duty 9)
    if (!socket) return;
    socket.write('{"op":"close"}\n');
    if (opened) await within(PATIENCE_MS, new Promise((resolve) => socket.once('close', resolve)));
    socket.destroy();
  }

  #dial(): void {
    this.#dialing = this.#opened || this.#unsent.size > 0;
    if (!this.#dialing) return;
    const path = this.path ?? SOCKETS.find(existsSync) ?? SOCKETS[0];
    const socket = net.connect({ path }, () => this.#socket === socket && this.#hello());
    this.#socket = socket.setEncoding('utf8').unref();
    let rest = '';
    socket.on('data', (data) => {
      const lines = (rest + data).split('\n');
      rest = lines.pop() ?? '';
      for (const line of lines) if (this.#socket === socket) this.#receive(line, socket);
    });
    socket.on('error', (error: NodeJS.ErrnoException) => {
      this.trouble = `cannot reach the agent at ${path}: ${error.code}`;
      if (error.code === 'EACCES' && !this.#opened) this.#end('DENIED', `this user may not open ${path}`);
    });
    socket.on('close', () => {
      this.trouble ||= 'the agent closed the connection';
      this.#socket = undefined;
      this.#ready = false;
      setTimeout(() => this.#dial(), 10 + Math.random() * Math.min(240, this.ttlMs / 9)).unref();
    });
  }

  // Duties 1 and 6.
  #hello(): void {
    if (!this.#opened) {
      this.#key = randomUUID();
      this.#lastId = 0;
    }
    const requests = [...this.#requests.values()];
    const locks = requests.map(({ id, name, token }) => ({ id, name, token }));
    const times = { ttl_ms: this.ttlMs, now: clock() - CLOCK_STEP_MS, until: this.#until };
    this.#send({ op: 'hello', id: ++this.#lastId, key: this.#key, ...times, locks });
    for (const request of requests) if (request.unlockSent) this.#unlock(request);
    this.#tick();
  }

  // Ends the holds whose deadline has passed, and pings (duty 2).
  #tick(): void {
    const now = clock();
    if (now >= this.#nextPing) {
      this.#send({ op: 'ping', now: now - CLOCK_STEP_MS });
      this.#nextPing = now + Math.floor(this.ttlMs / 9 / CLOCK_STEP_MS) * CLOCK_STEP_MS;
    }
    let delay = this.#nextPing - now;
    for (const request of this.#requests.values()) {
      if (request.token) delay = Math.min(delay, this.remainingMs(request, now) || delay);
    }
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#tick(), delay).unref();
  }

  #receive(line: string, socket: net.Socket): void {
    const message = parse(line);
    if (message.op === 'welcome') {
      this.#opened = this.#ready = true;
      this.trouble = '';
      for (const request of this.#unsent) {
        this.#unsent.delete(request);
        this.ask(request);
      }
    } else if (message.op === 'valid') {
      this.#tick(); // a deadline that has passed does not move (duty 4)
      this.#until = Math.max(this.#until, message.until);
    } else if (message.op === 'reach') {
      this.trouble = message.reason === 'OK' ? '' : message.message || message.reason;
    } else if (message.op === 'bye') {
      this.#end(message.reason, message.message || `the session ended (${message.reason})`);
      socket.destroy();
    } else if ('id' in message) {
      const request = this.#requests.get(message.id);
      if (request) this.#update(request, message);
    }
  }

  #update(request: Request, message: Message): void {
    if (message.op === 'held' && !request.unlockSent && !request.token) {
      this.#grant(request, message.token, message.permit ?? 0);
    } else if (message.op === 'asked') {
      const why = message.why ? `: ${message.why}` : '';
      notify(request.asked, request.failure('ASKED', `${message.by || 'somebody'} asks for it${why}`));
    } else if (message.op === 'revoked') {
      request.frozen = Math.min(request.frozen, this.#until);
      notify(request.revoked, request.failure('REVOKED', REVOKED));
    } else if (message.op === 'gone') {
      this.#requests.delete(request.id);
      this.#retryOrFail(request, request.unlockSent || message.reason === 'AGAIN', message.reason, message.message);
    }
  }

  #grant(request: Request, token: number, permit: number): void {
    if (clock() >= this.#until) {
      this.#unlock(request); // too late to be safe: ask again when it is gone (duty 4)
      return;
    }
    request.token = token;
    request.permit = permit;
    request.markDecided();
    if (this.#until < this.#nextPing) this.#tick();
  }

  // Duty 8.
  #retryOrFail(request: Request, retry: boolean, reason: string, what = reason): void {
    if (retry && !request.token && !request.error) {
      this.ask(request);
    } else {
      request.end(request.token ? 'LOST' : reason, request.token ? `lost: ${what}` : what);
      request.markGone();
    }
  }

  // Ends the session with all its holds. If it only expired, the waits continue in a new one.
  #end(reason: string, what: string): void {
    const requests = [...this.#requests.values(), ...this.#unsent];
    this.#requests.clear();
    this.#unsent.clear();
    this.#socket = undefined;
    this.#opened = this.#ready = false;
    this.#until = 0;
    clearTimeout(this.#timer);
    const expired = reason === 'EXPIRED' || reason === 'SESSION_ENDED';
    for (const request of requests) this.#retryOrFail(request, expired, reason, what);
  }

  #unlock(request: Request): void {
    request.unlockSent = true;
    this.#send({ op: 'unlock', id: request.id, token: request.token });
  }

  #send(message: object): void {
    // What cannot be sent now is made up for by the next hello.
    if (this.#socket?.readyState === 'open') this.#socket.write(`${JSON.stringify(message)}\n`);
  }
}

function parse(line: string): Message {
  try {
    return { ...JSON.parse(line) };
  } catch {
    const message = `the server on the socket is not a RaftLock agent of 0.3.0 or later: it said ${line.trim()}`;
    return { op: 'bye', reason: 'UNSUPPORTED', message };
  }
}

/** Reports whether the promise resolved in time. It keeps the process alive meanwhile. */
export function within(ms: number, promise: Promise<unknown>): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms, false);
    void promise.then(() => {
      clearTimeout(timer);
      resolve(true);
    });
  });
}
