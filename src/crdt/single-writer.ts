/**
 * Parts of sketches (sketch.ts) in which each actor writes only its own part. Merging joins each part
 * with its previous version instead of adding them up, so a frame that arrives twice is counted once. Example: the part
 * of an actor in `quantiles` is its histogram, and in `top` its list of counted elements.
 *
 * Encoding of a part: the distance of its last dot below `top` (the sender's version vector), and the changes that the
 * receiver lacks.
 * Source: Lamport, "On interprocess communication", 1986; the per-replica entries of the G-counter (Shapiro et al.
 * 2011).
 * Cost: that of the parts.
 */
import type { Reader, Writer } from '../base/bytes.js';
import { readDot, writeDot } from './chain-codec.js';
import type { PartType } from './sketch.js';

/** The writes of one actor up to a dot. */
export interface ActorPart<P> {
  readonly dot: number;
  copy(): P;
  /**
   * Merges another version of the same actor's part, earlier or later, into this one. Retains no reference to `other`.
   */
  join(other: P): void;
}

export interface PartCodec<P> {
  /** Minimum size of an encoded part, including its actor and dot. */
  readonly minBytes: number;
  /** Encodes the changes after the dot `since`, or everything if `since` is 0. */
  write(part: P, w: Writer, since: number): void;
  /**
   * Decodes a part. Its encoding contains no dots: everything in it counts as written at `dot`, the last one of the
   * part. Errors: MALFORMED_MESSAGE.
   */
  read(r: Reader, dot: number): P;
  canonical(part: P, w: Writer): void;
}

/**
 * Builds the `PartType` for `sketchType` from a codec. It adds the part's last dot, which decides what a peer lacks.
 */
export function singleWriter<P extends ActorPart<P>>(codec: PartCodec<P>): PartType<P> {
  return {
    minBytes: codec.minBytes,
    copy: (part) => part.copy(),
    join: (into, from) => into.join(from),
    hasChanged: ({ dot }, actor, since) => dot > since.get(actor),
    write(part, actor, w, top, since) {
      writeDot(w, actor, part.dot, top);
      codec.write(part, w, since?.get(actor) ?? 0);
    },
    read: (r, actor, context) => codec.read(r, readDot(r, actor, context)),
    canonical: (part, w) => codec.canonical(part, w),
  };
}
