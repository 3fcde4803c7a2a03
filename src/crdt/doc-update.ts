/**
 * Reads and writes Yjs updates in steps, because Yjs needs up to a second for one of several megabytes. An update is
 * cut between its operations into small updates, which Yjs decodes one by one.
 *
 * In the terms of Yjs, a *client* is one editor, a *struct* one operation, and a *clock* the position of an operation
 * among those of its client. `ds` is the set of deleted ranges.
 *
 * Source: version 1 of the encoding of Yjs 13. For each client: the number of its operations, the client's number, the
 * clock of the first operation, the operations. Then the deletions.
 */
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import * as Y from 'yjs';
import { wrongArgument } from '../base/argument.js';
import { joinBytes } from '../base/byte-array.js';
import type { MerganserError } from '../base/error.js';
import { CONTAINER_BYTES } from '../base/limited-decoding.js';
import type { Steps } from '../base/steps.js';
import { type Position, skipNumbers, skipOperation } from './doc-operations.js';

export type DecodedUpdate = ReturnType<typeof Y.decodeUpdate>;

/** Operations and bytes that are handled in one step. A larger operation cannot be divided. */
const OPERATIONS_PER_STEP = 128;
const BYTES_PER_STEP = 8192;
const DELETIONS_PER_STEP = 4096;
const CLIENTS_PER_STEP = 1024;

/** Measured memory of a deleted range. */
const DELETION_BYTES = 48;

/** Receives the approximate memory for a part of an update, before it is decoded. It may throw. */
export type Reserve = (bytes: number) => void;

/**
 * Decodes an update of Yjs, as `Y.decodeUpdate` does, and calls `check` for each operation. Errors: those of `check`
 * and `reserve`, and those of Yjs for invalid bytes.
 */
export function* decodeInSteps(
  bytes: Uint8Array,
  check: (struct: DecodedUpdate['structs'][number]) => void,
  reserve: Reserve = () => undefined,
): Steps<DecodedUpdate> {
  if (bytes.length <= BYTES_PER_STEP) {
    reserve(bytes.length);
    const whole = Y.decodeUpdate(bytes);
    whole.structs.forEach(check);
    return whole;
  }
  const reader = decoding.createDecoder(bytes);
  const structs: DecodedUpdate['structs'] = [];
  for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
    let remaining = decoding.readVarUint(reader);
    const client = decoding.readVarUint(reader);
    const position = { client, clock: decoding.readVarUint(reader) };
    // Clients can be listed without any operation.
    if (clients % CLIENTS_PER_STEP === 0) yield;
    while (remaining > 0) {
      const [from, clock] = [reader.pos, position.clock];
      const count = skipOneStep(reader, position, remaining, reserve);
      if (reader.pos - from > 2 * BYTES_PER_STEP) yield;
      const part = encodeUpdate([{ client, clock, count, operations: bytes.subarray(from, reader.pos) }], NO_DELETIONS);
      for (const struct of Y.decodeUpdate(part).structs) {
        check(struct);
        structs.push(struct);
      }
      remaining -= count;
      yield;
    }
  }
  return { structs, ds: yield* decodeDeletions(reader, reserve) };
}

/** Skips as many of the `remaining` operations as one step can decode. Returns their number. */
function skipOneStep(reader: decoding.Decoder, position: Position, remaining: number, reserve: Reserve): number {
  const maxCount = Math.min(remaining, OPERATIONS_PER_STEP);
  const end = reader.pos + BYTES_PER_STEP;
  let count = 0;
  for (; count < maxCount && reader.pos < end; count++) reserve(skipOperation(reader, position));
  return count;
}

function* decodeDeletions(reader: decoding.Decoder, reserve: Reserve): Steps<DecodedUpdate['ds']> {
  const { ds } = Y.decodeUpdate(encodeUpdate([], NO_DELETIONS));
  for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
    const client = decoding.readVarUint(reader);
    if (clients % CLIENTS_PER_STEP === 0) yield;
    const ranges = ds.clients.get(client) ?? [];
    for (let remaining = decoding.readVarUint(reader); remaining > 0;) {
      const count = Math.min(remaining, DELETIONS_PER_STEP);
      const from = reader.pos;
      skipNumbers(reader, 2 * count);
      reserve(CONTAINER_BYTES + count * DELETION_BYTES);
      const part = encoding.createEncoder();
      // A set of deletions with one client, and `count` ranges of two numbers each.
      for (const number of [1, client, count]) encoding.writeVarUint(part, number);
      encoding.writeUint8Array(part, reader.arr.subarray(from, reader.pos));
      const decoded = Y.decodeUpdate(encodeUpdate([], encoding.toUint8Array(part))).ds.clients.get(client) ?? [];
      for (const range of decoded) ranges.push(range);
      ds.clients.set(client, ranges);
      remaining -= count;
      yield;
    }
  }
  return ds;
}

/**
 * Encodes a document, as `Y.encodeStateAsUpdate` does. Operations that are added between two steps may be missing.
 * Errors: BAD_ARGUMENT for an invalid state vector.
 */
export function* encodeInSteps(doc: Y.Doc, stateVector?: Uint8Array): Steps<Uint8Array> {
  const knownClocks = stateVector === undefined ? new Map<number, number>() : yield* clocksIn(stateVector, doc);
  // Yjs integrates the operations fastest if clients with high numbers come first.
  const clients = [...doc.store.clients.keys()].sort((a, b) => b - a);
  const ends = new Map(clients.map((client) => [client, Y.getState(doc.store, client)]));
  const operations = yield* encodeOperations(doc, ends, knownClocks);
  return encodeUpdate(operations, yield* encodeDeletions(doc, ends));
}

/**
 * Decodes a state vector. It can name millions of clients, so only those of the document are kept. Errors:
 * BAD_ARGUMENT.
 */
function* clocksIn(stateVector: Uint8Array, doc: Y.Doc): Steps<Map<number, number>> {
  const clocks = new Map<number, number>();
  try {
    const reader = decoding.createDecoder(stateVector);
    for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
      const client = decoding.readVarUint(reader);
      const clock = decoding.readVarUint(reader);
      if (doc.store.clients.has(client)) clocks.set(client, clock);
      if (clients % CLIENTS_PER_STEP === 0) yield;
    }
  } catch {
    throw notAStateVector(stateVector);
  }
  return clocks;
}

export function notAStateVector(given: unknown): MerganserError {
  return wrongArgument('stateVector must be that of a Yjs client', given);
}

/** @param ends the clock of each client at which its operations end */
function* encodeOperations(
  doc: Y.Doc,
  ends: ReadonlyMap<number, number>,
  knownClocks: ReadonlyMap<number, number>,
): Steps<Part[]> {
  const parts: Part[] = [];
  for (const [client, end] of ends) {
    const from = knownClocks.get(client) ?? 0;
    if (from >= end) continue;
    const encoder = new Y.UpdateEncoderV1();
    let count = 0;
    yield* visit(doc, client, from, end, (struct, skipped) => {
      struct.write(encoder, skipped);
      count++;
    });
    parts.push({ client, clock: from, count, operations: encoder.toUint8Array() });
  }
  return parts;
}

function* encodeDeletions(doc: Y.Doc, ends: ReadonlyMap<number, number>): Steps<Uint8Array> {
  const deletions = encoding.createEncoder();
  const deleted: [client: number, ranges: Range[]][] = [];
  for (const [client, end] of ends) {
    const ranges: Range[] = [];
    yield* visit(doc, client, 0, end, (struct) => {
      if (struct.deleted) addRange(ranges, struct.id.clock, struct.length);
    });
    if (ranges.length > 0) deleted.push([client, ranges]);
  }
  encoding.writeVarUint(deletions, deleted.length);
  for (const [client, ranges] of deleted) {
    encoding.writeVarUint(deletions, client);
    encoding.writeVarUint(deletions, ranges.length);
    for (const { clock, length } of ranges) {
      encoding.writeVarUint(deletions, clock);
      encoding.writeVarUint(deletions, length);
    }
  }
  return encoding.toUint8Array(deletions);
}

/** The operations of one client, encoded. */
interface Part {
  readonly client: number;
  /** Of the first operation. */
  readonly clock: number;
  readonly count: number;
  readonly operations: Uint8Array;
}

const NO_DELETIONS = Uint8Array.of(0);

/** Encodes an update. @param deletions encoded */
function encodeUpdate(parts: readonly Part[], deletions: Uint8Array): Uint8Array {
  const encoded = parts.flatMap(({ client, clock, count, operations }) => [numbers(count, client, clock), operations]);
  return joinBytes([numbers(parts.length), ...encoded, deletions]);
}

function numbers(...values: readonly number[]): Uint8Array {
  return encoding.encode((encoder) => values.forEach((value) => encoding.writeVarUint(encoder, value)));
}

/**
 * Passes the operations of a client in [from, end) to `onOperation`, with the number of units of each that lie before
 * `from`. Yjs may merge operations between two steps, so the position is a clock and not an index.
 */
function* visit(
  { store }: Y.Doc,
  client: number,
  from: number,
  end: number,
  onOperation: (struct: Y.Item | Y.GC, skipped: number) => void,
): Steps<void> {
  const structs = store.clients.get(client) as (Y.Item | Y.GC)[];
  for (let clock = from; clock < end;) {
    let i = Y.findIndexSS(structs, clock);
    for (let left = OPERATIONS_PER_STEP; left > 0 && clock < end; left--) {
      const struct = structs[i++] as Y.Item | Y.GC;
      onOperation(struct, clock - struct.id.clock);
      clock = struct.id.clock + struct.length;
    }
    yield;
  }
}

interface Range {
  readonly clock: number;
  length: number;
}

function addRange(ranges: Range[], clock: number, length: number): void {
  const last = ranges.at(-1);
  if (last !== undefined && last.clock + last.length === clock) last.length += length;
  else ranges.push({ clock, length });
}
