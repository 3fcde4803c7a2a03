/** Prevents a closed or stalled stdout or stderr from crashing or blocking the server. */
import { stopBlocking } from '../node/runtime/private-apis/node/sockets.js';

/**
 * Ignores write errors, which occur when the pipe or terminal is closed, and makes writes non-blocking. If the reader
 * stalls, for example after Ctrl-S or while an SSH connection hangs, the output is buffered in memory.
 */
export function detachFromReader(stream: NodeJS.WriteStream): void {
  stream.on('error', () => undefined);
  stopBlocking(stream);
}
