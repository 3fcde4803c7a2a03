/**
 * A long message (a frame, or a chunk of one) travels as FRAGMENT messages. This file encodes and joins them.
 *
 *   FRAGMENT = epoch, message id, index, length of the whole message, bytes
 *
 * Example: a frame of 70 KB travels as the fragments 0, 1 and 2, of 32, 32 and 6 KB.
 */
import { type Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_STAGED_FRAME_BYTES } from '../../base/limits.js';
import { FRAGMENT } from './message.js';

/**
 * Maximum length of a fragment after compression. A peer closes a link on which no complete message arrives within a
 * timeout. On a slow link, a message of several megabytes would exceed that timeout at every retry. A fragment of this
 * size arrives in time even at seven kilobytes per second.
 */
export const FRAGMENT_BYTES: number = 32 << 10;

export interface Fragment {
  /** The epoch of the frame (frame.ts). */
  readonly epoch: number;
  /** Identifies the whole message: it counts the frames and chunks sent on the link. */
  readonly messageId: number;
  /** The position of this fragment in the whole message, from 0. */
  readonly index: number;
  /** Length of the whole message. */
  readonly length: number;
  readonly bytes: Uint8Array;
}

/** Returns a view of `w`, which must be empty. */
export function writeFragment(fragment: Fragment, w: Writer = new Writer()): Uint8Array {
  w.byte(FRAGMENT);
  w.uint(fragment.epoch);
  w.uint(fragment.messageId);
  w.uint(fragment.index);
  w.uint(fragment.length);
  w.rest(fragment.bytes);
  return w.buffer.subarray(0, w.length);
}

export function readFragment(r: Reader): Fragment {
  return { epoch: r.uint(), messageId: r.uint(), index: r.uint(), length: r.uint(), bytes: r.rest() };
}

/** A message of which some fragments have arrived. */
interface PartialMessage extends Pick<Fragment, 'epoch' | 'messageId' | 'length'> {
  nextIndex: number;
  receivedBytes: number;
  /**
   * Grows as fragments arrive, to at most twice `receivedBytes`. So merely announcing a huge message costs no memory.
   */
  buffer: Uint8Array;
}

/** Collects the fragments that arrive on one link. */
export class FragmentAssembler {
  #partial: PartialMessage | undefined;

  /**
   * Adds a fragment. Returns the whole message after its last fragment, 'more' before that, and 'gap' if an earlier
   * fragment is missing. Errors: MESSAGE_TOO_LARGE, MALFORMED_MESSAGE.
   */
  add(fragment: Fragment): Uint8Array | 'more' | 'gap' {
    const { epoch, messageId, index, length } = fragment;
    if (length > MAX_STAGED_FRAME_BYTES) {
      throw new MerganserError(
        'MESSAGE_TOO_LARGE',
        `a frame of ${length} bytes; the limit is ${MAX_STAGED_FRAME_BYTES}`,
      );
    }
    if (index === 0)
      this.#partial = { epoch, messageId, length, nextIndex: 0, receivedBytes: 0, buffer: new Uint8Array(0) };
    const partial = this.#partial;
    const isNext = partial?.epoch === epoch && partial.messageId === messageId && partial.nextIndex === index;
    if (!isNext) {
      this.discard();
      return 'gap';
    }
    append(partial, fragment);
    if (partial.receivedBytes < length) return 'more';
    this.discard();
    return partial.buffer;
  }

  /** Forgets the fragments that have arrived so far. */
  discard(): void {
    this.#partial = undefined;
  }
}

/** Copies a fragment to the end of the buffer, which grows as needed. Errors: MALFORMED_MESSAGE. */
function append(partial: PartialMessage, { length, bytes }: Fragment): void {
  const receivedBytes = partial.receivedBytes + bytes.length;
  if (receivedBytes > length || length !== partial.length || bytes.length === 0)
    throw new MerganserError('MALFORMED_MESSAGE', 'the fragments of a frame do not have the announced length');
  if (receivedBytes > partial.buffer.length) {
    const wider = new Uint8Array(Math.min(length, 2 * receivedBytes));
    wider.set(partial.buffer);
    partial.buffer = wider;
  }
  partial.buffer.set(bytes, partial.receivedBytes);
  partial.receivedBytes = receivedBytes;
  partial.nextIndex++;
}
