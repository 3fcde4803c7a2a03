/**
 * Replaces the timers, the clocks and the random numbers of this process, for good. A build that is loaded afterwards
 * waits for nothing, and does the same in each run. The simulator of whole nodes cannot do that for a finished bundle,
 * because it substitutes source files.
 *
 * Timers and `performance.now` follow the virtual time. The date stands still until `setDate` moves it.
 */
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers';
import promises from 'node:timers/promises';
import { Random } from '../../src/testing/random.js';

/** Time must pass in a turn, or code that polls in every turn would never reach its time limit. */
const TURN_MS = 1 / 16;
/** Node.js settles all promises between two immediates, and a batch of them needs only one system call. */
const BATCH = 64;
const realImmediate = setImmediate;

let now = 0;
let date = 0;
/** The next one is the last. */
const waiting: Timer[] = [];
/** Jitter has its own numbers, so that a build that draws more of them gets the same names of sessions. */
let [jitter, entropy] = [Random.seeded(0), Random.seeded(0)];

class Timer {
  at = 0;
  readonly #ms: number;
  readonly #run: () => void;
  readonly #repeats: boolean;
  #isCleared = false;

  constructor(ms: number, run: () => void, repeats = false) {
    this.#ms = ms;
    this.#run = run;
    this.#repeats = repeats;
    this.#schedule();
  }

  fire(): void {
    now = this.at;
    if (this.#repeats) this.#schedule();
    this.#run();
  }

  clear(): void {
    this.#isCleared = true;
    this.#unschedule();
  }

  refresh(): this {
    this.#unschedule();
    if (!this.#isCleared) this.#schedule();
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }

  #schedule(): void {
    this.at = now + this.#ms;
    waiting.splice(waiting.findLastIndex(({ at }) => at > this.at) + 1, 0, this);
  }

  #unschedule(): void {
    const index = waiting.lastIndexOf(this);
    if (index >= 0) waiting.splice(index, 1);
  }
}

export function inNextTurn(run: () => void): void {
  void new Timer(TURN_MS, run);
}

export function pass(ms: number): Promise<void> {
  return new Promise((resolve) => void new Timer(ms, resolve));
}

/** Waits for a multiple of `ms`, so that what follows does not depend on how long earlier work took. */
export function alignTo(ms: number): Promise<void> {
  return pass(ms - (now % ms));
}

/** Without a limit, virtual time would run for ever if the work hangs. */
export function within<T>(ms: number, name: string, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = new Timer(ms, () => reject(new Error(`${name} does not end`)));
    void work.then(resolve, reject).finally(() => timer.clear());
  });
}

export function setDate(time: number): void {
  date = time;
}

export function seedChance(seed: number): void {
  [jitter, entropy] = [Random.seeded(seed), Random.seeded(~seed)];
}

/** Lets virtual time run until the work has ended. */
export function drive<T>(work: Promise<T>): Promise<T> {
  let isOver = false;
  const fireNext = (): void => void (isOver || waiting.pop()?.fire());
  const queueBatch = (): void => {
    if (isOver) return;
    for (let i = 0; i < BATCH; i++) realImmediate(fireNext);
    realImmediate(queueBatch);
  };
  queueBatch();
  return work.finally(() => (isOver = true));
}

function fill<Bytes extends Uint8Array>(bytes: Bytes): Bytes {
  for (let i = 0; i < bytes.length; i++) bytes[i] = entropy.below(256);
  return bytes;
}

function pause(ms: number, value: unknown, { signal }: { signal?: AbortSignal } = {}): Promise<unknown> {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const timer = new Timer(ms, () => resolve(value));
    signal?.addEventListener('abort', () => (timer.clear(), reject(signal.reason)), { once: true });
  });
}

export function replaceTimeAndChance(): void {
  type Callback = (...args: unknown[]) => void;
  const delayOf = (ms = 1): number => Math.max(1, Math.trunc(ms) || 1);
  const clear = (timer: Timer | undefined): void => timer?.clear();
  const functions = {
    setTimeout: (run: Callback, ms: number, ...args: unknown[]) => new Timer(delayOf(ms), () => run(...args)),
    setInterval: (run: Callback, ms: number, ...args: unknown[]) => new Timer(delayOf(ms), () => run(...args), true),
    setImmediate: (run: Callback, ...args: unknown[]) => new Timer(TURN_MS, () => run(...args)),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
  };
  Object.assign(globalThis, functions);
  Object.assign(timers, functions);
  Object.assign(promises, {
    setTimeout: (ms: number, value: unknown, options?: object) => pause(delayOf(ms), value, options),
    setImmediate: (value: unknown, options?: object) => pause(TURN_MS, value, options),
  });
  performance.now = () => now;
  // Work takes no virtual time, so the process is always idle.
  Object.defineProperty(performance, 'nodeTiming', { get: () => ({ idleTime: now }) });
  Date.now = () => date;
  Math.random = () => jitter.below(2 ** 32) / 2 ** 32;
  const hex = (bytes: number): string => fill(Buffer.alloc(bytes)).toString('hex');
  Object.assign(globalThis.crypto, { getRandomValues: fill });
  Object.assign(crypto, {
    randomBytes: (length: number) => fill(Buffer.alloc(length)),
    randomUUID: () => [4, 2, 2, 2, 6].map(hex).join('-'),
  });
  syncBuiltinESMExports();
}
