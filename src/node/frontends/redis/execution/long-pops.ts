/**
 * Removes many items and replies with them, in steps, as for SPOP with a large count. long-replies.ts explains how the
 * reply is kept during the pauses.
 */
import { MerganserError } from '../../../../base/error.js';
import { forEachInSteps, type Steps } from '../../../../base/steps.js';
import { MAX_VALUE_BYTES } from '../../../../base/limits.js';
import { BYTES_AT_ONCE, ITEMS_AT_ONCE, ReplyParts } from './long-replies.js';
import type { ReplyWriter } from '../resp/reply-writer.js';

/** An upper bound for the overhead of an item in a reply: its RESP header and, in a sorted set, its score. */
const ITEM_BYTES = 50;
/** Within MULTI, more replies can follow a pop. The pop leaves them this much room: three values of maximum size. */
const SPARE_BYTES: number = 3 * MAX_VALUE_BYTES;

/** Items that a command removes and replies with. */
export interface Popped<T> {
  readonly items: readonly T[];
  /** Whether the command has paused since it read the items. If so, other clients may have changed them. */
  readonly hasPaused?: boolean;
  /** Writes the header of the reply. */
  begin(this: void, count: number): void;
  write(this: void, item: T): void;
  remove(this: void, item: T): void;
  /** Whether an item is still there and has not changed. */
  isThere(this: void, item: T): boolean;
  /** The length of the item's text in the reply, in bytes. */
  sizeOf(this: void, item: T): number;
}

/**
 * Removes items and replies with them. If there are many, other clients can change some during the pauses; a changed
 * item is neither removed nor in the reply. Returns false without a reply if no item is left; the caller must then
 * examine the key again. Errors: ERR if the reply would be too large; then nothing is removed.
 */
export function* popInParts<T>(reply: ReplyWriter, popped: Popped<T>): Steps<boolean> {
  const { items, begin, write, remove, isThere, sizeOf } = popped;
  if (items.length === 0) return false;
  // Fast path: without a pause, no item can have changed.
  if (items.length <= ITEMS_AT_ONCE && popped.hasPaused !== true) {
    begin(items.length);
    items.forEach(write);
    items.forEach(remove);
    return true;
  }
  // Check the size first: an error after the first removal would lose the removed items.
  let bytes = SPARE_BYTES;
  yield* forEachInSteps(items, (item) => (bytes += sizeOf(item) + ITEM_BYTES));
  reply.checkRoom(bytes);
  const parts = new ReplyParts(reply);
  let count = 0;
  for (let from = 0; from < items.length;) {
    const to = endOfBatch(items, from, sizeOf);
    const batch = remaining(items.slice(from, to), isThere);
    // The size was checked above. Disable the writer's own check, which assumes three bytes per character and so could
    // still fail.
    parts.add(() => reply.withoutLimit(() => batch.forEach(write)));
    batch.forEach(remove);
    count += batch.length;
    from = to;
    yield;
  }
  if (count === 0) return false;
  // The header contains the number of popped items, so it can only be written now.
  const whole = new ReplyParts(reply);
  whole.add(() => begin(count));
  whole.append(parts);
  yield* whole.endInSteps();
  return true;
}

/** The exclusive end of the batch that begins at `from`. A batch ends at ITEMS_AT_ONCE items or BYTES_AT_ONCE bytes. */
function endOfBatch<T>(items: readonly T[], from: number, sizeOf: (item: T) => number): number {
  const limit = Math.min(items.length, from + ITEMS_AT_ONCE);
  let end = from;
  for (let bytes = 0; end < limit && bytes < BYTES_AT_ONCE; end++) bytes += sizeOf(items[end] as T);
  return end;
}

/**
 * The items that are still there. Returns none if another client has given the key another type, because throwing
 * TYPE_CONFLICT would lose the items popped so far.
 */
function remaining<T>(items: readonly T[], isThere: (item: T) => boolean): T[] {
  try {
    return items.filter(isThere);
  } catch (error) {
    if (error instanceof MerganserError && error.code === 'TYPE_CONFLICT') return [];
    throw error;
  }
}
