/**
 * The formats in which the keys of built-in types are exported and imported (key-format.ts). Most types use the value
 * that their handle returns. Estimates (`unique`, `quantiles`) export their whole sketch instead.
 *
 * A format can have these members. They receive the key's *handle* (the API of its type), or `access` (its raw cells):
 *
 *   `read`              returns the value to export. A long list comes as `Batches`: a generator that yields arrays of
 *                       elements, and anything else to pause
 *   `write`             imports a value, or one *part* of a large value. Other writers can run between two parts
 *   `elements`          splits a large value into parts: `parse` turns the value into elements, `show` is the inverse,
 *                       and `writesFor` gives the cost of an element
 *   … `newCheck`        validates elements across parts. Some checks run only if the import replaces a key
 *                       (`isReplacement`), because errors must then be found before the old content is deleted
 *   `setting`           the name of a field that is exported besides the value, such as the `cap` of a log
 *   `hasOtherSetting`   detects an import that would change the setting, which is not allowed
 *   `presentSetting`    the stored setting, which a replacement inherits if it has none
 *   `optionsFor`        the options with which the handle for `write` is opened
 *
 * Gauges, presences and bounded counters are exported, but cannot be imported: their content belongs to running nodes
 * and clients, or consists of rights that a copy must not multiply.
 */
import {
  checkAhead,
  checkBoolean,
  checkSafeInteger,
  describeValue,
  isPlainObject,
  wrongArgument,
} from '../../base/argument.js';
import { toBase64url } from '../../base/base64url.js';
import { MerganserError } from '../../base/error.js';
import { checkKnown } from '../../base/known-options.js';
import { DEFAULT_TOP_ITEMS, MAX_TOP_ITEMS, MAX_TRANSACTION_WRITES } from '../../base/limits.js';
import { type Batches, ITEMS_PER_STEP, sortInSteps, convertBatches } from '../../base/steps.js';
import { toStorable, type Value } from '../../base/value.js';
import { counter as counterType } from '../../crdt/counter.js';
import * as docs from '../../crdt/doc.js';
import { blankDeleted } from '../../crdt/doc-blanking.js';
import * as logs from '../../crdt/log.js';
import * as maps from '../../crdt/map.js';
import * as quantileSketches from '../../crdt/quantiles.js';
import { isInteger } from '../../crdt/register-sums.js';
import * as sets from '../../crdt/set.js';
import { NO_SLOT } from '../../crdt/slots.js';
import { sorted as sortedType } from '../../crdt/sorted.js';
import { isScore } from '../../crdt/sorted-slots.js';
import { FIRST_ID, sortKeyOf } from '../../crdt/stream-id.js';
import * as uniques from '../../crdt/unique.js';
import * as windows from '../../crdt/window.js';
import type { Access } from '../access.js';
import { NO_CELL } from '../cells.js';
import { listedBytesOf } from '../handles/container.js';
import type { Counter } from '../handles/counter.js';
import type { Doc } from '../handles/doc.js';
import type { List } from '../handles/list.js';
import { Log } from '../handles/log.js';
import type { MapHandle } from '../handles/map.js';
import type { Presence } from '../handles/presence.js';
import type { Quantiles } from '../handles/quantiles.js';
import { Register } from '../handles/register.js';
import type { SetHandle } from '../handles/set.js';
import type { Sorted } from '../handles/sorted.js';
import type { Stream } from '../handles/stream.js';
import { checkId, StreamCells, type Trace } from '../handles/stream-cells.js';
import type { PendingEntry, Progress } from '../handles/stream-group.js';
import { Top } from '../handles/top.js';
import { addEstimate, type Unique } from '../handles/unique.js';
import type { Window } from '../handles/window.js';
import { scaleName } from '../scale-conflicts.js';
import { ascendingIds, compatibleFields, safeBuckets, withinCap, withinSize } from './element-checks.js';
import { bytesIn, fromJson, toLazyJson } from './json-value.js';
import { type ElementFormat, type KeyFormat, listOf, pairsIn } from './key-format.js';
import { sortedNames } from './sorted-names.js';

/** The format of a type whose value is read and written at once. Without `write`, it cannot be imported. */
export function wholeValue<Handle>(
  read: (handle: Handle) => unknown,
  write?: (handle: Handle, value: unknown) => void,
): KeyFormat<Handle> {
  return {
    read: (handle) => ({ value: read(handle) }),
    ...(write !== undefined && { write: (handle, { value }) => write(handle, value) }),
  };
}

/** For values that are a list of elements, each of which takes one write. */
const LIST: ElementFormat = { parse: listOf, show: (elements) => elements, writesFor: () => 1 };

/** Like `headOf`, but also for a key that was deleted, has expired or has another type by now. */
function rawHeadOf({ replica: { cells } }: Access, tag: number, key: string): number {
  return cells.head(cells.findKey(tag, key));
}

/** The first slot of a key's state, as the functions in crdt/ expect it; NO_SLOT if there is none. */
function headOf(access: Access, tag: number, key: string): number {
  return access.replica.cells.head(access.readableCell(tag, key));
}

/** The elements of a set, or of a field that is a set, in order. */
function sortedElements({ replica }: Access, set: number): Batches<string> {
  return convertBatches(sortedNames(replica, set), (name) => {
    // `listedBytes` lets the node measure the memory that a large read takes.
    replica.listedBytes += listedBytesOf(name);
    return name;
  });
}

/**
 * The size limit for an imported log or top. It is higher than the usual `maxCellBytes`, because an exported key can
 * exceed that: each node enforces it only for the writes that it has seen. The higher limit is a quarter of the memory,
 * which still leaves room for work on the whole key.
 */
function importLimit({ replica }: Access): number {
  return 4 * replica.maxCellBytes;
}

class ImportedLog extends Log {
  protected override get maxCellBytes(): number {
    return importLimit(this.access);
  }
}

class ImportedTop extends Top {
  protected override get maxCellBytes(): number {
    return importLimit(this.access);
  }
}

/** Whether an imported setting conflicts with the stored one. An absent setting conflicts with nothing. */
function settingsConflict(given: number | undefined, stored: number | undefined): boolean {
  return given !== undefined && stored !== undefined && given !== stored;
}

/** A decimal number. The counter stores whole units; a separate register (`scaleName`) has its decimal places. */
export const counterFormat: KeyFormat<Counter> = {
  setting: 'scale',
  hasOtherSetting: ({ key, scale = 0 }, access) =>
    settingsConflict(scale, new Register<number>(access, scaleName(key)).get()),
  optionsFor: ({ scale }) => ({ scale }),
  read(counter, access) {
    const scale = new Register<number>(access, scaleName(counter.key)).get();
    const units = counter.value();
    return scale === undefined ? { value: units } : { scale, value: units / 10 ** scale };
  },
  write: (counter, { value }) => counter.increment(value as number),
};

export const registerFormat: KeyFormat<Register> = wholeValue(
  (register) => toLazyJson(register.getInSteps()),
  (register, value) => register.set(fromJson(value)),
);

export const setFormat: KeyFormat<SetHandle> = {
  elements: LIST,
  read: ({ key }, access) => ({ value: sortedElements(access, access.readableCell(sets.set.tag, key)) }),
  write(set, { value }) {
    for (const element of listOf<string>(value)) set.add(element);
  },
};

export const listFormat: KeyFormat<List> = {
  elements: LIST,
  read: (list) => ({ value: convertBatches(list.valuesInSteps(), toLazyJson) }),
  write(list, { value }) {
    for (const element of listOf(value)) list.append(fromJson(element));
  },
};

/**
 * A list with these kinds of elements:
 *
 *   [id, value]                  an entry
 *   { last, deleted, removed }   the history: the largest identifier ever used, the largest one that was deleted, and
 *                                the number of removed entries
 *   { group, after, read }       a consumer group, which has delivered all entries up to the identifier `after`; `read`
 *                                is their number, which Redis clients show
 *   { group, consumer, … }       a consumer of the group, with the times `seenAt` and `activeAt` if they are known
 *   { group, id, consumer, … }   a pending entry of the group
 */
export const streamFormat: KeyFormat<Stream> = {
  elements: { ...LIST, newCheck: ({ key }) => ascendingIds(key) },
  read: (stream) => ({ value: streamElements(stream) }),
  write(stream, { value }, access) {
    const entries = new ImportedEntries(access, stream.key);
    for (const element of listOf(value)) {
      if (Array.isArray(element)) entries.insert(element[0] as string, fromJson(element[1]));
      else writeStreamMetadata(stream, element);
    }
  },
};

function* streamElements(stream: Stream): Batches<unknown> {
  yield* convertBatches(stream.rangeInSteps(0, stream.size()), ({ id, value }) => [id, toLazyJson(value)]);
  const { last, deleted, removed } = stream.history();
  const isImplied = removed === 0 && deleted === FIRST_ID && last === (stream.last(1)[0]?.id ?? FIRST_ID);
  // Omit the history if the entries imply it. But an empty stream needs it, because an import without any element would
  // not create the stream.
  if (!isImplied || stream.size() + stream.groups().length === 0) yield [{ last, deleted, removed }];
  for (const name of stream.groups()) {
    const group = stream.group(name);
    // The largest identifier up to which the group has delivered all entries.
    const after = yield* group.settledInSteps();
    const progress = group.progress() as Progress;
    // If the group has delivered nothing yet, keep the count that it was created with. Otherwise count the entries up
    // to and including `after`, plus the removed ones.
    const read = progress.last === progress.start ? progress.read : removed + stream.rankOf(after, /* orEqual */ true);
    yield [{ group: name, after, ...(read !== undefined && { read }) }];
    yield* convertBatches(group.consumersInSteps(), ({ name: consumer, seenAt, activeAt }) => ({
      group: name,
      consumer,
      seenAt,
      ...(activeAt !== undefined && { activeAt }),
    }));
    yield* convertBatches(group.pendingInSteps(), (pending) => ({ group: name, ...pending }));
  }
}

/** Writes entries directly, because `Stream.add` refuses them during an import. `ascendingIds` checks their order. */
class ImportedEntries extends StreamCells {
  insert(id: string, value: unknown): void {
    this.writeValue(sortKeyOf(checkId(id)), toStorable(value));
  }
}

const STREAM_FIELDS = Object.fromEntries(
  'last deleted removed group after read consumer seenAt activeAt id deliveredAt deliveries'
    .split(' ')
    .map((name) => [name, true]),
);

/** Imports an element that is not an entry. Its fields show which kind it is: see the table at `streamFormat`. */
function writeStreamMetadata(stream: Stream, element: unknown): void {
  if (!isPlainObject(element)) throw wrongArgument('an element of a stream must be a pair or an object', element);
  const { group: name, after, ...rest } = checkKnown(element, STREAM_FIELDS, 'field');
  if (name === undefined) {
    const { last, deleted, removed } = rest as unknown as Trace;
    return stream.setHistory(last, deleted, removed);
  }
  const group = stream.group(name as string);
  if (after !== undefined) group.startAfter(after as string, rest.read as number | undefined);
  else if ('id' in rest) {
    const { id, consumer, deliveredAt, deliveries } = rest as unknown as PendingEntry;
    group.assign(id, consumer, deliveredAt, deliveries);
  } else if (rest.seenAt === undefined) group.noteConsumer(rest.consumer as string);
  else group.setConsumer(rest.consumer as string, rest.seenAt as number, rest.activeAt as number | undefined);
}

/** The cap of a log, also of an expired one that is not removed yet. */
function storedCap(key: string, access: Access): number | undefined {
  return logs.capOf(access.replica.slots, rawHeadOf(access, logs.log.tag, key));
}

/** A list of pairs: the time of an entry, and its value. */
export const logFormat: KeyFormat<Log> = {
  setting: 'cap',
  hasOtherSetting: ({ key, cap }, access) => settingsConflict(cap, storedCap(key, access)),
  presentSetting: storedCap,
  elements: {
    ...LIST,
    newCheck({ key, cap }, isReplacement, access) {
      // Without an explicit cap, refuse surplus entries, which the log would drop silently.
      const checkCount = cap === undefined ? withinCap(key, storedCap(key, access)) : undefined;
      if (!isReplacement) return checkCount;
      const checkSize = withinSize(key, cap ?? Number.POSITIVE_INFINITY, importLimit(access));
      return (element) => {
        checkCount?.(element);
        checkSize(element);
      };
    },
  },
  read(log, access) {
    const cap = logs.capOf(access.replica.slots, headOf(access, logs.log.tag, log.key)) as number;
    return { cap, value: convertBatches(log.lastInSteps(log.size()), ({ at, value }) => [at, toLazyJson(value)]) };
  },
  write({ key }, { value, cap }, access) {
    const log = new ImportedLog(access, key, cap === undefined ? {} : { cap });
    for (const [at, entry] of pairsIn<number, unknown>(value)) log.append(fromJson(entry), { at });
  },
};

/** A list of pairs: the start time of a bucket, and its sum. `keep` is how long sums are kept, in milliseconds. */
export const windowFormat: KeyFormat<Window> = {
  setting: 'keep',
  hasOtherSetting: ({ key, keep }, access) => settingsConflict(keep, presentKeep(key, access)),
  presentSetting: presentKeep,
  // `write` uses only the handle's key, but the handle needs valid options. A bucket as wide as `keep` is always valid.
  optionsFor: ({ keep }) => ({ keep, bucket: keep }),
  // `safeBuckets` checks that the sum of each bucket stays a safe integer.
  elements: { ...LIST, newCheck: (_, isReplacement) => (isReplacement ? safeBuckets() : undefined) },
  *read({ key }, access) {
    const { slots } = access.replica;
    const head = headOf(access, windows.window.tag, key);
    const sums = windows.buckets(slots, head, Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY);
    const value = inBatches(yield* sortInSteps([...sums], ([a], [b]) => a - b));
    const keep = windows.keepOf(slots, head);
    return keep === undefined ? { value } : { keep, value };
  },
  // Bypasses the handle, which would round each start to its own bucket width.
  write({ key }, { value, keep: given }, access) {
    const { slots, self, clock } = access.replica;
    const keep = given ?? presentKeep(key, access);
    const sums = pairsIn<number, number>(value);
    for (const [i, [start, n]] of sums.entries()) {
      checkSafeInteger('a start', start);
      checkSafeInteger('a sum', n);
      checkAhead(start, clock.wall);
      access.guard.checkMemory();
      // Drop expired buckets only with the last sum, because finding them visits all buckets.
      const isLast = i === sums.length - 1;
      access.mutate(access.writableCell(windows.window.tag, key), (head, dot) => {
        const limits = isLast ? windows.expiryLimits(slots, head, self, start, clock.wall) : windows.NO_EXPIRY;
        return windows.add(slots, head, self, dot, { start, n, keep, limits });
      });
    }
  },
};

function presentKeep(key: string, access: Access): number | undefined {
  if (access.typeOf(key) !== 'window') return undefined;
  return windows.keepOf(access.replica.slots, headOf(access, windows.window.tag, key));
}

/** Yields at least one batch, even for an empty list, as `Batches` requires. */
function* inBatches<T>(items: readonly T[]): Batches<T> {
  for (let i = 0; i === 0 || i < items.length; i += ITEMS_PER_STEP) yield items.slice(i, i + ITEMS_PER_STEP);
}

/** A list of pairs: a member, and its score. */
export const sortedFormat: KeyFormat<Sorted> = {
  elements: LIST,
  read: (sorted) => ({
    value: convertBatches(sorted.rangeInSteps(0, sorted.size()), ({ member, score }) => [member, score]),
  }),
  write(sorted, { value }, access) {
    const pairs = pairsIn<string, number>(value);
    // Other writers may have created members during the import. If a writer has set the score, that score wins. If it
    // has only incremented, the imported score is added. Collect these members before writing, so that a member that
    // occurs twice in this part is not mistaken for another writer's.
    const existing = new Set(pairs.map(([member]) => member).filter((member) => sorted.has(member)));
    for (const [member, score] of pairs) {
      if (!existing.has(member)) sorted.set(member, score);
      else if (!wasSet(access, sorted.key, member)) sorted.increment(member, score);
    }
  },
};

/** Whether an existing member has a score that was set, and not only increments. */
function wasSet(access: Access, key: string, member: string): boolean {
  const { cells, slots } = access.replica;
  const cell = access.elementCell(sortedType.tag, access.readableCell(sortedType.tag, key), member);
  for (let slot = cells.head(cell); slot !== NO_SLOT; slot = slots.next(slot)) if (isScore(slots, slot)) return true;
  return false;
}

export const presenceFormat: KeyFormat<Presence> = wholeValue((presence) =>
  presence.page(undefined, Number.POSITIVE_INFINITY).map(({ member }) => member),
);

/**
 * One Yjs update in base64url. If some operations still wait for missing predecessors, the value is a list, with these
 * operations in a second update.
 *
 * If Yjs fails on the document, the export falls back to the list of stored updates, with deleted content blanked out.
 * Blanking can miss invisible content, so the fallback is not used if the failure is only a lack of memory.
 */
export const docFormat: KeyFormat<Doc> = {
  *read(doc, access) {
    try {
      const update = toBase64url(yield* doc.updateInSteps());
      const waiting = yield* doc.waitingUpdateInSteps();
      return { value: waiting === undefined ? update : [update, toBase64url(waiting)] };
    } catch (error) {
      if (isLackOfMemory(error)) throw error;
      const updates = yield* blankDeleted(storedUpdates(access, doc.key), access.replica.checkRoomForCommand);
      return { value: updates.map((update) => toBase64url(update)) };
    }
  },
  write(doc, { value }) {
    for (const update of Array.isArray(value) ? value : [value]) doc.apply(bytesIn(update));
  },
};

function storedUpdates(access: Access, key: string): Uint8Array[] {
  const stored = docs.logs(access.replica.slots, headOf(access, docs.doc.tag, key));
  return [...stored.values()].flat().map(({ bytes }) => bytes);
}

/** Restores a deleted doc by copying its stored updates from a snapshot. Needs no memory for a Yjs document. */
export function restoreDoc(snapshot: Access, access: Access, key: string): void {
  const { slots, self } = access.replica;
  for (const update of storedUpdates(snapshot, key))
    access.mutate(access.writableCell(docs.doc.tag, key), (head, dot) => docs.append(slots, head, self, dot, update));
}

/** Whether the node's memory limit or V8 has refused an allocation. V8's error has no code, so match its message. */
function isLackOfMemory(error: unknown): boolean {
  if (error instanceof MerganserError && error.code === 'OUT_OF_MEMORY') return true;
  return error instanceof Error && error.message.includes('allocation failed');
}

/** The registers of the HyperLogLog sketch, in base64url. */
export const uniqueFormat: KeyFormat<Unique> = {
  read({ key }, access) {
    return { value: toBase64url(uniques.registersOf(access.replica.slots, headOf(access, uniques.unique.tag, key))) };
  },
  write: ({ key }, { value }, access) => addEstimate(access, key, bytesIn(value)),
};

/** A list of pairs: a value, and how often it was added. */
export const quantilesFormat: KeyFormat<Quantiles> = {
  read({ key }, access) {
    const head = headOf(access, quantileSketches.quantiles.tag, key);
    return { value: quantileSketches.histogram(access.replica.slots, head) };
  },
  write(quantiles, { value }) {
    for (const [amount, times] of pairsIn<number, number>(value)) quantiles.add(amount, times);
  },
};

/** A *top* tracks the most frequent items. Its value is a list of pairs: an item, and its count. */
export const topFormat: KeyFormat<Top> = {
  read: (top) => ({ value: top.largest(MAX_TOP_ITEMS).map(({ item, count }) => [item, count]) }),
  write({ key }, { value }, access) {
    const top = new ImportedTop(access, key, { items: Math.max(DEFAULT_TOP_ITEMS, listOf(value).length) });
    for (const [item, count] of pairsIn<string, number>(value)) top.add(item, count);
  },
};

/** A field of a map, with its type: `["name", { "register": "Ann" }]`. */
type Field = readonly [name: string, typed: Readonly<Record<string, unknown>>];

/** An object with a typed value for each field: `{ "name": { "register": "Ann" }, "calls": { "counter": 3 } }`. */
export const mapFormat: KeyFormat<MapHandle> = {
  elements: {
    parse: (value) => splitLargeSets(fieldsIn(value)),
    // An object is easier to read than a list of fields.
    show: (fields) => Object.fromEntries(fields as readonly Field[]),
    writesFor: (field) => writesForField(field as Field),
    newCheck: ({ key }, isReplacement, access) =>
      isReplacement ? compatibleFields((field) => ownSumOf(access, key, field)) : undefined,
  },
  read: (map, access) => ({ value: sortedFields(map, access) }),
  write(map, { value }) {
    for (const [name, typed] of value as readonly Field[])
      for (const [type, content] of Object.entries(typed)) writeField(map, name, type, content);
  },
};

/**
 * The total that this node has ever added to a counter field. Deleting the field does not reset this total, so
 * `compatibleFields` needs it to check that the imported amount will not overflow.
 */
function ownSumOf(access: Access, key: string, field: string): number {
  const { cells, slots, self } = access.replica;
  const mapCell = cells.findKey(maps.map.tag, key);
  const cell = mapCell === NO_CELL ? NO_CELL : access.elementCell(counterType.tag, mapCell, field);
  const slot = cell === NO_CELL ? NO_SLOT : slots.find(cells.head(cell), self);
  return slot === NO_SLOT ? 0 : slots.value(slot);
}

/** Yields the fields of a map for an export, in the order of their names. */
function* sortedFields(map: MapHandle, access: Access): Batches<Field> {
  const mapCell = access.readableCell(maps.map.tag, map.key);
  for (const names of sortedNames(access.replica, mapCell)) {
    // Anything but a batch of names is a pause, which is passed on.
    if (typeof names !== 'object') yield names;
    else
      for (const name of names) {
        const type = map.type(name) as string;
        if (type === 'set')
          yield* setFieldInParts(name, sortedElements(access, access.elementCell(sets.set.tag, mapCell, name)));
        else {
          const value = map.getInSteps(name);
          access.replica.listedBytes += listedBytesOf([name, value]);
          yield [[name, { [type]: toLazyJson(value) }]];
        }
      }
  }
}

/** Yields a set field in parts of at most MAX_TRANSACTION_WRITES elements, each under the same name. */
function* setFieldInParts(name: string, elements: Batches<string>): Batches<Field> {
  const set: string[] = [];
  for (const batch of elements) {
    if (typeof batch === 'object') set.push(...batch);
    // Yield a part if one is full. Otherwise only pause.
    if (set.length > MAX_TRANSACTION_WRITES) yield [[name, { set: set.splice(0, MAX_TRANSACTION_WRITES) }]];
    else yield undefined;
  }
  yield [[name, { set }]];
}

/** Errors: BAD_ARGUMENT. */
function fieldsIn(value: unknown): readonly Field[] {
  const fields = isPlainObject(value) ? Object.entries(value) : undefined;
  if (fields?.every(([, field]) => isPlainObject(field) && Object.keys(field).length === 1) === true)
    return fields as unknown as Field[];
  throw wrongArgument(
    'the value must have an object with one type for each field, as {"name":{"register":"Ann"}}',
    value,
  );
}

/** Divides sets with too many elements for one step. The same field can then occur several times. */
function splitLargeSets(fields: readonly Field[]): readonly Field[] {
  return fields.flatMap((field) => {
    if (writesForField(field) <= MAX_TRANSACTION_WRITES) return [field];
    const [name, { set }] = field;
    const parts: Field[] = [];
    for (let i = 0; i < (set as unknown[]).length; i += MAX_TRANSACTION_WRITES)
      parts.push([name, { set: (set as unknown[]).slice(i, i + MAX_TRANSACTION_WRITES) }]);
    return parts;
  });
}

function writesForField([, { set }]: Field): number {
  return Array.isArray(set) ? set.length : 1;
}

/**
 * Imports one field. Another writer may have created the field during the import, and that write must survive: an
 * existing register, or a field of another type, is left alone. A counter or set gets the imported content added.
 */
function writeField(map: MapHandle, name: string, type: string, content: unknown): void {
  const existing = map.type(name);
  if (existing === 'counter' && type === 'register') {
    // Exception: an imported register that holds an integer is added to the other writer's counter.
    if (isInteger(content as Value) && Number.isSafeInteger(Number(content))) map.increment(name, Number(content));
    return;
  }
  const hasOtherType = existing !== undefined && existing !== type;
  if (existing === 'register' || hasOtherType) return;
  if (type === 'register') map.set(name, fromJson(content));
  else if (type === 'counter') map.increment(name, content as number);
  else if (type === 'flag') {
    if (checkBoolean('a flag', content)) map.enable(name);
  } else if (type === 'set') for (const element of listOf<string>(content)) map.add(name, element);
  else throw new MerganserError('BAD_ARGUMENT', `a field cannot be a ${describeValue(type)}`);
}
