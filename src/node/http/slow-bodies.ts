/**
 * Closes the connection of a request whose body arrives too slowly. An unfinished body holds a connection, and memory
 * or room for objects. Without a minimum rate, a few bytes per minute would tie up these resources for hours.
 *
 * Cost: a timer for each request with a body.
 */
import type { IncomingMessage } from 'node:http';

/** A client must send this many bytes within PROGRESS_MS, unless they end its body. */
const PROGRESS_BYTES = 64_000;
const PROGRESS_MS = 60_000;
const CHECK_MS = 5_000;

/** Must be called when the node begins to execute a request. */
export function requireMinimumRate(request: IncomingMessage): void {
  const { headers, socket } = request;
  if ((headers['content-length'] ?? '0') === '0' && headers['transfer-encoding'] === undefined) return;
  let targetBytesRead = socket.bytesRead + PROGRESS_BYTES;
  let waitedMs = 0;
  const check = (): void => {
    if (request.complete || socket.destroyed) return;
    // While the buffer of the request is full, the node reads nothing. That time is not the client's fault.
    const isNodeBusy = request.readableLength >= request.readableHighWaterMark;
    waitedMs += CHECK_MS;
    if (isNodeBusy || socket.bytesRead >= targetBytesRead) {
      targetBytesRead = socket.bytesRead + PROGRESS_BYTES;
      waitedMs = 0;
    }
    if (waitedMs >= PROGRESS_MS) socket.destroy();
    else timer = setTimeout(check, CHECK_MS).unref();
  };
  let timer = setTimeout(check, CHECK_MS).unref();
  request.on('close', () => clearTimeout(timer));
}
