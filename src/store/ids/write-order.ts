/**
 * Writes the evidence by which a client's writes take effect in its order (supersession.ts): the records of its trail
 * (trail.ts), and those of its overwrites after a move.
 */
import { STALE_VERSIONS } from '../../base/protocol-version.js';
import { fieldsOf } from '../../base/encoded-items.js';
import { EncodedValue } from '../../base/encoded-value.js';
import type { Access } from '../access.js';
import { executionAt, nameOfActor, storedPlaces } from './executions.js';
import type { Records } from './records.js';
import type { StaleVersions, StoredOverwrite } from './stale-versions.js';
import { type Span, spansIn, type StoredTrail, Trail } from './trail.js';
import { type Change, type Place, renewFields } from './versions.js';

const CHECK_MS = 200;

export class WriteOrder {
  /** Counts the updates that a transaction has skipped, because their documents were missing. */
  missedUpdates = 0;
  /** Set while a write runs whose client's earlier writes this node may lack: the dot before that write. */
  doubtFrom: number | undefined;
  /** The last dot that `keepUnchanged` has used. */
  renewedUpTo = 0;
  readonly #access: Access;
  readonly #records: Records;
  readonly #stale: StaleVersions;
  readonly #updateIndex: () => void;
  /** This node's versions between these dots may yet turn out to be stale. */
  #stableDot = 0;
  #lastVersion = 0;
  #checkedAt = Number.NEGATIVE_INFINITY;

  constructor(access: Access, records: Records, stale: StaleVersions, updateIndex: () => void) {
    this.#access = access;
    this.#records = records;
    this.#stale = stale;
    this.#updateIndex = updateIndex;
  }

  /** Whether a client could continue at another node. */
  get hasOtherNodes(): boolean {
    const { frontier } = this.#access;
    return frontier.hasOthers || frontier.isStranded;
  }

  /** The name under which the trails of this process are stored. */
  get actor(): string {
    return nameOfActor(this.#access.replica, this.#access.replica.self);
  }

  /** Up to this dot, every node has the writes of this node, and all that is concurrent with them has arrived. */
  stableDot(): number {
    const { frontier, replica } = this.#access;
    if (frontier.isStranded) return this.#stableDot;
    return (this.#stableDot = Math.max(this.#stableDot, frontier.stable('ids').get(replica.self)));
  }

  /** @param now of a monotonic clock */
  run(now: number): void {
    if (this.#lastVersion <= this.#stableDot || now < this.#checkedAt + CHECK_MS) return;
    this.#checkedAt = now;
    this.stableDot();
  }

  /** Call it after writes whose versions a trail or a receipt names. */
  noteVersions(session?: string): void {
    const { self, vv } = this.#access.replica;
    this.#lastVersion = vv.get(self);
    if (session !== undefined) this.#stale.noteSession(session);
  }

  /**
   * Call it at the end of a write that has skipped unchanged fields. It writes those again whose versions may be removed
   * by a write that precedes this one: an earlier write of a client in doubt, or in a cut the removal that the client of
   * those versions has made on the other side.
   */
  keepUnchanged(key: string, fields: Readonly<Record<string, unknown>>): void {
    const { cluster, self, vv } = this.#access.replica;
    const [doubtFrom, last] = [this.doubtFrom, this.#lastVersion];
    if (doubtFrom === undefined && (last <= this.#stableDot || cluster.isLinkedToAll())) return;
    const stable = this.stableDot();
    const isAtRisk = ({ actor, dot }: Change): boolean =>
      doubtFrom === undefined ? actor === self && stable < dot && dot <= last : actor !== self || dot <= doubtFrom;
    const names = EncodedValue.is(fields) ? Array.from(fieldsOf(fields) ?? [], ([name]) => name) : Object.keys(fields);
    const before = vv.get(self);
    renewFields(this.#access, key, names, isAtRisk);
    if (vv.get(self) > before) this.renewedUpTo = vv.get(self);
  }

  /** The spans of an own trail that are still evidence. @param isClosed whether the client will write no more */
  neededSpans(session: string, spans: readonly Span[], isClosed = false): Span[] {
    this.#updateIndex();
    const [stable, last] = [isClosed ? Infinity : this.stableDot(), this.#stale.lastOverwriteOf(session)];
    return spans.filter(({ first, to }) => to > stable || first <= last);
  }

  /** Call it before a trail leaves the record of its session. @param isClosed as for `neededSpans` */
  keepTrail(session: string, { trail, trailOf, settled }: StoredTrail, isClosed = false): void {
    if (trailOf === undefined || !this.#access.gate.allows(STALE_VERSIONS)) return;
    if (isClosed && trail !== undefined && trailOf === this.actor)
      trail = new Trail(this.neededSpans(session, spansIn(trail), isClosed)).bytes;
    if (trail === undefined && (isClosed || settled === undefined)) return;
    this.#write('trail', session, { trailOf, ...(trail && { trail }), ...(settled && { settled }) });
  }

  /**
   * Call it right after a write of a client whose earlier writes this node may lack.
   * @param places those that the write addresses, whether or not it has found anything to change there
   * @param from this node's dot before the write
   */
  overwriteOf(write: number, isRepetition: boolean, places: readonly Place[], from: number): StoredOverwrite {
    const { replica } = this.#access;
    const [, written, seen = {}] = executionAt(replica, places, from);
    const to = replica.vv.get(replica.self);
    // Only a repetition has a twin, for which the names within the keys matter.
    const kept = isRepetition ? written : written.map(([key]) => [key] as const);
    return [write, isRepetition, storedPlaces(places), to, [from, kept, seen]];
  }

  /** Call it in the step of the writes. */
  recordOverwrites(session: string, overwrites: readonly StoredOverwrite[]): void {
    if (this.#access.gate.allows(STALE_VERSIONS)) this.#write('overwrites', session, overwrites);
  }

  #write(kind: 'trail' | 'overwrites', session: string, content: unknown): void {
    this.#access.guard.withoutMemoryCheck(() => this.#records.write(kind, session, content));
  }
}
