/**
 * Reads and writes a socket without the streams of Node.js. For a short request, the streams take longer than the
 * command: they allocate 64 KiB for each read, and several objects for each write.
 *
 * All sockets read into one buffer, as with the option "onread" of Node.js. A write is one system call; bytes that the
 * system does not accept at once are left to the stream. Pausing, ending and closing remain methods and events of the
 * socket.
 *
 * Node.js has no public way to do this with a socket that a server has accepted. If its internals are not as expected,
 * and with TLS, the streams do all the work.
 */
import { readSync, writeSync } from 'node:fs';
import { Socket } from 'node:net';

/** The buffer into which all sockets read. It is as large as one read of a stream. */
const received = Buffer.allocUnsafeSlow(64 << 10);
/** Bytes up to this length are copied one by one, which is faster than a call of `copy`. */
const SHORT_BYTES = 64;

/** The internal object of Node.js below a socket. */
interface Handle {
  /** Negative on Windows. */
  readonly fd?: number;
  readonly useUserBuffer?: (buffer: Buffer) => void;
}

export class DirectSocket {
  readonly #socket: Socket;
  /** The file descriptor; negative if only the stream can write. */
  readonly #descriptor: number;

  /** @param receive is called with the bytes of each read. They are not overwritten later, so it may keep them */
  constructor(socket: Socket, receive: (bytes: Buffer) => void) {
    this.#socket = socket;
    this.#descriptor = handleOf(socket)?.fd ?? -1;
    socket.on('data', (bytes: Buffer) => {
      // Switch to direct reads only when the stream is empty. Otherwise later bytes would overtake those in it.
      if (socket.readableLength === 0) switchToDirectReads(socket, receive);
      receive(bytes);
    });
  }

  /** The bytes that have arrived, without waiting for the event loop. Undefined if there are none, and with TLS. */
  readNow(): Buffer | undefined {
    // A direct read must not overtake bytes that still wait in the stream.
    if (this.#descriptor < 0 || this.#socket.destroyed || this.#socket.readableLength > 0) return undefined;
    try {
      const length = readSync(this.#descriptor, received, 0, received.length, null);
      return length === 0 ? undefined : copyReceived(length);
    } catch {
      // The socket is empty or broken. The stream notices the latter by itself.
      return undefined;
    }
  }

  /**
   * Sends bytes over a writable socket. Returns true if the operating system has taken them all, so that the caller may
   * reuse the buffer. Returns false if the stream may still refer to the buffer.
   */
  write(bytes: Buffer): boolean {
    // A direct write must not overtake bytes that still wait in the stream.
    const canWriteDirectly = this.#descriptor >= 0 && this.#socket.writableLength === 0;
    const written = canWriteDirectly ? tryWrite(this.#descriptor, bytes) : 0;
    if (written === bytes.length) return true;
    const rest = bytes.subarray(written);
    // A queued slice keeps its whole buffer alive, but the memory budget counts only the slice. So copy a small slice
    // that has to wait.
    const mustWait = this.#socket.writableLength > 0 || (canWriteDirectly && bytes.length < received.length);
    const wastesMemory = mustWait && rest.length < rest.buffer.byteLength / 2;
    this.#socket.write(wastesMemory ? new Uint8Array(rest) : rest);
    return false;
  }
}

/** The internal handle of a plain TCP socket. Undefined with TLS, because direct access would bypass the encryption. */
function handleOf(socket: Socket): Handle | undefined {
  if (Object.getPrototypeOf(socket) !== Socket.prototype) return undefined;
  return (socket as { readonly _handle?: Handle | null })._handle ?? undefined;
}

/**
 * Turns the option "onread" on for an existing socket, by setting the two private symbol fields that its constructor
 * would set. Node.js then reads into the shared buffer and calls `receive`, instead of emitting `data`. Does nothing if
 * these internals are missing.
 */
function switchToDirectReads(socket: Socket, receive: (bytes: Buffer) => void): void {
  const handle = handleOf(socket);
  if (handle?.useUserBuffer === undefined) return;
  const fields = Object.getOwnPropertySymbols(socket);
  const buffer = fields.find(({ description }) => description === 'kBuffer');
  const callback = fields.find(({ description }) => description === 'kBufferCb');
  if (buffer === undefined || callback === undefined) return;
  Object.assign(socket, { [buffer]: received, [callback]: (length: number) => receive(copyReceived(length)) });
  handle.useUserBuffer(received);
}

/** Copies bytes out of the shared buffer, because a paused command still uses its arguments after other reads. */
function copyReceived(length: number): Buffer {
  const bytes = Buffer.allocUnsafe(length);
  if (length > SHORT_BYTES) received.copy(bytes, 0, 0, length);
  else for (let i = 0; i < length; i++) bytes[i] = received[i] as number;
  return bytes;
}

/** Returns the number of bytes that the system has accepted. */
function tryWrite(descriptor: number, bytes: Buffer): number {
  try {
    return writeSync(descriptor, bytes, 0, bytes.length);
  } catch {
    // The socket is full or broken. The stream then waits, or reports the error.
    return 0;
  }
}
