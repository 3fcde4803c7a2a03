/**
 * A full mesh of real nodes with real sockets and delayed links in one process, in which every applied frame can be counted. (With separate processes, a
 * machine with two cores would mostly measure its scheduler.) The nodes share one event loop, so durations are not meaningful.
 */
import { createNode, type MerganserNode } from '../src/node/index.js';
import { ReceiveStream } from '../src/sync/replication/receive-stream.js';
import { Replicator } from '../src/sync/replicator.js';
import { freePort } from '../src/testing/real/free-port.js';
import { Mesh } from '../src/testing/real/mesh.js';
import { waitUntil } from './peer.js';
import { engineOf } from '../src/store/engine.js';

/** Counts since the last call of `count`. */
export interface Counted {
  /** Cells of applied frames, by `SENDER RECEIVER` region. */
  readonly cells: Map<string, number>;
  /** Bytes of messages, by kind. */
  readonly kinds: Map<number, number>;
}

export interface RealMesh {
  readonly nodes: readonly MerganserNode[];
  /** Starts new counts. */
  readonly count: () => Counted;
  readonly close: () => Promise<void>;
}

type Receive = (this: Replicator, ...given: Parameters<Replicator['receive']>) => void;
type Park = (this: ReceiveStream, ...given: Parameters<ReceiveStream['park']>) => void;

/** @param regions the region of each node; nodes of the same region have no delay between them */
export async function startMesh(regions: readonly string[], oneWayMs: number): Promise<RealMesh> {
  const names = regions.map((region, i) => `${region}-${i}`);
  const regionOf = new Map(names.map((name, i) => [name, regions[i] as string]));
  const far = (one: string, other: string): number => (regionOf.get(one) === regionOf.get(other) ? 0 : oneWayMs);
  const mesh = new Mesh(names, far);
  const ports: number[] = [];
  for (const _ of names) ports.push(await freePort(new Set(ports)));
  const counting = instrument();
  const nodes = await Promise.all(
    names.map(async (node, i) => {
      const join: string[] = [];
      for (const [j, other] of names.entries()) {
        if (j !== i) join.push(`ws://127.0.0.1:${await mesh.portTo(node, other, ports[j] as number)}/peer`);
      }
      const listen = `127.0.0.1:${ports[i] as number}`;
      return createNode({ node, region: regions[i] as string, cluster: 'bench', listen, join, stopMs: 0 });
    }),
  );
  counting.count(nodes);
  await waitUntil(() => nodes.every((node) => live(node) === nodes.length - 1));
  return {
    nodes,
    count: counting.begin,
    close: async () => {
      await Promise.all(nodes.map((node) => node.close()));
      await mesh.close();
      counting.end();
    },
  };
}

function live(node: MerganserNode): number {
  return node.status().peers.filter(({ state }) => state === 'live').length;
}

/** Whether all nodes have the same version vector. */
export function converged({ nodes }: RealMesh): boolean {
  const vvs = nodes.map(({ store }) =>
    JSON.stringify(Object.entries(engineOf(store).vv()).toSorted(([one], [other]) => (one < other ? -1 : 1))),
  );
  return vvs.every((vv) => vv === vvs[0]);
}

/** Counts the messages of every replicator in this process. */
function instrument(): { count: (nodes: readonly MerganserNode[]) => void; begin: () => Counted; end: () => void } {
  const replicators: { receive: Receive } = Replicator.prototype;
  const streams: { park: Park } = ReceiveStream.prototype;
  const { receive } = replicators;
  const { park } = streams;
  let counted: Counted = { cells: new Map(), kinds: new Map() };
  /** The region that sent a frame, by the frame's top. */
  const origins = new WeakMap<object, string>();
  replicators.receive = function (link, bytes, now) {
    add(counted.kinds, bytes[0] ?? 0, bytes.length);
    receive.call(this, link, bytes, now);
  };
  streams.park = function (frame) {
    park.call(this, frame);
    // A node is called after its region, with a number.
    origins.set(frame.top, this.actors.peer.replace(/-\d+$/, ''));
  };
  return {
    count: (nodes) => {
      for (const { store, region } of nodes) {
        const { replica } = engineOf(store);
        const apply = replica.apply.bind(replica);
        replica.apply = (frames) => {
          for (const { cells, top } of frames) add(counted.cells, `${origins.get(top) ?? '?'} ${region}`, cells.length);
          apply(frames);
        };
      }
    },
    begin: () => (counted = { cells: new Map(), kinds: new Map() }),
    end: () => {
      replicators.receive = receive;
      streams.park = park;
    },
  };
}

function add<K>(to: Map<K, number>, key: K, n: number): void {
  to.set(key, (to.get(key) ?? 0) + n);
}
