/**
 * Rows in messages (row.ts). A row need only list the fields that its receiver may lack, just as a frame omits cells.
 *
 *   encoded = VARIED; count, and for each actor: its number and last dot; count of fields, and of removed ones; names;
 *             body (row-body.ts)
 *   name    = its number in this message, flagged if its length and bytes follow
 *
 * A uniform row has the encoding of uniform-codec.ts, which never begins with VARIED.
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { hasFlag, withFlag, withoutFlag } from '../../base/flagged-number.js';
import type { WireContext } from '../crdt.js';
import { readDot, writeDot } from '../merge/chain-codec.js';
import { NO_SLOT, type Slots } from '../memory/slots.js';
import type { VersionVector } from '../version-vector.js';
import { areDistinct, type FieldName, MAX_NAME_BYTES, type MessageNames, nameIn } from './names.js';
import { checkBody, type EncodedRow, encodeRuns, malformed, runsIn, withoutValues } from './row-body.js';
import { isUniform, loadRow, MAX_MERGED_FIELDS, storeRow } from './stored-row.js';
import { readUniform, type Shape, writeUniform } from './uniform-codec.js';

/** These replace the tag of maps in messages. An older release refuses them as unknown types, and not as damage. */
export const UNIFORM_ROW_TAG = 21;
export const ROW_TAG = 22;
const VARIED = 1;

/** Writes the rows of one message. */
export class RowEncoder {
  readonly #numbers = new Map<string, number>();
  readonly #shapes: Shape[] = [];

  /** @param applied writes that the receiver has merged already. A field without any other is omitted */
  write(slots: Slots, head: number, w: Writer, top: VersionVector, applied: VersionVector | undefined): void {
    const whole = loadRow(slots, head);
    if (isUniform(slots, head)) return writeUniform(whole, w, top, this.#shapes);
    const { actors, bytes, dots, end, liveCount, names, start } =
      applied === undefined ? whole : partBeyond(whole, applied);
    w.uint(VARIED);
    w.uint(actors.length);
    actors.forEach((actor, i) => {
      w.uint(actor);
      writeDot(w, actor, dots[i] as number, top);
    });
    w.uint(names.length);
    w.uint(names.length - liveCount);
    const numbers = this.#numbers;
    for (const name of names) {
      const known = numbers.get(name.text);
      w.uint(withFlag(known ?? numbers.size, known === undefined));
      if (known !== undefined) continue;
      numbers.set(name.text, numbers.size);
      w.bytes(name.bytes);
    }
    w.append(bytes, start, end);
  }
}

function partBeyond(row: EncodedRow, applied: VersionVector): EncodedRow {
  const runs = runsIn(row, applied);
  const width = runs.reduce((sum, { count }) => sum + count, 0);
  // A transfer may have to replace a row that it has sent before, although the receiver lacks nothing by now.
  return width === 0 || width === row.names.length ? row : encodeRuns(runs);
}

/** Errors: MALFORMED_MESSAGE. */
export function readRow(slots: Slots, r: Reader, context: WireContext): number {
  const code = r.uint();
  if (code === 0) return NO_SLOT;
  const row = code === VARIED ? readVaried(r, context) : readUniform(slots, r, code, context);
  const { known } = context;
  const isKnown = known !== undefined && row.actors.every((actor, i) => (row.dots[i] as number) <= known.get(actor));
  return storeRow(slots, NO_SLOT, isKnown ? withoutValues(row) : row, /* hasUniformForm */ code !== VARIED);
}

function readVaried(r: Reader, context: WireContext): EncodedRow {
  const actors: number[] = [];
  const dots: number[] = [];
  for (let left = r.count(2); left > 0; left--) {
    const actor = context.actor(r.uint());
    if (actors.includes(actor)) malformed('has an actor twice');
    actors.push(actor);
    dots.push(readDot(r, actor, context));
  }
  const width = r.count(1);
  const liveCount = width - r.uint();
  if (width === 0 || width >= MAX_MERGED_FIELDS || liveCount < 0) malformed('has a wrong number of fields');
  const names = readNames(r, width, context);
  const row = { names, liveCount, actors, dots, bytes: r.source, start: r.position, end: 0 };
  checkBody(row, r);
  row.end = r.position;
  return row;
}

function readNames(r: Reader, count: number, context: WireContext): FieldName[] {
  const known: MessageNames = context.names ?? [];
  const names: FieldName[] = [];
  for (let i = 0; i < count; i++) {
    const code = r.uint();
    const number = withoutFlag(code);
    if (hasFlag(code)) {
      const name = nameIn(r.source, r.skipBytes(MAX_NAME_BYTES), r.position) ?? malformed('has invalid names');
      // A spooled message is read several times.
      if (number === known.length) known.push(name);
      else if (known.at(number)?.text !== name.text) malformed('has a name out of order');
    }
    names.push(known.at(number) ?? malformed('has an unknown name'));
  }
  return areDistinct(names) ? names : malformed('has invalid names');
}
