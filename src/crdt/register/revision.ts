/**
 * Changes a stored value at the cost of the change: gives it another header, or writes parts of its string. Commands and
 * the patches of peers both make a `Revision`, which changes nothing until it is stored (memory/long-string.ts).
 *
 *   write = header, kind, length, body     for a text or bytes
 *         | header, body                   for any other value
 */
import { assert } from '../../base/assert.js';
import { ANY_BYTES, ANY_STRING, Reader, type Writer } from '../../base/bytes.js';
import { MAX_BLOCK_BYTES } from '../memory/arena-segments.js';
import { LongString, type Part } from '../memory/long-string.js';
import type { Slots } from '../memory/slots.js';
import { readHeader } from './register-codec.js';
import {
  checksumAfter,
  checksumOf,
  type Flaws,
  flawsAfter,
  flawsOf,
  MARGIN,
  NO_FLAWS,
  type Summary,
  type Window,
  WORD_BYTES,
} from './string-summary.js';

export function isStringKind(kind: number | undefined): boolean {
  return kind === ANY_STRING || kind === ANY_BYTES;
}

/** The value of a write. Valid until its register changes. */
export class StoredValue {
  readonly string: LongString;
  readonly kind: number;
  /** Positions in `string`. */
  readonly valueAt: number;
  readonly bodyAt: number;

  private constructor(string: LongString, kind: number, valueAt: number, bodyAt: number) {
    this.string = string;
    this.kind = kind;
    this.valueAt = valueAt;
    this.bodyAt = bodyAt;
  }

  /** The slot must have a value. Errors: DISK_FAILED. */
  static in(slots: Slots, slot: number): StoredValue {
    const string = slots.arena.asLongString(slots.reference(slots.value(slot)));
    const r = new Reader(string.bytes);
    readHeader(r);
    const valueAt = r.position;
    const kind = r.byte();
    if (isStringKind(kind)) r.uint();
    return new StoredValue(string, kind, valueAt, isStringKind(kind) ? r.position : valueAt);
  }

  /** For a string that no slot has in this form. The bytes are neither copied nor changed. */
  static of(body: Uint8Array): StoredValue {
    const string = LongString.of(body);
    string.lend();
    return new StoredValue(string, ANY_BYTES, 0, 0);
  }

  get header(): Uint8Array {
    return this.string.bytes.subarray(0, this.valueAt);
  }

  get body(): Uint8Array {
    return this.string.bytes.subarray(this.bodyAt);
  }

  get length(): number {
    return this.string.length - this.bodyAt;
  }

  get summary(): Summary {
    this.string.summary ??= { checksum: undefined, flaws: this.kind === ANY_STRING ? NO_FLAWS : undefined };
    return this.string.summary as Summary;
  }

  /** Covers the body and its length. */
  get checksum(): number {
    return withLength((this.summary.checksum ??= checksumOf(this.body)), this.length);
  }
}

export class Revision {
  /** Of the body. */
  readonly length: number;
  /** ANY_STRING exactly if an edited body is valid UTF-8, unless the constructor was given a kind. */
  readonly kind: number;
  readonly #base: StoredValue;
  readonly #windows: readonly Window[];
  #flaws: Flaws | undefined;

  /**
   * @param length at least that of the base, which is padded with zeros
   * @param parts in order, without overlap. They are copied
   */
  constructor(base: StoredValue, length: number, parts: readonly Part[], kind?: number) {
    assert(length >= base.length, 'an edit does not shorten its string');
    this.#base = base;
    this.length = length;
    this.#windows = windowsOf(base, length, parts);
    this.kind = kind ?? (this.isUtf8 ? ANY_STRING : ANY_BYTES);
  }

  /** The same value, for another header. */
  static keeping(base: StoredValue): Revision {
    return new Revision(base, base.length, [], base.kind);
  }

  get isUtf8(): boolean {
    return (this.#flaws ??= this.#countFlaws()).count === 0;
  }

  #countFlaws(): Flaws {
    const base = this.#base;
    const after = flawsAfter((base.summary.flaws ??= flawsOf(base.body)), this.#windows);
    if (after.isExact || after.count > 0) return after;
    return flawsOf(this.#writeBody(new Uint8Array(this.length)));
  }

  #writeBody(target: Uint8Array): Uint8Array {
    target.fill(0, this.#base.length).set(this.#base.body);
    for (const { at, bytes } of this.#windows) target.set(bytes, at);
    return target;
  }

  /** As `StoredValue.checksum`. */
  get checksum(): number {
    const { summary, body } = this.#base;
    return withLength(checksumAfter((summary.checksum ??= checksumOf(body)), this.#windows), this.length);
  }

  /** Returns the number for a slot. @param head has the header of the write, and is used up */
  store(slots: Slots, head: Writer): number {
    const { kind, length } = this;
    const [base, parts] = [this.#base, this.#windows];
    const keepsValue = parts.length === 0 && length === base.length && kind === base.kind && base.valueAt > 0;
    if (keepsValue) head.append(base.string.bytes, base.valueAt, base.bodyAt);
    else {
      head.byte(kind);
      head.uint(length);
    }
    if (head.length + length <= MAX_BLOCK_BYTES) {
      const bodyAt = head.extend(length);
      this.#writeBody(head.buffer.subarray(bodyAt, head.length));
      return slots.storeBytes(head.buffer, 0, head.length);
    }
    const { checksum, flaws } = base.summary;
    const summary: Summary = {
      checksum: checksum === undefined ? undefined : checksumAfter(checksum, parts),
      flaws: this.#flaws ?? (flaws && flawsAfter(flaws, parts)),
    };
    const string = base.string.revise({
      head: head.finish(),
      bodyAt: base.bodyAt,
      bodyLength: length,
      parts,
      keepsValue,
    });
    string.summary = summary;
    return slots.arena.keepLong(string, slots.owner);
  }
}

function withLength(checksum: number, length: number): number {
  return (checksum ^ length) >>> 0;
}

/** Parts that are close together share a window. */
function windowsOf(base: StoredValue, length: number, parts: readonly Part[]): Window[] {
  const groups: { at: number; end: number; parts: Part[] }[] = [];
  for (const part of parts) {
    const at = Math.max(0, WORD_BYTES * Math.floor((part.at - MARGIN) / WORD_BYTES));
    const end = Math.min(length, WORD_BYTES * Math.ceil((part.at + part.bytes.length + MARGIN) / WORD_BYTES));
    const last = groups.at(-1);
    if (last === undefined || at > last.end) groups.push({ at, end, parts: [part] });
    else {
      last.end = end;
      last.parts.push(part);
    }
  }
  return groups.map((group) => {
    const { at, end } = group;
    const [before, bytes] = [base.body.subarray(at, end), new Uint8Array(end - at)];
    bytes.set(before);
    for (const part of group.parts) bytes.set(part.bytes, part.at - at);
    return { at, before, bytes };
  });
}
