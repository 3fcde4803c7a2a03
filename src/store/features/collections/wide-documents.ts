/**
 * Keeps very large documents from delaying other clients. The *width* of a document is the number of its fields plus
 * the elements of its set fields. A document is *wide* if it exceeds one of two limits:
 *
 *   MAX_DOCUMENT_FIELDS    2,000 fields, the most that `Collection.set` accepts
 *   MAX_DOCUMENT_CHANGES   a width of 10,000, the most that one write may replace
 *
 * A document can grow that far through merges, or through writes that access its key as a plain map.
 *
 * Reads of a wide document run in steps (`readWide`). They use a snapshot, so that the client receives exactly the
 * state that matched its query. Writes cannot pause, because they are atomic. Neither can `Collection.take`, which
 * claims and returns a document. Both are refused if they are too large, unless the caller is the embedded store.
 *
 * A parameter `document` is the number of the document's cell. `Access` gives access to the replica or to a snapshot.
 *
 * Cost: some microseconds per field, and the memory of the snapshot's copy of the document.
 */
import { describeValue } from '../../../base/argument.js';
import { itemsOf } from '../../../base/encoded-items.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { MerganserError } from '../../../base/error.js';
import { MAX_ANSWER_BYTES, MAX_DOCUMENT_CHANGES, MAX_DOCUMENT_FIELDS } from '../../../base/limits.js';
import { forEachInSteps, listInSteps, sortInSteps, type Steps } from '../../../base/steps.js';
import { compareUtf16 } from '../../../base/text-order.js';
import { Listing } from '../../data-types/handles/listing.js';
import { objectInSteps } from '../../../base/wide-objects.js';
import { map } from '../../../crdt/containers/map.js';
import { register, shownBytes } from '../../../crdt/register/register.js';
import type { Access } from '../../writes/access.js';
import { LIVE, NO_CELL } from '../../replica/cells/cells.js';
import type { WrittenFields } from '../../writes/elements/written-fields.js';
import { MapHandle } from '../../data-types/handles/map.js';
import { SnapshotView } from '../snapshots/snapshot-view.js';
import type { Fields } from './document-cache.js';

/** Estimated bytes per field or element in an answer, besides its name and stored bytes. Covers a counter's value. */
const ITEM_BYTES = 16;

export function isWide(access: Access, document: number): boolean {
  return (
    access.replica.containers.live(document) > MAX_DOCUMENT_FIELDS || widthOf(access, document) > MAX_DOCUMENT_CHANGES
  );
}

/** Counts the fields plus the elements of set fields. Above MAX_DOCUMENT_CHANGES, the result is only a lower bound. */
function widthOf({ replica: { containers, rows } }: Access, document: number): number {
  // `containers.live` counts the existing children of a cell: the fields of a document, or the elements of a set.
  let width = containers.live(document);
  if (width > MAX_DOCUMENT_CHANGES || rows.isFolded(document)) return width;
  // `candidates` lists all existing children, and possibly some removed ones.
  for (const field of containers.candidates(document)) width += containers.live(field);
  return width;
}

/**
 * Throws VALUE_TOO_LARGE if a client's write would replace more than MAX_DOCUMENT_CHANGES fields and elements.
 *
 * Example: a document has 3 fields, one of them a set of 20,000 elements. An update of the other two fields passes. An
 * update of the set is refused, and so is a replacement of the whole document.
 * @param document NO_CELL if it does not exist
 * @param isUpdate true if only `fields` change; false if they replace the whole document
 */
export function checkWriteSize(access: Access, document: number, fields: WrittenFields, isUpdate: boolean): void {
  if (document === NO_CELL) return;
  const { cells, containers } = access.replica;
  const width = widthOf(access, document);
  const isSmallWithoutSets = width <= MAX_DOCUMENT_CHANGES && width === containers.live(document);
  if (isSmallWithoutSets) return;
  // Replacing the document touches all its old content. An update touches only the fields that it names.
  let changes = isUpdate ? 0 : width;
  // Add the sets that the write overwrites. `liveFields` returns several cells if regions gave a field different types.
  for (const [name, value] of Object.entries(fields.object))
    for (const field of access.liveFields(document, name)) {
      const oldSetSize = containers.live(field);
      if (oldSetSize === 0 || changes > MAX_DOCUMENT_CHANGES) continue;
      // Overwriting a set costs the larger of its old and new size. A replacement has already counted the old size.
      const alreadyCounted = isUpdate ? 0 : oldSetSize;
      changes += Math.max(oldSetSize, countElements(value)) - alreadyCounted;
    }
  if (changes <= MAX_DOCUMENT_CHANGES) return;
  throw new MerganserError(
    'VALUE_TOO_LARGE',
    `this write would replace more than ${MAX_DOCUMENT_CHANGES} fields and set elements of ${describeValue(cells.name(document))} at once; delete the document first, or change it as a map`,
  );
}

/** The length of an array, exact up to MAX_DOCUMENT_CHANGES; 0 for other values. */
function countElements(value: unknown): number {
  if (!EncodedValue.is(value)) return Array.isArray(value) ? value.length : 0;
  let count = 0;
  for (const _ of itemsOf(value) ?? []) if (++count > MAX_DOCUMENT_CHANGES) break;
  return count;
}

/** Whether a document is too large to be handed to a client in one step, or in one answer. */
export function isTooLargeToTake(access: Access, document: number): boolean {
  return widthOf(access, document) > MAX_DOCUMENT_CHANGES || bytesOf(access, document) > MAX_ANSWER_BYTES;
}

/** Whether a key is a wide document, or a document or register with more than about this many bytes. */
export function isLargerThan(access: Access, key: string, bytes: number): boolean {
  const type = access.typeOf(key);
  if (type !== map.name && type !== register.name) return false;
  const cell = access.readableCell(type === map.name ? map.tag : register.tag, key);
  // Merge pending large frames into the key first, so that its size is current.
  access.replica.resolveTree(cell);
  return (type === map.name && isWide(access, cell)) || bytesOf(access, cell) > bytes;
}

/** The approximate size of a cell in an answer: its name, its value, and its fields or elements. */
function bytesOf(access: Access, cell: number): number {
  const { cells, containers, rows, slots } = access.replica;
  if ((cells.flags(cell) & LIVE) === 0) return 0;
  let bytes = ITEM_BYTES + cells.keyLength(cell);
  if (cells.tag(cell) === register.tag) return bytes + shownBytes(slots, cells.head(cell));
  if (rows.isFolded(cell))
    return rows
      .namesOf(cell)
      .reduce((sum, name) => sum + ITEM_BYTES + name.bytes.length, bytes + slots.valueBytes(cells.head(cell)));
  if (containers.live(cell) > 0) for (const child of containers.candidates(cell)) bytes += bytesOf(access, child);
  return bytes;
}

export function tooLargeToTake(key: string): MerganserError {
  return new MerganserError(
    'VALUE_TOO_LARGE',
    `${describeValue(key)} fulfils the query, but take hands out at most ${MAX_DOCUMENT_CHANGES} fields and set elements, and ${MAX_ANSWER_BYTES} bytes; shrink, update or delete this document`,
  );
}

/** Reads a document as it is at the first step. Errors: OUT_OF_MEMORY, SNAPSHOT_CLOSED if memory is short. */
export function* readWide(access: Access, key: string): Steps<Fields> {
  const view = new SnapshotView(access);
  try {
    return yield* readCopy(yield* view.copyOnlyKey(key), key);
  } finally {
    view.close();
  }
}

/** All fields of a document in a snapshot's copy, in the order of their names. Large values stay encoded. */
export function* readCopy(copy: Access, key: string): Steps<Fields> {
  const entries = yield* listInSteps(new MapHandle(copy, key).listShallowEntries().batches());
  const names: string[] = [];
  const values: unknown[] = [];
  const sets = new Map<number, Listing<string>>();
  const sorted = yield* sortInSteps(entries, ([a], [b]) => (a < b ? -1 : 1));
  yield* forEachInSteps(sorted, ([name, value]) => {
    if (value instanceof Listing) sets.set(values.length, value);
    names.push(name);
    values.push(value);
  });
  for (const [i, elements] of sets) {
    values[i] = yield* sortInSteps(yield* listInSteps(elements.batches()), compareUtf16);
    yield;
  }
  return (yield* objectInSteps(names, values)) as Fields;
}
