/**
 * Keeps slow uploads from taking the space in object storage that other writes need. The node stores an upload in
 * *slices* of 4 MB, as they arrive. The slices of an unfinished upload cannot be evicted, so a client could fill the
 * node quickly, and then keep it full for hours with a few bytes per second.
 *
 * An upload is slow while its next slice takes longer than SLOW_MS to arrive. All slow uploads together may occupy
 * ROOM_SHARE of the node's capacity. If they exceed this share, the largest uploads are aborted.
 */
import { MerganserError } from '../../base/error.js';

/** A slice of 4 MB in this time is 140 kB per second. */
const SLOW_MS = 30_000;
/** The share is small, because this node also stores copies for the slow uploads that other nodes receive. */
const ROOM_SHARE = 1 / 4;

/** An upload in progress. */
export interface IncomingBody {
  /** The size of the slices that are stored so far. */
  readonly storedBytes: number;
  /** How long the node has waited for the rest of the next slice, in milliseconds. */
  readonly waitedMs: number;
  /** Makes the upload fail. Resolves once its slices are deleted. */
  end(reason: MerganserError): Promise<void>;
}

/**
 * Aborts the slow uploads that exceed the share. `Objects.tick` calls it every second.
 * @param roomBytes the most bytes of slices that the node can keep
 */
export async function endSlowUploads(uploads: Iterable<IncomingBody>, roomBytes: number): Promise<void> {
  // Sum the sizes from the smallest upload up, so that the largest uploads are the ones beyond the share.
  const slow = [...uploads].filter(({ waitedMs }) => waitedMs >= SLOW_MS).sort((a, b) => a.storedBytes - b.storedBytes);
  const beyondShare: IncomingBody[] = [];
  let totalBytes = 0;
  for (const upload of slow) {
    totalBytes += upload.storedBytes;
    if (totalBytes > ROOM_SHARE * roomBytes) beyondShare.push(upload);
  }
  const message = 'this upload is slow, and takes room that other writes need; send it faster, or in parts';
  await Promise.all(beyondShare.map((upload) => upload.end(new MerganserError('OVER_BUDGET', message))));
}
