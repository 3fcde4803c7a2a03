/** Tests a cluster whose first region has no seeds and crashes repeatedly, while the others join it. */
import { expect, it, vi } from 'vitest';
import { type Database, MerganserError } from '../../src/client/index.js';
import type { NodeStatus } from '../../src/node/index.js';
import { Cluster } from '../processes/cluster.js';
import { waitUntilEqual } from '../processes/status.js';
import { aClient, atTheEnd } from '../node/nodes.js';
import { extent } from '../../property-tests/runs.js';

const REGIONS = ['us', 'eu', 'ap'] as const;
const CIRCUITS = 480;
const ROUNDS = extent(1, 3);

class Trunk {
  readonly #key: string;
  seized = 0;

  constructor(key: string) {
    this.#key = key;
  }

  /** Waits until the counter's rights can be used. */
  async open(db: Database): Promise<void> {
    await db.bounded(this.#key, { max: CIRCUITS }).increment(1, { timeoutMs: 20_000 });
    this.seized += 1;
  }

  /** Seizes circuits until the signal is aborted. */
  async take(db: Database, stop: AbortSignal): Promise<void> {
    while (!stop.aborted) await Promise.all([7, 3, 1].map((n) => this.#seize(db, n)));
  }

  async #seize(db: Database, n: number): Promise<void> {
    try {
      await db.bounded(this.#key, { max: CIRCUITS }).increment(n, { timeoutMs: 20 });
      this.seized += n;
    } catch (error) {
      if (!(error instanceof MerganserError) || error.code !== 'INSUFFICIENT_RIGHTS') throw error;
    }
  }
}

it('a trunk is never oversold although the region without seeds is killed while clients seize circuits', async () => {
  const cluster = await Cluster.start({
    name: `first-${process.pid}`,
    regions: REGIONS,
    oneWayMs: () => 5,
    joins: (region) => REGIONS.slice(0, REGIONS.indexOf(region)),
    died: (reason) => {
      throw reason;
    },
  });
  atTheEnd(() => cluster.stop());
  const statusOf = async (region: (typeof REGIONS)[number]): Promise<NodeStatus> =>
    (await (await fetch(`${cluster.region(region).url}/status`)).json()) as NodeStatus;
  const clients = await Promise.all(
    REGIONS.map((region) => aClient(cluster.region(region).clientUrl, { connectTimeout: 20_000 })),
  );
  const us = cluster.region('us');
  for (let round = 0; round < ROUNDS; round++) {
    const trunk = new Trunk(`trunk ${round}`);
    const stop = new AbortController();
    await trunk.open(clients[0] as Database);
    const taking = clients.map((db) => trunk.take(db, stop.signal));
    await vi.waitFor(() => expect(trunk.seized).toBeGreaterThan(40 * (round + 1)));
    await us.kill();
    // Other nodes dial it less and less often, but a client connects at once.
    for (const region of ['eu', 'ap'] as const)
      await vi.waitFor(async () => expect((await statusOf(region)).seeds[0]?.failures).toBeGreaterThan(5));
    us.spawn();
    const newcomer = await aClient(us.clientUrl, { connectTimeout: 20_000 });
    taking.push(trunk.take(newcomer, stop.signal));
    await vi.waitFor(async () => expect(await statusOf('us')).toMatchObject({ complete: true }));
    await vi.waitFor(async () => expect(await newcomer.bounded(`trunk ${round}`).value()).toBeGreaterThan(40));
    stop.abort();
    await Promise.all(taking);
    await waitUntilEqual(cluster);
    const shown = await Promise.all(clients.map((db) => db.bounded(`trunk ${round}`).value()));
    expect(trunk.seized).toBeLessThanOrEqual(CIRCUITS);
    for (const value of shown) expect(value).toBeLessThanOrEqual(CIRCUITS);
  }
}, 120_000);
