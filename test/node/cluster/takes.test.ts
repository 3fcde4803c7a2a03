/**
 * Lets programs in three regions take jobs, while links are cut and regions are killed. Each job must have exactly one
 * caller that received it. property-tests/store/takes.test.ts searches for rare interleavings in simulated time.
 */
import { expect, it } from 'vitest';
import type { MerganserError } from '../../../src/base/error.js';
import { Cluster } from '../../processes/cluster.js';
import { aClient, atTheEnd } from '../nodes.js';

const REGIONS = ['us', 'eu', 'ap'] as const;
const JOBS = 120;

interface Job {
  readonly n: number;
  readonly state: 'ready' | 'taken';
  readonly by?: string;
}

/** The callers that received each job. */
class Received {
  readonly callers = new Map<string, string[]>();
  /** Whether a job has two callers. */
  isWrong = false;
  readonly #awaited: { readonly jobs: number; readonly reached: () => void }[] = [];

  add(id: string, caller: string): void {
    const callers = this.callers.get(id) ?? [];
    this.callers.set(id, [...callers, caller]);
    if (callers.length > 0) this.isWrong = true;
    for (const { jobs, reached } of this.#awaited) if (this.callers.size >= jobs || this.isWrong) reached();
  }

  /** Whether nothing is left to find out. */
  get isOver(): boolean {
    return this.isWrong || this.callers.size === JOBS;
  }

  /** Resolves when so many jobs have a caller, or when it is over. */
  reaches(jobs: number): Promise<void> {
    return new Promise((reached) => {
      this.#awaited.push({ jobs, reached });
      if (this.callers.size >= jobs || this.isOver) reached();
    });
  }
}

async function takeAll(atLeastOnce: boolean): Promise<Received> {
  const cluster = await Cluster.start({
    name: `takes-${process.pid}-${atLeastOnce}`,
    regions: REGIONS,
    oneWayMs: () => 5,
    died: (reason) => {
      throw reason;
    },
  });
  atTheEnd(() => cluster.stop());
  const received = new Received();
  const work = async (region: (typeof REGIONS)[number], caller: string): Promise<void> => {
    const db = await aClient(cluster.region(region).clientUrl);
    db.on('error', () => undefined);
    const jobs = db.collection<Job>('jobs');
    while (!received.isOver) {
      const query = { state: 'ready', order: 'n' } as const;
      try {
        const job = await jobs.take(query, {
          set: { state: 'taken', by: caller },
          atLeastOnce,
          durable: 1,
          timeoutMs: 100,
        });
        if (job !== undefined) received.add(job.id, caller);
      } catch (error) {
        // The jobs that are left belong to a region that is cut off or starts again.
        if ((error as MerganserError).code !== 'INSUFFICIENT_RIGHTS') throw error;
      }
    }
  };
  const writer = await aClient(cluster.region('us').clientUrl);
  const jobs = writer.collection<Job>('jobs', { indexes: [['state', 'n']] });
  await Promise.all(Array.from({ length: JOBS }, (_, n) => jobs.set(`${n}`, { n, state: 'ready' }, { durable: 2 })));
  await writer.close();
  const callers = REGIONS.flatMap((region) => [1, 2, 3].map((i) => work(region, `${region} ${i}`)));
  // Two regions are connected at any time, so that takes can become durable.
  const faults: readonly (() => unknown)[] = [
    () => cluster.mesh.link('us-eu').cut(),
    () => cluster.mesh.link('us-eu').heal(),
    () => cluster.region('ap').kill(),
    () => cluster.region('ap').start(),
    () => cluster.region('us').kill(),
    () => cluster.region('us').start(),
  ];
  for (const [i, fault] of faults.entries()) {
    await received.reaches((JOBS / 12) * (i + 1));
    if (!received.isOver) await fault();
  }
  await Promise.all(callers);
  return received;
}

it('gives each job to exactly one caller while links are cut and regions are killed', async () => {
  const { callers } = await takeAll(false);
  expect([...callers.values()].filter(({ length }) => length !== 1)).toEqual([]);
}, 120_000);

it('can give a job to two callers if they ask for it at least once', async () => {
  expect((await takeAll(true)).isWrong).toBe(true);
}, 120_000);
