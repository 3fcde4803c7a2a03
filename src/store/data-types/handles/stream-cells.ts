/**
 * The base class of the handles for streams, their consumer groups and their readers. A stream keeps its entries and
 * its metadata in cells that are sorted by name. The *rank* of a cell is its position in this order, from 0. The names
 * are:
 *
 *   c12b5      the entry 12-5. The name is the *sort key* of the identifier (crdt/containers/stream-id.ts)
 *   ~          the *trace*: a summary of the removed entries
 *   ~g GROUP   a consumer group; stream-group.ts describes its other cells
 *
 * Sort keys begin with a letter, so the entries precede all metadata.
 *
 * The trace exists as soon as an entry was removed. Without the trace, a stream whose last entry is gone could use that
 * identifier again. If two regions remove entries at the same time, their traces are merged when they are read.
 */
import { wrongArgument } from '../../../base/argument.js';
import { checkElement } from '../../../base/element.js';
import { ITEMS_PER_STEP } from '../../../base/steps.js';
import type { LazyValue, Value } from '../../../base/value.js';
import { REMOVED } from '../../../crdt/merge/observed-remove.js';
import * as registers from '../../../crdt/register/register.js';
import { isActorKind, NO_SLOT, type Slots } from '../../../crdt/memory/slots.js';
import { isId, sortKeyOf, idBytesOf } from '../../../crdt/containers/stream-id.js';
import { stream } from '../../../crdt/containers/stream.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import type { Access } from '../../writes/access.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import type { Bookmark } from '../../replica/indexes/order-tree.js';
import { OrderedValues } from './ordered-values.js';
import {
  entryCountOf,
  largestIdOf,
  type Trace,
  traceOf,
  writeTrace,
  rankOfId,
} from '../../writes/elements/stream-entries.js';
import { compareSpans, decodeSpan, spanOf } from '../../../base/span.js';
import { removeRange } from '../../writes/elements/element-writes.js';
import { temporaryUtf8 } from '../../../base/temporary-utf8.js';

export interface StreamEntry<T = unknown> {
  /** A time in milliseconds since 1970 and a number: `1700000000000-5`. The same in every region. */
  readonly id: string;
  readonly value: T;
}

/**
 * The entries that a reader has received: those up to `start`, and each later entry if `covered` covers its dot. The
 * last identifier alone would not be enough. Example: the reader has received 20-0 from `us`, and then 15-0 arrives
 * from `eu`. `covered` lacks that write of `eu`, so the entry is still delivered.
 */
export interface Received {
  /** The identifier after which the reader began. It does not advance. */
  readonly start: string;
  /** The dot of the last received entry of each actor. A replica sees the entries of an actor without gaps. */
  readonly covered: VersionVector;
}

interface NextEntries {
  readonly entries: readonly StreamEntry<LazyValue>[];
  /** The rank at which the next call must continue. */
  readonly rank: number;
  /** Whether the read is over: no entry is left, or the reader has no room for the next one. */
  readonly isAtEnd: boolean;
}

/** Reserves room for the value of an entry that a reader is about to receive. Returns false if there is none. */
export type ReserveRoom = (value: LazyValue) => boolean;

/**
 * Inherits the access to the stream's cells: `elementCell` finds a cell by name, `cellsIn` lists cells by rank, and
 * `sortedIndex` returns the tree that orders them, or undefined if there are none. Each cell holds a register.
 */
export abstract class StreamCells extends OrderedValues {
  constructor(access: Access, key: string) {
    super(access, key, stream.tag);
  }

  /** Number of entries. */
  protected get entryCount(): number {
    return entryCountOf(this.elements);
  }

  /** Number of cells that sort before `name`. With `orEqual`, a cell with exactly this name counts too. */
  protected countBefore(name: string, orEqual = false): number {
    return this.sortedIndex()?.countNamesBefore(temporaryUtf8(name), orEqual) ?? 0;
  }

  /** The ranks of the cells whose names begin with a prefix, as [from, to). */
  protected rangeOf(prefix: string): [from: number, to: number] {
    return this.sortedIndex()?.ranksWithPrefix(temporaryUtf8(prefix)) ?? [0, 0];
  }

  /** All concurrent values of a cell. */
  protected valuesOf(name: string): readonly Value[] {
    const { cells, slots } = this.access.replica;
    const cell = this.elementCell(name);
    return cell === NO_CELL ? [] : registers.values(slots, cells.head(cell));
  }

  protected removeCell(name: string): void {
    const cell = this.elementCell(name);
    if (cell !== NO_CELL) this.removeElement(cell);
  }

  /**
   * A portion of a read. Examines up to ITEMS_PER_STEP entries from the bookmark on, and returns up to `limit` entries
   * that the reader has not received. Raises `covered` in place to include them. After delivering the entries, the
   * caller must move the bookmark to the returned `rank`.
   * @param bookmark the rank up to which the reader has examined the entries. When a late entry is inserted before that
   *   rank, the index moves the bookmark back to the entry (indexes/order-tree.ts)
   * @param staysEncoded whether even small values are returned encoded
   */
  protected nextEntries(
    bookmark: Bookmark,
    { start, covered }: Received,
    limit: number,
    reserve?: ReserveRoom,
    staysEncoded = false,
  ): NextEntries {
    const { cells, slots } = this.access.replica;
    const end = this.entryCount;
    const entries: StreamEntry<LazyValue>[] = [];
    const { elements } = this;
    let { rank } = bookmark;
    // Only a new or rewound bookmark can lie before the start.
    if (elements.selectRange(rank, end) > 0 && compareSpans(elements.next().name, spanOf(sortKeyOf(start))) <= 0)
      rank = rankOfId(elements, start, /* orEqual */ true);
    let left = elements.selectRange(rank, Math.min(end, rank + ITEMS_PER_STEP));
    for (; left > 0 && entries.length < limit; left--) {
      const { cell } = elements.next();
      rank++;
      const head = cells.head(cell);
      if (!isNewEntry(slots, head, covered)) continue;
      const value = staysEncoded ? elements.copyOfValue() : (this.valueIn(cell) as LazyValue);
      // If the reader has no room, stop before this entry, so that the next read examines it again.
      if (reserve !== undefined && !reserve(value)) return { entries, rank: rank - 1, isAtEnd: true };
      // Marks the entry as received.
      for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
        if (isWrite(slots, slot)) covered.raise(slots.actor(slot), slots.dot(slot));
      entries.push({ id: decodeSpan(idBytesOf(elements.name)), value });
    }
    return { entries, rank, isAtEnd: rank >= end };
  }

  /** Removes the cells with ranks in [from, to). */
  protected removeRange([from, to]: readonly [from: number, to: number]): void {
    removeRange(this.elements, from, to);
  }

  /** The largest identifier that the stream has had; `0-0` if it is new. */
  protected get largestId(): string {
    return largestIdOf(this.elements);
  }

  /** The trace, merged from the versions that regions have written concurrently. */
  protected get trace(): Trace {
    return traceOf(this.elements);
  }

  /** Writes the trace. Bypasses the memory check, because removing entries must work on a full node. */
  protected writeTrace(trace: Trace): void {
    writeTrace(this.elements, trace);
  }
}

/** Errors: BAD_ARGUMENT, KEY_TOO_LONG. */
export function checkId(id: string): string {
  if (isId(checkElement(id))) return id;
  throw wrongArgument('id must be like 1700000000000-5', id);
}

/** Whether an entry has a write that a reader has not received. */
export function isNewEntry(slots: Slots, head: number, covered: VersionVector): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
    if (isWrite(slots, slot) && slots.dot(slot) > covered.get(slots.actor(slot))) return true;
  return false;
}

/**
 * Whether a slot of an entry holds a value. False for the slot of a removal, which a live entry can have if
 * two regions have used the same identifier. Adding the dot of that removal to `covered` would also cover earlier
 * entries of the same actor, which the reader may not have received.
 */
function isWrite(slots: Slots, slot: number): boolean {
  return isActorKind(slots.actor(slot)) && slots.value(slot) !== REMOVED;
}
