/**
 * Divides the long frames of an incoming WebSocket message into short ones, before ws reads them. ws handles a frame
 * only after its last byte, and then copies and unmasks all of it, which blocks for 3 ms per megabyte. With short
 * frames, that work is spread over the time of their arrival.
 *
 * Text becomes binary, because ws would join the frames of a text, and validate them at once.
 */
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { CONTROL, FIN, FrameReader, LENGTH_16, MASK_BYTES, MASKED, OPCODE } from './frame-reader.js';

/** Opcodes. */
const [CONTINUATION, TEXT, BINARY] = [0, 1, 2];
/** A multiple of MASK_BYTES, so that each part can keep the mask of its frame. */
const FRAME_BYTES = 1 << 15;
/** ws turns all frames of one chunk into objects, also if it is paused meanwhile. */
const FRAMES_PER_CHUNK = 32;

class Divider extends FrameReader {
  readonly #maxPayload: number;
  readonly #deliver: (chunk: Buffer) => void;
  #output: Buffer[] = [];
  #frames = 0;
  /** While a frame is divided: its mask, the first byte of the next header, and the bytes that follow the current part. */
  #mask: Buffer | undefined;
  #firstByte = 0;
  #laterBytes = 0;
  /** What is missing of the current part. */
  #partBytes = 0;

  constructor(maxPayload: number, deliver: (chunk: Buffer) => void) {
    super();
    this.#maxPayload = maxPayload;
    this.#deliver = deliver;
  }

  divide(bytes: Buffer): void {
    this.read(bytes);
    this.#flush();
  }

  #flush(): void {
    const output = this.#output;
    this.#output = [];
    this.#frames = 0;
    if (output.length > 0) this.#deliver(output.length === 1 ? (output[0] as Buffer) : Buffer.concat(output));
  }

  protected beginFrame(headerBytes: number, payloadBytes: number): void {
    if (this.#frames++ === FRAMES_PER_CHUNK) this.#flush();
    const header = Buffer.from(this.header.subarray(0, headerBytes));
    const [first, second] = [header[0] as number, header[1] as number];
    header[0] = this.#firstByte = (first & OPCODE) === TEXT ? (first & ~OPCODE) | BINARY : first;
    // ws refuses these by their header.
    const isInvalid = (first & CONTROL) !== 0 || (second & MASKED) === 0 || payloadBytes > this.#maxPayload;
    this.#mask = payloadBytes > FRAME_BYTES && !isInvalid ? header.subarray(-MASK_BYTES) : undefined;
    this.#laterBytes = payloadBytes;
    if (this.#mask === undefined) this.#output.push(header);
  }

  protected readPayload(bytes: Buffer, start: number, end: number): void {
    if (this.#mask === undefined) return void this.#output.push(bytes.subarray(start, end));
    for (let at = start; at < end;) {
      if (this.#partBytes === 0) this.#beginPart(this.#mask);
      const part = bytes.subarray(at, Math.min(end, at + this.#partBytes));
      this.#output.push(part);
      this.#partBytes -= part.length;
      at += part.length;
    }
  }

  #beginPart(mask: Buffer): void {
    const length = (this.#partBytes = Math.min(this.#laterBytes, FRAME_BYTES));
    this.#laterBytes -= length;
    const first = this.#laterBytes === 0 ? this.#firstByte : this.#firstByte & ~FIN;
    const size = length < LENGTH_16 ? [MASKED | length] : [MASKED | LENGTH_16, length >> 8, length & 0xff];
    this.#output.push(Buffer.from([first, ...size, ...mask]));
    this.#firstByte = (this.#firstByte & FIN) | CONTINUATION;
  }
}

/**
 * Returns the stream that the WebSocket must use instead of its TCP connection. Each ends with the other.
 * @param head the bytes that have followed the upgrade request
 * @param maxPayload that of the WebSocket
 */
export function withShortFrames(tcp: Socket, head: Buffer, maxPayload: number): Duplex {
  const stream = new Duplex({
    read: () => void tcp.resume(),
    writev(writes, done) {
      tcp.cork();
      for (const [i, { chunk }] of writes.entries()) tcp.write(chunk, i === writes.length - 1 ? done : undefined);
      tcp.uncork();
    },
    final: (done) => void tcp.end(done),
    destroy(error, done) {
      tcp.destroy();
      done(error);
    },
  });
  const divider = new Divider(maxPayload, (chunk) => {
    if (!stream.push(chunk)) tcp.pause();
  });
  divider.divide(head);
  tcp.setTimeout(0).setNoDelay();
  tcp.on('data', (bytes: Buffer) => divider.divide(bytes)).on('end', () => stream.push(null));
  tcp.on('error', () => stream.destroy()).on('close', () => stream.destroy());
  if (!tcp.readable || !tcp.writable) stream.destroy();
  return stream;
}
