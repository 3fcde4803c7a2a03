/** Prevents a closed or stalled stdout or stderr from crashing or blocking the server. */

/** The internal handle of a stream in Node.js. */
interface Handle {
  setBlocking?(isBlocking: boolean): void;
}

/**
 * Ignores write errors, which occur when the pipe or terminal is closed, and makes writes non-blocking. If the reader
 * stalls, for example after Ctrl-S or while an SSH connection hangs, the output is buffered in memory.
 */
export function detachFromReader(stream: NodeJS.WriteStream): void {
  stream.on('error', () => undefined);
  // Writes to a terminal block the whole process by default. Only the internal handle can change that.
  (stream as { readonly _handle?: Handle | null })._handle?.setBlocking?.(false);
}
