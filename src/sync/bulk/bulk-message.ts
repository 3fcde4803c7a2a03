/**
 * Encodes and decodes the messages of a bulk transfer. It carries one frame (a batch of changed cells) that is too
 * large to be encoded in one step, as a series of chunks. bulk-send.ts produces them.
 *
 *   BEGIN   partition, epoch, seq, flags, actor definitions, transfer id, chunks already received, expected cells
 *   CHUNK   epoch, seq, index, actor definitions, reference, cells
 *   COMMIT  number of chunks, then a FRAME with its version vectors but without cells, which were all in the chunks
 *   RESUME  transfer id, number of received chunks
 *
 * The sender writes BEGIN, CHUNK and COMMIT. The receiver writes RESUME for two purposes: during a transfer it
 * acknowledges chunks, and on a new link it offers to continue an interrupted transfer.
 *
 *   partition           always 0 (wire/message.ts)
 *   epoch, seq          identify the frame: `seq` counts the frames of an epoch, and a NACK starts a new epoch
 *   actor definitions   introduce the numbers by which the sender refers to actors (writers) on this link
 *
 * Chunks also define numbers for their cells (wire/cell-numbers.ts). Later frames may use these only after COMMIT.
 *
 * The dots in a cell are delta-encoded against a version vector. The version vector of the frame is not known before
 * COMMIT, so each chunk has its own *reference*: the sender's version vector when the chunk was encoded. A reference is
 * in turn delta-encoded against the previous one. Example: chunk 0 has the reference us:9, eu:3. After two more writes
 * of `us`, chunk 1 has the reference us:11, eu:3, and encodes it as "us + 2".
 */
import { type Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_CELLS, MAX_DOT } from '../../base/limits.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import { BEGIN, checkPartition, CHUNK, MIN_VECTOR_ENTRY_BYTES, PARTITION, RESUME } from '../wire/message.js';
import type { ActorNumbers } from '../wire/actor-numbers.js';

/** Flag in BEGIN. */
const FULL = 1;

export interface Begin {
  readonly epoch: number;
  readonly seq: number;
  /** Whether the frame contains all cells of the sender, instead of recent changes. */
  readonly full: boolean;
  /** Identifies the transfer; never reused by the sender. */
  readonly id: number;
  /** For a resumed transfer, the number of chunks that the receiver has kept. 0 for a new transfer. */
  readonly keptChunks: number;
  /** Approximate number of cells, at most MAX_CELLS. */
  readonly expectedCells: number;
}

/** Writes the definitions of the actors that the peer does not know yet (wire/actor-numbers.ts). */
type WriteActors = (w: Writer) => void;

export function writeBegin(begin: Begin, writeActors: WriteActors): Uint8Array {
  const w = new Writer();
  w.byte(BEGIN);
  w.uint(PARTITION);
  w.uint(begin.epoch);
  w.uint(begin.seq);
  w.byte(begin.full ? FULL : 0);
  writeActors(w);
  w.uint(begin.id);
  w.uint(begin.keptChunks);
  w.uint(begin.expectedCells);
  return w.finish();
}

export function readBegin(r: Reader, actors: ActorNumbers): Begin {
  checkPartition(r);
  const epoch = r.uint();
  const seq = r.uint();
  const full = (r.byte() & FULL) !== 0;
  actors.read(r);
  const begin = { epoch, seq, full, id: r.uint(), keptChunks: r.uint(), expectedCells: r.uint() };
  if (begin.expectedCells > MAX_CELLS)
    throw new MerganserError('MALFORMED_MESSAGE', `a frame of ${begin.expectedCells} cells`);
  return begin;
}

export interface ChunkStart {
  readonly epoch: number;
  readonly seq: number;
  readonly index: number;
}

/**
 * Writes the start of a chunk; its cells follow.
 * @param reference the reference of the previous chunk. This function raises it to `vv`, in place
 * @param vv the sender's current version vector, which becomes the reference of this chunk
 */
export function writeChunkStart(
  w: Writer,
  { epoch, seq, index }: ChunkStart,
  writeActors: WriteActors,
  reference: VersionVector,
  vv: VersionVector,
): void {
  w.byte(CHUNK);
  w.uint(epoch);
  w.uint(seq);
  w.uint(index);
  writeActors(w);
  const advancedActors = vv.dots.flatMap((n, actor) => (n > reference.get(actor) ? [actor] : []));
  w.uint(advancedActors.length);
  for (const actor of advancedActors) {
    w.uint(actor);
    w.uint(vv.get(actor) - reference.get(actor));
  }
  reference.join(vv);
}

export function readChunkStart(r: Reader, actors: ActorNumbers): ChunkStart {
  const start = { epoch: r.uint(), seq: r.uint(), index: r.uint() };
  actors.read(r);
  return start;
}

/**
 * Reads the reference of a chunk. Call it after `readChunkStart`.
 * @param before the reference of the previous chunk, which is not modified
 */
export function readReference(r: Reader, actors: ActorNumbers, before: VersionVector): VersionVector {
  const reference = before.clone();
  for (let left = r.count(MIN_VECTOR_ENTRY_BYTES); left > 0; left--) {
    const actor = actors.toLocal(r.uint());
    const n = reference.get(actor) + r.uint();
    if (n > MAX_DOT) throw new MerganserError('MALFORMED_MESSAGE', 'a reference is out of range');
    reference.set(actor, n);
  }
  return reference;
}

export interface Resume {
  /** Identifies the transfer. */
  readonly id: number;
  /** Number of leading chunks that the receiver has. */
  readonly chunks: number;
}

export function writeResume({ id, chunks }: Resume): Uint8Array {
  const w = new Writer();
  w.byte(RESUME);
  w.uint(id);
  w.uint(chunks);
  return w.finish();
}

export function readResume(r: Reader): Resume {
  return { id: r.uint(), chunks: r.uint() };
}
