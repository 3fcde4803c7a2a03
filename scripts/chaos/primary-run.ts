/** Checks each row of the table of guarantees in docs/build/queues.md with real processes, in an order that the seed gives. */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Queue, Worker } from 'bullmq';
import { Redis } from 'ioredis';
import { PROGRAM } from '../../src/node/assembly/server-process.js';
import { BackgroundErrors } from '../../test/processes/background-errors.js';
import type { PartitionChaosOptions } from './partition-nodes.js';
import { type PrimaryChaosOutcome, PrimaryCluster, type PrimaryNode, until } from './primary-cluster.js';
import { FAILOVER_AFTER_MS, FailoverRun } from './failover-run.js';

const JOBS = 10_000;
const TAKEOVER_MS = 5000;
/** A worker knows only one node. On a busy machine, its restart can outlast BullMQ's default lock of 30 seconds. */
const JOB_LOCK_MS = 300_000;
const host = '127.0.0.1';
const ignore = (): void => undefined;

export async function primaryChaos(options: PartitionChaosOptions): Promise<PrimaryChaosOutcome> {
  const manual = new PrimaryCluster(['us1', 'us2', 'eu1', 'eu2']);
  const first = await runIn(manual, new Run(manual, options), options);
  const automatic = new PrimaryCluster(['us3', 'us4', 'eu3', 'ap3'], ['--failover-after', `${FAILOVER_AFTER_MS}`]);
  const second = await runIn(automatic, new FailoverRun(automatic, options), options);
  return {
    seed: options.seed,
    events: [...first.events, ...second.events],
    violations: [...first.violations, ...second.violations],
  };
}

async function runIn(
  cluster: PrimaryCluster,
  run: Run | FailoverRun,
  { data, onOutput }: PartitionChaosOptions,
): Promise<PrimaryChaosOutcome> {
  const errors = new BackgroundErrors();
  process.once('exit', () => cluster.nodes.forEach((node) => node.process.abandon()));
  try {
    await errors.interrupt(cluster.start(data, (reason) => errors.raise(reason), onOutput));
    return await errors.interrupt(run.drive());
  } finally {
    run.disconnect();
    await Promise.all(cluster.nodes.map((node) => node.process.kill()));
    await cluster.mesh.close();
  }
}

class Run {
  readonly #cluster: PrimaryCluster;
  readonly #options: PartitionChaosOptions;
  readonly #clients = new Map<number, Redis>();
  readonly #violations: string[] = [];
  #key = '';

  constructor(cluster: PrimaryCluster, options: PartitionChaosOptions) {
    this.#cluster = cluster;
    this.#options = options;
  }

  async drive(): Promise<PrimaryChaosOutcome> {
    const { seed, seconds, say } = this.#options;
    const all = Object.entries<(primary: PrimaryNode) => Promise<void>>({
      'rolling restart': () => this.#takeIds(() => this.#runJobsDuringRestarts()),
      kill: (primary) => this.#kill(primary),
      pause: (primary) => this.#pause(primary),
      failover: (primary) => this.#takeIds(() => failOver(this.#remoteOf(primary))),
      'cut between regions': (primary) => this.#cutRegions(primary),
      'cut within a region': (primary) => this.#cutPrimary(primary),
    });
    const events: string[] = [];
    for (const end = performance.now() + 1000 * seconds; events.length < all.length || performance.now() < end;) {
      const [name, event] = all[(seed + events.length) % all.length] as (typeof all)[number];
      say?.(name);
      this.#key = `${events.push(name)} ${name}`;
      await event(await this.#cluster.settle());
      this.#cluster.heal();
      await this.#cluster.settle();
      for (const { globalPort } of this.#cluster.nodes)
        await until('the global port serves', () =>
          this.#at(globalPort)
            .ping()
            .then(Boolean, () => false),
        );
      this.#key += ', afterwards';
      await this.#takeIds(() => sleep(500));
    }
    return { seed, events, violations: this.#violations };
  }

  disconnect(): void {
    for (const client of this.#clients.values()) client.disconnect();
  }

  /** At all nodes, takes IDs from the global counter and from that of the region. None may repeat or be left out. */
  async #takeIds(event: () => Promise<unknown>): Promise<void> {
    const taken = new Map<string, number[]>();
    const ended = new AbortController();
    const take = async (port: number, scope: string): Promise<void> => {
      const ids = taken.get(scope) ?? [];
      taken.set(scope, ids);
      for (; !ended.signal.aborted; await sleep(5)) ids.push(await this.#at(port).incr(`${this.#key} ${scope}`));
    };
    const takers = this.#cluster.nodes.flatMap((node) => [
      take(node.globalPort, 'global'),
      take(node.process.port, node.region),
    ]);
    const results = takers.map((taker) => taker.catch(({ message }: Error) => this.#check(false, message)));
    await Promise.all([event().finally(() => ended.abort()), ...results]);
    for (const [scope, ids] of taken) {
      const wrong = ids.sort((a, b) => a - b).findIndex((id, i) => id !== i + 1);
      this.#check(wrong < 0, `the ${scope} ID after ${wrong} is ${ids[wrong]}`);
    }
  }

  async #runJobsDuringRestarts(): Promise<void> {
    const { nodes } = this.#cluster;
    const runs = new Uint8Array(JOBS);
    const ports = nodes.map(({ globalPort: port }) => ({ connection: { host, port } }));
    const work = async ({ data }: { data: { n: number } }): Promise<void> =>
      void (runs[data.n] = (runs[data.n] ?? 0) + 1);
    const workers = ports.map((options) =>
      new Worker(this.#key, work, { ...options, lockDuration: JOB_LOCK_MS }).on('error', ignore),
    );
    const queues = ports.map((options) => new Queue(this.#key, options).on('error', ignore));
    try {
      await Promise.all([...workers, ...queues].map((one) => one.waitUntilReady()));
      let next = 0;
      for (const [i, node] of nodes.entries()) {
        const add = async (queue: Queue): Promise<void> => {
          while (next < (JOBS * (i + 1)) / nodes.length) await queue.add('job', { n: next++ });
        };
        const restarted = sleep(200)
          .then(() => node.process.stop())
          .then(() => node.process.start());
        await Promise.all([restarted, ...queues.map(add)]);
      }
      await until('the queue is empty', async () => (await queues[0]?.getJobCountByTypes('waiting', 'active')) === 0);
      const [never, again] = [runs.filter((n) => n === 0).length, runs.filter((n) => n > 1).length];
      this.#options.say?.(`of ${JOBS} jobs, ${never} never ran, and ${again} ran again`);
      this.#check(never + again === 0, `${never + again} jobs did not run exactly once`);
    } finally {
      await Promise.all([...workers.map((one) => one.close(true)), ...queues.map((one) => one.close())]);
    }
  }

  async #kill(primary: PrimaryNode): Promise<void> {
    await this.#at(primary.globalPort).pipeline().set(this.#key, 'held').wait(1, 0).exec();
    await primary.process.kill();
    const began = performance.now();
    const others = this.#cluster.nodes.filter((node) => node !== primary);
    const grants = await Promise.all(others.map((node) => this.#lock(node.globalPort)));
    const ms = Math.round(performance.now() - began);
    this.#options.say?.(`all other nodes served after ${ms} ms`);
    this.#check(ms < TAKEOVER_MS, `the takeover took ${ms} ms`);
    this.#check(
      grants.every((grant) => grant === null),
      `a lock that WAIT had confirmed got ${grants.join()}`,
    );
    await primary.process.start();
  }

  async #pause(primary: PrimaryNode): Promise<void> {
    await this.#at(primary.globalPort).ping();
    primary.process.pause();
    await sleep(100);
    const late = this.#lock(primary.globalPort);
    const grant = await this.#lock(this.#neighbourOf(primary).globalPort);
    primary.process.resume();
    this.#check(
      grant === 'OK' && (await late) === null,
      `the new and the old primary answered ${grant} and ${await late}`,
    );
  }

  async #cutRegions(primary: PrimaryNode): Promise<void> {
    const remote = this.#remoteOf(primary);
    this.#cluster.cutOff([primary, this.#neighbourOf(primary)]);
    const refusal = await this.#lock(remote.globalPort);
    this.#check(
      refusal?.includes(`${primary.region} cannot be reached`) === true,
      `the cut region answered ${refusal}`,
    );
    for (const port of [primary.globalPort, remote.process.port])
      this.#check((await this.#lock(port)) === 'OK', 'a port that needs no other region refused');
    this.#check(await failOver(remote).then(() => false, Boolean), 'the failover needed no confirmation');
    await failOver(remote, '--yes');
    this.#cluster.heal();
    this.#check((await this.#cluster.settle()).region === remote.region, 'the old region took the role back');
  }

  async #cutPrimary(primary: PrimaryNode): Promise<void> {
    this.#cluster.cutOff([primary]);
    for (const node of [primary, this.#neighbourOf(primary)]) await this.#at(node.process.port).incr(this.#key);
    this.#cluster.heal();
    await until(
      'the writes of both sides merge',
      async () => (await this.#at(primary.process.port).get(this.#key)) === '2',
    );
  }

  #lock(port: number): Promise<string | null> {
    return this.#at(port).set(this.#key, 'held', 'NX').catch(String);
  }

  #at(port: number): Redis {
    const client = this.#clients.get(port) ?? new Redis({ host, port, maxRetriesPerRequest: null }).on('error', ignore);
    this.#clients.set(port, client);
    return client;
  }

  #neighbourOf(node: PrimaryNode): PrimaryNode {
    return this.#cluster.nodes.find((other) => other !== node && other.region === node.region) as PrimaryNode;
  }

  #remoteOf(node: PrimaryNode): PrimaryNode {
    return this.#cluster.nodes.find(({ region }) => region !== node.region) as PrimaryNode;
  }

  #check(holds: boolean, violation: string): void {
    if (!holds) this.#violations.push(`${this.#key}: ${violation}`);
  }
}

function failOver(to: PrimaryNode, ...flags: string[]): Promise<unknown> {
  return promisify(execFile)(process.execPath, [
    PROGRAM,
    'failover',
    '--to',
    to.region,
    '--at',
    to.process.url,
    ...flags,
  ]);
}
