/**
 * Writes replies with very many items in steps, so that other clients are served in between.
 *
 * All Redis connections share one `ReplyWriter`, so an unfinished reply cannot stay in it during a pause. After each
 * step, the new bytes are cut out of the writer and kept as a *part*. After the last step, all parts are put back and
 * sent together. If they were sent earlier, a pub/sub message could reach the client in the middle of the reply.
 *
 * Example: a list of 1,200 short items is written in parts of 500, 500 and 200 items.
 *
 * Cost: a copy of the reply, unless it is short.
 */
import { isSteps, joinInSteps, type Steps, wrapEachStep } from '../../../../base/steps.js';
import { MAX_VALUE_BYTES } from '../../../../base/limits.js';
import { totalLength } from '../../../../protocol/pieces.js';
import type { ReplyWriter } from '../resp/reply-writer.js';

/** The number of items that one step writes or removes, which takes less than a millisecond. */
export const ITEMS_AT_ONCE = 500;
/** A step also ends after this many bytes, because one item, such as a stream entry, can consist of many texts. */
export const BYTES_AT_ONCE: number = 64 << 10;

/** Collects a reply, or a section of one, outside the shared writer, which other clients use during the pauses. */
export class ReplyParts {
  readonly #reply: ReplyWriter;
  readonly #parts: Buffer[] = [];
  #bytes = 0;

  constructor(reply: ReplyWriter) {
    this.#reply = reply;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Calls `write`, and moves its output from the writer to the kept parts. Errors: those of `write`, such as ERR if the
   * reply becomes too large.
   * @param otherBytes the length of the sections of the same reply that other `ReplyParts` hold
   */
  add<T>(write: () => T, otherBytes = 0): T {
    const reply = this.#reply;
    const before = reply.size;
    const keptBytes = this.#bytes + otherBytes;
    // The writer enforces the size limit of a reply, so report the bytes that are kept outside of it.
    reply.keptBytes += keptBytes;
    try {
      const result = write();
      this.keep(reply.cut(before));
      return result;
    } catch (error) {
      reply.truncate(before);
      throw error;
    } finally {
      reply.keptBytes -= keptBytes;
    }
  }

  /** Like `add`, for each step of `writing`. */
  *addInSteps(writing: Steps<void>, otherBytes = 0): Steps<void> {
    try {
      for (;;) {
        const step = this.add(() => writing.next(), otherBytes);
        if (step.done === true) return;
        yield step.value;
      }
    } finally {
      writing.return();
    }
  }

  /** Appends another section of the reply. */
  append(section: ReplyParts): void {
    for (const part of section.#parts) this.keep(part);
  }

  /** Appends bytes that are already encoded. */
  keep(part: Buffer): void {
    this.#parts.push(part);
    this.#bytes += part.length;
  }

  /** Frees the parts, because their client has gone. `bytes` keeps its value. Do not call `endInSteps` afterwards. */
  discard(): void {
    this.#parts.length = 0;
  }

  /** Puts the collected parts back into the shared writer, to be sent. Joins them in steps if they are long. */
  *endInSteps(): Steps<void> {
    if (this.#bytes <= MAX_VALUE_BYTES) return this.#reply.appendAll(this.#parts);
    const { buffer } = yield* joinInSteps(this.#parts.splice(0));
    this.#reply.adopt(Buffer.from(buffer));
  }
}

/** Runs steps that write one reply. The steps can pause anywhere within the reply. */
export function* writeInParts(reply: ReplyWriter, writing: Steps<void>): Steps<void> {
  const before = reply.size;
  const step = writing.next();
  // A reply without a pause needs no copy.
  if (step.done === true) return;
  const parts = new ReplyParts(reply);
  parts.keep(reply.cut(before));
  try {
    yield step.value;
    yield* parts.addInSteps(writing);
  } finally {
    writing.return();
  }
  yield* parts.endInSteps();
}

/** Runs each step of `writing` with the size limit for replies disabled. */
export function withoutLimit(reply: ReplyWriter, writing: Steps<void>): Steps<void> {
  return wrapEachStep(writing, (step) => reply.withoutLimit(step));
}

/**
 * Replies with a list of items.
 * @param begin writes the header of the list
 */
export function replyInParts<T>(
  reply: ReplyWriter,
  items: Iterable<T>,
  begin: () => void,
  write: (item: T) => void,
): Steps<void> {
  return writeInParts(reply, writeItems(reply, items, begin, write));
}

/**
 * Writes a list, and pauses after many items or bytes. Must run within `writeInParts`.
 * @param begin writes the header of the list
 * @param write may return the steps that write a long item
 */
export function* writeItems<T>(
  reply: ReplyWriter,
  items: Iterable<T>,
  begin: () => void,
  write: (item: T) => Steps<void> | void,
): Steps<void> {
  begin();
  let itemsInStep = 0;
  let stepStart = reply.size;
  let hasPaused = false;
  for (const item of items) {
    if (itemsInStep === ITEMS_AT_ONCE || reply.size - stepStart > BYTES_AT_ONCE) {
      yield;
      itemsInStep = 0;
      stepStart = reply.size;
      hasPaused = true;
    }
    const steps = write(item);
    itemsInStep++;
    if (steps === undefined || !isSteps(steps)) continue;
    yield* steps;
    // A long item counts as a full step, so pause before the next item.
    itemsInStep = ITEMS_AT_ONCE;
  }
  // Another long list may follow in the same reply. Its first items get a step of their own.
  if (hasPaused) yield;
}

/** Replies with one string that consists of these pieces. The caller has checked that it fits (`checkRoom`). */
export function replyPieces(reply: ReplyWriter, pieces: readonly Buffer[]): Steps<void> {
  const parts = new ReplyParts(reply);
  for (const piece of [Buffer.from(`$${totalLength(pieces)}\r\n`), ...pieces, Buffer.from('\r\n')]) parts.keep(piece);
  return parts.endInSteps();
}

/** Replies with an array of texts. */
export function replyTexts<T>(
  reply: ReplyWriter,
  items: readonly T[],
  textOf: (item: T) => string | Uint8Array | undefined,
): Steps<void> {
  return replyInParts(
    reply,
    items,
    () => reply.array(items.length),
    (item) => reply.bulk(textOf(item)),
  );
}
