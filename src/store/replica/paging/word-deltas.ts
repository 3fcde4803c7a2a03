/**
 * Delta encoding of 32-bit words. Each word belongs to a *lane*, such as the dots of cells or the second word of their
 * names, and is compared with the last word of that lane. A control byte has the two-bit codes of four words.
 * Source: group varint encoding (Dean, WSDM 2009).
 */
const SAME = 0;
const SUCCESSOR = 1;
/** One byte follows: the signed difference. */
const NEAR = 2;
/** Four bytes follow. */
const LITERAL = 3;

const LANES = 160;

export class DeltaWriter {
  readonly bytes: Uint8Array;
  length = 0;
  readonly #last = new Int32Array(LANES);
  #controlAt = 0;
  #shift = 8;

  /** @param capacity must allow for 4.25 bytes per word */
  constructor(capacity: number) {
    this.bytes = new Uint8Array(capacity);
  }

  restart(at: number): void {
    this.length = at;
    this.#shift = 8;
    this.#last.fill(0);
  }

  put(lane: number, word: number): void {
    if (this.#shift === 8) {
      this.#shift = 0;
      this.#controlAt = this.length++;
      this.bytes[this.#controlAt] = SAME;
    }
    if (word !== this.#last[lane]) this.#putChanged(lane, word);
    this.#shift += 2;
  }

  /** Like `put`, for consecutive lanes and words. Most are unchanged, and then only advance the shift. */
  putRun(firstLane: number, words: Int32Array, from: number, to: number): void {
    const last = this.#last;
    let shift = this.#shift;
    for (let at = from, lane = firstLane; at < to; at++, lane++, shift += 2) {
      if (shift === 8) {
        shift = 0;
        this.bytes[(this.#controlAt = this.length++)] = SAME;
      }
      const word = words[at] as number;
      if (word === last[lane]) continue;
      this.#shift = shift;
      this.#putChanged(lane, word);
    }
    this.#shift = shift;
  }

  #putChanged(lane: number, word: number): void {
    const { bytes } = this;
    const difference = (word - (this.#last[lane] as number)) | 0;
    this.#last[lane] = word;
    let code = SUCCESSOR;
    if (difference < -128 || difference > 127) {
      code = LITERAL;
      const at = this.length;
      bytes[at] = word;
      bytes[at + 1] = word >> 8;
      bytes[at + 2] = word >> 16;
      bytes[at + 3] = word >> 24;
      this.length = at + 4;
    } else if (difference !== 1) {
      code = NEAR;
      bytes[this.length++] = difference;
    }
    (bytes[this.#controlAt] as number) |= code << this.#shift;
  }
}

export class DeltaReader {
  #bytes: Uint8Array = new Uint8Array(0);
  #at = 0;
  readonly #last = new Int32Array(LANES);
  /** The unread codes of the control byte, below a sentinel bit. */
  #codes = 1;

  restart(bytes: Uint8Array, at: number): void {
    this.#bytes = bytes;
    this.#at = at;
    this.#codes = 1;
    this.#last.fill(0);
  }

  get(lane: number): number {
    const codes = this.#codes === 1 ? (this.#bytes[this.#at++] as number) | 0x100 : this.#codes;
    this.#codes = codes >> 2;
    if ((codes & 3) !== SAME) this.#change(lane, codes & 3);
    return this.#last[lane] as number;
  }

  /** Like `get`, for consecutive lanes and words. */
  getRun(firstLane: number, words: Int32Array, from: number, to: number): void {
    const last = this.#last;
    let codes = this.#codes;
    for (let at = from, lane = firstLane; at < to; at++, lane++, codes >>= 2) {
      if (codes === 1) codes = (this.#bytes[this.#at++] as number) | 0x100;
      if ((codes & 3) !== SAME) this.#change(lane, codes & 3);
      words[at] = last[lane] as number;
    }
    this.#codes = codes;
  }

  #change(lane: number, code: number): void {
    const bytes = this.#bytes;
    if (code === SUCCESSOR) (this.#last[lane] as number)++;
    else if (code === NEAR) (this.#last[lane] as number) += ((bytes[this.#at++] as number) << 24) >> 24;
    else {
      const at = this.#at;
      this.#last[lane] = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
      this.#at = at + 4;
    }
  }
}
