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
import { forEachInSteps, type Steps } from '../../base/steps.js';
import { disjoint, encodeOperations, type Range } from '../../crdt/doc-encoder.js';
import type { DocIntegration } from './doc-integration.js';

type Struct = Y.Item | Y.GC;

/** Returns the update. The caller must integrate nothing until the last step, because that would change `waiting`. */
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
 * @param structs in descending order of their clocks; they may overlap
 * @param state the first clock that the document lacks. Earlier units are omitted
 * @param deleted ascending and disjoint
 */
function* withoutDeleted(
  structs: readonly Struct[],
  state: number,
  deleted: readonly Range[],
): Generator<Struct | Y.Skip> {
  // The clock of the next unit to yield.
  let next = state;
  let rangeIndex = 0;
  for (const struct of structs.toReversed()) {
    const { client, clock } = struct.id;
    const followsGap = next > state && next < clock;
    if (followsGap) yield new Y.Skip(Y.createID(client, next), clock - next);
    // Cut the operation at the boundaries of the deleted ranges.
    for (next = Math.max(next, clock); next < clock + struct.length;) {
      while ((deleted[rangeIndex]?.end ?? Infinity) <= next) rangeIndex++;
      const range = deleted[rangeIndex] ?? { clock: Infinity, end: Infinity };
      const isDeleted = range.clock <= next;
      const end = Math.min(clock + struct.length, isDeleted ? range.end : range.clock);
      yield partOf(struct, { clock: next, end }, isDeleted);
      next = end;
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
  return new Y.Item(id, null, origin, null, struct.rightOrigin, struct.parent, struct.parentSub, content);
}
