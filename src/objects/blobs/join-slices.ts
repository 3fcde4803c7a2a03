/**
 * Turns stored *blobs*, which consist of *slices* of 4 MB (body.ts), into a response body. That needs memory for two or
 * three slices, regardless of the length of the body.
 */
import type { SliceCheck } from './blob-checks.js';
import { countMemory, HeldSlices, type SliceReaders } from './held-memory.js';
import { ArrivingSlice } from '../slices/arriving-slice.js';
import { type Blob, SLICE_BYTES, sliceCount, sliceName } from '../slices/slice.js';

/** The most bytes that a reader receives at once. */
export const CHUNK_BYTES: number = 64 << 10;

/**
 * Streams the bytes from `start` to `end` (exclusive) of the concatenated blobs, and prefetches one slice. Errors:
 * those of `read` and of the checks, and the abort reason of the signal.
 * @param read returns a slice; an `ArrivingSlice` if its download is still in flight
 * @param readers tracks the slices that the node's readers hold, for memory accounting
 * @param checkFor returns the check for the slices of a blob, if it has one
 */
export async function* joinSlices(
  blobs: readonly Blob[],
  start: number,
  end: number,
  signal: AbortSignal,
  read: (blob: Blob, index: number, endInBlob: number) => Promise<Buffer | ArrivingSlice>,
  readers: SliceReaders,
  checkFor?: (blob: Blob, readsAllSlices: boolean) => SliceCheck | undefined,
): AsyncGenerator<Uint8Array, void, undefined> {
  const parts = partsOf(blobs, start, end);
  const held = new HeldSlices(readers);
  const readPart = async ({ blob, index, endInBlob }: SlicePart): Promise<Buffer | ArrivingSlice> => {
    const slice = await read(blob, index, endInBlob);
    held.add(sliceName(blob.id, index), slice instanceof ArrivingSlice ? slice.bytes : slice);
    return slice;
  };
  const stopCounting = countMemory(signal, () => held.usedBytes);
  let nextPart = parts.next().value;
  let nextSlice = nextPart && readPart(nextPart);
  // The check of the current blob, which all its slices share.
  let checked: { readonly blob: Blob; readonly check: SliceCheck | undefined } | undefined;
  try {
    while (nextPart !== undefined && nextSlice !== undefined) {
      const part = nextPart;
      const { blob, index } = part;
      if (checked?.blob !== blob) checked = { blob, check: checkFor?.(blob, part.readsAllSlices) };
      const slice = await nextSlice;
      signal.throwIfAborted();
      nextPart = parts.next().value;
      nextSlice = nextPart && readPart(nextPart);
      // Prevents an unhandled rejection. The next `await nextSlice` reports the error, unless the reader ends before.
      nextSlice?.catch(() => undefined);
      yield* chunksOf(slice, part, checked.check, signal);
      held.remove(sliceName(blob.id, index));
    }
  } finally {
    stopCounting();
    held.close();
  }
}

/**
 * Yields a range of a slice, normally after the slice has passed `check`. A slice that is still arriving is streamed at
 * once if it has no check or is read in full. The last bytes are then held back until the check has passed, so that a
 * client never receives a complete answer with wrong bytes.
 */
async function* chunksOf(
  slice: Buffer | ArrivingSlice,
  { index, from, to }: SlicePart,
  check: SliceCheck | undefined,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array, void, undefined> {
  const isArriving = slice instanceof ArrivingSlice;
  const bytes = isArriving ? slice.bytes : slice;
  let at = from;
  const mayStreamEarly = check === undefined || to - from === bytes.length;
  if (isArriving && mayStreamEarly)
    for await (const arrived of slice.read(from, to, signal)) {
      const isLastPiece = at + arrived.length === to;
      if (isLastPiece) break;
      at += arrived.length;
      yield* inChunks(arrived);
    }
  else if (isArriving) await slice.waitUntilComplete(signal);
  if (check !== undefined) await check(index, bytes);
  yield* inChunks(bytes.subarray(at, to));
}

/** Splits bytes into small chunks, so that each of many connections that send a slice buffers only a little of it. */
function* inChunks(bytes: Buffer): Generator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.subarray(at, at + CHUNK_BYTES);
}

/** The bytes from `from` to `to`, which is excluded, within the slice `index` of a blob. */
interface SlicePart {
  readonly blob: Blob;
  readonly index: number;
  readonly from: number;
  readonly to: number;
  /** Where the reader's whole range ends in this blob. */
  readonly endInBlob: number;
  /** Whether the reader's whole range touches every slice of this blob. */
  readonly readsAllSlices: boolean;
}

/**
 * The parts of slices that make up the bytes from `start` to `end` of the joined blobs. Example: the range from 3 MB to
 * 5 MB of one blob is the last megabyte of slice 0 and the first megabyte of slice 1.
 */
function* partsOf(blobs: readonly Blob[], start: number, end: number): Generator<SlicePart, undefined, undefined> {
  let blobStart = 0;
  for (const blob of blobs) {
    const startInBlob = Math.max(0, start - blobStart);
    const endInBlob = Math.min(blob.size, end - blobStart);
    blobStart += blob.size;
    if (startInBlob >= endInBlob) continue;
    const readsAllSlices = startInBlob < SLICE_BYTES && endInBlob > (sliceCount(blob) - 1) * SLICE_BYTES;
    for (let index = Math.floor(startInBlob / SLICE_BYTES); index < sliceCount(blob); index++) {
      const sliceStart = index * SLICE_BYTES;
      if (sliceStart >= endInBlob) break;
      const from = Math.max(0, startInBlob - sliceStart);
      yield { blob, index, from, to: Math.min(SLICE_BYTES, endInBlob - sliceStart), endInBlob, readsAllSlices };
    }
  }
  return undefined;
}
