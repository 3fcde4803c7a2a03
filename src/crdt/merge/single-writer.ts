/**
 * A building block for the *sketches* `quantiles` and `top`, which summarise many values approximately. Their state has
 * one *part* per actor, which only that actor writes: a histogram in `quantiles`, and a list of counted elements in
 * `top`. A query combines all parts (sketch.ts).
 *
 * A merge joins a received part with the local version of the same part, instead of adding them up. So it is
 * idempotent. Example: the part of `us` has counted a value 3 times, and a frame brings the count 5. The result is 5,
 * even if the frame arrives twice.
 *
 * Encoding of a part: its last dot, relative to the sender's version vector (the parameter `top`), and then the changes
 * that the receiver lacks.
 * Source: Lamport, "On interprocess communication", 1986; the per-replica entries of the G-counter (Shapiro et al.
 * 2011).
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { readDot, writeDot } from './chain-codec.js';
import type { PartType } from '../sketches/sketch.js';

/** The writes of one actor up to a dot. */
export interface ActorPart<P> {
  /** The sequence number of the actor's last write to this part. */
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
  /** Encodes the part for digests: equal parts must give equal bytes at all replicas. */
  canonical(part: P, w: Writer): void;
}

/**
 * Builds the operations with which sketch.ts copies, merges and encodes parts. A part is sent to a peer only if the
 * peer's version vector (`since`) lacks the part's last dot.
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
