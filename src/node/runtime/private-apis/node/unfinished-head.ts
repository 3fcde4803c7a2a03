/**
 * Estimates the memory for the head (the URL and the headers) of a request that has not arrived completely. Node.js
 * emits no event for such a head. So the estimate counts the received bytes of a connection that are not known to
 * belong to earlier requests.
 *
 * The estimate can include the head of the last complete request, because one read of the socket can contain both the
 * end of that request and the beginning of the next.
 *
 * Example: two requests without bodies arrive in two reads of 100 bytes, followed by 30 bytes of a third request. The
 * first 100 bytes are known to be finished, so the estimate counts 130 bytes.
 */
import type { Socket } from 'node:net';

/**
 * The size limit for a head. The default of Node.js, 16 KB, is too small on `localhost`: cookies ignore ports, so
 * browsers send the cookies of all local programs. A path can also have a key of 64 KiB, at three characters per byte.
 */
export const MAX_HEADER_BYTES: number = 256 << 10;
/** Approximate memory for the name or value of a header, besides its characters. */
export const TEXT_BYTES = 32;

/** Offsets in the bytes that a connection has received. */
interface Progress {
  /** No unfinished head begins before this offset. */
  finished: number;
  /** The value of `socket.bytesRead` at the last call of `noteProgress`. */
  lastRead: number;
}

const progressOf = new WeakMap<Socket, Progress>();

/**
 * Must be called when a head or a piece of a body has arrived.
 * @param bodyBytes the length of the piece, with its framing
 */
export function noteProgress(socket: Socket, bodyBytes = 0): void {
  let progress = progressOf.get(socket);
  if (progress === undefined) {
    progress = { finished: 0, lastRead: 0 };
    progressOf.set(socket, progress);
  }
  const { bytesRead } = socket;
  // If the socket was read again since the last call, the head or piece has ended in the new bytes. The next head can
  // only begin after it, so all bytes up to `lastRead` are finished.
  if (bytesRead > progress.lastRead) progress.finished = progress.lastRead;
  progress.finished += bodyBytes;
  progress.lastRead = bytesRead;
}

/** The estimated memory of an unfinished head: its bytes, plus overhead for each name and value parsed so far. */
export function unfinishedHeadBytes(
  socket: Socket & { readonly parser?: { readonly _headers?: readonly string[] } | null },
): number {
  const received = Math.max(0, socket.bytesRead - (progressOf.get(socket)?.finished ?? 0));
  // "parser._headers" is internal to Node.js: a flat list of header names and values.
  return Math.min(received, MAX_HEADER_BYTES) + TEXT_BYTES * (socket.parser?._headers?.length ?? 0);
}
