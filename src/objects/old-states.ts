/**
 * Remembers the *old states* from which the cluster has continued: backups and data folders. A node cannot tell an old
 * copy of its folder from the current one, so each start counts. A replicated record carries them over restarts.
 */
import { isDeepStrictEqual } from 'node:util';
import { toMilliseconds } from '../base/hlc.js';
import { VersionVector } from '../crdt/version-vector.js';
import type { Engine } from '../store/engine.js';
import { namedVector } from '../store/tokens/session-token.js';
import type { Cluster } from './copies.js';
import type { OldStateRecord, Records } from './records.js';

const MAX_STATES = 16;

export interface OldState extends OldStateRecord {
  /** `writes`, by the numbers of the actors. */
  readonly version: VersionVector;
}

export interface Restore {
  /** The writes that the store had without the backup. */
  readonly before: VersionVector;
  readonly backup: VersionVector;
}

interface Storage {
  readonly store: Engine;
  readonly records: Records;
  readonly cluster: Cluster;
  caughtUp(): Promise<boolean>;
}

export class OldStates {
  readonly #storage: Storage;
  #recorded: readonly OldStateRecord[] = [];
  #unrecorded: OldStateRecord[] = [];
  #ofCluster: readonly OldState[] = [];
  /** This node's folder, if the cluster has run on without it, until the node has caught up. */
  #outlived: OldState | undefined;

  constructor(storage: Storage) {
    this.#storage = storage;
  }

  /** Latest first. */
  get all(): readonly OldState[] {
    return this.#outlived === undefined ? this.#ofCluster : [this.#outlived, ...this.#ofCluster];
  }

  /** Returns whether the state may have mixed documents. @param restore undefined for a data folder */
  add(timestamp: number, restore?: Restore): boolean {
    const before = restore?.before;
    const { store, cluster } = this.#storage;
    const { actors, vv, self, clock } = store.replica;
    const version = new VersionVector();
    const isBackup = before !== undefined;
    // The writes of known actors that still run come by replication. The backup may have those of any other.
    const running = cluster.others().map(({ name, incarnation = 0 }) => actors.actorOfIncarnation(name, incarnation));
    for (const [actor, dot] of vv.dots.entries()) {
      const isCurrent = isBackup && (actor === self || (running.includes(actor) && before.get(actor) > 0));
      if (dot > 0 && !isCurrent) version.set(actor, dot);
    }
    if ((before ?? new VersionVector()).covers(version)) return false;
    const state = { writes: namedVector(version, actors), timestamp, resumed: clock.wall, isBackup };
    const mixes = restore && this.#mixesOf(timestamp, restore);
    this.#unrecorded.push({ ...state, ...(mixes && { mixes }) });
    this.#read();
    return mixes !== undefined;
  }

  /** A backup with a common history is truly concurrent, unless the cluster has skipped its time. */
  #mixesOf(timestamp: number, { before, backup }: Restore): OldStateRecord['mixes'] {
    const sharesHistory = backup.dots.some((dot, actor) => dot > 0 && before.get(actor) > 0);
    const resumedFrom = this.#ofCluster.find(
      (state) => state.timestamp < timestamp && toMilliseconds(timestamp) < state.resumed,
    );
    if (sharesHistory && (resumedFrom === undefined || before.covers(backup))) return undefined;
    const { actors } = this.#storage.store.replica;
    const successors = before.map((dot, actor) => ((resumedFrom?.version.get(actor) ?? 0) > 0 ? 0 : dot));
    return { writes: namedVector(backup, actors), successors: namedVector(successors, actors), sharesHistory };
  }

  /** Whether an actor must not be continued: its sums would mix old increments with later ones. */
  hasActor(actor: number): boolean {
    this.refresh();
    return this.#ofCluster.some((state) => state.version.get(actor) > 0 && !this.#hasSurvivor(state));
  }

  /** Must be called when the record may have changed. */
  refresh(): void {
    if (!isDeepStrictEqual(this.#recorded, this.#storage.records.oldStates().values().flat())) this.#read();
  }

  /** Records the new states. Call it while the node is ready. */
  publish(): void {
    this.#record();
    if (this.#outlived !== undefined) void this.#forgetOutlived();
  }

  async #forgetOutlived(): Promise<void> {
    if (await this.#storage.caughtUp().catch(() => false)) this.#outlived = undefined;
  }

  #record(): void {
    const { records } = this.#storage;
    this.refresh();
    if (this.#unrecorded.length === 0) return;
    const outlived = this.#unrecorded.find((state) => this.#hasSurvivor(state));
    const added = this.#unrecorded.filter((state) => state !== outlived);
    // The backing store is most likely to have moved on after a backup, or during a long pause.
    const pauseOf = ({ resumed, timestamp }: OldStateRecord): number => resumed - toMilliseconds(timestamp);
    const earlier = this.#recorded.toSorted(
      (a, b) => Number(b.isBackup) - Number(a.isBackup) || pauseOf(b) - pauseOf(a),
    );
    // Written even without a new state, so that the folders of the others are later than the start of this node.
    if (!records.tryWrite(() => records.oldStates().set(distinct([...added, ...earlier]).slice(0, MAX_STATES)))) return;
    this.#outlived ??= outlived && this.#withVersion(outlived);
    this.#unrecorded = [];
    this.#read();
  }

  #hasSurvivor({ isBackup, timestamp }: OldStateRecord): boolean {
    const others = this.#storage.cluster.others();
    return !isBackup && others.some(({ incarnation = Infinity }) => incarnation < toMilliseconds(timestamp));
  }

  #read(): void {
    this.#recorded = this.#storage.records.oldStates().values().flat();
    this.#ofCluster = distinct([...this.#recorded, ...this.#unrecorded])
      .map((state) => this.#withVersion(state))
      .sort((a, b) => b.timestamp - a.timestamp);
  }

  #withVersion(state: OldStateRecord): OldState {
    return { ...state, version: this.versionOf(state.writes) };
  }

  versionOf(writes: OldStateRecord['writes']): VersionVector {
    const { vv, actors } = this.#storage.store.replica;
    const version = new VersionVector();
    for (const [actor, dot] of vv.dots.entries())
      if (dot > 0) version.set(actor, writes[`${actors.get(actor).node}@${actors.get(actor).incarnation}`] ?? 0);
    return version;
  }
}

function distinct(states: readonly OldStateRecord[]): OldStateRecord[] {
  return [...new Map(states.map((state) => [JSON.stringify(state), state])).values()];
}
