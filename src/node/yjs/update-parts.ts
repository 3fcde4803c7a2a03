/**
 * Divides a Yjs update into several for an editor on a slow link, without decoding it. The terms and the format are those
 * of crdt/doc-update.ts.
 *
 * Invariant: the parts take effect together. The last one has the deletions and the first operation of each client, and
 * Yjs lets all later operations wait for these. So the editor never shows half a transaction.
 *
 * Cost: the editor merges all that waits with each part, so there should be few parts.
 */
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import { joinInSteps, type Steps } from '../../base/steps.js';
import { fromUtf8 } from '../../base/text.js';
import { encodeNumbers } from '../../crdt/doc-encoder.js';
import { UpdateReader } from '../../crdt/doc-flaws.js';
import { headOfPiece, openSequence, type Position, skipOperation, skipPiece } from '../../crdt/doc-operations.js';

/** The length of the pieces of a long text or array, and the bytes that are handled in one step. */
const PIECE_BYTES = 8192;
const NO_DELETIONS = Uint8Array.of(0);

interface Operation extends Position {
  /** Whether it is the first of its client in the update. */
  readonly isFirst: boolean;
  readonly chunks: readonly Uint8Array[];
}

/** @param partBytes a part ends with the operation that reaches this length */
export function* divideUpdate(update: Uint8Array, partBytes: number): Steps<Uint8Array[]> {
  if (update.length <= partBytes) return [update];
  const reader = new UpdateReader(update);
  const parts: Uint8Array[] = [];
  const last = new Part();
  let [part, pausedAt] = [new Part(), 0];
  for (const operation of operationsIn(reader)) {
    (operation.isFirst ? last : part).add(operation);
    if (part.bytes >= partBytes) {
      parts.push(yield* part.finish(NO_DELETIONS));
      part = new Part();
    }
    if (reader.pos - pausedAt < PIECE_BYTES) continue;
    pausedAt = reader.pos;
    yield;
  }
  if (part.bytes > 0) parts.push(yield* part.finish(NO_DELETIONS));
  return [...parts, yield* last.finish(update.subarray(reader.pos))];
}

/** Lists the operations, long ones in pieces, and leaves the reader at the deletions. */
function* operationsIn(reader: UpdateReader): Generator<Operation> {
  const { arr } = reader;
  for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
    const [count, client, firstClock] = [decoding.readVarUint(reader), reader.client(), decoding.readVarUint(reader)];
    const position = { client, clock: firstClock };
    for (let i = 0; i < count; i++) {
      const [start, { clock }] = [reader.pos, position];
      const sequence = openSequence(reader, position);
      if (sequence === undefined) {
        skipOperation(reader, position);
        yield { client, clock, isFirst: i === 0, chunks: [arr.subarray(start, reader.pos)] };
        continue;
      }
      while (sequence.left > 0) {
        const [from, { left }, isFirst] = [reader.pos, sequence, position.clock === firstClock];
        // The first piece is a single character or value, to keep the last part short.
        skipPiece(reader, sequence, from + (isFirst ? 1 : PIECE_BYTES));
        const head = position.clock === clock ? sequence.head : headOfPiece(sequence, position);
        const chunks = [head, encodeNumbers(left - sequence.left), arr.subarray(from, reader.pos)];
        yield { client, clock: position.clock, isFirst, chunks };
        position.clock += sequence.isText ? fromUtf8(arr, from, reader.pos).length : left - sequence.left;
      }
    }
  }
}

/** An update that is being written. */
class Part {
  bytes = 0;
  /** Two for each complete client: its numbers, and its operations. */
  readonly #chunks: Uint8Array[] = [];
  #section: { readonly start: Position; count: number; readonly encoder: encoding.Encoder } | undefined;

  add(operation: Operation): void {
    if (this.#section?.start.client !== operation.client) this.#endSection();
    const section = (this.#section ??= { start: operation, count: 0, encoder: encoding.createEncoder() });
    section.count++;
    for (const chunk of operation.chunks) {
      encoding.writeUint8Array(section.encoder, chunk);
      this.bytes += chunk.length;
    }
  }

  finish(deletions: Uint8Array): Steps<Uint8Array> {
    this.#endSection();
    return joinInSteps([encodeNumbers(this.#chunks.length / 2), ...this.#chunks, deletions]);
  }

  #endSection(): void {
    if (this.#section === undefined) return;
    const { start, count, encoder } = this.#section;
    this.#chunks.push(encodeNumbers(count, start.client, start.clock), encoding.toUint8Array(encoder));
    this.#section = undefined;
  }
}
