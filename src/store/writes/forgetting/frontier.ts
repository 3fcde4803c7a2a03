/**
 * Decides what may be forgotten. The *frontier* is a version vector and a time over all nodes that may return: nothing
 * that is concurrent with what lies behind it can still arrive. Each kind of cleanup adds only its own least age.
 *
 * One rule covers evictions: **an evicted server counts as absent until it returns, is declared off, or memory runs
 * short.** Then the kinds are given up by their rank (kinds.ts), which is stored and reported (floors.ts). As for any
 * absent member, nothing waits that the server cannot have seen (sync/replication/exposures.ts).
 *
 * Tombstones that the version vector replaces need no frontier (sync/replication/ghost-collection.ts). Rights have a
 * stricter test, `isKnownToAll`, because no shortage may end their wait.
 *
 * Source: causal stability (Baquero, Almeida, Shoker 2014); the compaction revision of etcd.
 */
import { VersionVector } from '../../../crdt/version-vector.js';
import type { Horizon, HorizonScope } from '../../replica/cluster-view.js';
import type { EvictedNodes } from './evicted-nodes.js';
import type { Replica } from '../../replica/replica.js';
import type { CellWriter } from '../cell-writer.js';
import { mayWriteInBackground } from '../background-writes.js';
import { Floors } from './floors.js';
import { ALL_KINDS, type Kind, KINDS } from './kinds.js';

const CHECK_MS = 200;
/** Fewer records free too little to be given up, unless they may be large and the node is about to refuse writes. */
const MANY = 1000;
/** That happens at a share of 0.75. */
const NEARLY_FULL = 0.68;
/** A node that has started empty and alone expects to meet the former node of a client within this time. */
const STRANDED_MS = 600_000;

/** The memory of the node. */
export interface MemoryPressure {
  /** The used share of its limit. */
  readonly share: number;
  readonly isFull: boolean;
  /** Whether it holds more than it was sized for. */
  readonly isShort?: boolean;
}

export class Frontier {
  memory: MemoryPressure = { share: 0, isFull: false };
  /** About how many records of each kind wait. Their owners keep this current. */
  readonly waiting: Partial<Record<Kind, number>> = {};
  /** Called once with each new problem. */
  onProblem: (problem: string) => void = () => undefined;
  readonly #replica: Replica;
  readonly #writer: CellWriter;
  readonly #evicted: EvictedNodes;
  readonly #floors: Floors;
  readonly #shortSince = new Map<Kind, number>();
  #reported: readonly string[] = [];
  #checkedAt = Number.NEGATIVE_INFINITY;
  #strandedUntil = 0;

  constructor(replica: Replica, writer: CellWriter, evicted: EvictedNodes) {
    this.#replica = replica;
    this.#writer = writer;
    this.#evicted = evicted;
    this.#floors = new Floors(replica, writer, evicted);
  }

  /** The evicted servers that may return, and the members of which they may bring unknown writes. */
  get evicted(): readonly string[] {
    return this.#evicted.awaited;
  }

  /** The same, unless the kind was given up. */
  awaited(kind: Kind): readonly string[] {
    return this.keptUpTo(kind) === Number.POSITIVE_INFINITY ? this.evicted : [];
  }

  /**
   * The time up to which records stay for evicted servers: -Infinity without any, Infinity while they are awaited, and
   * otherwise the time at which the kind was given up. The records from the beginning of an outage matter most.
   */
  keptUpTo(kind: Kind): number {
    const away = this.#away;
    return away.length === 0 ? Number.NEGATIVE_INFINITY : this.#floors.timeOf(kind, away);
  }

  /** Whether any other node is a member, or may return, as a copy does whose drop fails. */
  get hasOthers(): boolean {
    const count = this.#replica.cluster.otherRuns().length + this.evicted.length;
    return count > 0 || this.#evicted.host?.hasUnmetCopy() === true;
  }

  /** Call it when a client comes from another process, and this node has no record of its session. */
  noteStranger(): void {
    const { clock, cluster } = this.#replica;
    if (!cluster.knowsAllNodes()) this.#strandedUntil = clock.wall + STRANDED_MS;
  }

  /** Whether this node is alone, but a client has shown that there may be others. */
  get isStranded(): boolean {
    if (this.#strandedUntil !== 0 && (this.hasOthers || this.#replica.clock.wall > this.#strandedUntil))
      this.#strandedUntil = 0;
    return this.#strandedUntil !== 0;
  }

  /** The causally stable writes. */
  stable(kind: Kind): VersionVector {
    const { cluster, vv } = this.#replica;
    return this.awaited(kind).length > 0 ? new VersionVector() : cluster.stable(vv);
  }

  /** The time up to which all writes have arrived; undefined if it is unknown. */
  horizon(kind: Kind, scope: HorizonScope): Horizon | undefined {
    return scope === 'all' && this.awaited(kind).length > 0 ? undefined : this.#replica.cluster.horizon(scope);
  }

  /**
   * Returns a test whether this node's write `dot` is stable. With `firstDot`, it concerns only this node's writes from
   * that one on, and need not wait for nodes that cannot have seen them.
   */
  testOfOwnWrites(kind: Kind): (dot: number, firstDot?: number) => boolean {
    const { cluster, self, vv } = this.#replica;
    const awaitsEvicted = this.awaited(kind).length > 0;
    const exposed = cluster.horizon('present')?.exposed?.get(self) ?? Number.POSITIVE_INFINITY;
    const settled = cluster.settled(vv, 'present').get(self);
    return (dot, firstDot = 0) =>
      (firstDot > exposed && dot <= settled) || (!awaitsEvicted && cluster.isKnownToMembers(dot));
  }

  /** Stops waiting for the present evicted servers. A kind calls it when its own budget is used up. */
  giveUp(kind: Kind): void {
    if (this.#mayWrite) this.#floors.raise(kind, this.#away);
  }

  /** The background work. @param now of a monotonic clock */
  run(now: number): void {
    if (now - this.#checkedAt < CHECK_MS || !this.#mayWrite) return;
    this.#checkedAt = now;
    this.#floors.update();
    const before = this.#reported;
    this.#reported = this.problems();
    for (const problem of this.#reported) if (!before.includes(problem)) this.onProblem(problem);
    if (this.#away.length === 0) return this.#shortSince.clear();
    for (const kind of ALL_KINDS) {
      const since = this.#shortSince.get(kind) ?? now;
      if (!this.#lacksRoomFor(kind)) this.#shortSince.delete(kind);
      else if (now - since >= (KINDS[kind].patienceMs ?? Number.POSITIVE_INFINITY)) this.giveUp(kind);
      else this.#shortSince.set(kind, since);
    }
  }

  problems(): string[] {
    return this.#floors.problems();
  }

  #lacksRoomFor(kind: Kind): boolean {
    const { isFull, isShort = false, share } = this.memory;
    const count = this.waiting[kind] ?? 0;
    if (count >= MANY) return isShort || isFull;
    return count > 0 && KINDS[kind].mayBeLarge === true && (isFull || (isShort && share >= NEARLY_FULL));
  }

  /** Those of `evicted` that are no members. */
  get #away(): readonly string[] {
    const { evicted } = this;
    if (evicted.length === 0) return evicted;
    const { cluster, node: own } = this.#replica;
    const members = new Set([own, ...cluster.otherRuns().map(({ node }) => node)]);
    return evicted.filter((node) => !members.has(node));
  }

  get #mayWrite(): boolean {
    return mayWriteInBackground(this.#replica, this.#writer, 'joined');
  }
}
