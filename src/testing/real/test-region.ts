/** One region of a `TestCluster`: its successive nodes, behind ports for clients that outlive them. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { MerganserError } from '../../base/error.js';
import { PARTS, reserveOf } from '../../crdt/bounded/escrow-parts.js';
import type { MerganserNode } from '../../node/assembly/node.js';
import type { NodeOptions } from '../../node/assembly/node-options.js';
import { startForTest } from '../../node/create-node.js';
import { DelayedLink } from '../../node/runtime/delayed-link.js';
import type { WallClock } from '../../node/runtime/wall-clock.js';
import { engineOf } from '../../store/engine.js';

/** The defaults of these would add seconds to a test. */
const TIMES = { flushMs: 1, settleMs: 0, returnMs: 0, stopMs: 0 };
const DOWN_AFTER_MS = 200;
const RIGHTS_PER_PART = 100;

export class TestRegion {
  /** The port that leads to each other region. */
  readonly routes: Map<string, number> = new Map();
  node: MerganserNode | undefined;
  /** Whether a node starts or runs. */
  isOn = false;
  /** The port of the running node's listener. */
  port = 0;
  /** For the clients of the cluster, for those of the application, and for its clients of the global port. */
  readonly ports = { cluster: 0, application: 0, global: 0 };
  #globalRedisPort = 0;
  readonly #clientLink = new DelayedLink({ oneWayMs: 0 });
  readonly #applicationLink = new DelayedLink({ oneWayMs: 0 });
  readonly #options: NodeOptions;
  readonly #clock: WallClock;

  constructor(options: NodeOptions, clock: WallClock) {
    this.#options = options;
    this.#clock = clock;
  }

  /** Whether it could use its equal share of a new bounded counter without asking another region. */
  get hasRights(): boolean {
    const share = Math.floor(PARTS / (this.routes.size + 1)) * RIGHTS_PER_PART;
    const counter = this.node?.store.bounded('new', { min: 0, initial: PARTS * RIGHTS_PER_PART });
    return counter !== undefined && counter.available() >= reserveOf(share);
  }

  /** @param others the regions to join */
  async start(others: readonly string[]): Promise<void> {
    this.isOn = true;
    this.ports.cluster ||= await this.#clientLink.portTo(() => this.port);
    this.ports.application ||= await this.#applicationLink.portTo(() => this.port);
    const hasGlobalPort = this.#options.primaryRegion !== undefined;
    if (hasGlobalPort) {
      this.ports.global ||= await this.#applicationLink.portTo(() => this.#globalRedisPort);
      this.#globalRedisPort = this.#options.globalRedisPort ?? (await unusedPort());
    }
    const join = others.map((region) => `ws://127.0.0.1:${this.routes.get(region)}`);
    this.node = await startForTest(
      {
        ...TIMES,
        ...this.#options,
        listen: '127.0.0.1:0',
        advertise: [],
        join,
        ...(hasGlobalPort && { globalRedisPort: this.#globalRedisPort }),
      },
      { clock: this.#clock, downAfterMs: DOWN_AFTER_MS },
    );
    this.port = Number(new URL(this.node.url as string).port);
    engineOf(this.node.store).rights.assignInitialRights(/* checkMs */ 0);
    await this.node.ready();
    this.#clientLink.heal();
    this.#applicationLink.heal();
  }

  /** Asks whether to break the application's own connections, when they are to carry bytes after a write of the node. */
  breakAfterWrite(isDue: (() => boolean) | undefined): void {
    const lastWrite = (): number | undefined => this.node && engineOf(this.node.store).dot;
    let seen = lastWrite();
    this.#applicationLink.breakWhen(isDue && (() => seen !== (seen = lastWrite()) && isDue()));
  }

  /** The node closes in order, but nobody hears it any more. */
  async kill(cutPeers?: () => void): Promise<void> {
    const { node } = this;
    [this.node, this.isOn, this.port] = [undefined, false, 0];
    this.#clientLink.cut();
    this.#applicationLink.cut();
    cutPeers?.();
    // Otherwise the primary of the global port would wait for a successor.
    if (node !== undefined && this.ports.global !== 0)
      engineOf(node.store).fence(new MerganserError('SHUTTING_DOWN', `${node.name} was killed`));
    await node?.close();
  }

  async close(): Promise<void> {
    await this.kill();
    await Promise.all([this.#clientLink.close(), this.#applicationLink.close()]);
  }
}

async function unusedPort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  await once(server.close(), 'close');
  return port;
}
