/**
 * Follows the frames in the bytes that a WebSocket receives (RFC 6455, section 5.2). It validates nothing: ws reads the
 * same bytes, and ends the connection at a fault.
 *
 * Cost: a few bytes are read for each frame. Payloads are skipped.
 */

export const FIN = 0x80;
export const OPCODE = 0x0f;
/** This bit of the opcode marks ping, pong and close, which can stand between the frames of a message. */
export const CONTROL = 0x08;
export const MASKED = 0x80;
export const MASK_BYTES = 4;
/** These values of the 7-bit length announce one of 16 and of 64 bits. */
export const LENGTH_16 = 126;
const LENGTH_64 = 127;
const MAX_HEADER_BYTES = 2 + 8 + MASK_BYTES;

export abstract class FrameReader {
  /** The header of the current frame, and how much of it has arrived. */
  protected readonly header: Buffer = Buffer.alloc(MAX_HEADER_BYTES);
  #headerBytes = 0;
  /** How much of the current frame's payload has not arrived yet. */
  #missingBytes = 0;

  /** Called with each complete header. */
  protected abstract beginFrame(headerBytes: number, payloadBytes: number): void;

  /** Called with each part of a payload, which is empty for an empty frame. @param isLast whether it ends its frame */
  protected abstract readPayload(bytes: Buffer, start: number, end: number, isLast: boolean): void;

  read(bytes: Buffer): void {
    for (let at = 0; at < bytes.length;) {
      if (this.#missingBytes === 0) {
        this.header[this.#headerBytes++] = bytes[at++] as number;
        if (this.#headerBytes < 2 || this.#headerBytes < this.#lengthOfHeader()) continue;
        this.#missingBytes = this.#lengthOfPayload();
        this.beginFrame(this.#headerBytes, this.#missingBytes);
        this.#headerBytes = 0;
        if (this.#missingBytes > 0) continue;
      }
      const length = Math.min(this.#missingBytes, bytes.length - at);
      this.#missingBytes -= length;
      this.readPayload(bytes, at, at + length, this.#missingBytes === 0);
      at += length;
    }
  }

  #lengthOfHeader(): number {
    const second = this.header[1] as number;
    const length = second & ~MASKED;
    return 2 + (length === LENGTH_64 ? 8 : length === LENGTH_16 ? 2 : 0) + (second & MASKED ? MASK_BYTES : 0);
  }

  #lengthOfPayload(): number {
    const { header } = this;
    const length = (header[1] as number) & ~MASKED;
    if (length === LENGTH_64) return Number(header.readBigUInt64BE(2));
    return length === LENGTH_16 ? header.readUInt16BE(2) : length;
  }
}
