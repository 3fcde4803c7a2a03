/**
 * A process of a simulated node: the real store and replicator, plus the bookkeeping of the simulator's checks.
 * `Simulation` creates a new process, or *incarnation*, at each start of a node, and drives it step by step.
 *
 * A process writes under an identity, its *actor*, and numbers its writes with *dots*. It may reuse the actor of an
 * earlier incarnation. Replicas count dots per actor, but the *history* (the simulator's record of all operations)
 * counts them per incarnation. `seen` and `idOf` translate from the replica's numbering to that of the history.
 *
 * Example: process 0 writes the dots 1 to 7, and crashes. Process 3 reuses its actor, and writes 8 and 9. A replica has
 * the single entry 9 for that actor, which `seen` splits into 7 for process 0, and 9 for process 3.
 */
import type { Issuers } from '../../base/issuers.js';
import type { TypeName } from '../../crdt/crdt.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Engine } from '../../store/engine.js';
import type { PeerEvent } from '../../sync/events.js';
import type { Replicator } from '../../sync/replicator.js';
import type { Random } from '../random.js';
import { CODEC } from './codec.js';
import { type Release, CURRENT } from './release.js';
import type { History } from './history.js';
import type { Plan } from './plan.js';
import type { Shadow } from './reference.js';
import { testIdentity } from '../identity.js';

/** The wall-clock time at which each simulation begins. */
export const EPOCH_MS = 1_700_000_000_000;

/** The node names, by node number. They are shuffled, so sorting by name differs from sorting by number. */
export const NAMES: readonly string[] = ['n2', 'n0', 'n3', 'n1', 'n4', 'n7', 'n5', 'n6'];

/** The error of a node's wall clock, in milliseconds. The clock faults change it. */
export interface WallClock {
  offset: number;
}

export interface ProcessOptions {
  readonly index: number;
  readonly incarnation: number;
  /** The settings of the simulation: its nodes, keys, faults and timeouts. */
  readonly plan: Plan;
  readonly clock: WallClock;
  /** The virtual time in milliseconds. */
  readonly now: () => number;
  readonly history: History;
  readonly release: Release;
  readonly shadow: Shadow;
  /** Whether the node joins before it serves, so that it can reuse the actor of an earlier incarnation. */
  readonly joining: boolean;
  /** Whether the process will restore an old snapshot, and then serve without having joined. */
  readonly hasSnapshot: boolean;
  /** Whether an operator declares to this process that the cluster is new. */
  readonly isFirst: (process: Process) => boolean;
}

/** The highest `maxGhosts` of any plan. With a lower limit, nodes drop tombstones before all members have them. */
const MANY_GHOSTS = 1000;

/** The longest time that a joining node waits for others. */
const JOIN_MS = 400;

/**
 * A simulated memory shortage lasts for SHORTAGE_MS in each SHORTAGE_INTERVAL_MS. The shortages of consecutive nodes
 * are staggered by SHORTAGE_OFFSET_MS.
 */
const SHORTAGE_MS = 200;
const SHORTAGE_INTERVAL_MS = 1000;
const SHORTAGE_OFFSET_MS = 300;
/**
 * Shortages stop at the virtual time `plan.steps` times this value. A step takes about 10 ms on average, so roughly the
 * last fifth of a simulation has no shortages.
 */
const SHORTAGE_END_MS_PER_STEP = 8;

export class Process {
  /** Number of the node. */
  readonly index: number;
  readonly name: string;
  /** The index of this process in `History.processes`. */
  readonly id: number;
  /** The version of the code that it runs. */
  readonly release: Release;
  /** A very simple replica that receives the same operations, and must show the same (reference.ts). */
  readonly shadow: Shadow;
  readonly store: Engine;
  readonly replicator: Replicator;

  // The life cycle. `noteEvent` sets `fenced`, `rejected`, `duplicate` and `diverged`. The simulation and its faults
  // set the other public fields.

  alive = true;
  /** The latest time at which the process ends, if it is leaving for good. */
  leavesBy: number | undefined;
  /** The version vector when the process began to leave. It waits until all members have these writes. */
  vvAtLeaving: VersionVector = new VersionVector();
  /** An operator has evicted this process, which may not know it. */
  wasEvicted = false;
  /** The node knows that it was evicted. */
  fenced = false;
  /** All other nodes refuse this one, so it takes no writes. */
  rejected = false;
  /** Another process has the same name, so this one never serves. */
  duplicate = false;
  /** This replica has writes with dots that another incarnation has reused, so the node must restart without data. */
  diverged = false;
  readonly #startedAt: number;
  readonly #otherNodeCount: number;
  /** The process is paused until this time. */
  pausedUntil = 0;
  /** The node is unreachable until this time. */
  isolatedUntil = 0;

  // The state of the checks.

  /** Whether the state may have changed since the last check. Set by `noteChange`, cleared by `Checks.run`. */
  changed = true;
  /** The cached result of `digest`, until the next `noteChange`. */
  #digest: string | undefined;
  /** The result of `describeData` when the data was last checked. */
  checkedData: string | undefined;
  /** Whether the last check found a key with an expiry. If so, the visible data can change without any write. */
  hasExpiringKeys = false;
  /** A copy of the version vector after the last write or merge. Any other change of the vector is a failure. */
  vv: VersionVector = new VersionVector([0]);
  /** By watched key: the last value, and whether the watcher was notified since. */
  readonly watched: Map<string, { value: string; notified: boolean }> = new Map();
  /** Whether the process runs the older release, in a simulated rolling upgrade. */
  readonly #runsPreviousRelease: boolean;
  readonly #history: History;
  /** The cached results of `idOf`, by actor number. */
  #idByActor: number[] = [];
  readonly #handles = new Map<string, unknown>();

  /** Whether an operator declared to this process that the cluster is new. */
  isFirst: () => boolean;

  constructor(options: ProcessOptions) {
    const { index, incarnation, plan, clock, now, history, release, shadow, joining, hasSnapshot, isFirst } = options;
    this.isFirst = () => isFirst(this);
    this.index = index;
    this.release = release;
    this.#runsPreviousRelease = release !== CURRENT;
    this.shadow = shadow;
    this.name = NAMES[index] as string;
    this.#history = history;
    this.id = history.begin(this.name, incarnation);
    const wall = (): number => EPOCH_MS + now() + clock.offset;
    const { lateAfterMs, maxGhosts } = plan.times;
    // For `newcomerMs`, a node distrusts a new peer that removes keys by omitting them from a frame. Disable this
    // protection where it would refuse honest peers:
    // - a node serves without having joined, possibly with the old data of a snapshot;
    // - two processes of one node (twins) can split the cluster into groups that do not know each other;
    // - tombstones are dropped before all members have them.
    const checksNewcomers = joining && !hasSnapshot && !plan.faults.has('twin') && maxGhosts >= MANY_GHOSTS;
    this.store = release.store({ node: this.name, incarnation, clock: wall });
    this.replicator = release.replicator(this.store, {
      identity: testIdentity(`${this.name}@${incarnation}`),
      cluster: 'sim',
      region: plan.regions[index] as string,
      wall,
      joining,
      // A process often runs elsewhere than the one before it, and is then the rival of a twin.
      home: `home ${this.id % 2}`,
      reservedMs: 2 * plan.times.downAfterMs,
      maxReservedMs: 8 * plan.times.downAfterMs,
      isFirst: () => this.isFirst(),
      ...plan.times,
      // One codec stands for both algorithms. A node that has not offered Zstandard refuses its kind of message.
      // Without the flag, a process of release 0.10 would use another kind of message.
      compression: plan.isCompressed ? Object.assign({ hasZstd: true }, CODEC) : undefined,
      memory: { share: 0, isFull: false, hasRoomFor: () => !this.#lacksMemory(plan, now()) },
      // The backoff after a frame was refused for lack of memory.
      postponeMs: lateAfterMs,
      // Some worlds with over three nodes follow the rules of large clusters, but with the usual intervals.
      ...(plan.isCompressed && plan.nodes > 3 && { largeAbove: plan.nodes - 1 }),
      // A frame that forwards more than this many unreported writes of a node needs that node's confirmation.
      maxAhead: 3,
      newcomerMs: checksNewcomers ? 10 * lateAfterMs : 0,
      // In clusters with an even number of nodes, members that have left or were evicted are forgotten at once.
      ...(plan.nodes % 2 === 0 && { keptMembers: 0 }),
    });
    // Begin to divide the rights (escrow) of bounded counters among the nodes, before the first counter exists.
    if (release === CURRENT && plan.keys.some(({ type }) => type === 'bounded'))
      this.store.rights.assignInitialRights();
    this.#startedAt = now();
    this.#otherNodeCount = plan.nodes - 1;
  }

  /** Whether the node simulates a memory shortage now. Only plans with compression have shortages. */
  #lacksMemory({ isCompressed, steps }: Plan, now: number): boolean {
    if (!isCompressed || now >= SHORTAGE_END_MS_PER_STEP * steps) return false;
    return (now + SHORTAGE_OFFSET_MS * this.index) % SHORTAGE_INTERVAL_MS < SHORTAGE_MS;
  }

  /** Records an event that the replicator reports. */
  noteEvent(event: PeerEvent, node: string): void {
    if (event === 'fenced') this.fenced = true;
    // The process continues under a higher incarnation number.
    if (event === 'renumbered') this.#history.renumber(this.id, this.store.replica.incarnation);
    if (event === 'rejected') this.rejected = true;
    if (event === 'accepted') this.rejected = false;
    if (event === 'duplicate') this.duplicate = true;
    if (event === 'diverged' && node === this.name) this.diverged = true;
  }

  /** Decides whether the workload may write here now. A node that is still joining gets 3 % of its writes. */
  takesWrites(random: Random): boolean {
    return this.leavesBy === undefined && !this.rejected && (!this.isJoining || random.chance(3));
  }

  /** Whether the store may run its background work, such as the removal of expired keys. */
  get hasBackgroundWork(): boolean {
    return this.leavesBy === undefined && !this.rejected;
  }

  /** Whether the node does not serve clients yet. */
  get isJoining(): boolean {
    return this.replicator.membership.own.state === 'joining';
  }

  /**
   * Called in each step while the node is joining. Starts to serve clients once all peers are live or JOIN_MS has
   * passed, unless the node still expects to reuse an earlier actor.
   */
  serveIfReady(now: number): void {
    const { membership, actorReuse } = this.replicator;
    const live = this.replicator.peers(now).filter(({ state }) => state === 'live').length;
    const isWaiting = live < this.#otherNodeCount && now - this.#startedAt < JOIN_MS;
    if (!isWaiting && !actorReuse.shouldWait(now)) membership.announceServing(now);
  }

  /** Detects that the replica has switched to an earlier actor, and updates the history. Returns true only once. */
  noteReuse(): boolean {
    const { self, vv } = this.store.replica;
    const creator = this.idOf(self);
    // `self` is the actor under which the replica writes. Actor 0 is the actor that this process created at its start.
    const hasOwnActor = self === 0;
    const isRecorded = this.#history.processes[this.id]?.actor === creator;
    if (hasOwnActor || creator === undefined || isRecorded) return false;
    this.#history.noteReuse(this.id, creator, vv.get(self));
    return true;
  }

  /** The name of the process in messages, such as `n1@100`. */
  get title(): string {
    return `${this.name}@${this.store.replica.incarnation}${this.#runsPreviousRelease ? ' (previous)' : ''}`;
  }

  /** Returns the value of the key with this type and name, even if a type conflict hides the key from readers. */
  shownValue(type: TypeName, name: string): unknown {
    return this.release.shown(this.store, type, name);
  }

  /** Records a possible change of the version vector. Returns false if it decreased. */
  noteVersionVector(): boolean {
    const { vv } = this.store.replica;
    const isMonotonic = vv.covers(this.vv);
    this.noteChange();
    this.vv = vv.clone();
    return isMonotonic;
  }

  /** Called after a restore from a disk or snapshot. Brings `vv` and the shadow up to date with the restored data. */
  noteRestoredData(): void {
    this.vv = this.store.replica.vv.clone();
    this.shadow.follow(this.seen() ?? []);
  }

  /** Whether the process runs at this time: it has not ended, and is not paused. */
  isRunning(now: number): boolean {
    return this.alive && this.pausedUntil <= now;
  }

  /** Returns the cached handle (the API object of a key) for `name`. Calls `open` on first use. */
  handleOf<Handle>(name: string, open: () => Handle): Handle {
    const kept = (this.#handles.get(name) as Handle | undefined) ?? open();
    this.#handles.set(name, kept);
    return kept;
  }

  /** Watches every key. Each change of a value must then cause a notification. */
  watch({ keys }: Plan): void {
    for (const { type, name } of keys) {
      if (type === 'expiry') continue;
      const watched = { value: '', notified: true };
      this.watched.set(`${type} ${name}`, watched);
      this.store.watch(type, name, () => {
        watched.notified = true;
      });
    }
  }

  /** Called after `store.notifyWatchers`. Returns a failure message if a value has changed without a notification. */
  checkWatchers(): string | undefined {
    // A large frame is merged over many steps. Postpone the check, because its notifications are still to come.
    if (this.release.unmergedCells(this.store) > 0) return undefined;
    for (const [key, watched] of this.watched) {
      const [type, name] = key.split(' ') as [TypeName, string];
      const value = JSON.stringify(this.shownValue(type, name));
      if (value !== watched.value && !watched.notified) {
        return `watch: no watcher at ${this.title} was notified that ${key} changed from ${watched.value} to ${value}`;
      }
      watched.value = value;
      watched.notified = false;
    }
    return undefined;
  }

  /** Must be called after everything that may change the state. */
  noteChange(): void {
    this.changed = true;
    this.#digest = undefined;
  }

  /** The digest of the replica. */
  get digest(): string {
    return (this.#digest ??= this.store.digest());
  }

  /**
   * Returns a fingerprint of the visible data, with which `Checks` skips unchanged replicas. It does not reflect the
   * expiry of keys, or received cells that await their merge.
   */
  describeData(): string {
    const { release, store, digest } = this;
    // For each process: whether this replica considers it down, and so hides its shares of gauges and presences.
    const hidden = this.#history.processes.map(({ node, incarnation }) => release.hidden(store, node, incarnation));
    return JSON.stringify([digest, store.replica.ghosts.count, this.seen(), hidden]);
  }

  /**
   * Translates a version vector for the history: returns the last covered dot of each incarnation, indexed by its `id`.
   * Returns undefined if the vector has dots of an incarnation that never existed.
   * @param vv must use the actor numbers of this replica
   */
  seen(vv: VersionVector = this.store.replica.vv): number[] | undefined {
    const seen = this.#history.processes.map(() => 0);
    for (let actor = 0; actor < vv.dots.length; actor++) {
      const n = vv.get(actor);
      if (n === 0) continue;
      const creator = this.idOf(actor);
      if (creator === undefined) return undefined;
      // Split the actor's dots 1 to `n` among the incarnations that issued them.
      const issuers = this.#history.issuersUpTo(creator, this.issuersOf(actor), n);
      if (issuers === undefined) return undefined;
      for (const [id, last] of issuers) seen[id] = last;
    }
    return seen;
  }

  /** Returns the incarnations that issued an actor's dots, as far as this replica knows them. */
  issuersOf(actor: number): Issuers {
    return this.release.issuers(this.store, actor);
  }

  /** Takes an actor number of this replica, and returns the `id` of the incarnation that created the actor. */
  idOf(actor: number): number | undefined {
    const known = this.#idByActor[actor];
    if (known !== undefined) return known;
    const { node, incarnation } = this.store.replica.actors.get(actor);
    const id = this.#history.find(node, incarnation);
    if (id !== undefined) this.#idByActor[actor] = id;
    return id;
  }
}
