/**
 * A cluster for the tests of an application: one real node per region, in this process. Nodes reach each other, and
 * clients reach their node, only through links that the test controls.
 */
import { checkDuration, wrongArgument } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { checkKnown } from '../base/known-options.js';
import type { ConnectOptions, Database } from '../client/index.js';
import type { MerganserNode } from '../node/assembly/node.js';
import type { NodeOptions } from '../node/assembly/node-options.js';
import { hasDuplicates, hasLinkTo, hasServedSubscribers } from '../node/create-node.js';
import { performance } from '../node/runtime/real-time.js';
import { Mesh } from './real/mesh.js';
import { type ClientWrite, pause, TestClient } from './real/test-client.js';
import { TestRegion } from './real/test-region.js';

const CONVERGE_MS = 30_000;
const POLL_MS = 2;
/** A subscriber with a long throttle, or one that does not read, is not awaited for longer. */
const SUBSCRIBERS_MS = 2_500;
/** While a region is absent, a duplicate is not awaited for longer, because it may be that region's to take back. */
const DUPLICATES_MS = 500;
/** Listeners may write and subscribe in turn. A program that writes all the time never becomes quiet. */
const MAX_ROUNDS = 10;
/** The cluster sets these itself, or cannot honour them in `kill` and `cut`. */
const RESERVED = ['region', 'node', 'listen', 'join', 'advertise', 'eager', 'data', 'partitions'] as const;

export interface TestClusterOptions<Region extends string = string> {
  readonly regions: readonly Region[];
  /** The delay between two regions, in milliseconds. 0 by default. */
  readonly oneWayMs?: number;
  /** The time at which the clock starts; the present by default. */
  readonly now?: number | Date;
  /** Further options for each node. */
  readonly node?: Omit<NodeOptions, (typeof RESERVED)[number]>;
}

/** The date of all nodes, by which keys expire and windows move. It also runs by itself. */
export interface TestClock {
  /** Milliseconds since 1970. */
  now(): number;
  advance(ms: number): void;
}

/** @internal */
export interface Interceptor {
  /** Sends a write of one of the cluster's clients. */
  write(write: ClientWrite): Promise<unknown>;
  /** Whether the application's own connections to a region break, before they carry the answer to a write. */
  breaksAfterWrite(region: string): boolean;
}

/** Starts a new cluster, and resolves once its regions are linked. Errors: BAD_ARGUMENT, and those of `createNode`. */
export async function createTestCluster<Region extends string>(
  options: TestClusterOptions<Region>,
): Promise<TestCluster<Region>> {
  const cluster = new TestCluster(options);
  try {
    await cluster.start();
    return cluster;
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

export class TestCluster<Region extends string = string> {
  readonly regions: readonly Region[];
  readonly clock: TestClock;
  readonly #mesh: Mesh;
  readonly #regions = new Map<Region, TestRegion>();
  /** The names of the links that the test has cut. */
  readonly #cuts = new Set<string>();
  readonly #usualClients = new Map<Region, Database>();
  readonly #clients: TestClient[] = [];
  #interceptor: Interceptor | undefined;

  /** @internal */
  constructor(options: TestClusterOptions<Region>) {
    const { regions, oneWayMs = 0, now, node = {} } = checkOptions(options);
    let aheadMs = now === undefined ? 0 : Number(now) - Date.now();
    const time = (): number => Math.floor(Date.now() + aheadMs);
    this.regions = [...regions];
    this.clock = {
      now: time,
      advance: (ms) => {
        if (!Number.isFinite(ms) || ms < 0) throw wrongArgument('the clock advances by a number of milliseconds', ms);
        aheadMs += ms;
      },
    };
    this.#mesh = new Mesh(regions, () => oneWayMs);
    // Only one node can listen on a given port.
    const { globalRedisPort: _, ...ofOthers } = node;
    for (const region of regions)
      this.#regions.set(
        region,
        new TestRegion(
          { ...(region === regions[0] ? node : ofOthers), region, node: region },
          { now: time, isSetByTest: () => true },
        ),
      );
  }

  /** @internal */
  async start(): Promise<void> {
    for (const [name, region] of this.#regions) {
      for (const [other, target] of this.#regions)
        if (other !== name) region.routes.set(other, await this.#mesh.portTo(name, other, () => target.port));
      await region.start(this.running);
      if (this.running.length === 1) this.node(name).bootstrap();
    }
    // A region that is cut off before it has its part could use no bounded counter.
    await this.#waitFor(() =>
      this.regions.find((name) => !this.#region(name).hasRights)?.concat(' has no initial rights'),
    );
    await this.converged();
  }

  /** The regions that were not killed. */
  get running(): Region[] {
    return this.regions.filter((name) => this.#region(name).node !== undefined);
  }

  /** The address of a region for the SDK and HTTP. It survives a restart. */
  url(region: Region): string {
    return `http://127.0.0.1:${this.#region(region).ports.application}`;
  }

  redisUrl(region: Region): string {
    return this.url(region).replace('http', 'redis');
  }

  /** The address of a region's global Redis port. Errors: BAD_CONFIG without the node option `primaryRegion`. */
  globalRedisUrl(region: Region): string {
    const port = this.#region(region).ports.global;
    if (port !== 0) return `redis://127.0.0.1:${port}`;
    throw new MerganserError(
      'BAD_CONFIG',
      `the cluster has no global port: give it node: { primaryRegion: '${region}' }`,
    );
  }

  /** @internal */
  intercept(interceptor: Interceptor | undefined): void {
    this.#interceptor = interceptor;
    for (const [name, region] of this.#regions)
      region.breakAfterWrite(interceptor && (() => interceptor.breaksAfterWrite(name)));
  }

  /** The client of a region, or with options a further one. It closes with the cluster. */
  client(region: Region, options?: ConnectOptions): Database {
    const usual = options === undefined ? this.#usualClients.get(region) : undefined;
    if (usual !== undefined) return usual;
    const url = `http://127.0.0.1:${this.#region(region).ports.cluster}`;
    const client = new TestClient(
      region,
      url,
      options ?? {},
      (write) => this.#interceptor?.write(write) ?? write.send(),
    );
    this.#clients.push(client);
    if (options === undefined) this.#usualClients.set(region, client.db);
    return client.db;
  }

  /** The running node of a region. Errors: BAD_ARGUMENT. */
  node(region: Region): MerganserNode {
    const { node } = this.#region(region);
    if (node === undefined) throw new MerganserError('BAD_ARGUMENT', `${region} does not run: restart it first`);
    return node;
  }

  /** Cuts a region, or a group, off from `others`: by default, from all the rest. Clients still reach their regions. */
  cut(side: Region | readonly Region[], others?: Region | readonly Region[]): void {
    for (const link of this.#linksBetween(side, others)) this.#cuts.add(link);
    this.#updateLinks();
  }

  /** Ends all cuts, or the one that `cut` makes with these arguments. */
  heal(side?: Region | readonly Region[], others?: Region | readonly Region[]): void {
    for (const link of side === undefined ? this.#mesh.names : this.#linksBetween(side, others))
      this.#cuts.delete(link);
    this.#updateLinks();
  }

  /** Ends a region as a crash does: its connections break, and the writes that only it has are lost. */
  async kill(region: Region): Promise<void> {
    this.node(region);
    await this.#region(region).kill(() => this.#updateLinks());
  }

  /** Starts a killed region. It serves once it has the data of the regions that it can reach. */
  async restart(region: Region): Promise<void> {
    if (this.#region(region).isOn) throw new MerganserError('BAD_ARGUMENT', `${region} runs: kill it first`);
    const started = this.#region(region).start(this.regions.filter((other) => this.#region(other).isOn));
    this.#updateLinks();
    await started;
  }

  /**
   * Waits until these regions, or all that run, have each other's writes, and their clients from `client` are connected
   * and have delivered these to their subscriptions. Errors: BAD_ARGUMENT during a cut, TIMEOUT.
   */
  async converged(...regions: readonly Region[]): Promise<void> {
    const names = regions.length === 0 ? this.running : regions;
    const nodes = names.map((region) => this.node(region));
    const clients = this.#clients.filter(({ region }) => names.includes(region as Region));
    const countEvents = (): number => clients.reduce((sum, { events }) => sum + events, 0);
    const isServed = (): boolean =>
      nodes.every(hasServedSubscribers) && !clients.some(({ isThrottling }) => isThrottling);
    let deadline: number | undefined;
    for (let [round, events] = [0, -1]; round < MAX_ROUNDS && events !== countEvents(); round++) {
      events = countEvents();
      await this.#roundTrips(clients);
      await this.replicated(names);
      deadline ??= performance.now() + SUBSCRIBERS_MS;
      while (!isServed() && performance.now() < deadline) await pause(POLL_MS);
      await this.#roundTrips(clients.filter(({ db }) => db.status().subscriptions > 0));
    }
  }

  /** @internal Like `converged`, for the nodes alone. */
  async replicated(regions: readonly Region[]): Promise<void> {
    const nodes = regions.map((region) => this.node(region));
    const pairs = nodes.flatMap((one) => nodes.flatMap((other) => (one === other ? [] : [[one, other] as const])));
    for (const [{ region }, other] of pairs)
      if (this.#cuts.has(this.#mesh.nameOf(region, other.region)))
        throw new MerganserError('BAD_ARGUMENT', `${region} is cut off from ${other.region}: call heal() first`);
    await this.#waitFor(() => {
      const pair = pairs.find(([one, { name }]) => !hasLinkTo(one, name));
      return pair && `${pair[0].region} has no link to ${pair[1].region}`;
    });
    await Promise.all(pairs.map(([one, other]) => one.waitFor(other.store.token(), { timeoutMs: CONVERGE_MS })));
    const excusedAt = regions.length === this.regions.length ? Infinity : performance.now() + DUPLICATES_MS;
    await this.#waitFor(() =>
      performance.now() < excusedAt ? nodes.find(hasDuplicates)?.region.concat(' counts a write twice') : undefined,
    );
  }

  async close(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map(({ db }) => db.close({ signal: AbortSignal.abort() })));
    await this.#mesh.close();
    await Promise.all([...this.#regions.values()].map((region) => region.close()));
  }

  #region(name: Region): TestRegion {
    const region = this.#regions.get(name);
    if (region === undefined) throw wrongArgument(`the region must be one of ${this.regions.join(', ')}`, name);
    return region;
  }

  #linksBetween(side: Region | readonly Region[], others: Region | readonly Region[] = this.regions): string[] {
    const [near, far] = [[side].flat() as Region[], [others].flat() as Region[]];
    for (const region of [...near, ...far]) this.#region(region);
    const links = far.flatMap((other) =>
      near.includes(other) ? [] : near.map((one) => this.#mesh.nameOf(one, other)),
    );
    if (links.length === 0) throw wrongArgument('a cut needs a region on each side', side);
    return links;
  }

  #updateLinks(): void {
    const dead = this.regions.flatMap((name) => (this.#region(name).isOn ? [] : this.#mesh.linksOf(name)));
    for (const name of this.#mesh.names)
      if (this.#cuts.has(name) || dead.includes(name)) this.#mesh.link(name).cut();
      else this.#mesh.link(name).heal();
  }

  async #roundTrips(clients: readonly TestClient[]): Promise<void> {
    await Promise.all(clients.map((client) => client.roundTrip()));
    const late = clients.filter(({ isReconnecting }) => isReconnecting);
    await this.#waitFor(() =>
      late.find((one) => one.isReconnecting)?.region.concat(' has a client without a connection'),
    );
    await Promise.all(late.map((client) => client.roundTrip()));
  }

  async #waitFor(obstacle: () => string | undefined): Promise<void> {
    const deadline = performance.now() + CONVERGE_MS;
    for (let text = obstacle(); text !== undefined; text = obstacle()) {
      if (performance.now() > deadline) throw new MerganserError('TIMEOUT', `${text} after ${CONVERGE_MS} ms`);
      await pause(POLL_MS);
    }
  }
}

export function checkOptions<Region extends string>(options: TestClusterOptions<Region>): TestClusterOptions<Region> {
  const {
    regions,
    oneWayMs = 0,
    now,
    node = {},
  } = checkKnown(options, { regions: true, oneWayMs: true, now: true, node: true });
  if (!Array.isArray(regions) || regions.length === 0 || new Set(regions).size < regions.length)
    throw wrongArgument("regions must be a list of different names, such as ['us', 'eu']", regions);
  checkDuration('oneWayMs', oneWayMs);
  if (now !== undefined && !Number.isSafeInteger(Number(now)))
    throw wrongArgument('now must be a Date, or milliseconds since 1970', now);
  const reserved = RESERVED.find((name) => name in node);
  if (reserved !== undefined)
    throw new MerganserError('BAD_ARGUMENT', `the nodes of a test cluster do not take the option ${reserved}: omit it`);
  return options;
}
