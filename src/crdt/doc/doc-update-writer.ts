/**
 * Writes the binary format of a Yjs update (doc-update.ts) in short steps. doc-encoder.ts chooses what to write.
 *
 * In the terms of Yjs, a *client* is one editor, and a *struct* one operation: an *item* with content, or a placeholder
 * for discarded content. Each *unit* of an operation (a letter or value) has a *clock*, its position among all units of
 * that client.
 */
import * as encoding from 'lib0/encoding';
import * as Y from 'yjs';
import { forEachInSteps, joinInSteps, sortInSteps, type Steps } from '../../base/steps.js';
import { utf8 } from '../../base/text.js';
import { flagsOf, PARENT_IS_NAMED } from './doc-operations.js';

/** A step ends after this many writes (of an operation, a value or a range) or this many bytes. */
export const WRITES_PER_STEP = 256;
const BYTES_PER_STEP = 16_384;
/** The counterpart of PARENT_IS_NAMED: the parent of an item is given as the id of another item. */
const PARENT_IS_ITEM = 0;

export type Struct = Y.Item | Y.GC;

/** Operations of one client, from `clock` to `end` (exclusive). */
export interface Range {
  readonly clock: number;
  end: number;
}

/** A client, and the clock of its next operation. */
export type ClientEnd = readonly [client: number, clock: number];

/**
 * Caches the name of each top-level *type*, the term of Yjs for a shared text, array or map. `Y.findRootTypeKey` would
 * do a linear search for each operation.
 */
const ROOT_NAMES = new WeakMap<object, string>();

/** Like `doc.get(name)`, and remembers the name for the encoder. */
export function rootOf(doc: Y.Doc, name: string): Y.Item['parent'] {
  const root = doc.get(name);
  ROOT_NAMES.set(root, name);
  return root;
}

export function nameOfRoot(root: Y.AbstractType<unknown>): string {
  return ROOT_NAMES.get(root) ?? Y.findRootTypeKey(root);
}

/**
 * Yields the operations of a client between the clocks `from` and `end`. The yielded `clock` is where the caller must
 * begin. It lies inside the operation if `from` does, or if Yjs has merged the operation with one yielded earlier.
 */
export function* operationsOf(
  { store }: Y.Doc,
  client: number,
  from: number,
  end: number,
): Generator<{ struct: Struct; clock: number }> {
  const structs = store.clients.get(client) as Struct[];
  for (let clock = from, i = 0; clock < end; i++) {
    // The index is unknown at first, and stale after Yjs has merged or split operations. Find it by binary search.
    if (structs[i]?.id.clock !== clock) i = Y.findIndexSS(structs, clock);
    const struct = structs[i] as Struct;
    const next = struct.id.clock + struct.length;
    yield { struct, clock };
    clock = next;
  }
}

/** The consecutive operations of one client in an update. */
interface Section extends Range {
  /** Number of operations. */
  count: number;
  readonly chunks: Uint8Array[];
}

/**
 * Builds an update. Call `writeOperations` or `writeDecoded` any number of times, then `writeDeletions` once, then
 * `finish`. Each client has a section of its own, so that later calls can append to it. The layout of the result:
 *
 *   number of sections
 *   per section: number of operations, client, first clock, the operations
 *   number of clients with deletions
 *   per client: client, number of ranges, and the clock and length of each range
 */
export class UpdateWriter {
  readonly #sections = new Map<number, Section>();
  /** Where `#flush` appends the output of `#encoder`: the chunks of the current section, or of the deletions. */
  #chunks: Uint8Array[] = [];
  /** Buffers the output until `#flush`. Its `restEncoder` is the underlying byte buffer. */
  #encoder = new Y.UpdateEncoderV1();
  /** Number of writes in the current step. */
  #writes = 0;

  /** The clock at which `writeOperations` would continue for a client. */
  nextClock(client: number, starts: ReadonlyMap<number, number>): number {
    return this.#sections.get(client)?.end ?? starts.get(client) ?? 0;
  }

  /** Writes each client's operations from `nextClock` up to its clock in `ends`. */
  *writeOperations(doc: Y.Doc, ends: readonly ClientEnd[], starts: ReadonlyMap<number, number>): Steps<void> {
    for (const [client, end] of ends) {
      const start = this.nextClock(client, starts);
      if (this.#countWriteAndCheckFull()) yield* this.#pause();
      if (start >= end) continue;
      const section = this.#sections.get(client) ?? { clock: start, end: start, count: 0, chunks: [] };
      this.#sections.set(client, section);
      this.#continueIn(section.chunks);
      for (const { struct, clock } of operationsOf(doc, client, start, end)) {
        section.end = struct.id.clock + struct.length;
        section.count++;
        if (struct instanceof Y.Item) yield* this.#writeItem(struct, clock - struct.id.clock);
        else struct.write(this.#encoder, clock - struct.id.clock);
        if (this.#countWriteAndCheckFull()) yield* this.#pause();
      }
    }
  }

  /** Writes all operations of one client. Each fits into a step, because decoding has already split long ones. */
  *writeDecoded(structs: Iterable<Struct | Y.Skip>): Steps<void> {
    let section: Section | undefined;
    for (const struct of structs) {
      if (section === undefined) {
        const { client, clock } = struct.id;
        section = { clock, end: clock, count: 0, chunks: [] };
        this.#sections.set(client, section);
        this.#continueIn(section.chunks);
      }
      section.end += struct.length;
      section.count++;
      struct.write(this.#encoder, 0);
      if (this.#countWriteAndCheckFull()) yield* this.#pause();
    }
  }

  *writeDeletions(byClient: ReadonlyMap<number, readonly Range[]>): Steps<void> {
    this.#continueIn([]);
    writeNumbers(this.#encoder.restEncoder, byClient.size);
    for (const [client, ranges] of byClient) {
      writeNumbers(this.#encoder.restEncoder, client, ranges.length);
      for (const { clock, end } of ranges) {
        writeNumbers(this.#encoder.restEncoder, clock, end - clock);
        if (this.#countWriteAndCheckFull()) yield* this.#pause();
      }
    }
  }

  *finish(): Steps<Uint8Array> {
    this.#flush();
    const all = [encodeNumbers(this.#sections.size)];
    // Receivers can merge the update only if its clients are in descending order. Sort the sections, because a client
    // that appeared during a pause was added last.
    const sections = [...this.#sections];
    if (sections.length > 1) yield* sortInSteps(sections, ([a], [b]) => b - a);
    yield* forEachInSteps(sections, ([client, { clock, count, chunks }]) => {
      all.push(encodeNumbers(count, client, clock));
      for (const chunk of chunks) all.push(chunk);
    });
    // `writeDeletions` ran last, so `#chunks` holds the deletions.
    return yield* joinInSteps(all.concat(this.#chunks));
  }

  /** Directs all further output to `chunks`. */
  #continueIn(chunks: Uint8Array[]): void {
    this.#flush();
    this.#chunks = chunks;
  }

  /**
   * Writes an item without its first `skipped` units. It is safe to yield in the middle of the content, because Yjs
   * replaces the text or array of an item instead of changing it in place.
   */
  *#writeItem(item: Y.Item, skipped: number): Steps<void> {
    const { content } = item;
    // The origin is the left neighbour. For the rest of an item, that is the last skipped unit.
    const origin = skipped > 0 ? Y.createID(item.id.client, item.id.clock + skipped - 1) : item.origin;
    this.#writeItemHeader(item, origin);
    if (content instanceof Y.ContentString && item.length > BYTES_PER_STEP)
      yield* this.#writeLongText(content.str, skipped);
    else if (content instanceof Y.ContentAny) {
      const values = content.arr;
      this.#encoder.writeLen(values.length - skipped);
      for (let i = skipped; i < values.length; i++) {
        this.#encoder.writeAny(values[i]);
        if (this.#countWriteAndCheckFull()) yield* this.#pause();
      }
    } else content.write(this.#encoder, skipped);
  }

  /**
   * Writes the flags of an item and its *origins*, the neighbours between which it was inserted. An item without
   * origins names its parent instead, and the field of the parent that it sets (`parentSub`), if any.
   */
  #writeItemHeader({ rightOrigin, parent, parentSub, content }: Y.Item, origin: Y.ID | null): void {
    const encoder = this.#encoder;
    encoder.writeInfo(flagsOf(content.getRef(), origin !== null, rightOrigin !== null, parentSub !== null));
    if (origin !== null) encoder.writeLeftID(origin);
    if (rightOrigin !== null) encoder.writeRightID(rightOrigin);
    if (origin !== null || rightOrigin !== null) return;
    const type = parent as Y.AbstractType<unknown>;
    // The position before the content identifies a top-level type by name, and a nested one by the id of its item.
    const name = ROOT_NAMES.get(type);
    const start = name === undefined ? Y.createRelativePositionFromTypeIndex(type, 0, -1) : { tname: name, type: null };
    encoder.writeLen(start.type === null ? PARENT_IS_NAMED : PARENT_IS_ITEM);
    if (start.type === null) encoder.writeString(start.tname as string);
    else encoder.writeLeftID(start.type);
    if (parentSub !== null) encoder.writeString(parentSub);
  }

  /** Writes a long text over several steps. Its length in bytes precedes it, but is filled in last. */
  *#writeLongText(text: string, from: number): Steps<void> {
    const lengthAt = this.#leaveGap();
    let length = 0;
    for (let start = from; start < text.length;) {
      let end = start + BYTES_PER_STEP;
      // The two halves of a surrogate pair stay together.
      if ((text.codePointAt(end - 1) ?? 0) > 0xffff) end++;
      const bytes = utf8(text.slice(start, end));
      this.#chunks.push(bytes);
      length += bytes.length;
      start = end;
      yield;
    }
    this.#chunks[lengthAt] = encodeNumbers(length);
  }

  /** Counts one write towards the budget of the current step, and returns whether the caller must now `#pause`. */
  #countWriteAndCheckFull(): boolean {
    this.#writes++;
    return this.#writes >= WRITES_PER_STEP || encoding.length(this.#encoder.restEncoder) >= BYTES_PER_STEP;
  }

  *#pause(): Steps<void> {
    this.#flush();
    this.#writes = 0;
    yield;
  }

  /** Leaves room for numbers that are known only later. Returns the index of their chunk. */
  #leaveGap(): number {
    this.#flush();
    return this.#chunks.length++;
  }

  #flush(): void {
    if (!encoding.hasContent(this.#encoder.restEncoder)) return;
    this.#chunks.push(this.#encoder.toUint8Array());
    this.#encoder = new Y.UpdateEncoderV1();
  }
}

export function writeNumbers(encoder: encoding.Encoder, ...numbers: readonly number[]): void {
  for (const number of numbers) encoding.writeVarUint(encoder, number);
}

export function encodeNumbers(...numbers: readonly number[]): Uint8Array {
  return encoding.encode((encoder) => writeNumbers(encoder, ...numbers));
}
