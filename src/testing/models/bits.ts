/**
 * Model of the bits of a string (register.ts): all edits that a version includes are applied to the written string, in
 * the order of their times.
 */
import { fromUtf8, utf8 } from '../../base/text.js';
import { Writer } from '../../base/bytes.js';
import { EncodedValue } from '../../base/encoded-value.js';
import type { Value } from '../../base/value.js';
import type { WrittenRange } from '../../crdt/register/register-bits.js';
import type { Random } from '../random.js';
import type { ActorOrder } from './event.js';
import { isUtf8 } from '../../base/is-utf8.js';

/** Writes the number `n` to a range within one byte. */
export interface BitsOp {
  readonly start: number;
  readonly size: number;
  readonly n: number;
}

interface TimedOp extends BitsOp {
  readonly time: number;
  readonly actor: number;
  readonly dot: number;
}

export interface EditedString {
  readonly written: Uint8Array;
  readonly ops: readonly TimedOp[];
}

/** Only the lower half of a byte is written, so that no string becomes a number. */
export function drawBits(random: Random): BitsOp {
  const size = random.pick([1, 1, 2, 3]);
  return { start: 8 * random.below(3) + random.between(4, 8 - size), size, n: random.below(2 ** size) };
}

export function isString(value: Value | undefined): value is string | Uint8Array {
  return typeof value === 'string' || value instanceof Uint8Array;
}

export function bytesOf(value: string | Uint8Array): Uint8Array {
  return typeof value === 'string' ? utf8(value) : value;
}

export function joinStrings(strings: readonly EditedString[]): EditedString {
  const written = new Uint8Array(Math.max(...strings.map((each) => each.written.length)));
  for (const each of strings) each.written.forEach((byte, i) => (written[i] = (written[i] as number) | byte));
  return { written, ops: strings.flatMap(({ ops }) => ops).filter(isFirstOfItsDot) };
}

function isFirstOfItsDot({ actor, dot }: TimedOp, i: number, all: readonly TimedOp[]): boolean {
  return all.findIndex((other) => other.actor === actor && other.dot === dot) === i;
}

export function withOp({ written, ops }: EditedString, op: TimedOp): EditedString {
  return { written, ops: [...ops, { ...op, time: Math.max(op.time, ...ops.map(({ time }) => time + 1)) }] };
}

export function valueOfString({ written, ops }: EditedString, order: ActorOrder): Value {
  const sorted = ops.toSorted((a, b) => a.time - b.time || order(a.actor, b.actor) || a.dot - b.dot);
  return asValue(sorted.reduce(apply, written));
}

function apply(before: Uint8Array, { start, size, n }: BitsOp): Uint8Array {
  const [at, shift] = [start >>> 3, 8 - (start % 8) - size];
  const bytes = new Uint8Array(Math.max(before.length, at + 1));
  bytes.set(before);
  bytes[at] = ((bytes[at] as number) & ~((2 ** size - 1) << shift)) | (n << shift);
  return bytes;
}

function asValue(bytes: Uint8Array): string | Uint8Array {
  return isUtf8(bytes) ? fromUtf8(bytes) : bytes;
}

/** The arguments with which the real register performs an operation. */
export function editOf(before: string | Uint8Array, op: BitsOp): { value: EncodedValue; ranges: WrittenRange[] } {
  const w = new Writer();
  w.any(asValue(apply(bytesOf(before), op)));
  const range = { start: op.start, size: op.size, isOptional: op.size === 1 && op.n === 1 };
  return { value: new EncodedValue(w.finish()), ranges: [range] };
}
