/**
 * Splits a Yjs update into smaller updates (*parts*) for an editor on a slow connection, without fully decoding it. An
 * update consists of the number of sections, one section per Yjs client, and the deletions. A section has the number of
 * its operations, the client's id, the clock (sequence number) of its first operation, and the operations.
 *
 * Invariant: the parts take effect together, so the editor never shows half a transaction. Yjs buffers a client's
 * operations until their predecessors arrive. The last part therefore has each client's first operation, and the
 * deletions.
 *
 * Example: an update has the operations 1 to 7 of one client. The parts are [2, 3, 4], [5, 6, 7] and [1, deletions].
 * The editor can apply nothing until operation 1 arrives.
 *
 * Cost: the editor merges each new part with all buffered operations, so there should be few parts.
 */
import * as decoding from 'lib0/decoding';
import * as encoding from 'lib0/encoding';
import { joinInSteps, type Steps } from '../../../base/steps.js';
import { fromUtf8 } from '../../../base/text.js';
import { encodeNumbers } from '../../../crdt/doc/doc-update-writer.js';
import { UpdateReader } from '../../../crdt/doc/doc-flaws.js';
import {
  headOfPiece,
  openSequence,
  type Position,
  skipOperation,
  skipPiece,
} from '../../../crdt/doc/doc-operations.js';

/** The length of the pieces of a long text or array, and the bytes that are handled in one step. */
const PIECE_BYTES = 8192;
const NO_DELETIONS = Uint8Array.of(0);

interface Operation extends Position {
  /** Whether this is the first operation of its client in the update. */
  readonly isFirst: boolean;
  /** Concatenated, these are the encoded operation. */
  readonly chunks: readonly Uint8Array[];
}

/**
 * Returns the parts, in the order in which they must be sent.
 * @param partBytes a soft limit: a part ends with the operation that reaches this length
 */
export function* divideUpdate(update: Uint8Array, partBytes: number): Steps<Uint8Array[]> {
  if (update.length <= partBytes) return [update];
  const reader = new UpdateReader(update);
  const parts: Uint8Array[] = [];
  const lastPart = new Part();
  let part = new Part();
  let pausedAt = 0;
  for (const operation of operationsIn(reader)) {
    (operation.isFirst ? lastPart : part).add(operation);
    if (part.bytes >= partBytes) {
      parts.push(yield* part.finish(NO_DELETIONS));
      part = new Part();
    }
    if (reader.pos - pausedAt < PIECE_BYTES) continue;
    pausedAt = reader.pos;
    yield;
  }
  if (part.bytes > 0) parts.push(yield* part.finish(NO_DELETIONS));
  const deletions = update.subarray(reader.pos);
  return [...parts, yield* lastPart.finish(deletions)];
}

/**
 * Yields the operations of an update, and leaves the reader at the deletions. An operation that inserts a *sequence*
 * (text or plain array values) is cut into pieces, each a valid operation of its own.
 */
function* operationsIn(reader: UpdateReader): Generator<Operation> {
  const bytes = reader.arr;
  for (let clients = decoding.readVarUint(reader); clients > 0; clients--) {
    const count = decoding.readVarUint(reader);
    const client = reader.client();
    const firstClock = decoding.readVarUint(reader);
    const position = { client, clock: firstClock };
    for (let i = 0; i < count; i++) {
      const start = reader.pos;
      const operationClock = position.clock;
      // For a sequence, this reads up to its content. `sequence.left` is the length of the unread content.
      const sequence = openSequence(reader, position);
      if (sequence === undefined) {
        // Not a sequence, so the operation stays whole. Skipping it advances both `reader` and `position`.
        skipOperation(reader, position);
        yield { client, clock: operationClock, isFirst: i === 0, chunks: [bytes.subarray(start, reader.pos)] };
        continue;
      }
      while (sequence.left > 0) {
        const from = reader.pos;
        const leftBefore = sequence.left;
        const isFirst = position.clock === firstClock;
        // Advance the reader to the end of the piece. A client's first piece is a single character or value, to keep
        // the last part short.
        skipPiece(reader, sequence, from + (isFirst ? 1 : PIECE_BYTES));
        // In bytes for a text, and in values for an array.
        const pieceLength = leftBefore - sequence.left;
        // The head states where to insert. The first piece keeps the original; the others follow their predecessor.
        const head = position.clock === operationClock ? sequence.head : headOfPiece(sequence, position);
        const chunks = [head, encodeNumbers(pieceLength), bytes.subarray(from, reader.pos)];
        yield { client, clock: position.clock, isFirst, chunks };
        // In a text, the clock counts UTF-16 code units, not bytes.
        position.clock += sequence.isText ? fromUtf8(bytes, from, reader.pos).length : pieceLength;
      }
    }
  }
}

/** An update that is being written. */
class Part {
  bytes = 0;
  /** Two entries for each finished section: its header and its operations. */
  readonly #chunks: Uint8Array[] = [];
  /** The unfinished section, which collects the operations of the current client. */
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
