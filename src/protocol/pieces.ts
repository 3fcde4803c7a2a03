/**
 * Bytes as a list of pieces, so that a large answer is never copied into one array. Example: the answer to a read of a
 * value of 1 MB has two pieces, a few bytes with the id of the read, and the value as it was encoded before.
 */
import { joinBytes } from '../base/byte-array.js';
import { Writer } from '../base/bytes.js';

export type Pieces = readonly Uint8Array[];

/** The total length of the pieces. */
export function totalLength(pieces: Pieces): number {
  return pieces.reduce((sum, { length }) => sum + length, 0);
}

/** The usual length of a piece. */
export const PIECE_BYTES: number = 64 << 10;
/** After a piece up to this length, the writer is used again: its buffer is small, and a new one is slow to allocate. */
const REUSED_BYTES = 8 << 10;
/** Shared, so that a connection has no writer between its answers, and the next answer finds one in the CPU cache. */
let idleWriter: Writer | undefined;

/** Builds a list of pieces. Encode into `writer`, or `add` bytes that are already encoded; then call `take`. */
export class PieceWriter {
  /** Receives the bytes of the unfinished last piece. */
  #writer: Writer | undefined;
  /** The finished pieces, and their total length. */
  #pieces: Uint8Array[] = [];
  #finishedBytes = 0;

  /** The writer of the unfinished piece. Do not hold on to it: it is replaced when the piece ends or is truncated. */
  get writer(): Writer {
    if (this.#writer === undefined) {
      this.#writer = idleWriter ?? new Writer();
      idleWriter = undefined;
    }
    return this.#writer;
  }

  get size(): number {
    return this.#finishedBytes + (this.#writer?.length ?? 0);
  }

  /** The number of finished pieces. */
  get pieceCount(): number {
    return this.#pieces.length;
  }

  /** Ends the piece that is being written, unless it is empty. */
  endPiece(): void {
    if (this.#writer === undefined || this.#writer.length === 0) return;
    const piece = this.#writer.finish();
    this.#pieces.push(piece);
    this.#finishedBytes += piece.length;
    this.#release(this.#writer);
  }

  #release(writer: Writer): void {
    this.#writer = undefined;
    if (writer.length > REUSED_BYTES) return;
    writer.restart();
    idleWriter = writer;
  }

  /** Keeps only the first `bytes` of the piece that is being written. */
  truncate(bytes: number): void {
    const beginning = this.writer.finish().subarray(0, bytes);
    this.#writer = new Writer();
    this.#writer.rest(beginning);
  }

  /** Appends encoded bytes. Short pieces are copied; long ones become pieces of the result as they are. */
  add(pieces: Pieces): void {
    for (const piece of pieces) {
      // `rest` appends raw bytes, without a length prefix.
      if (piece.length < PIECE_BYTES / 2) this.writer.rest(piece);
      else {
        this.endPiece();
        this.#pieces.push(piece);
        this.#finishedBytes += piece.length;
      }
    }
  }

  /** Inserts a piece at index `at`, for a header that is known only after its content, such as the length of a list. */
  insert(at: number, piece: Uint8Array): void {
    this.#pieces.splice(at, 0, piece);
    this.#finishedBytes += piece.length;
  }

  /** Returns all pieces, and leaves this writer empty for reuse. */
  take(): Pieces {
    this.endPiece();
    const pieces = this.#pieces;
    this.#pieces = [];
    this.#finishedBytes = 0;
    return pieces;
  }

  /** Like `take`, usually without a copy. The result begins with the content, and is valid until any piece is written. */
  takeInPlace(): Uint8Array {
    if (this.#finishedBytes > 0) return joinBytes(this.take());
    const { writer } = this;
    const { buffer } = writer;
    this.#release(writer);
    return buffer;
  }
}
