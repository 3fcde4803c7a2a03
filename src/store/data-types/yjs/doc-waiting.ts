/**
 * Encodes the *waiting* operations and deletions of a document as a Yjs update. They wait in doc-integration.ts because
 * they refer to operations that have not arrived yet. Encoding the Yjs document alone would omit them, although they
 * were acknowledged and will take effect later.
 *
 * The terms of Yjs: a *client* is one editor, its *clock* numbers the *units* (such as characters) that it inserts, and
 * a *struct* is one operation, which covers a range of clocks.
 *
 * Invariant: the update has no content that a deletion covers, even if that deletion waits too.
 */
import * as Y from 'yjs';
import { forEachInSteps, type Steps } from '../../../base/steps.js';
import { disjoint, encodeOperations } from '../../../crdt/doc/doc-encoder.js';
import type { Range } from '../../../crdt/doc/doc-update-writer.js';
import type { DocIntegration } from './doc-integration.js';

/** An item is an insertion with its content. A "GC" stands for garbage-collected units, and has only a length. */
type Struct = Y.Item | Y.GC;

/**
 * Returns the update. While this generator is paused, the caller must not apply other updates to the document, because
 * that would change `waiting`.
 */
export function* encodeWaiting({ store }: Y.Doc, waiting: DocIntegration['waiting']): Steps<Uint8Array> {
  const deletions = new Map<number, Range[]>();
  for (const [client, ranges] of waiting.deletions) {
    // The waiting ranges descend and may overlap. Make them ascending, and merge the overlaps.
    deletions.set(client, yield* disjoint(ranges.toReversed()));
    yield;
  }
  const operations = new Map<number, Iterable<Struct | Y.Skip>>();
  yield* forEachInSteps(waiting.structs, ([client, structs]) =>
    operations.set(client, withoutDeleted(structs, Y.getState(store, client), deletions.get(client) ?? [])),
  );
  return yield* encodeOperations(operations, deletions);
}

/**
 * Yields the operations of one client in ascending order and without overlaps. Deleted content is replaced with a
 * placeholder, and a gap between two operations is filled with a `Y.Skip`.
 *
 * Example: operations cover the clocks 5–9 and 12–13, and 7–8 are deleted. The result is content for 5–6, a placeholder
 * for 7–8, content for 9, a skip for 10–11, and content for 12–13.
 * @param structs in descending order of their clocks; they may overlap
 * @param firstMissingClock the first clock that the document lacks. Earlier units are omitted
 * @param deleted ascending and disjoint
 */
function* withoutDeleted(
  structs: readonly Struct[],
  firstMissingClock: number,
  deleted: readonly Range[],
): Generator<Struct | Y.Skip> {
  // The clock of the next unit to yield.
  let nextClock = firstMissingClock;
  let rangeIndex = 0;
  for (const struct of structs.toReversed()) {
    const { client, clock } = struct.id;
    // An update can begin at any clock, so a gap before the first operation needs no filler.
    const hasYielded = nextClock > firstMissingClock;
    const followsGap = hasYielded && nextClock < clock;
    if (followsGap) yield new Y.Skip(Y.createID(client, nextClock), clock - nextClock);
    // Cut the operation at the boundaries of the deleted ranges.
    for (nextClock = Math.max(nextClock, clock); nextClock < clock + struct.length;) {
      while ((deleted[rangeIndex]?.end ?? Infinity) <= nextClock) rangeIndex++;
      const range = deleted[rangeIndex] ?? { clock: Infinity, end: Infinity };
      const isDeleted = range.clock <= nextClock;
      const end = Math.min(clock + struct.length, isDeleted ? range.end : range.clock);
      yield partOf(struct, { clock: nextClock, end }, isDeleted);
      nextClock = end;
    }
  }
}

/** Returns a new operation with the units of `struct` in the given range. Does not modify `struct`. */
function partOf(struct: Struct, { clock, end }: Range, isDeleted: boolean): Struct {
  const id = Y.createID(struct.id.client, clock);
  const [skipped, length] = [clock - struct.id.clock, end - clock];
  if (!(struct instanceof Y.Item)) return new Y.GC(id, length);
  let content = isDeleted ? new Y.ContentDeleted(length) : struct.content;
  if (content.getLength() > length) {
    // In Yjs, `splice(n)` truncates the content to its first n units, and returns the rest.
    content = skipped > 0 ? content.copy().splice(skipped) : content.copy();
    if (content.getLength() > length) content.splice(length);
  }
  // The origin is the left neighbour at the time of insertion. Within an operation, that is the preceding unit.
  const origin = skipped > 0 ? Y.createID(id.client, clock - 1) : struct.origin;
  // The two nulls are the current left and right neighbours, which an item outside a document does not have.
  return new Y.Item(id, null, origin, null, struct.rightOrigin, struct.parent, struct.parentSub, content);
}
