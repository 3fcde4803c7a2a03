/**
 * Copies the elements of a set, sorted set, list or map from cell to cell, for COPY and RENAME. The result is that of
 * an export and an import of the key, without the sorting and the decoding.
 */
import { assert } from '../../../base/assert.js';
import { Writer } from '../../../base/bytes.js';
import { ITEMS_PER_STEP } from '../../../base/steps.js';
import { SMALL_VALUE_BYTES } from '../../../base/limits.js';
import { longWork } from '../../../base/long-work.js';
import type { Span } from '../../../base/span.js';
import { type Storable, toStorable } from '../../../base/value.js';
import { list } from '../../../crdt/containers/list.js';
import { map } from '../../../crdt/containers/map.js';
import { set } from '../../../crdt/containers/set.js';
import { sorted } from '../../../crdt/containers/sorted.js';
import { MAX_SCORE } from '../../../crdt/containers/sorted-slots.js';
import { register } from '../../../crdt/register/register.js';
import { MAX_ROW_FIELDS } from '../../../crdt/row/row.js';
import { counter } from '../../../crdt/scalars/counter.js';
import { MapHandle } from '../../data-types/handles/map.js';
import { CONTESTED, LIVE } from '../../replica/cells/cells.js';
import type { Access } from '../../writes/access.js';
import {
  addElement,
  incrementPlainField,
  pushItem,
  setPlainField,
  setScore,
} from '../../writes/elements/element-writes.js';
import { Elements } from '../../writes/elements/elements.js';

/** Writes the current element of `source`. */
type Write = (source: Elements, target: Elements) => unknown;

/** A span of the store is valid only until the next write, so names and values are copied into these. */
const [names, values] = [new Writer(), new Writer()];

const WRITES: Readonly<Record<number, Write>> = {
  [set.tag]: (source, target) => addElement(target, nameOf(source)),
  [sorted.tag]: (source, target) => setScore(target, nameOf(source), source.score),
  [list.tag]: (source, target) => pushItem(target, valueOf(source), /* isAtStart */ false),
  [map.tag]: copyField,
};

/**
 * Returns a function that writes the elements of `from` into a key that does not exist. Undefined if the key needs the
 * export format: it has another type, or elements with more than a plain value.
 */
export function elementCopier(access: Access, tag: number, from: string): ((to: string) => void) | undefined {
  const write = WRITES[tag];
  const source = write && new Elements(access, tag, from);
  if (write === undefined || source === undefined) return undefined;
  const isOrdered = tag === sorted.tag || tag === list.tag;
  // Only an import makes a row of a small map, and sorts the elements of a small key.
  if (!isOrdered && source.size <= MAX_ROW_FIELDS) return undefined;
  const { cells, containers } = access.replica;
  const listed = isOrdered
    ? source.order?.copy(0, source.size).cells
    : Int32Array.from(containers.candidates(source.container)).filter((cell) => cells.hasFlag(cell, LIVE));
  if (listed === undefined || !listed.every((cell) => isPlain(source, cell))) return undefined;
  return (to) => {
    const target = new Elements(access, tag, to);
    listed.forEach((cell, i) => {
      if (i % ITEMS_PER_STEP === 0) longWork.noteProgress();
      cells.records.packIfDue();
      assert(cells.hasFlag(cell, LIVE) && cells.parent(cell) === source.container, 'the source of a copy stays');
      source.cell = cell;
      write(source, target);
    });
  };
}

/** Fields that expire have the flag CONTESTED too. */
function isPlain(source: Elements, cell: number): boolean {
  const { cells } = source.replica;
  cells.records.packIfDue();
  source.cell = cell;
  if (source.tag === sorted.tag) return Math.abs(source.score) < MAX_SCORE;
  if (source.tag !== map.tag) return true;
  if (cells.hasFlag(cell, CONTESTED)) return false;
  return cells.tag(cell) === register.tag || (cells.tag(cell) === counter.tag && Number.isSafeInteger(source.value));
}

function copyField(source: Elements, target: Elements): void {
  const { cells, clock } = source.replica;
  const isWritten =
    cells.tag(source.cell) === counter.tag
      ? incrementPlainField(target, nameOf(source), source.value as number) !== undefined
      : setPlainField(target, nameOf(source), valueOf(source), clock.next()) !== 'shared';
  if (isWritten) return;
  // The target has the remains of a field of another type, which only the handle can write beside.
  const fields = new MapHandle(source.access, target.key as string);
  if (cells.tag(source.cell) === counter.tag) fields.increment(cells.name(source.cell), source.value as number);
  else fields.set(cells.name(source.cell), source.copyOfValue());
}

function nameOf({ name }: Elements): Span {
  names.restart();
  names.append(name.bytes, name.start, name.end);
  return { bytes: names.buffer, view: names.view, start: 0, end: names.length };
}

function valueOf(source: Elements): Writer | Storable {
  const { encoded } = source;
  if (encoded === undefined || encoded.end - encoded.start > SMALL_VALUE_BYTES) return toStorable(source.copyOfValue());
  values.restart();
  values.append(encoded.bytes, encoded.start, encoded.end);
  return values;
}
