/**
 * Executes a request with very many or long *items* (keys, elements or fields) in parts, so that other clients are
 * served in between. Example: SADD with 1,200 elements becomes three SADD with 500, 500 and 200, and the reply is the
 * sum of their replies. Other clients may see the effects of some parts before the others.
 *
 * The `Splitting` of a command states where its items begin, how many arguments each item has, and how the replies are
 * combined. Callers test a request with `splittingIfLong`, and then run it with `executeInParts`.
 *
 * request-limits.ts limits the requests that cannot be split.
 *
 * Cost: as the whole request, and a copy of the replies.
 */
import { checkElement } from '../../../../base/element.js';
import { MAX_ELEMENT_BYTES } from '../../../../base/limits.js';
import { isSteps, type Steps } from '../../../../base/steps.js';
import type { Command, Context, Splitting } from './command.js';
import { addsItems, completeWrites } from './full-memory.js';
import { checkFreeMemory, isRefusalHarmless } from './large-reads.js';
import { ITEMS_AT_ONCE, ReplyParts } from './long-replies.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { checkPermissions } from './request-keys.js';

/** A longer request is split, and a part ends after this many bytes. Storing them takes about ten milliseconds. */
const BYTES_PER_PART = 4 << 20;
/** The estimated memory for the items of a request: a multiple of its length, and a fixed amount for each item. */
const [MEMORY_FACTOR, ITEM_BYTES] = [2, 200];
/** A byte of a name takes at most this many bytes in the store, which happens if names.ts must escape it. */
const MAX_ESCAPED_BYTES = 4;

/** The ways to combine the encoded replies of the parts into one reply. `count` is the total number of items. */
const COMBINATIONS: Readonly<
  Record<Splitting['combine'], (reply: ReplyWriter, parts: Buffer[], count: number) => Steps<void> | void>
> = {
  sum: (reply, parts) => reply.integer(parts.reduce((sum, part) => sum + numberIn(part), 0)),
  largest: (reply, parts) => reply.integer(Math.max(...parts.map(numberIn))),
  last: (reply, parts) => reply.append(parts.at(-1) as Buffer),
  list(reply, parts, count) {
    const whole = new ReplyParts(reply);
    whole.add(() => reply.array(count));
    // Omit the first line of each part, which is the header of its own array.
    for (const part of parts) whole.keep(part.subarray(part.indexOf('\n') + 1));
    return whole.endInSteps();
  },
};

/**
 * Checks the elements, members or fields of a request with several, before the first is written. Errors: KEY_TOO_LONG.
 * @param step the distance between two names in the request
 */
export function checkNames(request: Request, first: number, step = 1): void {
  // Skip the names that are short enough even if every byte is escaped.
  for (let i = first; i < request.count; i += step)
    if (request.length(i) > MAX_ELEMENT_BYTES / MAX_ESCAPED_BYTES) checkElement(request.name(i));
}

/** For commands KEY NAME … that change elements, members or fields, and reply with their number. */
export const BY_NAMES: Splitting = { firstItem: 2, combine: 'sum', check: (_, part) => checkNames(part, 2) };

/** How to split a request; undefined if it is executed as a whole. */
export function splittingIfLong({ splitting }: Command, request: Request): Splitting | undefined {
  if (splitting === undefined) return undefined;
  if (request.count <= ITEMS_AT_ONCE && request.usedBytes <= BYTES_PER_PART) return undefined;
  // If the last item is incomplete, the command receives the whole request and reports the error.
  return Number.isInteger(countItems(request, splitting)) ? splitting : undefined;
}

/**
 * Executes a long request in two passes. The first checks the permissions and arguments of all parts, so that an
 * invalid request changes nothing. After a check of the memory, the second executes the parts. Errors: those of the
 * command.
 */
export function* executeInParts(
  context: Context,
  command: Command,
  splitting: Splitting,
  request: Request,
): Steps<void> {
  const { client, store } = context;
  const first = firstItemIn(request, splitting);
  for (const part of partsOf(request, splitting)) {
    checkPermissions(client.permissions, command, part);
    splitting.check?.(context, part, first);
    yield;
  }
  const steps = executeAndCombine(context, command, splitting, request);
  const name = request.word(0);
  // Reads and removals need no memory check.
  if (!addsItems(name, command)) return yield* steps;
  checkMemoryForItems(context, name, splitting, request);
  // If memory becomes full midway, `completeWrites` lets the remaining parts use the memory reserve.
  return yield* completeWrites(store, steps);
}

/** Errors: OUT_OF_MEMORY if memory is already full, or if the items of the request would probably not fit. */
function checkMemoryForItems(context: Context, name: string, splitting: Splitting, request: Request): void {
  context.store.checkMemory();
  // PFADD needs no memory per item, because a HyperLogLog does not keep its elements.
  const bytes = name === 'pfadd' ? 0 : MEMORY_FACTOR * request.usedBytes + ITEM_BYTES * countItems(request, splitting);
  // The estimate can be far too high, so do not let it abort a transaction or script that may already have written.
  if (!isRefusalHarmless(context)) return;
  // `bytes` is both the size of the command (small commands are exempt) and the memory that it has yet to allocate.
  checkFreeMemory(context, bytes, bytes);
}

/** Executes the parts with a pause after each, and writes the combined reply. */
function* executeAndCombine(context: Context, command: Command, splitting: Splitting, request: Request): Steps<void> {
  const { reply } = context;
  const replies: Buffer[] = [];
  let keptBytes = 0;
  for (const part of partsOf(request, splitting)) {
    const partReply = yield* captureReplyOf(context, command, part, keptBytes);
    replies.push(partReply);
    keptBytes += partReply.length;
    yield;
  }
  const remainingSteps = COMBINATIONS[splitting.combine](reply, replies, countItems(request, splitting));
  if (isSteps(remainingSteps)) yield* remainingSteps;
}

/** The position of the first item, after the options of this request. */
function firstItemIn(request: Request, { firstItem, options = [] }: Splitting): number {
  let i = firstItem;
  while (options.includes(request.word(i))) i++;
  return i;
}

function countItems(request: Request, splitting: Splitting): number {
  return (request.count - firstItemIn(request, splitting)) / (splitting.itemLength ?? 1);
}

/** Yields the short requests. Each repeats the arguments before the first item, followed by its share of the items. */
function* partsOf(request: Request, splitting: Splitting): Generator<Request> {
  const first = firstItemIn(request, splitting);
  const { itemLength = 1 } = splitting;
  for (let from = first, to = first; from < request.count; from = to) {
    // A part ends after ITEMS_AT_ONCE items or BYTES_PER_PART bytes. `start` is the byte offset of an argument.
    const end = Math.min(from + ITEMS_AT_ONCE * itemLength, request.count);
    while (to < end && request.start(to) - request.start(from) < BYTES_PER_PART) to += itemLength;
    yield request.subrequest(first, from, to);
  }
}

/**
 * Executes one part. The command writes its reply to the writer that all clients share; this function cuts the reply
 * out again, and returns it.
 * @param keptBytes the size of the replies to earlier parts. It is added to `reply.keptBytes` during `command.run`, so
 *   that the writer's size limit applies to the whole reply
 */
function* captureReplyOf(context: Context, command: Command, part: Request, keptBytes: number): Steps<Buffer> {
  const { reply } = context;
  let replyStart = reply.size;
  let remainingSteps: ReturnType<Command['run']>;
  reply.keptBytes += keptBytes;
  try {
    remainingSteps = command.run(context, part);
  } finally {
    reply.keptBytes -= keptBytes;
  }
  if (isSteps(remainingSteps))
    for (const step of remainingSteps) {
      yield step;
      // Other clients have used the writer during the pause, so the reply will begin at a different offset.
      replyStart = reply.size;
    }
  return reply.cut(replyStart);
}

/** The number in an integer reply, such as `:12`. */
function numberIn(reply: Buffer): number {
  return Number(reply.toString('latin1', 1));
}
