/**
 * Encodes a Yjs document, or its latest changes, as an update (format: doc-update.ts). Unlike the encoder of Yjs, it
 * works in short steps, even within a long text or array. `encodeChanges` also visits only the editors that have
 * changed something.
 *
 * In the terms of Yjs, a *client* is one editor, and a *struct* one operation: an *item* with content, or a placeholder
 * for discarded content. Each *unit* of an operation (a letter or value) has a *clock*, its position among all units of
 * that client. A *state vector* lists the next clock of each client.
 *
 * The document can change between two steps, and Yjs may then merge adjacent operations. So the encoder remembers its
 * progress as a clock, and not as an array index.
 */
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import * as Y from 'yjs';
import { wrongArgument } from '../../base/argument.js';
import type { MerganserError } from '../../base/error.js';
import { forEachInSteps, sortInSteps, type Steps } from '../../base/steps.js';
import {
  type ClientEnd,
  operationsOf,
  type Range,
  type Struct,
  UpdateWriter,
  writeNumbers,
  WRITES_PER_STEP,
} from './doc-update-writer.js';

/** How often `encodeInSteps` catches up with operations that arrived while it was encoding. */
const MAX_CATCH_UP_ROUNDS = 8;

/** What has changed in a document. */
export interface DocChanges {
  /** Client → the clock of its first new operation. */
  readonly starts: Map<number, number>;
  /** Client → its newly deleted operations. */
  readonly deletions: Map<number, Range[]>;
}

/** Adds a range, or extends the last one. */
export function addRange(byClient: Map<number, Range[]>, client: number, clock: number, end: number): void {
  const ranges = byClient.get(client);
  const last = ranges?.at(-1);
  if (last?.end === clock) last.end = end;
  else if (ranges === undefined) byClient.set(client, [{ clock, end }]);
  else ranges.push({ clock, end });
}

/** Merges ranges that overlap or touch. The input must be sorted by `clock`. */
export function* disjoint(ranges: readonly Range[]): Steps<Range[]> {
  const joined: Range[] = [];
  yield* forEachInSteps(ranges, ({ clock, end }) => {
    const last = joined.at(-1);
    if (last === undefined || last.end < clock) joined.push({ clock, end });
    else last.end = Math.max(last.end, end);
  });
  return joined;
}

/**
 * Encodes a document, as `Y.encodeStateAsUpdate` does. Changes between two steps may be missing.
 * Errors: BAD_ARGUMENT for an invalid state vector.
 * @param stateVector the receiver's state vector; operations that the receiver already has are left out
 */
export function* encodeInSteps(doc: Y.Doc, stateVector?: Uint8Array): Steps<Uint8Array> {
  const knownClocks =
    stateVector === undefined ? new Map<number, number>() : yield* decodeStateVector(stateVector, doc);
  const ends = yield* endsOf(doc, doc.store.clients.keys());
  const writer = new UpdateWriter();
  yield* writer.writeOperations(doc, ends, knownClocks);
  const deletions = yield* deletionsOf(doc, ends);
  // Catch up with the operations that arrived between steps. If one of them has overwritten a field, the old value may
  // have been encoded as deleted. Without the new value, the field would vanish at the receiver.
  for (let round = 0; round < MAX_CATCH_UP_ROUNDS; round++) {
    const clientsWithNewOperations = [...doc.store.clients.keys()].filter(
      (client) => Y.getState(doc.store, client) > writer.nextClock(client, knownClocks),
    );
    if (clientsWithNewOperations.length === 0) break;
    yield* writer.writeOperations(doc, yield* endsOf(doc, clientsWithNewOperations), knownClocks);
  }
  yield* writer.writeDeletions(deletions);
  return yield* writer.finish();
}

/** Encodes the operations of some clients from their clocks in `starts` on, and all deletions. */
export function* encodeSince(doc: Y.Doc, starts: Map<number, number>): Steps<Uint8Array> {
  const deletions = yield* deletionsOf(doc, yield* endsOf(doc, doc.store.clients.keys()));
  return yield* encodeChanges(doc, { starts, deletions });
}

/** Encodes only the given changes: the operations from the clocks in `starts` on, and the ranges in `deletions`. */
export function* encodeChanges(doc: Y.Doc, { starts, deletions }: DocChanges): Steps<Uint8Array> {
  const writer = new UpdateWriter();
  yield* writer.writeOperations(doc, yield* endsOf(doc, starts.keys()), starts);
  yield* writer.writeDeletions(deletions);
  return yield* writer.finish();
}

/** Encodes operations that were decoded but not applied to a document. Each client's clocks must be consecutive. */
export function* encodeOperations(
  byClient: ReadonlyMap<number, Iterable<Struct | Y.Skip>>,
  deletions: ReadonlyMap<number, readonly Range[]>,
): Steps<Uint8Array> {
  const writer = new UpdateWriter();
  for (const structs of byClient.values()) yield* writer.writeDecoded(structs);
  yield* writer.writeDeletions(deletions);
  return yield* writer.finish();
}

/** Like `Y.encodeStateVector`. */
export function* encodeStateVector(doc: Y.Doc): Steps<Uint8Array> {
  const ends = yield* endsOf(doc, doc.store.clients.keys());
  const encoder = encoding.createEncoder();
  writeNumbers(encoder, ends.length);
  yield* forEachInSteps(ends, ([client, end]) => writeNumbers(encoder, client, end));
  return encoding.toUint8Array(encoder);
}

/** The next clock of each client, all read in one step. Sorted by descending client, as Yjs sorts its updates. */
function* endsOf({ store }: Y.Doc, clients: Iterable<number>): Steps<ClientEnd[]> {
  const ends: ClientEnd[] = [];
  for (const client of clients) ends.push([client, Y.getState(store, client)]);
  return ends.length > 1 ? yield* sortInSteps(ends, (a, b) => b[0] - a[0]) : ends;
}

/**
 * Decodes a state vector. It can name millions of clients, so only those of the document are kept. Errors:
 * BAD_ARGUMENT.
 */
function* decodeStateVector(stateVector: Uint8Array, doc: Y.Doc): Steps<Map<number, number>> {
  const clocks = new Map<number, number>();
  try {
    const reader = decoding.createDecoder(stateVector);
    for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
      const client = decoding.readVarUint(reader);
      const clock = decoding.readVarUint(reader);
      if (doc.store.clients.has(client)) clocks.set(client, clock);
      if (clients % WRITES_PER_STEP === 0) yield;
    }
  } catch {
    throw notAStateVector(stateVector);
  }
  return clocks;
}

export function notAStateVector(given: unknown): MerganserError {
  return wrongArgument('stateVector must be that of a Yjs client', given);
}

/** Collects the deleted ranges of each client in `ends`, by scanning all its operations. */
function* deletionsOf(doc: Y.Doc, ends: readonly ClientEnd[]): Steps<Map<number, Range[]>> {
  const deletions = new Map<number, Range[]>();
  let visited = 0;
  for (const [client, end] of ends)
    for (const { struct, clock } of operationsOf(doc, client, 0, end)) {
      if (struct.deleted) addRange(deletions, client, clock, struct.id.clock + struct.length);
      if (++visited % WRITES_PER_STEP === 0) yield;
    }
  return deletions;
}
