/**
 * Encodes the state of a member of a sorted set, always as a whole. Each actor has a slot with the sum of its
 * additions. It may also have a BASE slot, which holds either a score that the actor has set or the removed part of its
 * sum (sorted-slots.ts). The layout in a message:
 *
 *   count       of the actors, and for each of them:
 *     actor     its number × FLAGS_LIMIT + flags
 *     dot       as the distance below `top`, the sender's version vector
 *     sum
 *     with HAS_BASE: the dot of its BASE slot, and the *base value*: the score or the removed part of the sum
 *     with HAS_SCORE: the time at which the score was set
 *
 * A bounded score has the flag DOUBLE_BASE, and begins with an infinite double.
 * A byte with the true value of that flag follows, and then the score.
 *
 * An infinite score is written as the integer ±MAX_SCORE. So that finite score is written as a double.
 */
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { actorsInOrder } from '../merge/chain.js';
import { checkNewInChain, readDot, writeActor, writeDot, BRIEF, skipsBrief } from '../merge/chain-codec.js';
import type { WireContext } from '../crdt.js';
import { hasUnresetSum } from '../merge/resettable-sums.js';
import { baseKindOf, isActorKind, NO_SLOT, type Slots, CELL } from '../memory/slots.js';
import { addedBy, isScore, MAX_SCORE, NO_SCORE, numberAt, timeAt } from './sorted-slots.js';
import type { VersionVector } from '../version-vector.js';
import { endOfChanges } from '../merge/tails.js';

/** The actor has a BASE slot. */
const HAS_BASE = 1;
/** The BASE slot holds a score that was set, rather than a removed sum. */
const HAS_SCORE = 2;
/** The sum, or the base value, is a double instead of an integer. */
const DOUBLE_SUM = 4;
const DOUBLE_BASE = 8;
/** All combinations of flags are below this value, so they can share one integer with the actor's number. */
const FLAGS_LIMIT = 16;
const BOUNDED = Number.POSITIVE_INFINITY;
/** An encoded actor has at least its number, its dot and its sum. */
const MIN_ACTOR_BYTES = 3;

/** Encodes the state that starts at the slot `head`. */
export function write(slots: Slots, head: number, w: Writer, top: VersionVector): void {
  writeActors(slots, head, NO_SLOT, w, top);
}

/** Writes BRIEF, and the active actors. A missing one then does not count as removed. */
export function writeBrief(slots: Slots, head: number, w: Writer, top: VersionVector, since: VersionVector): boolean {
  const end = endOfChanges(slots, head, since);
  if (end === NO_SLOT) return false;
  w.uint(BRIEF);
  writeActors(slots, head, end, w, top);
  return true;
}

export function isBrief(slots: Slots, head: number): boolean {
  return head !== NO_SLOT && slots.actor(head) === CELL;
}

function writeActors(slots: Slots, head: number, end: number, w: Writer, top: VersionVector): void {
  let count = 0;
  for (let slot = head; slot !== end; slot = slots.next(slot)) if (isActorKind(slots.actor(slot))) count++;
  w.uint(count);
  for (let slot = head; count > 0;) {
    const { actor, dot, value: sum, next } = slots.load(slot);
    slot = next;
    // Skip BASE slots: each is written below, together with the sum of its actor.
    if (!isActorKind(actor)) continue;
    count--;
    const base = slots.find(next, baseKindOf(actor)) || slots.find(head, baseKindOf(actor));
    const pair = base === NO_SLOT ? 0 : slots.value(base);
    const number = base === NO_SLOT ? 0 : slots.pairs.first(pair);
    const time = base === NO_SLOT ? NO_SCORE : slots.pairs.second(pair);
    // As an integer, MAX_SCORE stands for infinity.
    const isDouble = !Number.isSafeInteger(toFinite(number)) || Math.abs(number) === MAX_SCORE;
    const isBounded = time < NO_SCORE;
    const baseFlags = (base === NO_SLOT ? 0 : HAS_BASE) | (time === NO_SCORE ? 0 : HAS_SCORE);
    const formFlags = (Number.isSafeInteger(sum) ? 0 : DOUBLE_SUM) | (isDouble || isBounded ? DOUBLE_BASE : 0);
    w.uint(actor * FLAGS_LIMIT + baseFlags + formFlags);
    writeDot(w, actor, dot, top);
    writeNumber(w, sum);
    if (base === NO_SLOT) continue;
    writeDot(w, actor, slots.dot(base), top);
    if (isBounded) {
      w.float(BOUNDED);
      w.byte(isDouble ? DOUBLE_BASE : 0);
    }
    if (isDouble) w.float(number);
    else w.int(toFinite(number));
    if (time !== NO_SCORE) w.uint(Math.abs(time));
  }
}

function toFinite(n: number): number {
  return Number.isFinite(n) ? n : Math.sign(n) * MAX_SCORE;
}

function readScore(r: Reader, isDouble: boolean): number {
  const n = isDouble ? r.float() : r.int();
  if (!Number.isFinite(n)) throw new MerganserError('MALFORMED_MESSAGE', 'a score is not a finite number');
  // Adding 0 turns −0 into 0.
  return !isDouble && Math.abs(n) === MAX_SCORE ? n * Number.POSITIVE_INFINITY : n + 0;
}

/** Skips the prefix of a bounded score, if there is one. */
function skipsBounded(r: Reader, flags: number): boolean {
  if ((flags & HAS_SCORE) === 0 || (flags & DOUBLE_BASE) === 0) return false;
  const start = r.position;
  if (r.float() === BOUNDED) return true;
  r.position = start;
  return false;
}

function readTime(r: Reader, isBounded: boolean): number {
  const time = r.uint();
  if (isBounded && -time >= NO_SCORE)
    throw new MerganserError('MALFORMED_MESSAGE', `${time} is not the time of a score`);
  return isBounded ? -time : time;
}

function writeNumber(w: Writer, n: number): void {
  if (Number.isSafeInteger(n)) w.int(n);
  else w.float(n);
}

function readNumber(r: Reader, isDouble: boolean): number {
  const n = isDouble ? r.float() : r.int();
  // Written as a negated `<=`, so that NaN is rejected too.
  if (!(Math.abs(n) <= MAX_SCORE)) throw new MerganserError('MALFORMED_MESSAGE', 'a sum lies beyond ±2^53');
  // Turns −0 into 0.
  return n === 0 ? 0 : n;
}

/** Returns the first slot of the decoded state. Errors: MALFORMED_MESSAGE. */
export function read(slots: Slots, r: Reader, context: WireContext): number {
  const omitsActors = skipsBrief(r);
  let head = NO_SLOT;
  for (let left = r.count(MIN_ACTOR_BYTES); left > 0; left--) {
    const actorAndFlags = r.uint();
    const flags = actorAndFlags % FLAGS_LIMIT;
    // Translate the sender's number for the actor into the local one, and reject an actor that appears twice.
    const actor = context.actor(Math.floor(actorAndFlags / FLAGS_LIMIT));
    checkNewInChain(slots, head, actor);
    const dot = readDot(r, actor, context);
    const sum = readNumber(r, (flags & DOUBLE_SUM) !== 0);
    if ((flags & HAS_BASE) !== 0) {
      const baseDot = readDot(r, actor, context);
      if (baseDot > dot)
        throw new MerganserError('MALFORMED_MESSAGE', 'a BASE slot is later than the last dot of its actor');
      const isBounded = skipsBounded(r, flags);
      const isDouble = ((isBounded ? r.byte() : flags) & DOUBLE_BASE) !== 0;
      const baseValue = ((flags & HAS_SCORE) === 0 ? readNumber : readScore)(r, isDouble);
      const time = (flags & HAS_SCORE) === 0 ? NO_SCORE : readTime(r, isBounded);
      // A slot holds only one number, so the base value and the time go into `pairs`, and the slot gets their index.
      head = slots.push(head, baseKindOf(actor), baseDot, slots.pairs.add(baseValue, time));
    }
    head = slots.push(head, actor, dot, sum);
  }
  return omitsActors ? slots.push(head, CELL, /* dot */ 0, /* value */ 0) : head;
}

/** In the canonical form: the actor has additions that were not removed. */
const HAS_ADDITIONS = 1;
const IS_BOUNDED = 4;

/**
 * Encodes the state for digests, which compare replicas. Equal states must give equal bytes, so this form lists the
 * actors by name, in order, and omits everything that does not contribute to the score.
 */
export function canonical(slots: Slots, head: number, w: Writer): void {
  for (const actor of actorsInOrder(slots, head)) {
    const slot = slots.find(head, actor);
    const base = slots.find(head, baseKindOf(actor));
    const hasAdditions = hasUnresetSum(slots, head, slot);
    const hasScore = base !== NO_SLOT && isScore(slots, base);
    if (!hasAdditions && !hasScore) continue;
    writeActor(slots, actor, w);
    const isBounded = hasScore && timeAt(slots, base) < 0;
    w.byte((hasAdditions ? HAS_ADDITIONS : 0) | (hasScore ? HAS_SCORE : 0) | (isBounded ? IS_BOUNDED : 0));
    if (hasAdditions) {
      w.uint(slots.dot(slot));
      // Adding 0 turns −0 into 0.
      w.float(addedBy(slots, head, slot) + 0);
    }
    if (hasScore) {
      w.uint(slots.dot(base));
      w.float(toFinite(numberAt(slots, base)));
      w.uint(Math.abs(timeAt(slots, base)));
    }
  }
}
