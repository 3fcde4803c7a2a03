/**
 * Changes the container of an `Elements`. A write creates the key if necessary, and leaves the cursor at its element.
 * Errors: KEY_TOO_LONG, VALUE_TOO_LARGE, OUT_OF_MEMORY, TOO_MANY_KEYS, UNSUPPORTED_VERSION; then nothing has changed.
 */
import { Writer } from '../../base/bytes.js';
import { EncodedValue } from '../../base/encoded-value.js';
import { MerganserError } from '../../base/error.js';
import { SMALL_VALUE_BYTES } from '../../base/limits.js';
import type { Span } from '../../base/span.js';
import { type Storable, toStorable } from '../../base/value.js';
import { counter } from '../../crdt/counter.js';
import { positionAtEnd } from '../../crdt/list-position.js';
import { map } from '../../crdt/map.js';
import * as registers from '../../crdt/register.js';
import { isInteger } from '../../crdt/register-sums.js';
import * as sets from '../../crdt/set.js';
import * as sorted from '../../crdt/sorted.js';
import { CONTESTED, LIVE, NO_CELL } from '../cells.js';
import { removeContent, removeRemains } from './cell-writes.js';
import { admitValue } from '../large-items.js';
import { checkName, type Elements, liveCellsOfField } from './elements.js';
import type { Access } from '../access.js';
import { LARGE_ITEMS } from '../../base/protocol-version.js';
import { stageText, stageValue, writeText } from './staged-writes.js';
import { STAGING } from '../../crdt/byte-arena.js';
import { overwriteLiveRegister } from '../register-overwrite.js';

/**
 * A value; bytes that are stored as a string if they are valid UTF-8; or a small, valid value, as a record of the
 * store's own or encoded in a writer.
 */
type Content = Span | Storable | Tuple | Writer;
type Tuple = (string | number | null)[];

const [MAP, REGISTER, COUNTER] = [map.tag, registers.register.tag, counter.tag];
/** With its kind and length, such a text is still a small value. */
const SMALL_TEXT_BYTES = SMALL_VALUE_BYTES - 8;
const tupleWriter = new Writer();

/** Returns 'shared', and changes nothing, if the field has an expiry or a cell of another type. */
export function setPlainField(
  fields: Elements,
  name: Span,
  content: Content,
  time: number,
): 'created' | 'replaced' | 'shared' {
  if (isSpan(content) && overwriteNextField(fields, name, content, time)) return 'replaced';
  const admitted = admit(fields, content);
  if (!prepareElement(fields, REGISTER, name)) return 'shared';
  const existed = fields.replica.cells.hasFlag(fields.cell, LIVE);
  assign(fields, admitted, time);
  return existed ? 'replaced' : 'created';
}

/** The usual write of a whole hash: its fields exist in this order, and need no change of any index. */
function overwriteNextField(fields: Elements, name: Span, text: Span, time: number): boolean {
  const { access, container, replica } = fields;
  const { cells } = replica;
  const isCommandAdmitted = access.guard.admitsAtOnce(Number.POSITIVE_INFINITY);
  if (!isCommandAdmitted || text.end - text.start > SMALL_TEXT_BYTES) return false;
  const cell = (fields.cell || container) + 1;
  if (fields.lookupVersion !== cells.lookupVersion || !cells.isPlainChild(cell, REGISTER, container, name))
    return false;
  replica.slots.compact();
  stageText(time, text);
  overwriteLiveRegister(replica, access.guard, cell, STAGING.buffer, 0, STAGING.length);
  fields.cell = cell;
  return true;
}

/** Returns the sum; undefined, without a change, unless it is a safe integer and the field has a single cell. */
export function incrementPlainField(fields: Elements, name: Span, n: number): number | undefined {
  const { access } = fields;
  const { cells, self, slots } = fields.replica;
  const exists = fields.find(name);
  const value = exists ? fields.value : 0;
  if ((typeof value !== 'number' && typeof value !== 'string') || !isInteger(value)) return undefined;
  const before = Number(value);
  if (!Number.isSafeInteger(before) || !Number.isSafeInteger(before + n)) return undefined;
  try {
    if (exists && cells.tag(fields.cell) === REGISTER && !cells.hasFlag(fields.cell, CONTESTED))
      access.mutate(fields.cell, (head, dot) => registers.increment(slots, head, self, dot, n));
    else if (prepareElement(fields, COUNTER, name)) access.incrementCell(fields.cell, n);
    else return undefined;
  } catch (error) {
    // This node's part of a number can leave the safe integers although the total does not.
    if (error instanceof MerganserError && error.code === 'COUNTER_OVERFLOW') return undefined;
    throw error;
  }
  return before + n;
}

/** Adds to a set, and returns whether the element is new. If not, it is written again to survive a concurrent removal. */
export function addElement(set: Elements, name: Span): boolean {
  prepareElement(set, set.tag, name);
  const { access, cell } = set;
  const { cells, self, slots } = set.replica;
  const isNew = !cells.hasFlag(cell, LIVE);
  const dot = access.beginChange(cell);
  const head = sets.add(slots, cells.head(cell), self, dot);
  if (isNew) access.endChange(cell, head, dot);
  else access.endRepetition(cell, head, dot);
  return isNew;
}

/** Returns the previous score. The same score is written again, to win over an earlier change in another region. */
export function setScore(members: Elements, name: Span, score: number): number | undefined {
  const { access } = members;
  const { cells, clock, self, slots } = members.replica;
  // Adding 0 turns −0 into 0.
  const admitted = admitScore(access, score + 0);
  prepareElement(members, members.tag, name);
  const { cell } = members;
  const before = cells.hasFlag(cell, LIVE) ? sorted.score(slots, cells.head(cell)) : undefined;
  const dot = access.beginChange(cell);
  const head = sorted.assign(
    slots,
    cells.head(cell),
    self,
    dot,
    clock.next(),
    admitted,
    /* isLimit */ admitted !== score,
  );
  if (before === admitted) access.endRepetition(cell, head, dot);
  else access.endChange(cell, head, dot);
  return before;
}

/** The score to store. Errors: UNSUPPORTED_VERSION. */
export function admitScore({ gate }: Access, score: number): number {
  if (Math.abs(score) < sorted.MAX_SCORE || !Number.isFinite(score)) return score;
  // Protocol 1 has one form for this number and for infinity.
  if (Math.abs(score) === sorted.MAX_SCORE && !gate.allows(LARGE_ITEMS)) return score * Number.POSITIVE_INFINITY;
  gate.use(LARGE_ITEMS, 'a score beyond ±2^53');
  return score;
}

/** Returns the new score. If that is NaN, nothing has changed. */
export function incrementScore(members: Elements, name: Span, n: number): number {
  const { access } = members;
  const { cells, self, slots } = members.replica;
  const sum = (members.find(name) ? members.score : 0) + n;
  if (Number.isNaN(sum)) return sum;
  // For Redis a limit score is infinite, so an addition must not move it.
  if (Number.isFinite(n) && !Number.isFinite(sum) && sorted.hasLimitScore(slots, cells.head(members.cell))) return sum;
  if (sorted.canAdd(slots, cells.head(members.cell), self, n)) {
    prepareElement(members, members.tag, name);
    const { cell } = members;
    const dot = access.beginChange(cell);
    access.endChange(cell, sorted.add(slots, cells.head(cell), self, dot, n + 0, slots.hasDroppedSums), dot);
  } else setScore(members, name, sum);
  return members.score;
}

export function pushItem(list: Elements, content: Content, isAtStart: boolean): void {
  const neighbour = list.selectRange(0, list.size, !isAtStart) > 0 ? list.next().name : undefined;
  putItem(list, positionAtEnd(neighbour, isAtStart, list.access.uniqueNumbers.next()), content);
}

/** Sets a value in a list or stream. @param time the timestamp that decides between concurrent writes */
export function putItem(
  items: Elements,
  name: Span | string,
  content: Content,
  time: number = items.replica.clock.next(),
): void {
  const admitted = admit(items, content);
  prepareElement(items, items.tag, name);
  assign(items, admitted, time);
}

/** Removes the current element, which must exist. */
export function removeCurrent({ access, cell, replica, tag }: Elements): void {
  const { cells, self, slots } = replica;
  if (tag !== MAP) {
    const remove = tag === sets.set.tag ? sets.remove : tag === sorted.sorted.tag ? sorted.remove : registers.clear;
    const dot = access.beginChange(cell);
    access.endChange(cell, remove(slots, cells.head(cell), self, dot), dot);
  } else if (cells.hasFlag(cell, CONTESTED)) {
    for (const each of liveCellsOfField(replica, cell)) removeContent(access, each);
    removeRemains(access, cell);
  } else removeContent(access, cell);
}

/** Removes the existing ones of the ranks [from, to), and returns their number. */
export function removeRange(elements: Elements, from: number, to: number): number {
  const count = elements.selectRange(from, to);
  // From the last to the first, so that fewer members shift within their leaves.
  for (let rank = Math.max(0, from) + count - 1, left = count; left > 0; left--, rank--) {
    elements.selectRange(rank, rank + 1);
    removeCurrent(elements.next());
  }
  return count;
}

function isSpan(content: Content): content is Span {
  return typeof content === 'object' && content !== null && 'start' in content;
}

function admit({ access }: Elements, content: Content): Exclude<Content, Tuple> {
  if (Array.isArray(content)) return encodeTuple(content);
  if (content instanceof Writer || (isSpan(content) && content.end - content.start <= SMALL_TEXT_BYTES)) return content;
  const value = isSpan(content) ? encodeLongText(content) : content;
  admitValue(access, value);
  return value;
}

function encodeTuple(tuple: Tuple): Writer {
  tupleWriter.restart();
  tupleWriter.any(tuple);
  return tupleWriter;
}

function encodeLongText(text: Span): Storable {
  const w = new Writer();
  writeText(w, text);
  return toStorable(new EncodedValue(w.take()));
}

/** Moves to the cell of an element, which is created if necessary. False if it shares its name with another cell. */
function prepareElement(elements: Elements, tag: number, name: Span | string): boolean {
  const { access, replica } = elements;
  const { cells } = replica;
  checkName(name);
  access.guard.checkWritable();
  access.guard.checkMemory();
  // Freeing memory can drop cells, and a key that became empty must lose its expiry.
  if (elements.lookupVersion !== cells.lookupVersion || !elements.exists) {
    elements.container = access.writableCellOf(elements.tag, elements.key);
    elements.lookupVersion = cells.lookupVersion;
  }
  const { container } = elements;
  const length = typeof name === 'string' ? cells.encode(name, container) : cells.encodeSpan(name, container);
  // Fields are usually written in the order of their creation, which is that of their cells.
  const found =
    elements.tag === MAP
      ? cells.findNear((elements.cell || container) + 1, tag, length, container)
      : replica.findOrCreate(tag, length, container);
  if (found === NO_CELL ? cells.rival !== NO_CELL : cells.hasFlag(found, CONTESTED)) return false;
  elements.cell = found === NO_CELL ? replica.findOrCreate(tag, length, container) : found;
  return true;
}

function assign({ access, cell, replica }: Elements, content: Exclude<Content, Tuple>, time: number): void {
  const { cells, self, slots } = replica;
  const dot = access.beginChange(cell);
  let head = cells.head(cell);
  if (isSpan(content) || content instanceof Writer) {
    if (isSpan(content)) stageText(time, content);
    else stageValue(time, content);
    head = registers.assignEncoded(slots, head, self, dot, STAGING.buffer, 0, STAGING.length);
  } else head = registers.assign(slots, head, self, dot, time, content);
  if (cells.hasFlag(cell, LIVE)) access.endOverwrite(cell, head, dot);
  else access.endChange(cell, head, dot);
}
