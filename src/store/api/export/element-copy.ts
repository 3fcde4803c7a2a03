/**
 * Copies keys from cell to cell, for COPY and RENAME. The result has the content of an export and an import of the key,
 * without the sorting and the decoding. The fields of a map keep their order.
 */
import { assert } from '../../../base/assert.js';
import { Writer } from '../../../base/bytes.js';
import { EncodedValue } from '../../../base/encoded-value.js';
import { ITEMS_PER_STEP, listAll } from '../../../base/steps.js';
import { SMALL_VALUE_BYTES } from '../../../base/limits.js';
import { longWork } from '../../../base/long-work.js';
import type { Span } from '../../../base/span.js';
import { type Storable, toStorable } from '../../../base/value.js';
import { list } from '../../../crdt/containers/list.js';
import { map } from '../../../crdt/containers/map.js';
import { set } from '../../../crdt/containers/set.js';
import { sorted } from '../../../crdt/containers/sorted.js';
import { hasLimitScore } from '../../../crdt/containers/sorted-slots.js';
import { stream } from '../../../crdt/containers/stream.js';
import type { TypeName } from '../../../crdt/crdt.js';
import * as logs from '../../../crdt/log/log.js';
import type { Entries } from '../../../crdt/log/log-entries.js';
import { writeValueOf } from '../../../crdt/log/log-entry.js';
import { register } from '../../../crdt/register/register.js';
import { shownBytes } from '../../../crdt/register/register-reads.js';
import { counter } from '../../../crdt/scalars/counter.js';
import { ImportedLog } from '../../data-types/formats/formats.js';
import { streamMetadata, writeStreamMetadata } from '../../data-types/formats/stream-format.js';
import { Doc } from '../../data-types/handles/doc.js';
import { MapHandle } from '../../data-types/handles/map.js';
import { Register } from '../../data-types/handles/register.js';
import { Sorted } from '../../data-types/handles/sorted.js';
import { Stream } from '../../data-types/handles/stream.js';
import { addEstimate, registersIn } from '../../data-types/handles/unique.js';
import { CONTESTED, LIVE } from '../../replica/cells/cells.js';
import type { Access } from '../../writes/access.js';
import {
  addElement,
  incrementPlainField,
  pushItem,
  putItem,
  setPlainField,
  setScore,
} from '../../writes/elements/element-writes.js';
import { Elements } from '../../writes/elements/elements.js';
import { entryCountOf } from '../../writes/elements/stream-entries.js';
import { checkSetting } from './plain-key.js';

/** Writes the copy into a key that does not exist. */
type CopyTo = (to: string) => void;
/** Writes the current element of `source`. */
type Write = (source: Elements, target: Elements) => unknown;

/** The memory of a cell, without its name and value. */
const CELL_BYTES = 100;

/** A span of the store is valid only until the next write, so names and values are copied into these. */
const [names, values] = [new Writer(), new Writer()];

const COPIERS: Readonly<Record<string, (access: Access, from: string, to: string) => CopyTo>> = {
  register(access, from) {
    const value = new Register(access, from).lazyGet();
    return (to) => new Register(access, to).set(value);
  },
  unique(access, from) {
    const registers = registersIn(access, from);
    return (to) => addEstimate(access, to, registers);
  },
  doc(access, from) {
    const update = new Doc(access, from).update();
    return (to) => new Doc(access, to).apply(update);
  },
  set: (access, from) =>
    copierOfAll(new Elements(access, set.tag, from), (source, target) => addElement(target, nameOf(source))),
  sorted: (access, from) => copierOfRanks(new Elements(access, sorted.tag, from), copyMember),
  list: (access, from) =>
    copierOfRanks(new Elements(access, list.tag, from), (source, target) =>
      pushItem(target, valueOf(source), /* isAtStart */ false),
    ),
  stream: streamCopier,
  log: logCopier,
  map: mapCopier,
};

/** Undefined for a type whose single cell only its export format can copy. */
export function copierOf(access: Access, type: TypeName, from: string, to: string): CopyTo | undefined {
  return Object.hasOwn(COPIERS, type) ? COPIERS[type]?.(access, from, to) : undefined;
}

function copierOfRanks(source: Elements, write: Write, count: number = source.size): CopyTo {
  return copierOfCells(source, withRoom(source, source.order?.copy(0, count).cells ?? new Int32Array(0)), write);
}

function copierOfAll(source: Elements, write: Write): CopyTo {
  return copierOfCells(source, liveCellsIn(source), write);
}

function liveCellsIn(source: Elements): Int32Array {
  const { cells, containers } = source.replica;
  const live = Int32Array.from(containers.candidates(source.container)).filter((cell) => cells.hasFlag(cell, LIVE));
  return withRoom(source, live);
}

/** Counts the copies of the cells as memory of the command, which can be refused only before it writes. Errors: OUT_OF_MEMORY. */
function withRoom({ replica }: Elements, listed: Int32Array): Int32Array {
  const { cells, moment, slots } = replica;
  for (const cell of listed) {
    cells.records.packIfDue();
    const valueBytes = replica.type(cell).content === 'bytes per slot' ? shownBytes(slots, cells.head(cell)) : 0;
    moment.hold(CELL_BYTES + cells.keyLength(cell) + valueBytes);
  }
  return listed;
}

function copierOfCells(source: Elements, listed: Int32Array, write: Write): CopyTo {
  const { cells } = source.replica;
  return (to) => {
    const target = new Elements(source.access, source.tag, to);
    for (let i = 0; i < listed.length; i++) {
      if (i % ITEMS_PER_STEP === 0) longWork.noteProgress();
      cells.records.packIfDue();
      const cell = listed[i] as number;
      assert(cells.hasFlag(cell, LIVE) && cells.parent(cell) === source.container, 'the source of a copy stays');
      source.cell = cell;
      write(source, target);
    }
  };
}

function copyMember(source: Elements, target: Elements): void {
  const { access, cell, replica, score } = source;
  if (!hasLimitScore(replica.slots, replica.cells.head(cell))) setScore(target, nameOf(source), score);
  else new Sorted(access, target.key as string).setLimitScore(replica.cells.name(cell), score);
}

/** The cells of groups refer to the dots of the entries, which a copy changes, so they are written anew. */
function streamCopier(access: Access, from: string): CopyTo {
  const metadata = listAll(streamMetadata(new Stream(access, from)));
  const entries = new Elements(access, stream.tag, from);
  const copyEntry: Write = (source, target) => putItem(target, nameOf(source), valueOf(source));
  const copyEntries = copierOfRanks(entries, copyEntry, entryCountOf(entries));
  return (to) => {
    copyEntries(to);
    const copy = new Stream(access, to);
    for (const element of metadata) {
      writeStreamMetadata(copy, element);
      longWork.noteProgress();
    }
  };
}

/** The values stay encoded. Errors: CONFIG_CONFLICT if the target has another cap. */
function logCopier(access: Access, from: string, to: string): CopyTo {
  const { cells, moment, slots } = access.replica;
  const head = cells.head(access.readableCell(logs.log.tag, from));
  const options = { cap: logs.capOf(slots, head) as number, raise: logs.isRaised(slots, head) };
  checkSetting(access, { key: to, type: 'log', value: [], ...options });
  const count = logs.size(slots, head);
  const entries = logs.entriesOf(slots, head) as Entries;
  moment.hold(entries.bytes);
  const entryAt = entries.newest(count);
  return () => {
    const copy = new ImportedLog(access, to, options);
    for (let i = 0; i < count; i++) {
      if (i % ITEMS_PER_STEP === 0) longWork.noteProgress();
      const entry = entryAt(i);
      values.restart();
      writeValueOf(values, entry);
      copy.append(new EncodedValue(values.buffer.subarray(0, values.length)), { at: entry.time - entry.lift });
    }
  };
}

function mapCopier(access: Access, from: string): CopyTo {
  const { cells, rows } = access.replica;
  const source = new Elements(access, map.tag, from);
  const original = new MapHandle(access, from);
  // Listing the cells of a row would unfold it.
  if (rows.isFolded(source.container)) {
    const fields = Object.fromEntries(original.listEntries().toArray());
    return (to) => new MapHandle(access, to).assign(fields);
  }
  const listed = liveCellsIn(source);
  // The other fields are read by name, since they can expire or have several cells. Each keeps its place.
  const others = new Map<number, string>();
  listed.forEach((cell, i) => {
    if (!isPlainField(source, cell)) others.set(i, cells.name(cell));
  });
  return (to) => {
    const copy = new MapHandle(access, to);
    let start = 0;
    for (const [i, name] of others) {
      copierOfCells(source, listed.subarray(start, i), copyPlainField)(to);
      if (i % ITEMS_PER_STEP === 0) longWork.noteProgress();
      if (!copy.has(name)) copyFieldByName(access, original, copy, name);
      start = i + 1;
    }
    copierOfCells(source, listed.subarray(start), copyPlainField)(to);
  };
}

/** Fields that expire have the flag CONTESTED too. */
function isPlainField(source: Elements, cell: number): boolean {
  const { cells } = source.replica;
  cells.records.packIfDue();
  source.cell = cell;
  if (cells.hasFlag(cell, CONTESTED)) return false;
  return cells.tag(cell) === register.tag || (cells.tag(cell) === counter.tag && Number.isSafeInteger(source.value));
}

function copyPlainField(source: Elements, target: Elements): void {
  const { access, replica } = source;
  const { cells, clock } = replica;
  const isWritten =
    cells.tag(source.cell) === counter.tag
      ? incrementPlainField(target, nameOf(source), source.value as number) !== undefined
      : setPlainField(target, nameOf(source), valueOf(source), clock.next()) !== 'shared';
  if (isWritten) return;
  // The target has the remains of a field of another type, which only the handle can write beside.
  const [original, copy] = [new MapHandle(access, source.key as string), new MapHandle(access, target.key as string)];
  copyFieldByName(access, original, copy, cells.name(source.cell));
}

function copyFieldByName({ replica }: Access, original: MapHandle, copy: MapHandle, name: string): void {
  const [type, time] = [original.type(name), original.expiryTime(name)];
  if (type === undefined || (time !== undefined && time <= replica.expiryIndex.nowForWrite())) return;
  const value = original.lazyGet(name);
  if (type === 'register') copy.set(name, value);
  else if (type === 'counter') copy.increment(name, value as number);
  else if (type === 'flag') copy.enable(name);
  else
    for (const [i, element] of (value as readonly string[]).entries()) {
      if (i % ITEMS_PER_STEP === 0) longWork.noteProgress();
      copy.add(name, element);
    }
  if (time !== undefined) copy.expireAt(name, time);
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
