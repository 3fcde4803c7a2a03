/**
 * The part of bytes.ts that a client needs, in as little code as possible. It replaces that module in the client for
 * web pages (scripts/browser.config.ts).
 *
 * Invariant: both modules write the same bytes, and read the same values.
 */
import { isBytes } from './byte-array.js';
import * as full from './bytes.js';
import { MerganserError } from './error.js';
import { strictText, utf8 } from './text.js';

// Re-exports the constants. The classes below shadow `Writer` and `Reader` of bytes.ts.
export * from './bytes.js';

/** Memory to convert a number to its bytes. */
const NUMBER_BYTES = new Uint8Array(8);
const NUMBER = new DataView(NUMBER_BYTES.buffer);

export class Writer {
  #buffer = new Uint8Array(64);
  length = 0;

  /** Appends bytes without a length prefix. All other methods write through this one. */
  rest(bytes: ArrayLike<number>): void {
    const start = this.length;
    this.length += bytes.length;
    if (this.length > this.#buffer.length) {
      const old = this.#buffer;
      this.#buffer = new Uint8Array(2 * this.length);
      this.#buffer.set(old);
    }
    this.#buffer.set(bytes, start);
  }

  byte(n: number): void {
    this.rest([n]);
  }

  /** Writes a varint: seven bits per byte, the lowest first. 128 is added to a byte if another byte follows. */
  uint(n: number): void {
    this.byte(n < 128 ? n : 128 + (n % 128));
    if (n >= 128) this.uint(Math.floor(n / 128));
  }

  /** Writes a signed varint. The first byte holds six bits, plus 64 if `n` is negative, plus 128 if more follow. */
  int(n: number): void {
    const magnitude = Math.abs(n);
    // Unlike `n < 0`, `1 / n < 0` is also true for -0.
    this.byte((magnitude % 64) + (1 / n < 0 ? 64 : 0) + (magnitude < 64 ? 0 : 128));
    if (magnitude >= 64) this.uint(Math.floor(magnitude / 64));
  }

  bytes(bytes: Uint8Array): void {
    this.uint(bytes.length);
    this.rest(bytes);
  }

  string(text: string): void {
    this.bytes(utf8(text));
  }

  /** Writes a JSON-like value: a type tag (`ANY_…`), followed by the content. */
  any(value: unknown): void {
    if (typeof value === 'string') {
      this.byte(full.ANY_STRING);
      this.string(value);
    } else if (typeof value === 'number') this.#number(value);
    else if (typeof value === 'boolean') this.byte(value ? full.ANY_TRUE : full.ANY_FALSE);
    else if (typeof value !== 'object') this.byte(full.ANY_UNDEFINED);
    else if (value === null) this.byte(full.ANY_NULL);
    else if (isBytes(value)) {
      this.byte(full.ANY_BYTES);
      this.bytes(value);
    } else if (Array.isArray(value)) {
      this.byte(full.ANY_ARRAY);
      this.uint(value.length);
      for (const item of value) this.any(item);
    } else {
      const fields = Object.entries(value);
      this.byte(full.ANY_OBJECT);
      this.uint(fields.length);
      for (const [name, item] of fields) {
        this.string(name);
        this.any(item);
      }
    }
  }

  #number(n: number): void {
    if (Number.isInteger(n) && Math.abs(n) < 2 ** 31) {
      this.byte(full.ANY_INTEGER);
      this.int(n);
    } else if (Math.fround(n) === n) {
      this.byte(full.ANY_FLOAT32);
      NUMBER.setFloat32(0, n);
      this.rest(NUMBER_BYTES.subarray(0, 4));
    } else {
      this.byte(full.ANY_FLOAT64);
      NUMBER.setFloat64(0, n);
      this.rest(NUMBER_BYTES);
    }
  }

  finish(): Uint8Array {
    return this.#buffer.slice(0, this.length);
  }
}

function throwMalformed(): never {
  throw new MerganserError('MALFORMED_MESSAGE', 'the message of the node cannot be read');
}

/** Unlike the full Reader, enforces no length limits: a page trusts its node, and no field can outgrow the message. */
export class Reader {
  readonly #source: Uint8Array;
  #position = 0;

  constructor(bytes: Uint8Array) {
    this.#source = bytes;
  }

  get done(): boolean {
    return this.#position >= this.#source.length;
  }

  #take(length: number): Uint8Array {
    const bytes = this.#source.subarray(this.#position, (this.#position += length));
    return bytes.length === length ? bytes : throwMalformed();
  }

  byte(): number {
    return this.#source[this.#position++] ?? throwMalformed();
  }

  uint(): number {
    const byte = this.byte();
    return byte < 128 ? byte : (byte % 128) + 128 * this.uint();
  }

  string(): string {
    try {
      return strictText(this.#take(this.uint()));
    } catch {
      return throwMalformed();
    }
  }

  any(): unknown {
    const kind = this.byte();
    switch (kind) {
      case full.ANY_STRING:
        return this.string();
      case full.ANY_INTEGER: {
        const byte = this.byte();
        const magnitude = (byte % 64) + (byte < 128 ? 0 : 64 * this.uint());
        return byte & 64 ? -magnitude : magnitude;
      }
      case full.ANY_FLOAT64:
        NUMBER_BYTES.set(this.#take(8));
        return NUMBER.getFloat64(0);
      case full.ANY_FLOAT32:
        NUMBER_BYTES.set(this.#take(4));
        return NUMBER.getFloat32(0);
      case full.ANY_NULL:
        return null;
      case full.ANY_TRUE:
      case full.ANY_FALSE:
        return kind === full.ANY_TRUE;
      case full.ANY_BYTES:
        return this.#take(this.uint()).slice();
      case full.ANY_ARRAY:
        return this.#items(() => this.any());
      case full.ANY_OBJECT:
        return Object.fromEntries(this.#items(() => [this.string(), this.any()] as const));
      default:
        return kind === full.ANY_UNDEFINED ? undefined : throwMalformed();
    }
  }

  #items<T>(read: () => T): T[] {
    const items: T[] = [];
    for (let left = this.uint(); left > 0; left--) items.push(read());
    return items;
  }
}
