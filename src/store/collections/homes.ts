/**
 * Decides which node hands out a document through `take`, so that no two callers get the same one.
 *
 * Each document has a home: the only node that may hand it out. A `take` at the home needs no other node. Any other
 * node requests the document, and the home passes it on.
 *
 * Example: `us` is the home of call 17, and an agent in `eu` takes it. `eu` names the call in its request, a reserved
 * register. When `us` has received that, it writes that `eu` is the next home. When `eu` has received this, the agent
 * gets the call.
 *
 *   - At first, the home follows from the key. The keys are divided into parts (key-parts.ts), each owned by one node.
 *     This reuses the assignment by which nodes own the PARTS parts of the rights of new bounded counters
 *     (escrow/initial-rights.ts). So a document without requests needs no record of its home.
 *   - To pass a document on, its home writes the next home to a reserved register. The next home deletes the register
 *     when the document is taken or not used for a while. Then the first rule applies again.
 *
 * Invariant: two running nodes are never the home of the same document. Only the home changes that, and replicas see
 * writes in causal order. So the next home knows everything that the previous ones have handed out. The exception is a
 * `take` with `atLeastOnce`: it ignores homes, and deletes the register of its document at any node.
 *
 * A document can reach a node that has made its last write, and cannot return it. With that write, the node therefore
 * *resigns*: it replaces its request with its incarnation. Registers that name this incarnation no longer count.
 *
 * If a home crashes, another node replaces it once all writes of the home that survived have arrived there. A document
 * that was taken shortly before the crash can then be taken again, unless the caller required a durable write.
 *
 * Cost: a microsecond per examined document; about 200 bytes for each document on its way to another node.
 */
import type { Actor } from '../../base/actor.js';
import { MAX_KEY_BYTES } from '../../base/limits.js';
import { utf8 } from '../../base/text.js';
import { PARTS } from '../../crdt/escrow-parts.js';
import { map } from '../../crdt/map.js';
import type { Access } from '../access.js';
import { isReservedName, LIVE } from '../cells.js';
import { readOwnerships } from '../escrow/ownership-register.js';
import { Register } from '../handles/register.js';
import { hashBytes } from '../indexes/key-index.js';
import { partHash } from './key-parts.js';
import { VainSearches } from './vain-searches.js';
import { Waiters } from './waiters.js';

/** The names of the reserved registers: one for each document that was passed on, and one for each requesting node. */
const HOME_PREFIX = '\u0000collection home/';
const REQUEST_PREFIX = '\u0000collection request/';
/** The name of a document's register contains two hashes of its key, in base 36: `partHash`, and one with this seed. */
const SECOND_SEED = 0x6d65;
const RADIX = 36;
/** Minimum time between two requests of this node. */
const REQUEST_MS = 50;
/** For this time, all requests name a wanted document, because each replaces the previous one. */
const WANTED_MS = 300;
/** For this time, a document that this node has requested is kept for its own callers. */
const KEPT_MS = 500;
/** A document that was not taken for this time returns to its first home. */
const UNUSED_MS = 10_000;
/** Interval between searches for unused documents. */
const CHECK_MS = 1000;
/** Documents that one request names. */
const MAX_REQUESTED = 1000;

/**
 * The content of a register: the incarnation (run of a node) that is now the home of a document. After that incarnation
 * has ended, the home follows from the key again. This holds even if the restarted node continues as the same actor,
 * because other nodes may have acted as the home before they learn of the restart.
 */
interface Home {
  readonly key: string;
  readonly node: string;
  readonly incarnation: number;
}

/** The node that may hand out a document. The name is empty if there is no such node yet. */
interface OtherHome {
  readonly node: string;
  /** Whether the node runs, and a request can reach it. */
  readonly isReachable: boolean;
}

export class Homes {
  readonly waiters: Waiters = new Waiters();
  readonly vainSearches: VainSearches = new VainSearches();
  readonly #access: Access;
  /** The names of the existing registers with a `Home`, with the time at which this node first noticed them. */
  readonly #homeRegisters = new Map<string, number>();
  /** Keys of documents that callers of this node need, with the time of the first request. */
  readonly #wanted = new Map<string, number>();
  /** Whether a caller has needed a document since the last request was sent. */
  #mustRequest = false;
  #hasRequested = false;
  /** Nodes whose requests are not answered. */
  readonly #requesters = new Set<string>();
  /** By node: the incarnation that has resigned. */
  readonly #resigned = new Map<string, number>();
  #now = 0;
  #requestedAt = Number.NEGATIVE_INFINITY;
  #checkedAt = Number.NEGATIVE_INFINITY;

  constructor(access: Access) {
    this.#access = access;
  }

  /** Whether this node may hand out a document. The replica must have merged everything that it received. */
  isHere(key: string): boolean {
    const home = this.#nextHomeOf(key);
    return home === undefined ? this.#access.rights.owns(partOf(key)) : this.#isSelf(home);
  }

  /** Returns a function that finds the homes of documents at other nodes. It is valid until this step ends. */
  finder(): (key: string) => OtherHome {
    const { replica } = this.#access;
    const { actors, cluster } = replica;
    let unreachable: readonly string[] | undefined;
    const otherHome = (node: string, isRunning: boolean): OtherHome => ({
      node,
      isReachable: isRunning && !(unreachable ??= cluster.unreachable()).includes(node),
    });
    const owner = (part: number): OtherHome => {
      const { node, incarnation } = readOwnerships(replica)[part] as Actor;
      const isOwner = (server: Actor): boolean => server.node === node && server.incarnation === incarnation;
      return otherHome(node, cluster.servers('ending').some(isOwner));
    };
    const owners: OtherHome[] = [];
    return (key) => {
      const home = this.#nextHomeOf(key);
      if (home !== undefined) return otherHome(home.node, actors.nodes.running(home.node) === home.incarnation);
      const part = partOf(key);
      return (owners[part] ??= owner(part));
    };
  }

  /** Requests a document from its home. Returns false if it is requested already, or the request is full. */
  request(key: string): boolean {
    this.#mustRequest = true;
    this.#access.replica.changes.requestStep();
    if (this.#wanted.has(key) || this.#wanted.size === MAX_REQUESTED) return false;
    this.#wanted.set(key, this.#now);
    return true;
  }

  /** Sends the next request without the usual pause, because a caller waits for nothing else. */
  hurry(): void {
    this.#requestedAt = Number.NEGATIVE_INFINITY;
  }

  /** Must be called when this node hands out a document, in the same transaction. */
  noteTaken(key: string): void {
    this.#wanted.delete(key);
    if (this.#homeRegisters.size === 0) return;
    const register = registerOf(key);
    if (this.#homeRegisters.has(register)) this.#open(register).delete();
  }

  /** Notes a reserved register that has changed. */
  noteChange(name: string, cell: number): void {
    const { cells, changes, node } = this.#access.replica;
    const isLive = cells.hasFlag(cell, LIVE);
    if (name.startsWith(HOME_PREFIX)) {
      if (!isLive) this.#homeRegisters.delete(name);
      else if (!this.#homeRegisters.has(name)) this.#homeRegisters.set(name, this.#now);
    } else if (isLive && name.startsWith(REQUEST_PREFIX) && name !== REQUEST_PREFIX + node) {
      this.#requesters.add(name.slice(REQUEST_PREFIX.length));
      changes.requestStep();
    }
  }

  /** Sends and answers requests. @param now milliseconds of a monotonic clock */
  run(now: number): void {
    this.#now = now;
    this.waiters.advance(now);
    this.vainSearches.advance(now);
    const { isFenced, replica } = this.#access;
    const hasJoined = replica.cluster.isServing() || replica.cluster.isEnding();
    if (isFenced || replica.overlay !== undefined || !hasJoined) return;
    this.#sendRequest();
    for (const node of this.#requesters) this.#answer(node);
    this.#requesters.clear();
    this.#returnUnusedDocuments();
  }

  /** Returns the documents that were passed to this node to their first homes. */
  returnAll(): void {
    for (const register of this.#homeRegisters.keys()) {
      const home = this.#homeIn(register);
      if (home !== undefined && this.#isSelf(home)) this.#open(register).delete();
    }
  }

  /** Gives up the documents that are still on their way to this node. It must hand out and pass on none afterwards. */
  resign(): void {
    const { node, incarnation } = this.#access.replica;
    if (this.#hasRequested) this.#open<number>(REQUEST_PREFIX + node).set(incarnation);
  }

  #sendRequest(): void {
    if (this.#now - this.#requestedAt < REQUEST_MS) return;
    if (this.#mustRequest && this.#wanted.size > 0) {
      this.#requestedAt = this.#now;
      this.#hasRequested = true;
      this.#open<string[]>(REQUEST_PREFIX + this.#access.replica.node).set([...this.#wanted.keys()]);
    }
    this.#mustRequest = false;
    for (const [key, since] of this.#wanted) if (this.#now - since >= WANTED_MS) this.#wanted.delete(key);
  }

  #returnUnusedDocuments(): void {
    if (this.#homeRegisters.size === 0 || this.#now - this.#checkedAt < CHECK_MS) return;
    this.#checkedAt = this.#now;
    for (const [register, since] of this.#homeRegisters) this.#deleteIfUnused(register, since);
  }

  /** Passes the documents that another node has requested on to it, as far as this node is their home. */
  #answer(node: string): void {
    const keys: unknown = this.#open(REQUEST_PREFIX + node).get();
    if (typeof keys === 'number') this.#resigned.set(node, keys);
    const incarnation = this.#access.replica.actors.nodes.running(node);
    if (incarnation === undefined) return;
    for (const key of Array.isArray(keys) ? keys.filter(isKey) : []) {
      const register = registerOf(key);
      const isKept = this.#now - (this.#homeRegisters.get(register) ?? Number.NEGATIVE_INFINITY) < KEPT_MS;
      if (isKept || !this.#exists(key) || !this.isHere(key)) continue;
      this.#open<Home>(register).set({ key, node, incarnation });
    }
  }

  #deleteIfUnused(register: string, since: number): void {
    const home = this.#homeIn(register);
    if (home === undefined) return;
    const isUnused = this.#now - since >= UNUSED_MS || !this.#exists(home.key);
    if (isUnused && this.isHere(home.key)) this.#open(register).delete();
  }

  /** The home in a document's register; undefined if there is none, or if all writes that it will make are here. */
  #nextHomeOf(key: string): Home | undefined {
    if (this.#homeRegisters.size === 0) return undefined;
    const register = registerOf(key);
    if (!this.#homeRegisters.has(register)) return undefined;
    const home = this.#homeIn(register);
    const { actors, cluster } = this.#access.replica;
    if (home === undefined || this.#resigned.get(home.node) === home.incarnation) return undefined;
    if (home.incarnation > actors.nodes.endedUpTo(home.node)) return home;
    if (cluster.isFinal(home.node, home.incarnation)) return undefined;
    cluster.requestFinality();
    return home;
  }

  /** The content of a register; undefined also if a faulty member has written something else. */
  #homeIn(register: string): Home | undefined {
    const home: Partial<Home> | null | undefined = this.#open<Home>(register).get();
    const isHome = isKey(home?.key) && typeof home.node === 'string' && typeof home.incarnation === 'number';
    return isHome ? (home as Home) : undefined;
  }

  #isSelf({ node, incarnation }: Home): boolean {
    const { replica } = this.#access;
    return replica.node === node && replica.incarnation === incarnation;
  }

  #exists(key: string): boolean {
    return this.#access.typeOf(key) === map.name;
  }

  #open<T>(register: string): Register<T> {
    return new Register<T>(this.#access, register);
  }
}

function isKey(key: unknown): key is string {
  return typeof key === 'string' && key !== '' && !isReservedName(key) && utf8(key).length <= MAX_KEY_BYTES;
}

/** The part of the initial rights that decides about a document. */
function partOf(key: string): number {
  return partHash(utf8(key)) % PARTS;
}

/** The name of the register for a document's next home. */
function registerOf(key: string): string {
  const bytes = utf8(key);
  const [first, second] = [partHash(bytes), hashBytes(bytes, 0, bytes.length, SECOND_SEED) >>> 0];
  return `${HOME_PREFIX}${first.toString(RADIX)}-${second.toString(RADIX)}`;
}
