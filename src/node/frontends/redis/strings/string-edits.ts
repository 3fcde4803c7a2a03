/**
 * Reads and edits parts of long strings without decoding them. A stored string never changes, because snapshots and
 * frames share it, so an edit is made in a copy, which the store copies again.
 *
 * A command such as SETRANGE reads the bytes with `contentOf`, modifies an `editableCopy` of them, and stores the
 * result of `encodedEdit`. The shared buffer leaves room to put the header directly before the content:
 *
 *   unused | kind | length (varint) | content, from the offset HEADER_BYTES
 *
 * Cost: a read takes constant time. All edits use one buffer, because new memory costs more than the copying.
 */
import { isUtf8 } from 'node:buffer';
import { ANY_BYTES, ANY_STRING, Reader, Writer } from '../../../../base/bytes.js';
import { EncodedValue } from '../../../../base/encoded-value.js';
import { SMALL_VALUE_BYTES } from '../../../../base/limits.js';
import { checkSize } from '../../../../base/value.js';

/** Room for the kind and the length of a value, which precede its content. */
const HEADER_BYTES = 8;

const header = new Writer();
let shared: Buffer | undefined;
/** Garbage collection may take the buffer for longer strings. */
let large: WeakRef<Buffer> | undefined;

function sharedBuffer(length: number): Buffer {
  if (length <= SMALL_VALUE_BYTES) return (shared ??= Buffer.allocUnsafeSlow(HEADER_BYTES + SMALL_VALUE_BYTES));
  let buffer = large?.deref();
  if (buffer === undefined || buffer.length < HEADER_BYTES + length) {
    // The spare room serves a string that grows.
    buffer = Buffer.allocUnsafeSlow(length + SMALL_VALUE_BYTES);
    large = new WeakRef(buffer);
  }
  return buffer;
}

/** The content of an encoded text or byte array, not copied; undefined for any other value. */
export function contentOf(value: unknown): Uint8Array | undefined {
  if (!EncodedValue.is(value)) return undefined;
  const r = new Reader(value.encoded);
  const kind = r.byte();
  return kind === ANY_STRING || kind === ANY_BYTES ? r.view(r.left) : undefined;
}

/** A copy to edit, padded with zeros to `minLength`. Valid until the next call of this function or of `encodedEdit`. */
export function editableCopy(bytes: Uint8Array, minLength: number): Buffer {
  const length = Math.max(bytes.length, minLength);
  checkSize(length);
  const copy = sharedBuffer(length).subarray(HEADER_BYTES, HEADER_BYTES + length);
  copy.set(bytes);
  return copy.fill(0, bytes.length);
}

/**
 * Encodes an edited string of up to MAX_VALUE_BYTES for the store: as a text if it is valid UTF-8, or else as bytes.
 * The result is in the shared buffer, so it is valid only until the next call of this function or of `editableCopy`.
 */
export function encodedEdit(bytes: Uint8Array): EncodedValue {
  const buffer = sharedBuffer(bytes.length);
  header.restart();
  header.byte(isUtf8(bytes) ? ANY_STRING : ANY_BYTES);
  header.uint(bytes.length);
  const start = HEADER_BYTES - header.length;
  buffer.set(header.finish(), start);
  buffer.set(bytes, HEADER_BYTES);
  return new EncodedValue(buffer.subarray(start, HEADER_BYTES + bytes.length));
}
