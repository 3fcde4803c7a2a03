/** Counts, adds and trims the entries of a stream. handles/stream-cells.ts describes its cells. */
import { describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { toMilliseconds } from '../../../base/hlc.js';
import { compareSpans, decodeSpan, type Span, spanOf } from '../../../base/span.js';
import type { Storable } from '../../../base/value.js';
import * as registers from '../../../crdt/register/register.js';
import { FIRST_ID, idOfSortKey, laterOf, newSortKey, sortKeyOf } from '../../../crdt/containers/stream-id.js';
import { EffectKind } from '../effects.js';
import { putItem, removeRange } from './element-writes.js';
import type { Elements } from './elements.js';
import { METADATA_BYTE } from '../../../crdt/containers/stream.js';
import type { Writer } from '../../../base/bytes.js';

/** Begins the names of all cells that are not entries. On its own, it is the name of the trace. */
export const METADATA_PREFIX: string = String.fromCharCode(METADATA_BYTE);
const METADATA: Span = spanOf(METADATA_PREFIX);

/** A summary of the entries that were removed from a stream. */
export interface Trace {
  /** The largest identifier of the stream so far. */
  readonly last: string;
  /** The largest identifier that was deleted on its own, not by trimming. */
  readonly deleted: string;
  /** Number of removed entries. Inexact if two regions remove entries at the same time. */
  readonly removed: number;
}

type StoredTrace = readonly [last: string, deleted: string, removed: number];

const NOTHING_REMOVED: Trace = { last: FIRST_ID, deleted: FIRST_ID, removed: 0 };
const NO_TRACE = withSortKey(NOTHING_REMOVED);

interface DecodedTrace {
  readonly trace: Trace;
  /** The name of an entry with the identifier `last`. */
  readonly sortKey: Span;
}

export function entryCountOf({ order }: Elements): number {
  return order === undefined ? 0 : order.size - (order.stream?.metadata ?? 0);
}

/** Number of entries before a valid identifier. With `orEqual`, that entry counts too. */
export function rankOfId({ order }: Elements, id: string, orEqual: boolean): number {
  return order?.countNamesBefore(spanOf(sortKeyOf(id)).bytes, orEqual) ?? 0;
}

export function traceOf(stream: Elements): Trace {
  return decodedTraceOf(stream).trace;
}

function decodedTraceOf(stream: Elements): DecodedTrace {
  const summary = stream.order?.stream;
  if (summary === undefined || summary.metadata === 0) return NO_TRACE;
  return (summary.trace ??= withSortKey(readTrace(stream))) as DecodedTrace;
}

function withSortKey(trace: Trace): DecodedTrace {
  return { trace, sortKey: spanOf(sortKeyOf(trace.last)) };
}

/** Merges the versions that regions have written concurrently. */
function readTrace(stream: Elements): Trace {
  if (!stream.find(METADATA)) return NOTHING_REMOVED;
  const { cells, slots } = stream.replica;
  let merged: Trace | undefined;
  for (const stored of registers.values(slots, cells.head(stream.cell)) as unknown as StoredTrace[]) {
    const trace = { last: stored[0], deleted: stored[1], removed: stored[2] };
    merged = merged === undefined ? trace : mergeTraces(merged, trace);
  }
  return merged ?? NOTHING_REMOVED;
}

function mergeTraces(a: Trace, b: Trace): Trace {
  return {
    last: laterOf(a.last, b.last),
    deleted: laterOf(a.deleted, b.deleted),
    removed: Math.max(a.removed, b.removed),
  };
}

/** Bypasses the memory check, because removing entries must work on a full node. */
export function writeTrace(stream: Elements, { last, deleted, removed }: Trace): void {
  stream.access.guard.withoutMemoryCheck(() => putItem(stream, METADATA, [last, deleted, removed]));
  const summary = stream.order?.stream;
  if (summary !== undefined) summary.trace = withSortKey({ last, deleted, removed });
}

/** The largest identifier that the stream has had; `0-0` if it is new. */
export function largestIdOf(stream: Elements): string {
  return idOfSortKey(decodeSpan(largestSortKey(stream)));
}

function largestSortKey(stream: Elements): Span {
  const { sortKey } = decodedTraceOf(stream);
  const count = entryCountOf(stream);
  if (stream.selectRange(count - 1, count) === 0) return sortKey;
  const { name } = stream.next();
  return compareSpans(name, sortKey) > 0 ? name : sortKey;
}

/**
 * Adds an entry, and leaves the cursor there. Returns false if the identifier is not larger than all before.
 * Errors: those of element-writes.ts, KEY_IN_IMPORT.
 * @param id by default a new one that no other region chooses
 */
export function addEntry(stream: Elements, value: Storable | Writer, id: string | undefined): boolean {
  const { clock } = stream.replica;
  const { keysInImport } = stream.access.guard;
  // Readers rely on each node writing its entries in ascending order, and an import still has older ones to write.
  if (keysInImport.size > 0) {
    const key = typeof stream.key === 'string' ? stream.key : decodeSpan(stream.key);
    if (keysInImport.has(key))
      throw new MerganserError('KEY_IN_IMPORT', `${describeValue(key)} is being imported or copied; try again`);
  }
  const time = clock.next();
  const last = largestSortKey(stream);
  const next =
    id === undefined
      ? newSortKey(last, Math.floor(toMilliseconds(time)), stream.access.uniqueNumbers.next() >>> 0)
      : spanOf(sortKeyOf(id));
  if (next === undefined || (id !== undefined && compareSpans(next, last) <= 0)) return false;
  putItem(stream, next, value, time);
  // Under a given identifier, all executions of a write have added the same entry.
  if (id === undefined) stream.access.effects?.note(EffectKind.stream, stream.cell, 1);
  return true;
}

/** @param count at most the number of entries */
export function removeOldest(stream: Elements, count: number): void {
  if (count <= 0) return;
  const { deleted, removed } = traceOf(stream);
  writeTrace(stream, { last: largestIdOf(stream), deleted, removed: removed + count });
  removeRange(stream, 0, count);
}
