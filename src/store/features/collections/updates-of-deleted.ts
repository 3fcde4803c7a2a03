/**
 * Removes this node's updates of a document that another node has deleted meanwhile.
 *
 * An update creates no document, so an update and a deletion leave nothing in either order. But a deletion removes only
 * the fields that its node has seen, and the updated ones would remain as a fragment. Only the updating node knows which
 * fields an update has written, so it remembers their dots until no concurrent write can arrive.
 *
 * It removes them on four pieces of evidence, and in doubt leaves them:
 *
 *   - The mark of a deletion has arrived (deletion-mark.ts).
 *   - The document has lost fields. If only the updates are left, it may have lost them to an earlier mark.
 *   - Nothing is left of the oldest write that the updates have found. Otherwise they belong to a `set` which the deletion
 *     had not seen, and that document survives whole.
 *   - Nothing is left by a writer whose values the updates may have overwritten. That could be a second such `set`.
 *
 * The removal leaves a mark too, because other nodes may have updated the fragment meanwhile.
 *
 * Cost: an entry in memory per updated document, and a pass over its fields if another node changes it meanwhile.
 */
import { map } from '../../../crdt/containers/map.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { register } from '../../../crdt/register/register.js';
import { hasValue, headerOf } from '../../../crdt/register/register-writes.js';
import { REMOVED_TIME } from '../../../crdt/row/fields.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import { keepExpiryOfDeleted } from '../../data-types/expiry/key-expiry.js';
import { type Dot, removeVersion, versionsAt } from '../../data-types/versions.js';
import { LIVE } from '../../replica/cells/cells.js';
import type { MergeObserver } from '../../replica/frames/frame-merger.js';
import type { Access } from '../../writes/access.js';
import { mayWriteInBackground } from '../../writes/background-writes.js';
import { hasNewDeletionMark, markDeletion, needsDeletionMark } from '../../writes/elements/deletion-mark.js';

/** In a long outage, the oldest are forgotten. At worst, a fragment then stays. */
const MAX_DOCUMENTS = 65_536;
/** Beyond this many updates of one document, those that have been overwritten are forgotten. */
const MIN_RANGES_TO_PRUNE = 64;
const DOCUMENTS_PER_STEP = 500;
const SWEEP_MS = 200;

/** This node's dots before and after an update. */
type Range = readonly [from: number, to: number];

/** A document without this node's updates. */
interface Base {
  readonly fields: number;
  /** The timestamp of its oldest value; infinite if the updates have written all values. */
  readonly oldest: number;
}

interface Before extends Base {
  /** Set once the mark of a deletion has arrived: the writes that had arrived before it. */
  arrived?: VersionVector;
}

export class UpdatesOfDeleted implements MergeObserver {
  readonly #access: Access;
  /** By cell, the least recently updated first. */
  readonly #updates = new Map<number, Range[]>();
  /** The updated documents into which frames have been merged since the last step, as they were before. */
  readonly #merged = new Map<number, Before>();
  /** The updated documents that have lost fields to a mark. Another node's update can hide that nothing else is left. */
  readonly #shrunk = new Set<number>();
  #hasOthers = false;
  #nextSweepAt = Number.NEGATIVE_INFINITY;

  constructor(access: Access) {
    this.#access = access;
    access.replica.onDrop.add((dropped) => {
      if (this.#updates.size > 0) for (const cell of dropped) this.#forget(cell);
    });
  }

  /** Call it before an update looks at a document, which may be a fragment that the next step would remove. */
  prepare(cell: number): void {
    if (this.#updates.has(cell)) this.#access.replica.resolveTree(cell);
    if (this.#merged.has(cell)) this.#decide(cell);
  }

  /** Call it after an update. @param from this node's dot before it */
  note(cell: number, from: number): void {
    const { guard, replica } = this.#access;
    const to = replica.vv.get(replica.self);
    if (!this.#hasOthers || to === from) return;
    const ranges = this.#pruned(cell, this.#updates.get(cell) ?? []);
    this.#updates.delete(cell);
    this.#updates.set(cell, ranges);
    ranges.push([from, to]);
    // This update may have overwritten the rest of a `set` that had survived the mark.
    this.#shrunk.delete(cell);
    replica.merger.observer = this;
    // Another write will get these dots.
    guard.onRollback(() => ranges.pop());
  }

  /** @param now of a monotonic clock */
  run(now: number): void {
    const { frontier, replica } = this.#access;
    this.#hasOthers = frontier.hasOthers;
    if (this.#updates.size === 0 || !mayWriteInBackground(replica, this.#access, 'joined')) return;
    let left = DOCUMENTS_PER_STEP;
    for (const cell of this.#merged.keys()) {
      if (left-- === 0) return replica.changes.requestStep();
      this.#decide(cell);
    }
    if (now < this.#nextSweepAt && this.#updates.size <= MAX_DOCUMENTS) return;
    this.#nextSweepAt = now + SWEEP_MS;
    const settled = replica.cluster.settled(replica.vv).get(replica.self);
    for (const [cell, ranges] of this.#updates) {
      if ((ranges.at(-1)?.[1] ?? 0) > settled && this.#updates.size <= MAX_DOCUMENTS) return;
      this.#forget(cell);
    }
  }

  #forget(cell: number): void {
    this.#merged.delete(cell);
    this.#shrunk.delete(cell);
    this.#updates.delete(cell);
    if (this.#updates.size === 0) this.#access.replica.merger.observer = undefined;
  }

  before(changed: number): void {
    const cell = this.#access.replica.keyCellOf(changed);
    if (this.#updates.has(cell) && !this.#merged.has(cell)) this.#merged.set(cell, this.#baseOf(cell));
  }

  /** The tombstone with the mark may be dropped before the next step. */
  after(changed: number, context: VersionVector): void {
    const { replica } = this.#access;
    const before = this.#merged.size === 0 ? undefined : this.#merged.get(replica.keyCellOf(changed));
    if (before !== undefined && hasNewDeletionMark(replica, changed, context)) before.arrived ??= context.clone();
  }

  #decide(cell: number): void {
    const access = this.#access;
    const { replica } = access;
    const before = this.#merged.get(cell);
    this.#merged.delete(cell);
    // Updates that have overwritten all values are no fragment. They stand for a `set` that a deletion may not have seen.
    if (before?.oldest === Number.POSITIVE_INFINITY) return this.#forget(cell);
    if (before?.arrived === undefined || !replica.cells.hasFlag(cell, LIVE)) return;
    const { arrived } = before;
    const now = this.#baseOf(cell);
    if (now.fields < before.fields) this.#shrunk.add(cell);
    const hasLostFields = now.oldest === Number.POSITIVE_INFINITY ? this.#shrunk.has(cell) : now.fields < before.fields;
    if (!hasLostFields || now.oldest <= before.oldest) return;
    const key = replica.cells.name(cell);
    const live = versionsAt(replica, [key], /* isDeep */ true).flatMap((place) =>
      place.changes.filter(({ isLive }) => isLive && !place.isExpiry).map((version) => ({ place, version })),
    );
    const updated = live.filter(({ version }) => this.#isUpdate(cell, version));
    const overwritten = new Set(
      updated.flatMap(({ place }) => place.changes.filter(({ isLive }) => !isLive).map(({ actor }) => actor)),
    );
    const [lastFrom = 0] = this.#updates.get(cell)?.at(-1) ?? [];
    const mayLackField = ({ actor, dot }: Dot): boolean =>
      actor === replica.self ? dot <= lastFrom : overwritten.has(actor) && dot <= arrived.get(actor);
    if (updated.length === 0 || live.some(({ version }) => !this.#isUpdate(cell, version) && mayLackField(version)))
      return;
    access.guard.withoutMemoryCheck(() => {
      if (needsDeletionMark(access, key, cell)) markDeletion(access, cell, /* emptiesRow */ false);
      for (const { place, version } of updated) removeVersion(access, place, version);
      // An update may have written the expiry too.
      if (access.typeOf(key) === undefined) keepExpiryOfDeleted(access, key);
    });
    this.#shrunk.delete(cell);
  }

  #isUpdate(cell: number, { actor, dot }: Dot): boolean {
    const ranges = actor === this.#access.replica.self ? this.#updates.get(cell) : undefined;
    return ranges?.some(([from, to]) => from < dot && dot <= to) === true;
  }

  #pruned(cell: number, ranges: Range[]): Range[] {
    const { containers, self } = this.#access.replica;
    if (ranges.length < MIN_RANGES_TO_PRUNE || ranges.length < 2 * containers.live(cell)) return ranges;
    const dots: number[] = [];
    this.#forEachValue(cell, ({ actor, dot }) => actor === self && dots.push(dot));
    return ranges.filter(([from, to]) => dots.some((dot) => from < dot && dot <= to));
  }

  #baseOf(cell: number): Base {
    let oldest = Number.POSITIVE_INFINITY;
    this.#forEachValue(cell, (version, time) => {
      if (time < oldest && !this.#isUpdate(cell, version)) oldest = time;
    });
    return { fields: this.#access.replica.containers.live(cell), oldest };
  }

  /** Visits the values of the register fields. It merges and unfolds nothing, because it also runs within a merge. */
  #forEachValue(cell: number, visit: (version: Dot, time: number) => unknown): void {
    const { cells, containers, rows, slots } = this.#access.replica;
    if (cells.tag(cell) !== map.tag) return;
    if (rows.isFolded(cell)) {
      for (const { versions } of rows.fieldsOf(cell))
        for (const version of versions) if (version.time !== REMOVED_TIME) visit(version, version.time);
      return;
    }
    for (const field of containers.candidates(cell)) {
      if (cells.tag(field) !== register.tag) continue;
      for (let slot = cells.unmergedHead(field); slot !== NO_SLOT; slot = slots.nextActive(slot))
        if (hasValue(slots, slot))
          visit({ actor: slots.actor(slot), dot: slots.dot(slot) }, headerOf(slots, slot).time);
    }
  }
}
