/**
 * Decides which node hands out a document through `take`, so that no two callers get the same one.
 *
 * Each document has a home: the only node that may hand it out. A `take` at the home needs no other node. Any other
 * node requests the document, and the home passes it on.
 *
 * Nodes communicate through replicated registers under reserved keys. Example: `us` is the home of call 17, and an
 * agent in `eu` wants to take it. `eu` writes the call's key to its *request register*. When `us` receives the request,
 * it writes `eu` to the call's *home register*. When `eu` receives that write, the agent gets the call.
 *
 *   - The *first home* follows from the key. Keys are hashed into PARTS parts (key-parts.ts), and each part has one
 *     owning node. So a document that was never requested needs no home register. The table of owners is shared with
 *     bounded counters (escrow/initial-rights.ts).
 *   - To pass a document on, its home writes the *next home* to the home register. The next home deletes the register
 *     when the document is taken or stays unused for a while. The document then belongs to its first home again.
 *
 * Invariant: two running nodes are never the home of the same document. Only the current home appoints the next one,
 * and replicas see writes in causal order. So the next home knows everything that the previous ones have handed out.
 * The exception is a `take` with `atLeastOnce`: it ignores homes, and deletes the home register at any node.
 *
 * A requested document may arrive when the requesting node is exiting and can no longer write to return it. So in its
 * last write, a node *resigns*: it replaces the keys in its request register with its incarnation number. The other
 * nodes then ignore all home registers that name this incarnation.
 *
 * If a home crashes, its successor first waits for all writes of the home that have reached any other node. A `take`
 * that had reached no other node is lost, so its document can be taken again. A durable `take` prevents that.
 *
 * Cost: a microsecond per examined document; about 200 bytes for each document on its way to another node.
 */
import type { Actor } from '../../../base/actor.js';
import { MAX_KEY_BYTES } from '../../../base/limits.js';
import { utf8 } from '../../../base/text.js';
import { PARTS } from '../../../crdt/bounded/escrow-parts.js';
import { map } from '../../../crdt/containers/map.js';
import type { Access } from '../../writes/access.js';
import { mayWriteInBackground } from '../../writes/background-writes.js';
import { isReservedName, LIVE } from '../../replica/cells/cells.js';
import { readOwnerships } from '../../data-types/escrow/ownership-register.js';
import { Register } from '../../data-types/handles/register.js';
import { hashBytes } from '../../replica/indexes/key-index.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import { partHash } from './key-parts.js';
import { VainSearches } from './vain-searches.js';
import { Waiters } from './waiters.js';
import { Rights } from '../../data-types/escrow/rights.js';

/** The names of the reserved registers: one for each document that was passed on, and one for each requesting node. */
const HOME_PREFIX = reservedKey(RESERVED.home);
const REQUEST_PREFIX = reservedKey(RESERVED.homeRequest);
/** The name of a document's register contains two hashes of its key, in base 36: `partHash`, and one with this seed. */
const SECOND_SEED = 0x6d65;
const RADIX = 36;
/** Minimum time between two requests of this node. */
const REQUEST_MS = 50;
/** A wanted document is repeated in every request for this long, because each request overwrites the previous one. */
const WANTED_MS = 300;
/** After a requested document has arrived, it is not passed on for this long, so that local callers can take it. */
const LOCAL_PRIORITY_MS = 500;
/** A document that was not taken for this time returns to its first home. */
const UNUSED_MS = 10_000;
/** Interval between searches for unused documents. */
const CHECK_MS = 1000;
/** The maximum number of documents in one request. */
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
  /** The local callers of `take` that are waiting for a document from another node. */
  readonly waiters: Waiters = new Waiters();
  /** Throttles long searches of `take` that found no document with its home here. */
  readonly vainSearches: VainSearches = new VainSearches();
  readonly #access: Access;
  /** The names of the existing registers with a `Home`, with the time at which this node first noticed them. */
  readonly #homeRegisters = new Map<string, number>();
  /** Keys of documents that callers of this node need, with the time of the first request. */
  readonly #wantedSince = new Map<string, number>();
  /** Whether a caller has needed a document since the last request was sent. */
  #hasUnsentRequest = false;
  /** Whether this incarnation has ever sent a request. If not, it need not resign. */
  #hasEverRequested = false;
  /** Whether this node's request register may have keys, perhaps from an earlier incarnation. */
  #namesKeys = false;
  /** The nodes that have changed their request register. The next `run` answers them. */
  readonly #requesters = new Set<string>();
  /** By node: the incarnation that has resigned. */
  readonly #resignedIncarnations = new Map<string, number>();
  /** The time that was last passed to `run`. */
  #now = 0;
  #requestedAt = Number.NEGATIVE_INFINITY;
  #unusedCheckedAt = Number.NEGATIVE_INFINITY;

  constructor(access: Access) {
    this.#access = access;
  }

  /** Whether this node may hand out a document. The replica must have merged everything that it received. */
  isHere(key: string): boolean {
    const home = this.#nextHomeOf(key);
    if (home !== undefined) return this.#isSelf(home);
    // The first home applies. `rights` tracks which parts this node owns.
    return this.#access.parts.of(Rights).owns(partOf(key));
  }

  /**
   * Returns a function that finds the home of a document for which `isHere` is false. The function caches the state of
   * the cluster, so it is valid only until this step ends.
   */
  finder(): (key: string) => OtherHome {
    const { replica } = this.#access;
    const { actors, cluster } = replica;
    let unreachable: readonly string[] | undefined;
    const otherHome = (node: string, isRunning: boolean): OtherHome => {
      if (!isRunning) return { node, isReachable: false };
      unreachable ??= cluster.unreachable();
      return { node, isReachable: !unreachable.includes(node) };
    };
    const firstHomeOf = (part: number): OtherHome => {
      const { node, incarnation } = readOwnerships(replica)[part] as Actor;
      const isOwner = (server: Actor): boolean => server.node === node && server.incarnation === incarnation;
      // `servers` lists the running members. `'ending'` includes those that are about to stop or leave.
      const isRunning = cluster.servers('ending').some(isOwner);
      return otherHome(node, isRunning);
    };
    const firstHomesByPart: OtherHome[] = [];
    return (key) => {
      const home = this.#nextHomeOf(key);
      if (home !== undefined) {
        const runningIncarnation = actors.nodes.running(home.node);
        return otherHome(home.node, runningIncarnation === home.incarnation);
      }
      const part = partOf(key);
      return (firstHomesByPart[part] ??= firstHomeOf(part));
    };
  }

  /**
   * Adds a document to the next request, and schedules a step of the node, in which `run` sends it. Returns false if
   * the document is already wanted or the request is full; the request is then still sent again.
   */
  request(key: string): boolean {
    this.#hasUnsentRequest = true;
    this.#access.replica.changes.requestStep();
    if (this.#wantedSince.has(key) || this.#wantedSince.size === MAX_REQUESTED) return false;
    this.#wantedSince.set(key, this.#now);
    return true;
  }

  /** Lets the next request skip the REQUEST_MS pause. Used when a caller is blocked until its document arrives. */
  hurry(): void {
    this.#requestedAt = Number.NEGATIVE_INFINITY;
  }

  /** Must be called when this node hands out a document, in the same transaction. */
  noteTaken(key: string): void {
    this.#wantedSince.delete(key);
    if (this.#homeRegisters.size === 0) return;
    const register = homeRegisterOf(key);
    if (this.#homeRegisters.has(register)) this.#openRegister(register).delete();
  }

  /** Tracks home registers and incoming requests. The catalog calls this for both local and replicated changes. */
  noteChange(name: string, cell: number): void {
    const { cells, changes, node } = this.#access.replica;
    const isLive = cells.hasFlag(cell, LIVE);
    if (name.startsWith(HOME_PREFIX)) {
      if (!isLive) this.#homeRegisters.delete(name);
      else if (!this.#homeRegisters.has(name)) this.#homeRegisters.set(name, this.#now);
    } else if (name === REQUEST_PREFIX + node) this.#namesKeys = isLive;
    else if (isLive && name.startsWith(REQUEST_PREFIX)) {
      this.#requesters.add(name.slice(REQUEST_PREFIX.length));
      changes.requestStep();
    }
  }

  /**
   * Sends and answers requests, and gives unused documents back. The engine calls this as background work.
   * @param now milliseconds of a monotonic clock
   */
  run(now: number): void {
    this.#now = now;
    this.waiters.advance(now);
    this.vainSearches.advance(now);
    if (!mayWriteInBackground(this.#access.replica, this.#access, 'joined')) return;
    this.#sendRequest();
    for (const node of this.#requesters) this.#answerRequest(node);
    // Even for an empty set, `clear` allocates a table in V8's old generation.
    if (this.#requesters.size > 0) this.#requesters.clear();
    this.#returnUnusedDocuments();
  }

  /** Gives the documents that were passed to this node back to their first homes. Called before the node stops. */
  returnAll(): void {
    for (const register of this.#homeRegisters.keys()) {
      const home = this.#readHome(register);
      if (home !== undefined && this.#isSelf(home)) this.#openRegister(register).delete();
    }
  }

  /**
   * Gives up the documents that are still on their way to this node. Called just before the node exits: afterwards it
   * must neither hand out nor pass on any document.
   */
  resign(): void {
    const { node, incarnation } = this.#access.replica;
    if (this.#hasEverRequested) this.#openRegister<number>(REQUEST_PREFIX + node).set(incarnation);
  }

  #sendRequest(): void {
    if (this.#now - this.#requestedAt < REQUEST_MS) return;
    if (this.#hasUnsentRequest && this.#wantedSince.size > 0) {
      this.#requestedAt = this.#now;
      this.#hasEverRequested = true;
      this.#openRegister<string[]>(REQUEST_PREFIX + this.#access.replica.node).set([...this.#wantedSince.keys()]);
    } else if (this.#namesKeys && this.#wantedSince.size === 0) this.#withdrawRequest();
    this.#hasUnsentRequest = false;
    for (const [key, since] of this.#wantedSince) if (this.#now - since >= WANTED_MS) this.#wantedSince.delete(key);
  }

  /** The keys of deleted documents must not stay in backups. A resignation has none, and must stay. */
  #withdrawRequest(): void {
    const request = this.#openRegister(REQUEST_PREFIX + this.#access.replica.node);
    const keys: unknown = request.get();
    // A slow link may still have to deliver it, for a later call.
    const isRecent = this.#now - this.#requestedAt < UNUSED_MS;
    if (Array.isArray(keys) && isRecent && keys.every((key) => isKey(key) && this.#documentExists(key))) return;
    if (Array.isArray(keys)) this.#access.guard.withoutMemoryCheck(() => request.delete());
    this.#namesKeys = false;
  }

  #returnUnusedDocuments(): void {
    if (this.#homeRegisters.size === 0 || this.#now - this.#unusedCheckedAt < CHECK_MS) return;
    this.#unusedCheckedAt = this.#now;
    for (const [register, since] of this.#homeRegisters) this.#deleteIfUnused(register, since);
  }

  /** Reads the request register of `node`, and passes on each requested document that has its home here. */
  #answerRequest(node: string): void {
    const request: unknown = this.#openRegister(REQUEST_PREFIX + node).get();
    // A number in place of the list of keys is a resignation (see `resign`).
    if (typeof request === 'number') this.#resignedIncarnations.set(node, request);
    const incarnation = this.#access.replica.actors.nodes.running(node);
    if (incarnation === undefined) return;
    for (const key of Array.isArray(request) ? request.filter(isKey) : []) {
      const register = homeRegisterOf(key);
      const arrivedAt = this.#homeRegisters.get(register) ?? Number.NEGATIVE_INFINITY;
      const haveLocalCallersPriority = this.#now - arrivedAt < LOCAL_PRIORITY_MS;
      if (haveLocalCallersPriority || !this.#documentExists(key) || !this.isHere(key)) continue;
      this.#openRegister<Home>(register).set({ key, node, incarnation });
    }
  }

  /**
   * Deletes a home register if its document was deleted, or has not been taken for UNUSED_MS. Only the current home may
   * do so, because the deletion passes the document back to its first home.
   */
  #deleteIfUnused(register: string, since: number): void {
    const home = this.#readHome(register);
    if (home === undefined) return;
    const isUnused = this.#now - since >= UNUSED_MS || !this.#documentExists(home.key);
    if (isUnused && this.isHere(home.key)) this.#openRegister(register).delete();
  }

  /**
   * Returns the home that the document's home register names. Returns undefined if the first home applies: there is no
   * register, or the named incarnation has resigned, or it has ended and all its writes have arrived here.
   */
  #nextHomeOf(key: string): Home | undefined {
    if (this.#homeRegisters.size === 0) return undefined;
    const register = homeRegisterOf(key);
    if (!this.#homeRegisters.has(register)) return undefined;
    const home = this.#readHome(register);
    const { actors, cluster } = this.#access.replica;
    if (home === undefined || this.#resignedIncarnations.get(home.node) === home.incarnation) return undefined;
    const hasNotEnded = home.incarnation > actors.nodes.endedUpTo(home.node);
    if (hasNotEnded) return home;
    // `isFinal`: no further writes of the ended incarnation can arrive.
    if (cluster.isFinal(home.node, home.incarnation)) return undefined;
    // Another replica may still have a write in which the ended home handed the document out. Query the other nodes,
    // and keep the ended home in place until their answers rule that out.
    cluster.requestFinality();
    return home;
  }

  /** Reads a home register. Returns undefined if it is absent, or if a faulty member has written a malformed value. */
  #readHome(register: string): Home | undefined {
    const home: Partial<Home> | null | undefined = this.#openRegister<Home>(register).get();
    const isHome = isKey(home?.key) && typeof home.node === 'string' && typeof home.incarnation === 'number';
    return isHome ? (home as Home) : undefined;
  }

  #isSelf({ node, incarnation }: Home): boolean {
    const { replica } = this.#access;
    return replica.node === node && replica.incarnation === incarnation;
  }

  #documentExists(key: string): boolean {
    // After a split, the registers also name documents of other partitions.
    return this.#access.replica.scope?.has(key) !== false && this.#access.typeOf(key) === map.name;
  }

  #openRegister<T>(register: string): Register<T> {
    return new Register<T>(this.#access, register);
  }
}

function isKey(key: unknown): key is string {
  return typeof key === 'string' && key !== '' && !isReservedName(key) && utf8(key).length <= MAX_KEY_BYTES;
}

/** The part to which a key hashes. The owner of that part is the document's first home. */
function partOf(key: string): number {
  return partHash(utf8(key)) % PARTS;
}

/** The name of the register for a document's next home. */
function homeRegisterOf(key: string): string {
  const bytes = utf8(key);
  const [first, second] = [partHash(bytes), hashBytes(bytes, 0, bytes.length, SECOND_SEED) >>> 0];
  return `${HOME_PREFIX}${first.toString(RADIX)}-${second.toString(RADIX)}`;
}
