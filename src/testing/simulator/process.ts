/**
 * A process of a simulated node: the real store and replicator, and the data that the checks need. Each start of a node
 * is a new process with an incarnation of its own.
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

/** Names by node number. Their order differs from that of the numbers. */
export const NAMES: readonly string[] = ['n2', 'n0', 'n3', 'n1', 'n4', 'n7', 'n5', 'n6'];

/** The deviation of a node's clock, which can jump. */
export interface WallClock {
  offset: number;
}

export interface ProcessOptions {
  readonly index: number;
  readonly incarnation: number;
  readonly plan: Plan;
  readonly clock: WallClock;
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

/** The highest limit for tombstones in any plan. With a lower one, nodes drop some before all members have them. */
const MANY_GHOSTS = 1000;

/** The longest time that a joining node waits for others. */
const JOIN_MS = 400;

/** Simulated shortage of memory: for LACK_MS in each LACK_INTERVAL_MS, shifted by LACK_OFFSET_MS from node to node. */
const LACK_MS = 200;
const LACK_INTERVAL_MS = 1000;
const LACK_OFFSET_MS = 300;
/** Shortages end at this time per step of the plan. A step takes 10 ms on average, so the last fifth has none. */
const LACK_END_MS_PER_STEP = 8;

export class Process {
  /** Number of the node. */
  readonly index: number;
  readonly name: string;
  /** Number of this process in the history. */
  readonly id: number;
  /** The version of the code that it runs. */
  readonly release: Release;
  /** A very simple replica that receives the same operations, and must show the same (reference.ts). */
  readonly shadow: Shadow;
  readonly store: Engine;
  readonly replicator: Replicator;

  // The life of the process.

  alive = true;
  /** The latest time at which the process ends, if it is leaving for good. */
  leavesBy: number | undefined;
  /** The version vector when it began to leave. */
  vvAtLeaving: VersionVector = new VersionVector();
  /** An operator has evicted this process, which may not know it. */
  wasEvicted = false;
  /** The node knows that it was evicted. */
  fenced = false;
  /** All other nodes refuse this one, so it takes no writes. */
  rejected = false;
  /** Another process has the same name, so this one never serves. */
  duplicate = false;
  /** Another incarnation has used the dots of its writes for other operations, so it must restart without data. */
  diverged = false;
  readonly #startedAt: number;
  readonly #otherNodes: number;
  /** The process is paused until this time. */
  pausedUntil = 0;
  /** The node is unreachable until this time. */
  isolatedUntil = 0;

  // The state of the checks.

  /** Whether the state may have changed since the last check. */
  changed = true;
  #digest: string | undefined;
  /** The result of `describeData` when the data was last checked. */
  checkedData: string | undefined;
  /** Whether the passing of time changed or may change what the replica shows, according to the last check. */
  hasExpiringKeys = false;
  /** The last recorded version vector, to detect forbidden changes. */
  vv: VersionVector = new VersionVector([0]);
  /** By watched key: the last value, and whether the watcher was notified since. */
  readonly watched: Map<string, { value: string; notified: boolean }> = new Map();
  readonly #isPrevious: boolean;
  readonly #history: History;
  /** Incarnation number in the history, by actor number in the replica. */
  #ids: number[] = [];
  readonly #handles = new Map<string, unknown>();

  /** Whether an operator declared to this process that the cluster is new. */
  isFirst: () => boolean;

  constructor(options: ProcessOptions) {
    const { index, incarnation, plan, clock, now, history, release, shadow, joining, hasSnapshot, isFirst } = options;
    this.isFirst = () => isFirst(this);
    this.index = index;
    this.release = release;
    this.#isPrevious = release !== CURRENT;
    this.shadow = shadow;
    this.name = NAMES[index] as string;
    this.#history = history;
    this.id = history.begin(this.name, incarnation);
    const wall = (): number => EPOCH_MS + now() + clock.offset;
    const { lateAfterMs, maxGhosts } = plan.times;
    // Nodes check the removals that new peers claim. That would refuse honest nodes in worlds that drop tombstones
    // before all members have them, in which a node with old data serves without having joined, or in which twins
    // divide the nodes into groups that do not know each other.
    const checksNewcomers = joining && !hasSnapshot && !plan.faults.has('twin') && maxGhosts >= MANY_GHOSTS;
    this.store = release.store({ node: this.name, incarnation, clock: wall });
    this.replicator = release.replicator(this.store, {
      identity: testIdentity(`${this.name}@${incarnation}`),
      cluster: 'sim',
      region: plan.regions[index] as string,
      wall,
      joining,
      isFirst: () => this.isFirst(),
      ...plan.times,
      compression: plan.isCompressed ? CODEC : undefined,
      memory: { share: 0, isFull: false, hasRoomFor: () => !this.#lacksMemory(plan, now()) },
      postponeMs: lateAfterMs,
      maxAhead: 3,
      newcomerMs: checksNewcomers ? 10 * lateAfterMs : 0,
      // In half of the worlds, members that have left or were evicted are forgotten at once.
      ...(plan.nodes % 2 === 0 && { keptMembers: 0 }),
    });
    if (release === CURRENT && plan.keys.some(({ type }) => type === 'bounded'))
      this.store.rights.assignInitialRights();
    this.#startedAt = now();
    this.#otherNodes = plan.nodes - 1;
  }

  /** In worlds with compression, each node is short of memory at times. */
  #lacksMemory({ isCompressed, steps }: Plan, now: number): boolean {
    if (!isCompressed || now >= LACK_END_MS_PER_STEP * steps) return false;
    return (now + LACK_OFFSET_MS * this.index) % LACK_INTERVAL_MS < LACK_MS;
  }

  /** Records an event that the replicator reports. */
  noteEvent(event: PeerEvent, node: string): void {
    if (event === 'fenced') this.fenced = true;
    if (event === 'renumbered') this.#history.rename(this.id, this.store.replica.incarnation);
    if (event === 'rejected') this.rejected = true;
    if (event === 'accepted') this.rejected = false;
    if (event === 'duplicate') this.duplicate = true;
    if (event === 'diverged' && node === this.name) this.diverged = true;
  }

  /** Whether users write at this node now. A few write before it serves. */
  takesWrites(random: Random): boolean {
    return this.leavesBy === undefined && !this.rejected && (!this.isJoining || random.chance(3));
  }

  /** Whether the store does its background work. */
  get hasBackgroundWork(): boolean {
    return this.leavesBy === undefined && !this.rejected;
  }

  /** Whether the node does not serve clients yet. */
  get isJoining(): boolean {
    return this.replicator.membership.own.state === 'joining';
  }

  /** Lets the node serve if it has nothing more to wait for. */
  serve(now: number): void {
    const { membership, actorReuse } = this.replicator;
    const live = this.replicator.peers(now).filter(({ state }) => state === 'live').length;
    const isWaiting = live < this.#otherNodes && now - this.#startedAt < JOIN_MS;
    if (!isWaiting && !actorReuse.shouldWait(now)) membership.announceServing(now);
  }

  /** Records the reuse of an earlier incarnation's actor. Returns whether it has just happened. */
  noteReuse(): boolean {
    const { self, vv } = this.store.replica;
    const actor = this.idOf(self);
    // Number 0 is the actor that this process began itself.
    const hasOwnActor = self === 0;
    const isRecorded = this.#history.processes[this.id]?.actor === actor;
    if (hasOwnActor || actor === undefined || isRecorded) return false;
    this.#history.noteReuse(this.id, actor, vv.get(self));
    return true;
  }

  get title(): string {
    return `${this.name}@${this.store.replica.incarnation}${this.#isPrevious ? ' (previous)' : ''}`;
  }

  /** Returns the value of a key read as this type, even if another type has won the name. */
  shownValue(type: TypeName, name: string): unknown {
    return this.release.shown(this.store, type, name);
  }

  /** Records a possible change of the version vector. Returns false if it decreased. */
  noteVersionVector(): boolean {
    const { vv } = this.store.replica;
    const hasGrown = vv.covers(this.vv);
    this.noteChange();
    this.vv = vv.clone();
    return hasGrown;
  }

  /** Tells the checks that the process has started with data, from a disk or a snapshot. */
  noteRestoredData(): void {
    this.vv = this.store.replica.vv.clone();
    this.shadow.follow(this.seen() ?? []);
  }

  /** Whether the process runs at this time: it has not ended, and is not paused. */
  isRunning(now: number): boolean {
    return this.alive && this.pausedUntil <= now;
  }

  /** Opens a handle once and keeps it until the process ends. */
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

  /** Checks that `notifyWatchers` has notified the watchers of all changed values. */
  checkWatchers(): string | undefined {
    // Cells that are not merged yet cause notifications later.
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
   * Describes everything that determines what the replica shows, except for expiries and cells that are not merged yet.
   */
  describeData(): string {
    const { release, store, digest } = this;
    const hidden = this.#history.processes.map(({ node, incarnation }) => release.hidden(store, node, incarnation));
    return JSON.stringify([digest, store.replica.ghosts.count, this.seen(), hidden]);
  }

  /**
   * The replica's version vector in the numbering of the history: the last visible dot of each incarnation. Undefined
   * if the replica has dots of an unknown one.
   * @param vv another version vector with the actors of this replica
   */
  seen(vv: VersionVector = this.store.replica.vv): number[] | undefined {
    const seen = this.#history.processes.map(() => 0);
    for (let actor = 0; actor < vv.dots.length; actor++) {
      const n = vv.get(actor);
      if (n === 0) continue;
      const creator = this.idOf(actor);
      if (creator === undefined) return undefined;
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

  /** Returns the history's number of the incarnation that created the actor with this number in the replica. */
  idOf(actor: number): number | undefined {
    const known = this.#ids[actor];
    if (known !== undefined) return known;
    const { node, incarnation } = this.store.replica.actors.get(actor);
    const id = this.#history.find(node, incarnation);
    if (id !== undefined) this.#ids[actor] = id;
    return id;
  }
}
