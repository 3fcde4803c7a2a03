/**
 * Decides which nodes keep the bytes of an object, and exchanges those bytes with other nodes. The bytes are a blob,
 * which travels in slices of 4 MB (slices/slice.ts).
 *
 * In each region, a fixed number of nodes must keep a blob: its owners. The node that receives a blob from a client is
 * its first owner. The others are chosen by a hash of the blob and their names (rendezvous hashing), so every node
 * knows the owners without asking, and few blobs move when a node is added or lost. Example: `a` receives a blob in a
 * region with the nodes `a`, `b` and `c`, and its second owner is `c`. When `c` is lost, `b` becomes an owner and
 * copies the blob from `a`. If an owner has no room, the next node in the hash order keeps the copy instead.
 * The owners are on different machines.
 *
 * A node that lacks a slice asks the owners in its region first, then the other nodes of its region, then the rest.
 *
 * Source: Thaler and Ravishankar, "Using name-based mappings to increase hit rates" (1998).
 */
import { MerganserError } from '../../base/error.js';
import { hashText, mix } from '../../base/hash.js';
import { type Blob, seal, type Sealed, sliceNamesOf, unseal } from '../slices/slice.js';

export interface OtherNode {
  readonly name: string;
  /** Changes when the node restarts. */
  readonly incarnation?: number;
  /** Whether it is in the region of this node. */
  readonly isNear: boolean;
  /** Whether it still receives the data of the cluster, and so may lack the records of objects. */
  readonly isJoining?: boolean;
  /** Whether it is drained, stopping or leaving. */
  readonly mayEnd?: boolean;
  /** Whether it is another thread of this process, and ends together with this node. */
  readonly isSibling?: boolean;
}

/** The other nodes of the cluster, as far as the bytes of objects are concerned. */
export interface Cluster {
  /** The name of this node. */
  readonly self: string;
  /** The other nodes that are up. */
  others(): readonly OtherNode[];
  /** Nodes with the same machine fail together. By default, each node has its own. */
  machineOf?(node: string): string | undefined;
  /** Whether slices can be sent to a node. An embedded node may have no listener. */
  hasAddress(node: string): boolean;
  /** Whether another node has the backing store of a bucket, has joined, and accepts writes. */
  canUpload(node: string, bucket: string): boolean;
  /** Whether requests to a node time out, although it is up. Such a node is tried last. */
  isSilent(node: string): boolean;
  /** Reads a sealed slice: its bytes and their checksum. Undefined if the node lacks it or cannot be reached. */
  read(node: string, sliceName: string, signal: AbortSignal): Promise<Buffer | undefined>;
  /** Sends a sealed slice to a node. Returns whether the node has stored it. */
  send(node: string, sliceName: string, sealed: Sealed): Promise<boolean>;
  /** Requests that a node keep the slices in `names`, if it has them. Returns the names that the node has confirmed. */
  keep(node: string, names: readonly string[]): Promise<readonly string[]>;
  /** Allows a node to evict a slice that no object will use. Returns whether the node has confirmed the request. */
  release(node: string, sliceName: string): Promise<boolean>;
}

/** The `Cluster` of a standalone node. */
export const ALONE: Cluster = {
  self: '',
  others: () => [],
  hasAddress: () => false,
  canUpload: () => true,
  isSilent: () => false,
  read: () => Promise.resolve(undefined),
  send: () => Promise.resolve(false),
  keep: () => Promise.resolve([]),
  release: () => Promise.resolve(false),
};

/** Where to look for a slice. The owners suffice if a backing store (external storage such as S3) has it as well. */
export type Search = 'all nodes' | 'owners in this region';

/** The node that fetches an object from the backing store for its whole region. `object` is `BUCKET/KEY`. */
export interface Fetcher {
  readonly node: string;
  readonly object: string;
}

/** In a request for a slice, precedes the object that the receiver shall fetch if it lacks the slice. */
export const FETCH_MARK = '~';

export class Copies {
  readonly #cluster: Cluster;
  /** The number of owners in each region. */
  readonly #ownerCount: number;
  readonly #storeReceived: (sliceName: string, bytes: Buffer) => Promise<void>;
  /** The reads from other nodes that are in flight, by slice name. Concurrent readers of a slice share one read. */
  readonly #readsInFlight = new Map<
    string,
    { readonly search: Search; readonly result: Promise<Buffer | undefined> }
  >();
  readonly #closed = new AbortController();

  /** @param received called with each slice that another node has sent, before readers receive it */
  constructor(cluster: Cluster, ownerCount: number, received: (sliceName: string, bytes: Buffer) => Promise<void>) {
    this.#cluster = cluster;
    this.#ownerCount = ownerCount;
    this.#storeReceived = received;
  }

  /** Ends all reads from other nodes. */
  close(): void {
    this.#closed.abort();
  }

  /** The other nodes that are up, and with which this one can exchange slices. */
  #reachable(): OtherNode[] {
    return this.#cluster.others().filter(({ name }) => this.#cluster.hasAddress(name));
  }

  /** Undefined if this node fetches the object itself. */
  fetcherOf(bucket: string, key: string): Fetcher | undefined {
    const cluster = this.#cluster;
    const others = namesInRegion(this.#reachable()).filter(
      (name) => cluster.canUpload(name, bucket) && !cluster.isSilent(name),
    );
    const object = `${bucket}/${key}`;
    const node = chooseNode(object, [cluster.self, ...others]) as string;
    return node === cluster.self ? undefined : { node, object };
  }

  /** The reachable nodes that do not fail together with this one. */
  #independent(): OtherNode[] {
    const own = this.#machineOf(this.#cluster.self);
    return this.#reachable().filter(({ name, isSibling }) => isSibling !== true && this.#machineOf(name) !== own);
  }

  #machineOf(node: string): string {
    return this.#cluster.machineOf?.(node) ?? node;
  }

  /** Like `ownersFirst`, with only the first node of each machine. */
  #onePerMachine(blob: Blob, names: readonly string[]): string[] {
    const sorted = ownersFirst(blob, names);
    const machines = sorted.map((name) => this.#machineOf(name));
    return sorted.filter((_, at) => machines.indexOf(machines[at] as string) === at);
  }

  /**
   * The nodes to which this node can hand a blob before it stops, best first. Responsive nodes are preferred, then
   * nodes that are not about to stop themselves, then nodes in this region.
   * @param mustStay whether to exclude the nodes that are about to stop (`mayEnd`)
   */
  receiversOf(blob: Blob, mustStay: boolean): string[] {
    const others = this.#reachable().filter(({ isSibling }) => isSibling !== true);
    const staying = others.filter(({ mayEnd }) => !mayEnd);
    const groups = mustStay ? [staying] : [staying, others.filter(({ mayEnd }) => mayEnd)];
    const nodes = groups.flatMap((group) => [
      ...ownersFirst(blob, namesInRegion(group)),
      ...ownersFirst(blob, namesElsewhere(group)),
    ]);
    return silentLast(nodes, (node) => this.#cluster.isSilent(node));
  }

  /**
   * Whether this node must keep a blob. Other nodes do not count as owners while they are joining, or if they have no
   * address from which their copy could be read.
   */
  isOwner(blob: Blob): boolean {
    const names = [
      this.#cluster.self,
      ...namesInRegion(this.#reachable().filter(({ isJoining }) => isJoining !== true)),
    ];
    return this.#onePerMachine(blob, names).slice(0, this.#ownerCount).includes(this.#cluster.self);
  }

  /**
   * Sends a slice to the other owners. If this node is alone in its region, it sends the slice to other regions
   * instead. Returns how many other nodes have stored the slice.
   */
  async send(blob: Blob, sliceName: string, bytes: Buffer): Promise<number> {
    const wanted = this.#ownerCount - 1;
    const others = this.#independent();
    const inRegion = namesInRegion(others);
    const candidates = inRegion.length > 0 ? inRegion : namesElsewhere(others);
    return this.#sendTo(this.#onePerMachine(blob, candidates), sliceName, bytes, wanted);
  }

  /**
   * Sends a slice to one node in another region. The fallback for a slice that exists only in this node's memory,
   * because it is not on disk and `send` has stored no copy. Does nothing if only one copy is configured, or no other
   * node is reachable. Errors: NO_SECOND_COPY.
   */
  async sendToOtherRegion(blob: Blob, sliceName: string, bytes: Buffer): Promise<void> {
    const others = this.#independent();
    if (this.#ownerCount === 1 || others.length === 0) return;
    // If this node is alone in its region, `send` has already tried the other regions.
    const untried = namesInRegion(others).length > 0 ? namesElsewhere(others) : [];
    if ((await this.#sendTo(ownersFirst(blob, untried), sliceName, bytes, 1)) > 0) return;
    const names = others.map((node) => node.name).join(', ');
    throw new MerganserError('NO_SECOND_COPY', `this node has no disk, and none of the nodes ${names} took the bytes`);
  }

  /**
   * Called when this node owns a slice but cannot store it. Tries to place all `#ownerCount` copies on other nodes of
   * the region, and returns whether that succeeded.
   * @param read supplies the bytes; called only if too few nodes have the slice already
   */
  async keepElsewhere(blob: Blob, sliceName: string, read: () => Promise<Buffer | undefined>): Promise<boolean> {
    const nodes = this.#onePerMachine(blob, namesInRegion(this.#reachable())).filter(
      (node) => !this.#cluster.isSilent(node),
    );
    // First count the nodes that already have the slice. Then send the missing copies to the nodes that lack it.
    const lacking: string[] = [];
    let wanted = this.#ownerCount;
    if (nodes.length < wanted) return false;
    for (const node of nodes) {
      const kept = await this.#cluster.keep(node, [sliceName]);
      if (kept.includes(sliceName)) {
        wanted--;
        if (wanted === 0) return true;
      } else lacking.push(node);
    }
    const bytes = await read();
    return bytes !== undefined && (await this.#sendTo(lacking, sliceName, bytes, wanted)) === wanted;
  }

  /**
   * Lets the other nodes evict the slices of an upload that has failed. A node that does not answer keeps them until
   * garbage.ts finds them. Never rejects.
   */
  async release(blob: Blob): Promise<void> {
    const releaseAt = async ({ name: node }: OtherNode): Promise<void> => {
      for (const sliceName of sliceNamesOf(blob)) if (!(await this.#cluster.release(node, sliceName))) return;
    };
    await Promise.all(this.#cluster.others().map(releaseAt));
  }

  /** Sends a slice to `nodes`, in order of preference, until `wanted` have stored it. Returns how many have. */
  async #sendTo(nodes: readonly string[], sliceName: string, bytes: Buffer, wanted: number): Promise<number> {
    const candidates = silentLast(nodes, (node) => this.#cluster.isSilent(node));
    if (candidates.length === 0 || wanted === 0) return 0;
    const sealed = seal(sliceName, bytes);
    let sent = 0;
    // A node that refuses is replaced by the next one.
    while (sent < wanted && candidates.length > 0) {
      const next = candidates.splice(0, wanted - sent);
      const results = await Promise.all(next.map((node) => this.#cluster.send(node, sliceName, sealed)));
      sent += results.filter(Boolean).length;
    }
    return sent;
  }

  /**
   * Reads a slice from the nearest node that has it. Undefined if none has it. The read continues if a reader gives up,
   * because other readers may share it.
   */
  read(blob: Blob, sliceName: string, search: Search, fetcher?: Fetcher): Promise<Buffer | undefined> {
    const inFlight = this.#readsInFlight.get(sliceName);
    if (inFlight === undefined) {
      const result = this.#fetchFromNodes(blob, sliceName, search, fetcher).finally(() =>
        this.#readsInFlight.delete(sliceName),
      );
      this.#readsInFlight.set(sliceName, { search, result });
      return result;
    }
    if (inFlight.search === search || inFlight.search === 'all nodes') return inFlight.result;
    // The read in flight tries only the owners. If they lack the slice, this reader must still try the other nodes.
    return inFlight.result.then((bytes) => bytes ?? this.read(blob, sliceName, search));
  }

  /** Tries one node after the other, until one returns the slice with a valid checksum (`unseal`). */
  async #fetchFromNodes(blob: Blob, sliceName: string, search: Search, fetcher?: Fetcher): Promise<Buffer | undefined> {
    const nodes = silentLast(this.#sourcesOf(blob, search), (one) => this.#cluster.isSilent(one));
    const requests = nodes.map((node): [string, string] => [node, sliceName]);
    if (fetcher !== undefined)
      requests.push([fetcher.node, sliceName + FETCH_MARK + Buffer.from(fetcher.object).toString('base64url')]);
    for (const [node, name] of requests) {
      const sealed = await this.#cluster.read(node, name, this.#closed.signal);
      const bytes = sealed && unseal(sliceName, sealed);
      if (bytes === undefined) continue;
      // The readers receive the bytes even if this node cannot store them.
      await this.#storeReceived(sliceName, bytes).catch(() => undefined);
      return bytes;
    }
    return undefined;
  }

  #sourcesOf(blob: Blob, search: Search): string[] {
    const others = this.#reachable();
    const inRegion = ownersFirst(blob, namesInRegion(others));
    if (search === 'owners in this region') return this.#onePerMachine(blob, inRegion).slice(0, this.#ownerCount);
    return [...inRegion, ...ownersFirst(blob, namesElsewhere(others))];
  }
}

/** Moves the silent nodes or addresses to the end, and keeps the order otherwise. */
export function silentLast(names: readonly string[], isSilent: (name: string) => boolean): string[] {
  return names.toSorted((a, b) => Number(isSilent(a)) - Number(isSilent(b)));
}

function namesInRegion(nodes: readonly OtherNode[]): string[] {
  return nodes.filter(({ isNear }) => isNear).map(({ name }) => name);
}

function namesElsewhere(nodes: readonly OtherNode[]): string[] {
  return nodes.filter(({ isNear }) => !isNear).map(({ name }) => name);
}

/** Sorts nodes so that the owners of a blob come first: the node that received it, then the others by a hash. */
function ownersFirst({ id, node }: Pick<Blob, 'id' | 'node'>, names: readonly string[]): string[] {
  const weight = (name: string): number => (name === node ? Infinity : mix(hashText(`${id} ${name}`)) >>> 0);
  return names.toSorted((a, b) => weight(b) - weight(a) || (a < b ? -1 : 1));
}

/** The other nodes that are up and can write to the backing store of a bucket. */
export function otherUploaders(cluster: Cluster, bucket: string): string[] {
  return cluster.others().flatMap(({ name }) => (cluster.canUpload(name, bucket) ? [name] : []));
}

/**
 * A fingerprint of the other nodes. It changes when a node comes, goes or restarts, and when a node gains or loses the
 * ability to upload to one of `buckets`.
 */
export function describeUploaders(cluster: Cluster, buckets: Iterable<string>): string {
  const processes = cluster.others().map(({ name, incarnation }) => [name, incarnation]);
  return JSON.stringify([processes, ...[...new Set(buckets)].map((bucket) => otherUploaders(cluster, bucket))]);
}

/** Chooses one of several nodes for a text. All nodes with the same list make the same choice. */
export function chooseNode(text: string, nodes: readonly string[]): string | undefined {
  return ownersFirst({ id: text }, nodes)[0];
}
