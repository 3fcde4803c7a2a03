/**
 * Encodes a row: the record in which one actor accounts for its rights in a bounded counter (escrow.ts).
 *
 *   byte     flags
 *   net      the sum of the actor's changes
 *   parts    only with HAS_PARTS: a bit mask of the parts of the initial rights that the actor has taken
 *   for each side (`down` for decrements, then `up` for increments), if its flag HAS_ACCOUNT is set:
 *     published limit, requested, lost
 *     given        a count, followed by pairs of actor and rights
 *     taken over   the same, with HAS_TAKEOVERS
 */
import type { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import type { WireContext } from './crdt.js';
import { type Account, EMPTY_ACCOUNT, type RightsByActor, type Row, type Side, SIDES } from './escrow.js';
import { ALL_PARTS, NO_PARTS } from './escrow-parts.js';

const HAS_PARTS = 1;
/** Set if `Row.isUsed` is false, as in a row that only requests rights. */
const IS_UNUSED = 2;
/** An empty account is left out. */
const HAS_ACCOUNT: Readonly<Record<Side, number>> = { down: 4, up: 8 };
const HAS_TAKEOVERS: Readonly<Record<Side, number>> = { down: 16, up: 32 };

const MIN_PAIR_BYTES = 2;

/** Writes pairs of actor and rights. Messages identify an actor by its number, and digests by its name. */
type WritePairs = (rights: RightsByActor) => void;

export function writeRow(row: Row, w: Writer, writePairs: WritePairs): void {
  w.byte(flagsOf(row));
  w.int(row.net);
  if (row.parts !== NO_PARTS) w.uint(row.parts);
  for (const side of SIDES) if (!isEmpty(row[side])) writeAccount(row[side], w, writePairs);
}

function flagsOf(row: Row): number {
  let flags = 0;
  if (row.parts !== NO_PARTS) flags |= HAS_PARTS;
  if (!row.isUsed) flags |= IS_UNUSED;
  for (const side of SIDES) {
    if (!isEmpty(row[side])) flags |= HAS_ACCOUNT[side];
    if (row[side].takenOver.size > 0) flags |= HAS_TAKEOVERS[side];
  }
  return flags;
}

function isEmpty({ publishedLimit, requested, lost, given, takenOver }: Account): boolean {
  return publishedLimit === 0 && requested === 0 && lost === 0 && given.size === 0 && takenOver.size === 0;
}

function writeAccount(account: Account, w: Writer, writePairs: WritePairs): void {
  const { publishedLimit, requested, lost, given, takenOver } = account;
  w.int(publishedLimit);
  w.uint(requested);
  w.uint(lost);
  w.uint(given.size);
  writePairs(given);
  if (takenOver.size === 0) return;
  w.uint(takenOver.size);
  writePairs(takenOver);
}

/** Errors: MALFORMED_MESSAGE. */
export function readRow(r: Reader, context: WireContext): Row {
  const flags = r.byte();
  const net = r.int();
  const parts = (flags & HAS_PARTS) === 0 ? NO_PARTS : r.uint();
  if (parts > ALL_PARTS) throw new MerganserError('MALFORMED_MESSAGE', 'a bounded counter has no such initial rights');
  const down = readAccount(r, context, flags, 'down');
  const up = readAccount(r, context, flags, 'up');
  return { net, isUsed: (flags & IS_UNUSED) === 0, parts, down, up };
}

function readAccount(r: Reader, context: WireContext, flags: number, side: Side): Account {
  if ((flags & HAS_ACCOUNT[side]) === 0) return EMPTY_ACCOUNT;
  const publishedLimit = r.int();
  const requested = r.uint();
  const lost = r.uint();
  const given = readPairs(r, context);
  const takenOver = (flags & HAS_TAKEOVERS[side]) === 0 ? EMPTY_ACCOUNT.takenOver : readPairs(r, context);
  return { publishedLimit, requested, lost, given, takenOver };
}

function readPairs(r: Reader, context: WireContext): RightsByActor {
  const rights = new Map<number, number>();
  for (let left = r.count(MIN_PAIR_BYTES); left > 0; left--) rights.set(context.actor(r.uint()), r.uint());
  return rights;
}
