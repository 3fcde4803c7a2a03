/**
 * Encodes the state of a bounded counter (escrow.ts). Such a counter stays within its bounds because each actor
 * (writer) may change it only by its own quota of *rights*. Each actor accounts for its rights in one *row*:
 *
 *   byte     flags
 *   net      the sum of the actor's changes
 *   parts    only with HAS_PARTS: a new counter's rights are divided into 30 parts. This bit mask has the parts that
 *            the actor has taken. The flags are all in use, so the next bit is IS_DURABLE_ONLY
 *   for each side (`down` for decrements, then `up` for increments), an *account*, if its flag HAS_ACCOUNT is set:
 *     published limit   the net change in this direction that the actor has promised not to exceed
 *     requested         the total of rights that the actor wants to have received from others
 *     awaited           only with HAS_AWAITED: the part of that total for which an operation waits
 *     lost              rights that its crashed processes may have spent
 *     given             rights given to other actors: a count, followed by pairs of actor and rights
 *     taken over        only with HAS_TAKEOVERS: rights inherited from ended actors of its node, encoded like `given`
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import type { WireContext } from '../crdt.js';
import { type Account, EMPTY_ACCOUNT, type RightsByActor, type Row, type Side, SIDES } from './escrow.js';
import { ALL_PARTS, NO_PARTS } from './escrow-parts.js';

const HAS_PARTS = 1;
/** Set if the actor has only requested rights, and never used the counter. Such a row does not create the key. */
const IS_UNUSED = 2;
/** An empty account is left out. */
const HAS_ACCOUNT: Readonly<Record<Side, number>> = { down: 4, up: 8 };
const HAS_TAKEOVERS: Readonly<Record<Side, number>> = { down: 16, up: 32 };
const HAS_AWAITED: Readonly<Record<Side, number>> = { down: 64, up: 128 };

const IS_DURABLE_ONLY = ALL_PARTS + 1;

const MIN_PAIR_BYTES = 2;

/**
 * Writes pairs of actor and rights. The caller supplies this function, because a message identifies an actor by its
 * number, while a digest (a hash for comparing replicas) needs its name.
 */
type WritePairs = (rights: RightsByActor) => void;

export function writeRow(row: Row, w: Writer, writePairs: WritePairs): void {
  w.byte(flagsOf(row));
  w.int(row.net);
  if (maskOf(row) !== NO_PARTS) w.uint(maskOf(row));
  for (const side of SIDES) if (!isEmpty(row[side])) writeAccount(row[side], w, writePairs);
}

function maskOf({ parts, isDurableOnly }: Row): number {
  return isDurableOnly ? parts + IS_DURABLE_ONLY : parts;
}

function flagsOf(row: Row): number {
  let flags = 0;
  if (maskOf(row) !== NO_PARTS) flags |= HAS_PARTS;
  if (!row.isUsed) flags |= IS_UNUSED;
  for (const side of SIDES) {
    if (!isEmpty(row[side])) flags |= HAS_ACCOUNT[side];
    if (row[side].takenOver.size > 0) flags |= HAS_TAKEOVERS[side];
    if (row[side].awaited > 0) flags |= HAS_AWAITED[side];
  }
  return flags;
}

function isEmpty({ publishedLimit, requested, lost, given, takenOver }: Account): boolean {
  return publishedLimit === 0 && requested === 0 && lost === 0 && given.size === 0 && takenOver.size === 0;
}

function writeAccount(account: Account, w: Writer, writePairs: WritePairs): void {
  const { publishedLimit, requested, awaited, lost, given, takenOver } = account;
  w.int(publishedLimit);
  w.uint(requested);
  if (awaited > 0) w.uint(awaited);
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
  const mask = (flags & HAS_PARTS) === 0 ? NO_PARTS : r.uint();
  const isDurableOnly = mask >= IS_DURABLE_ONLY;
  const parts = isDurableOnly ? mask - IS_DURABLE_ONLY : mask;
  if (parts > ALL_PARTS) throw new MerganserError('MALFORMED_MESSAGE', 'a bounded counter has no such initial rights');
  const down = readAccount(r, context, flags, 'down');
  const up = readAccount(r, context, flags, 'up');
  return { net, isUsed: (flags & IS_UNUSED) === 0, parts, isDurableOnly, down, up };
}

function readAccount(r: Reader, context: WireContext, flags: number, side: Side): Account {
  if ((flags & HAS_ACCOUNT[side]) === 0) return EMPTY_ACCOUNT;
  const publishedLimit = r.int();
  const requested = r.uint();
  const awaited = (flags & HAS_AWAITED[side]) === 0 ? 0 : r.uint();
  if (awaited > requested) throw new MerganserError('MALFORMED_MESSAGE', 'a node awaits more rights than it requests');
  const lost = r.uint();
  const given = readPairs(r, context);
  const takenOver = (flags & HAS_TAKEOVERS[side]) === 0 ? EMPTY_ACCOUNT.takenOver : readPairs(r, context);
  return { publishedLimit, requested, awaited, lost, given, takenOver };
}

function readPairs(r: Reader, context: WireContext): RightsByActor {
  const rights = new Map<number, number>();
  for (let left = r.count(MIN_PAIR_BYTES); left > 0; left--) {
    // Translate the sender's actor number into the local one.
    const actor = context.actor(r.uint());
    rights.set(actor, r.uint());
  }
  return rights;
}
