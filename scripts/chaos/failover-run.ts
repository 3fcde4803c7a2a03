/** Checks the row of a lost primary region in the table of guarantees in docs/build/queues.md, with real processes. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import type { PartitionChaosOptions } from './partition-nodes.js';
import { type PrimaryChaosOutcome, type PrimaryCluster, type PrimaryNode, until } from './primary-cluster.js';

export const FAILOVER_AFTER_MS = 5000;
const TAKEOVER_MS = FAILOVER_AFTER_MS + 10_000;

/** Makes the nodes of a region unreachable, and returns a function that brings them back. */
type Fault = (nodes: readonly PrimaryNode[]) => Promise<() => unknown>;

export class FailoverRun {
  readonly #cluster: PrimaryCluster;
  readonly #options: PartitionChaosOptions;
  readonly #clients: Redis[] = [];
  readonly #violations: string[] = [];

  constructor(cluster: PrimaryCluster, options: PartitionChaosOptions) {
    this.#cluster = cluster;
    this.#options = options;
  }

  async drive(): Promise<PrimaryChaosOutcome> {
    const { seed, say } = this.#options;
    const faults = Object.entries<Fault>({
      'cut of the primary region': async (nodes) => {
        this.#cluster.cutOff(nodes);
        return () => this.#cluster.heal();
      },
      'pause of the primary region': async (nodes) => {
        for (const node of nodes) node.process.pause();
        return () => nodes.forEach((node) => node.process.resume());
      },
      'kill of the primary region': async (nodes) => {
        await Promise.all(nodes.map((node) => node.process.kill()));
        return () => Promise.all(nodes.map((node) => node.process.start()));
      },
    });
    const events: string[] = [];
    for (const i of faults.keys()) {
      const [name, fault] = faults[(seed + i) % faults.length] as (typeof faults)[number];
      say?.(name);
      events.push(name);
      await this.#loseRegion(name, fault);
    }
    return { seed, events, violations: this.#violations };
  }

  disconnect(): void {
    for (const client of this.#clients.splice(0)) client.disconnect();
  }

  async #loseRegion(name: string, fault: Fault): Promise<void> {
    const primary = await this.#cluster.settle();
    const { nodes } = this.#cluster;
    const old = this.#at(primary);
    const other = this.#at(nodes.find(({ region }) => region !== primary.region) as PrimaryNode);
    const lock = (client: Redis, key: string): Promise<string | null> =>
      client.set(`${name} ${key}`, 'held', 'NX').catch(String);
    await until('the global port serves', async () => (await lock(old, 'before')) === 'OK');
    await old.wait(/* other regions */ 2, 0);
    const repair = await fault(nodes.filter(({ region }) => region === primary.region));
    const began = performance.now();
    await until('the other regions serve', async () => (await lock(other, 'after')) === 'OK');
    const ms = Math.round(performance.now() - began);
    this.#options.say?.(`the other regions served after ${ms} ms`);
    const late = lock(old, 'after');
    // Lets a region that is only cut off answer on its own.
    await Promise.race([late, sleep(1000)]);
    await repair();
    const findings = {
      [`the takeover took ${ms} ms`]: ms > TAKEOVER_MS,
      'both regions granted a lock': (await late) === 'OK',
      'a lock that WAIT had confirmed was granted again': (await lock(other, 'before')) === 'OK',
      'the old region took the role back': (await this.#cluster.settle()).region === primary.region,
    };
    for (const [violation, isFound] of Object.entries(findings))
      if (isFound) this.#violations.push(`${name}: ${violation}`);
    this.disconnect();
  }

  #at({ globalPort: port }: PrimaryNode): Redis {
    const client = new Redis({ host: '127.0.0.1', port, maxRetriesPerRequest: null, enableReadyCheck: false });
    this.#clients.push(client.on('error', () => undefined));
    return client;
  }
}
