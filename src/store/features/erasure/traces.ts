/**
 * Finds what a replica still has of deleted keys, and watches it go. A *trace* is a tombstone, a reserved key that is
 * named after the deleted one, or a record of an id that names it. Each has its own cleanup; this file only hurries
 * those that would take long, and ignores later deletions, so that a wait for it ends under load too.
 */
import { LATER, type Steps } from '../../../base/steps.js';
import { bounded } from '../../../crdt/bounded/bounded.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { hasDotsBeyond } from '../../../crdt/merge/chain.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import { GHOST, INTERNAL, LIVE, WATCHED } from '../../replica/cells/cells.js';
import { hasLiveKey } from '../../replica/cells/same-name.js';
import { RESERVED, RESERVED_NAMES, reservedKey, rowOfReserved } from '../../replica/reserved-names.js';
import type { Access } from '../../writes/access.js';
import type { WriteIds } from '../ids/write-ids.js';
import { addedMarksOf } from './added-marks.js';
import { Rights } from '../../data-types/escrow/rights.js';

const PARTS_OF_KEYS = RESERVED_NAMES.filter(({ split }) => split === 'key');
const CELLS_PER_STEP = 500;

export class Traces {
  /** The deleted keys that something in use still names, such as a subscription. No cleanup can remove them yet. */
  held = 0;
  readonly #access: Access;
  readonly #ids: WriteIds;
  readonly #upTo: VersionVector;
  /** The deleted keys, and the further reserved keys that are named after each. */
  readonly #keys = new Map<string, string[]>();
  /** The tombstones of elements of keys that exist. */
  readonly #elements = new Set<number>();
  #records: string[] = [];
  #hasCounters = false;

  constructor(access: Access, ids: WriteIds) {
    this.#access = access;
    this.#ids = ids;
    this.#upTo = access.replica.vv.clone();
  }

  /** The traces that will go, once all members have their deletions. */
  get size(): number {
    return this.#keys.size + this.#elements.size + this.#records.length;
  }

  /** Whether other members must hurry too, because only they can remove some traces. */
  get needsOthers(): boolean {
    return this.#hasCounters || this.#records.length > 0;
  }

  /** @param isThorough examines all cells, and so also finds the traces that are held */
  *find(isThorough: boolean): Steps<void> {
    const { replica } = this.#access;
    const rights = this.#access.parts.of(Rights);
    const { cells, expiryIndex, ghosts } = replica;
    const listed = [...ghosts.list(), ...expiryIndex.kept];
    const scansAll = isThorough || ghosts.hasDeletedCounters;
    const count = scansAll ? cells.end : listed.length;
    for (let i = 0; i < count; i++) {
      if (i % CELLS_PER_STEP === 0) yield* this.#pause();
      cells.records.packIfDue();
      const cell = scansAll ? i + 1 : (listed[i] as number);
      if (cell >= cells.end || !cells.exists(cell)) continue;
      if (isThorough || !scansAll || cells.hasFlag(cell, GHOST) || rights.deleted.isTombstone(cell)) this.#note(cell);
    }
    const { ending, keptKeys } = yield* this.#ids.endRecordsOfDeleted();
    this.#records = ending;
    this.held += keptKeys.size;
    yield* this.update();
  }

  /** Forgets the traces that have gone. */
  *update(): Steps<void> {
    const { cells, ghosts, slots } = this.#access.replica;
    let steps = 0;
    this.#hasCounters = false;
    for (const [key, others] of this.#keys) {
      if (steps++ % CELLS_PER_STEP === 0) yield* this.#pause();
      const state = this.#stateOf(key, others);
      if (state !== 'going') this.#keys.delete(key);
      if (state === 'held') this.held++;
    }
    for (const cell of this.#elements) {
      if (steps++ % CELLS_PER_STEP === 0) yield* this.#pause();
      cells.records.packIfDue();
      const isGhost = cell < cells.end && cells.exists(cell) && (cells.flags(cell) & (GHOST | LIVE)) === GHOST;
      if (!isGhost || ghosts.isReferenced(cell) || hasDotsBeyond(slots, cells.head(cell), this.#upTo))
        this.#elements.delete(cell);
    }
    this.#records = this.#records.filter((name) => this.#ids.hasRecord(name));
  }

  *#pause(): Steps<void> {
    yield;
    while (this.#access.replica.overlay !== undefined) yield LATER;
  }

  #note(cell: number): void {
    const { replica } = this.#access;
    const { cells } = replica;
    const flags = cells.flags(cell);
    const root = replica.keyCellOf(cell);
    if (!cells.hasFlag(root, INTERNAL)) {
      if (cells.hasFlag(root, LIVE)) {
        if ((flags & (GHOST | LIVE)) === GHOST) this.#elements.add(cell);
      } else if (!this.#keys.has(cells.name(root))) this.#keys.set(cells.name(root), []);
      return;
    }
    const name = cells.name(root);
    const row = rowOfReserved(name);
    if (row?.split !== 'key' && row?.split !== 'bucket/key') return;
    const rest = name.slice(reservedKey(row).length);
    const key = row.split === 'key' ? rest : rest.slice(rest.indexOf('/') + 1);
    if (hasLiveKey(replica, key)) return;
    this.#keys.set(key, [...(this.#keys.get(key) ?? []), ...(row.split === 'key' ? [] : [name])]);
  }

  #stateOf(key: string, others: readonly string[]): 'gone' | 'going' | 'held' {
    const { replica } = this.#access;
    const rights = this.#access.parts.of(Rights);
    const { cells, containers, ghosts } = replica;
    cells.records.packIfDue();
    if (hasLiveKey(replica, key)) return 'gone';
    const names = [key, ...others, ...PARTS_OF_KEYS.map((row) => reservedKey(row, key))];
    // Files omit a cell without a state.
    const remains = names
      .flatMap((name) => cells.cellsOfKey(name))
      .filter((cell) => cells.head(cell) !== NO_SLOT || containers.size(cell) > 0);
    // The bounds that a refused debit has left are not deleted.
    const isUnused = (cell: number): boolean => cells.tag(cell) === bounded.tag && !rights.deleted.isTombstone(cell);
    if (remains.length === 0 || remains.some(isUnused)) return 'gone';
    const isLive = (name: string): boolean => cells.cellsOfKey(name).some((cell) => cells.hasFlag(cell, LIVE));
    if (isLive(reservedKey(RESERVED.added, key))) addedMarksOf(this.#access).noteMissing(key);
    const isInUse = (cell: number): boolean =>
      (cells.hasFlag(cell, WATCHED) && cells.head(cell) !== NO_SLOT) || ghosts.isReferenced(cell);
    if (remains.some(isInUse) || isLive(reservedKey(RESERVED.sums, key))) return 'held';
    const tombstone = remains.find((cell) => rights.deleted.isTombstone(cell));
    if (tombstone === undefined) return 'going';
    rights.deleted.replace(tombstone);
    this.#hasCounters = true;
    return 'going';
  }
}
