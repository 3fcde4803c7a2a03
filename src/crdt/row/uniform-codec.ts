/**
 * The encoding of rows in protocol 6. It needs a *uniform* row: each operation wrote or removed all fields, under
 * consecutive dots.
 *
 *   encoded = number of the shape in this message, flagged if its bytes follow; count; for each actor: slot
 *   shape   = for each name: its length in one byte, and its UTF-8
 *   slot    = actor, flagged if it is live; dot of the last field; [time, and for each field: length, value]
 */
import { type Reader, Writer } from '../../base/bytes.js';
import { hasFlag, withFlag, withoutFlag } from '../../base/flagged-number.js';
import { FIRST_TIMESTAMP } from '../../base/hlc.js';
import type { WireContext } from '../crdt.js';
import { readDot, writeDot } from '../merge/chain-codec.js';
import type { Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { continues, type Field, newVersion, REMOVED_TIME, sortVersions, type Version, versionOf } from './fields.js';
import { areDistinct, type FieldName, nameIn } from './names.js';
import { checkValue, malformed, writeValueOf } from './row-body.js';

const MAX_FIELDS = 64;
const MAX_SHAPE_BYTES = 1024;
/** The longest time and values of one actor. */
const MAX_ENTRY_BYTES = 1000;
const TIME_BYTES = 8;

export type Shape = readonly FieldName[];

const shapeBytes = new Writer();

export function isSameShape(a: Shape, b: Shape): boolean {
  return a.length === b.length && a.every(({ text }, i) => text === (b[i] as FieldName).text);
}

/** Whether this encoding can represent fields that have at most one value each. */
export function canBeUniform(fields: readonly Field[]): boolean {
  let nameBytes = 0;
  let entryBytes = TIME_BYTES;
  for (const [i, field] of fields.entries()) {
    if (!continues(fields[0] as Field, field, i)) return false;
    const { time, start, end } = field.versions[0] as Version;
    nameBytes += 1 + field.name.bytes.length;
    if (time !== REMOVED_TIME) entryBytes += (end - start > 127 ? 2 : 1) + end - start;
  }
  return fields.length <= MAX_FIELDS && nameBytes <= MAX_SHAPE_BYTES && entryBytes <= MAX_ENTRY_BYTES;
}

/** @param sent the shapes that the message has so far */
export function writeUniform(fields: readonly Field[], w: Writer, top: VersionVector, sent: Shape[]): void {
  const shape = fields.map(({ name }) => name);
  const index = sent.findLastIndex((other) => isSameShape(shape, other));
  w.uint(withFlag(index < 0 ? sent.push(shape) : index + 1, index < 0));
  if (index < 0) {
    shapeBytes.restart();
    for (const { bytes } of shape) shapeBytes.bytes(bytes);
    w.bytes(shapeBytes.buffer.subarray(0, shapeBytes.length));
  }
  const { versions } = fields.at(-1) as Field;
  w.uint(versions.length);
  for (const { actor, dot, time } of versions) {
    w.uint(withFlag(actor, time !== REMOVED_TIME));
    writeDot(w, actor, dot, top);
    if (time === REMOVED_TIME) continue;
    w.uint(time);
    for (const field of fields) writeValueOf(versionOf(field, actor) as Version, w);
  }
}

/** The fields refer to the message. Errors: MALFORMED_MESSAGE. @param code the first number of the encoding */
export function readUniform({ actors }: Slots, r: Reader, code: number, context: WireContext): Field[] {
  const fields = readShape(r, code, context).map((name): Field => ({ name, versions: [] }));
  const count = r.count(2);
  if (count === 0) malformed('has a field without a version');
  for (let left = count; left > 0; left--) {
    const actorAndFlag = r.uint();
    const actor = context.actor(withoutFlag(actorAndFlag));
    if (versionOf(fields[0] as Field, actor) !== undefined) malformed('has an actor twice');
    const lastDot = readDot(r, actor, context);
    if (lastDot < fields.length) malformed('has more fields than dots');
    const entryAt = r.position;
    const time = hasFlag(actorAndFlag) ? r.uint() : REMOVED_TIME;
    if (hasFlag(actorAndFlag) && time < FIRST_TIMESTAMP) malformed('has no time');
    let dot = lastDot - fields.length;
    for (const { versions } of fields) {
      const start = time === REMOVED_TIME ? r.position : checkValue(r);
      versions.push(newVersion(actor, ++dot, time, r.source, start, r.position));
    }
    if (r.position - entryAt > MAX_ENTRY_BYTES) malformed('is too long');
  }
  for (const field of fields) sortVersions(field, actors);
  return fields;
}

function readShape(r: Reader, code: number, { shapes = [] }: WireContext): Shape {
  const index = withoutFlag(code) - 1;
  if (!hasFlag(code)) return shapes[index] ?? malformed('has an unknown shape');
  const shape: FieldName[] = [];
  const { source } = r;
  for (let at = r.skipBytes(MAX_SHAPE_BYTES); at < r.position;) {
    const start = at + 1;
    at = start + (source[at] as number);
    shape.push((at <= r.position ? nameIn(source, start, at) : undefined) ?? malformed('has invalid names'));
  }
  if (shape.length === 0 || shape.length > MAX_FIELDS || !areDistinct(shape)) malformed('has invalid names');
  // A spooled message is read several times.
  if (index !== shapes.length && !isSameShape(shapes[index] ?? [], shape)) malformed('has a shape out of order');
  return (shapes[index] = shape);
}
