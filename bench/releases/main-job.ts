/**
 * One run of the main job on one build. The amount of work is fixed, and its result is checked, so that a build cannot
 * gain by doing less. All figures are better if they are lower.
 */
import assert from 'node:assert/strict';
import { setTimeout as pause } from 'node:timers/promises';
import type { Database } from '../../src/client/index.js';
import { quantile } from '../figure.js';
import { aCall, liveCall } from '../guide-call.js';
import { openLoop } from '../open-loop.js';
import { Pair } from './pair.js';

export interface Size {
  /** Calls that are written at full speed, and then for how long further ones arrive on schedule. */
  readonly backlog: number;
  readonly scheduleMs: number;
  /** Writes of each type, one at a time and in batches. */
  readonly lone: number;
  readonly batched: number;
}

/** By name and unit. */
export type Figures = Record<string, number>;

const [CALLS_PER_SECOND, CALLS_IN_FLIGHT, CALL_TTL_MS] = [300, 500, 48 * 3_600_000];
const [KEYS, SUBSCRIBERS, BATCH] = [16, 8, 100];

interface Type {
  /** Makes the nth write of a key, counted from 1. */
  write(db: Database, key: string, n: number): Promise<unknown>;
  /** Reports how many writes the key shows. */
  follow(db: Database, key: string, shows: (n: number) => void): unknown;
}

const TYPES: Readonly<Record<string, Type>> = {
  counter: {
    write: (db, key) => db.counter(key).increment(),
    follow: (db, key, shows) => db.counter(key).subscribe(shows),
  },
  register: {
    write: (db, key, n) => db.register(key).set({ n, state: 'up', agent: `agent-${n % 2000}` }),
    follow: (db, key, shows) => db.register<{ n: number }>(key).subscribe((value) => shows(value?.n ?? 0)),
  },
  log: {
    write: (db, key, n) => db.log(key, { cap: 20 }).append({ n, caller: `+1555${1e6 + n}`, wait: n % 60 }),
    follow: (db, key, shows) =>
      db.log<{ n: number }>(key, { cap: 20 }).subscribe((all) => shows(Math.max(0, ...all.map((one) => one.value.n)))),
  },
};

export async function runMainJob(build: string, size: Size): Promise<Figures> {
  return { ...(await ofCalls(build, size)), ...(await ofWrites(build, size)) };
}

/** @param work returns the number of its operations */
async function costOf(pair: Pair, name: string, work: () => Promise<number>): Promise<Figures> {
  const before = await pair.spent();
  const count = await work();
  const after = await pair.spent();
  return {
    [`${name}: CPU, µs`]: (1000 * (after.cpuMs - before.cpuMs)) / count,
    [`${name}: journal, B`]: (after.journalBytes - before.journalBytes) / count,
    [`${name}: link, B`]: (after.linkBytes - before.linkBytes) / count,
  };
}

async function msOf(work: () => Promise<unknown>): Promise<number> {
  const began = performance.now();
  await work();
  return performance.now() - began;
}

async function ofCalls(build: string, { backlog, scheduleMs }: Size): Promise<Figures> {
  await using pair = await Pair.start(build);
  const db = await pair.connect(pair.writer);
  let calls = 0;
  const live = (): Promise<void> => (calls++, liveCall(db, aCall(), CALL_TTL_MS));
  const catchUp = async (): Promise<void> => {
    for (let left = backlog - calls; left > 0; left = backlog - calls) await live();
  };
  const ofBacklog = await costOf(pair, 'call of a backlog', async () => {
    await Promise.all(Array.from({ length: CALLS_IN_FLIGHT }, catchUp));
    return calls;
  });
  let waits: number[] = [];
  // The cleanup after the backlog is no cost of the next calls.
  await pause(scheduleMs / 4);
  const onSchedule = await costOf(pair, 'call on schedule', async () => {
    waits = (await openLoop(CALLS_PER_SECOND, 0, scheduleMs, live)).measured;
    return waits.length;
  });
  const memory = pair.residentBytes / 1e6;
  await pair.peer.kill();
  const restart = await msOf(() => pair.startServer(pair.peer));
  let third = pair.peer;
  const join = await msOf(async () => (third = await pair.add()));
  for (const server of [pair.peer, third]) {
    const reader = await pair.connect(server);
    const [{ sum }, count] = await Promise.all([
      reader.totals('stats/calls/').value(),
      reader.collection('calls').count(),
    ]);
    assert.deepEqual([sum, count], [calls, calls]);
  }
  return {
    ...ofBacklog,
    ...onSchedule,
    'call on schedule: p99, ms': quantile(waits, 0.99),
    'after the calls: resident memory, MB': memory,
    'after the calls: restart, ms': restart,
    'after the calls: join, ms': join,
  };
}

async function ofWrites(build: string, size: Size): Promise<Figures> {
  await using pair = await Pair.start(build);
  const db = await pair.connect(pair.writer);
  const viewers = await Promise.all(
    Array.from({ length: SUBSCRIBERS }, (_, i) => pair.connect(i % 2 === 0 ? pair.writer : pair.peer)),
  );
  const figures: Figures = {};
  for (const [name, type] of Object.entries(TYPES)) {
    const written = Array.from({ length: KEYS }, () => 0);
    const shown = viewers.map((viewer) => {
      const values = written.map(() => 0);
      for (const key of written.keys()) type.follow(viewer, `${name}/${key}`, (n) => (values[key] = n));
      return values;
    });
    let next = 0;
    const writeOne = (key = next++ % KEYS): Promise<unknown> => type.write(db, `${name}/${key}`, ++written[key]!);
    const write = async (count: number, batch: number): Promise<number[]> => {
      const waits: number[] = [];
      for (let left = count; left > 0; left -= batch)
        waits.push(await msOf(() => Promise.all(Array.from({ length: batch }, () => writeOne()))));
      await untilShown(shown, written);
      return waits;
    };
    for (const [way, count, batch] of [
      ['lone', size.lone, 1],
      ['batched', size.batched, BATCH],
    ] as const) {
      // Lets V8 optimise the code.
      let waits = await write(count / 2, batch);
      const cost = await costOf(
        pair,
        `${name}, ${way}`,
        async () => (waits = await write(count, batch)).length * batch,
      );
      Object.assign(figures, cost, { [`${name}, ${way}: p99, ms`]: quantile(waits, 0.99) });
    }
  }
  return { ...figures, 'after the writes: resident memory, MB': pair.residentBytes / 1e6 };
}

async function untilShown(shown: readonly (readonly number[])[], written: readonly number[]): Promise<void> {
  const end = performance.now() + 60_000;
  while (shown.some((values) => values.some((n, key) => n !== written[key]))) {
    assert(performance.now() < end, 'a subscriber has not shown the last write within a minute');
    await pause(2);
  }
}
