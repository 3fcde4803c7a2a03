/**
 * Measures what a large cluster costs one real node: its cluster store, member table, links and control loop. The peers
 * are scripted (scripted-peers.ts). The node has almost no weight, and so holds no copies.
 *
 * Time is virtual. The simulation never yields to the event loop, and calls the steps of the driver itself.
 */
import { createNode } from '../src/node/create-node.js';
import { IDLE_MS } from '../src/node/cluster/step-pace.js';
import type { NodeParts } from '../src/node/assembly/node-parts.js';
import { partitionsOf } from '../src/node/partitions/partitioned-node.js';
import { PUBLISH_MS_PER_NODE } from '../src/node/partitions/status/partition-admin.js';
import { LONG_AGO } from '../src/sync/membership/member.js';
import { type MapNode, partitionsAt } from '../src/sync/partitions/partition-map.js';
import { balancedRegions, type Shape } from './large-placement.js';
import { type Peer, ScriptedPeers } from './scripted-peers.js';

export interface Cost {
  /** The bytes that the node has received and sent, before compression. */
  received: number;
  sent: number;
  /** The time in the node's code, and its longest call. */
  busyMs: number;
  longestMs: number;
}

export interface NodeCosts {
  /** Of opening all links. */
  readonly start: Cost;
  /** Of `seconds` seconds in which the peers publish their figures. */
  readonly steady: Cost;
  /** Of as many seconds, in which one peer also joins, and another one crashes. */
  readonly change: Cost;
  /** Includes garbage unless the process runs with `--expose-gc`. */
  readonly memoryBytes: number;
  /** The nodes that are up in the node's map at the end. */
  readonly nodesUp: number;
}

const LINKS_PER_STEP = 50;

export async function simulateNode(shape: Shape, seconds: number): Promise<NodeCosts> {
  const [joiner, ...others] = balancedRegions(shape).flat() as [MapNode, ...MapNode[]];
  const { partitions, copies } = shape;
  // With a seed, even an absent one, the node does not create the partitions.
  const alone = {
    listen: '127.0.0.1:0',
    join: ['127.0.0.1:1'],
    joinMs: 0,
    returnMs: 0,
    stopMs: 0,
    settleMs: 0,
    compress: false,
  };
  const node = await createNode({ node: 'real', region: joiner.region, partitions, copies, weight: 0.001, ...alone });
  const before = usedBytes();
  const cluster = new Cluster(partitionsOf(node).host);
  try {
    const start = cluster.measure(() => cluster.start(others));
    const steady = cluster.measure(() => cluster.run(seconds));
    const change = cluster.measure(() => {
      cluster.replaceLast(joiner);
      cluster.run(seconds);
    });
    if (!partitionsOf(node).host.engine.replica.vv.covers(cluster.peers.store.replica.vv))
      throw new Error('the node lacks writes');
    const nodesUp = [...partitionsOf(node).map.nodes.values()].filter(({ isUp }) => isUp).length;
    return { start, steady, change, memoryBytes: usedBytes() - before, nodesUp };
  } finally {
    cluster.disconnect();
    await node.close();
  }
}

function usedBytes(): number {
  globalThis.gc?.();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

class Cluster {
  readonly peers: ScriptedPeers;
  readonly #node: NodeParts;
  readonly #running: { peer: Peer; of: MapNode }[] = [];
  readonly #fromNode: [link: number, bytes: Uint8Array][] = [];
  #cost: Cost = { received: 0, sent: 0, busyMs: 0, longestMs: 0 };
  #now = performance.now();
  #publications = 0;

  constructor(node: NodeParts) {
    this.#node = node;
    node.driver.now = () => this.#now;
    node.endpoints.dialMembers = async () => undefined;
    node.endpoints.send = (link, bytes) => void this.#fromNode.push([link, bytes]);
    this.peers = new ScriptedPeers(node, (link, bytes) => {
      this.#cost.received += bytes.length;
      this.#inNode(() => node.driver.received(link, bytes));
    });
  }

  measure(work: () => void): Cost {
    this.#cost = { received: 0, sent: 0, busyMs: 0, longestMs: 0 };
    work();
    return this.#cost;
  }

  /** The node receives the table and the store from the first peer, and then dials all others. */
  start(nodes: readonly MapNode[]): void {
    const { peers } = this;
    const [seed, ...others] = nodes.map((one) => this.#add(one)) as [Peer, ...Peer[]];
    peers.write(seed, 'partitions/created', true);
    this.#inNode(() => this.#node.driver.opened(seed.id, /* dialled */ true, /* isConfigured */ true));
    this.#deliver(1);
    peers.sendWants([seed]);
    peers.sendRows(seed, others);
    // A joining node takes the members that its seed names for established. This node has begun to serve already.
    for (const member of this.#node.replicator.membership.members.others()) member.knownAt = LONG_AGO;
    peers.sendFrame(seed);
    this.#inNode(() => this.#node.engine.replica.finishMerging());
    this.#step();
    while (others.length > 0) this.#link(others.splice(0, LINKS_PER_STEP));
    peers.sendWants(peers.all);
    // The start ends when the ACKs of each link have confirmed the definitions of all actors.
    while (peers.all.some((peer) => peer.confirmedDefinitions < nodes.length)) this.run(1);
  }

  run(seconds: number): void {
    for (let ms = 0; ms < 1000 * seconds; ms += IDLE_MS) {
      for (let due = IDLE_MS / PUBLISH_MS_PER_NODE; due > 0; due--) {
        // The prime spreads consecutive publications over the regions.
        const { peer, of } = this.#running[(++this.#publications * 7919) % this.#running.length]!;
        this.#writeFigures(peer, of);
        this.peers.sendFrame(this.peers.sourceOf(peer));
      }
      this.#step();
    }
  }

  replaceLast(joiner: MapNode): void {
    const crashed = this.#running.pop()!.peer;
    crashed.want = undefined;
    this.#inNode(() => this.#node.driver.closed(crashed.id));
    const peer = this.#add(joiner);
    const seed = this.peers.all[0] as Peer;
    this.peers.sendRows(seed, [peer]);
    this.peers.sendFrame(seed);
    this.#node.replicator.membership.members.get(joiner.node)!.knownAt = LONG_AGO;
    this.#link([peer]);
  }

  disconnect(): void {
    const { driver, replicator } = this.#node;
    const offset = this.#now - performance.now();
    driver.now = () => performance.now() + offset;
    for (const { id } of this.peers.all) replicator.closed(id, this.#now);
  }

  #add(of: MapNode): Peer {
    const { node, region, machine, weight } = of;
    const peer = this.peers.add(node, region);
    const { incarnation } = peer.row;
    const states = of.states.map((state) => state?.[0] ?? '-').join('');
    this.peers.write(peer, `partitions/node/${node}`, { incarnation, at: incarnation, machine, weight, states });
    this.peers.write(
      peer,
      `sizes/${node}`,
      of.states.map((state) => (state ? 3e9 : 0)),
    );
    this.#writeFigures(peer, of);
    this.#running.push({ peer, of });
    return peer;
  }

  #writeFigures(peer: Peer, of: MapNode): void {
    const keys = Object.fromEntries(partitionsAt(of).map((one) => [one, 5e6 + this.#publications]));
    const figures = { incarnation: peer.row.incarnation, copies: 2, bytes: 3e10, keys, received: {} };
    this.peers.write(peer, `figures/${of.node}`, figures);
  }

  #link(peers: readonly Peer[]): void {
    for (const { id } of peers) {
      this.#inNode(() => this.#node.driver.opened(id, /* dialled */ true));
      this.#deliver();
    }
    this.peers.sendWants(peers);
    this.#step();
  }

  #step(): void {
    this.#now += IDLE_MS;
    this.#inNode(() => this.#node.driver.step());
    while (this.#node.replicator.canAdvance) this.#inNode(() => this.#node.driver.runSlice());
    this.#deliver();
  }

  #deliver(most = Number.POSITIVE_INFINITY): void {
    for (let i = 0; i < most && this.#fromNode.length > 0; i++) {
      const [link, bytes] = this.#fromNode.shift()!;
      this.#cost.sent += bytes.length;
      this.peers.receive(link, bytes);
    }
  }

  #inNode(work: () => void): void {
    const began = performance.now();
    work();
    const ms = performance.now() - began;
    this.#cost.busyMs += ms;
    this.#cost.longestMs = Math.max(this.#cost.longestMs, ms);
  }
}
