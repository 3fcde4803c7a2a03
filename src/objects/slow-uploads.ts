/**
 * Keeps slow uploads from taking the room that other writes need. The slices that an unfinished upload has stored cannot
 * be evicted, so a client could fill the node quickly, and then keep it full for hours with a few bytes per second.
 *
 * An upload is slow while its next slice takes longer than SLOW_MS to arrive. Slow uploads may keep a share of the room
 * together. Beyond that, the largest ones end.
 */
import { MerganserError } from '../base/error.js';

/** A slice of 4 MB in this time is 140 kB per second. */
const SLOW_MS = 30_000;
/** Leaves room for the copies of the slow uploads at other nodes, too. */
const ROOM_SHARE = 1 / 4;

export interface Upload {
  /** The size of the slices that it has stored. */
  readonly storedBytes: number;
  /** For how long it has waited for the rest of its next slice, in milliseconds. */
  readonly waitedMs: number;
  /** Makes the upload fail. Resolves once its slices are deleted. */
  end(reason: MerganserError): Promise<void>;
}

/** @param roomBytes the most bytes of slices that the node can keep */
export async function endSlowUploads(uploads: Iterable<Upload>, roomBytes: number): Promise<void> {
  const slow = [...uploads].filter(({ waitedMs }) => waitedMs >= SLOW_MS).sort((a, b) => a.storedBytes - b.storedBytes);
  let bytes = 0;
  const beyondShare = slow.filter(({ storedBytes }) => (bytes += storedBytes) > ROOM_SHARE * roomBytes);
  const message = 'this upload is slow, and takes room that other writes need; send it faster, or in parts';
  await Promise.all(beyondShare.map((upload) => upload.end(new MerganserError('OVER_BUDGET', message))));
}
