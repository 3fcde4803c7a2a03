/**
 * Encodes the operations and deletions that wait for missing ones (doc-integration.ts, also for the terms). The Yjs
 * document lacks them, but they were acknowledged, and take effect when the missing ones arrive.
 *
 * Invariant: the update has no content that a deletion covers, even if that deletion waits too.
 */
import * as Y from 'yjs';
import { forEachInSteps, type Steps } from '../../base/steps.js';
import { disjoint, encodeOperations, type Range } from '../../crdt/doc-encoder.js';
import type { DocIntegration } from './doc-integration.js';

type Struct = Y.Item | Y.GC;

/** Nothing may be integrated until the last step. */
export function* encodeWaiting({ store }: Y.Doc, waiting: DocIntegration['waiting']): Steps<Uint8Array> {
  const deletions = new Map<number, Range[]>();
  for (const [client, ranges] of waiting.deletions) {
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
 * Lists each unit of a client from `state` on once, with placeholders for deleted content and for gaps.
 * @param structs descending
 */
function* withoutDeleted(
  structs: readonly Struct[],
  state: number,
  deleted: readonly Range[],
): Generator<Struct | Y.Skip> {
  let [next, rangeIndex] = [state, 0];
  for (const struct of structs.toReversed()) {
    const { client, clock } = struct.id;
    if (next > state && next < clock) yield new Y.Skip(Y.createID(client, next), clock - next);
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

/** Some units of an operation, which stays as it is. */
function partOf(struct: Struct, { clock, end }: Range, isDeleted: boolean): Struct {
  const id = Y.createID(struct.id.client, clock);
  const [skipped, length] = [clock - struct.id.clock, end - clock];
  if (!(struct instanceof Y.Item)) return new Y.GC(id, length);
  let content = isDeleted ? new Y.ContentDeleted(length) : struct.content;
  if (content.getLength() > length) {
    content = skipped > 0 ? content.copy().splice(skipped) : content.copy();
    if (content.getLength() > length) content.splice(length);
  }
  const origin = skipped > 0 ? Y.createID(id.client, clock - 1) : struct.origin;
  return new Y.Item(id, null, origin, null, struct.rightOrigin, struct.parent, struct.parentSub, content);
}
