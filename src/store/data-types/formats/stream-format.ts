/** Exports and imports streams, with their consumer groups. formats.ts explains the members of a format. */
import { isPlainObject, wrongArgument } from '../../../base/argument.js';
import { checkKnown } from '../../../base/known-options.js';
import { type Batches, convertBatches } from '../../../base/steps.js';
import { toStorable } from '../../../base/value.js';
import { FIRST_ID, sortKeyOf } from '../../../crdt/containers/stream-id.js';
import type { Stream } from '../handles/stream.js';
import { checkId, StreamCells } from '../handles/stream-cells.js';
import type { Progress } from '../handles/group-progress.js';
import type { PendingEntry } from '../handles/stream-group.js';
import { ascendingIds } from './element-checks.js';
import { LIST } from './formats.js';
import { fromJson, toLazyJson } from '../../../base/json/json-value.js';
import { type KeyFormat, listOf } from './key-format.js';
import type { Trace } from '../../writes/elements/stream-entries.js';

/**
 * A list with these kinds of elements:
 *
 *   [id, value]                  an entry
 *   { last, deleted, removed }   the history: the largest identifier ever used, the largest one that was deleted, and
 *                                the number of removed entries
 *   { group, after, read }       a consumer group, which has delivered all entries up to the identifier `after`; `read`
 *                                is their number, which Redis clients show
 *   { group, consumer, … }       a consumer of the group, with the times `seenAt` and `activeAt` if they are known
 *   { group, id, consumer, … }   a pending entry of the group
 */
export const streamFormat: KeyFormat<Stream> = {
  elements: { ...LIST, newCheck: ({ key }) => ascendingIds(key) },
  read: (stream) => ({ value: streamElements(stream) }),
  write(stream, { value }, access) {
    const entries = new ImportedEntries(access, stream.key);
    for (const element of listOf(value)) {
      if (Array.isArray(element)) entries.insert(element[0] as string, fromJson(element[1]));
      else writeStreamMetadata(stream, element);
    }
  },
};

function* streamElements(stream: Stream): Batches<unknown> {
  yield* convertBatches(stream.listRange(0, stream.size()).batches(), ({ id, value }) => [id, toLazyJson(value)]);
  yield* streamMetadata(stream);
}

/** The elements that are not entries. */
export function* streamMetadata(stream: Stream): Batches<unknown> {
  const { last, deleted, removed } = stream.history();
  const isImplied = removed === 0 && deleted === FIRST_ID && last === (stream.last(1)[0]?.id ?? FIRST_ID);
  // Omit the history if the entries imply it. But an empty stream needs it, because an import without any element would
  // not create the stream.
  if (!isImplied || stream.size() + stream.groups().length === 0) yield [{ last, deleted, removed }];
  for (const name of stream.groups()) {
    const group = stream.group(name);
    // The largest identifier up to which the group has delivered all entries.
    const after = group.settled();
    const progress = group.progress() as Progress;
    // If the group has delivered nothing yet, keep the count that it was created with. Otherwise count the entries up
    // to and including `after`, plus the removed ones.
    const read = progress.last === progress.start ? progress.read : removed + stream.rankOf(after, /* orEqual */ true);
    yield [{ group: name, after, ...(read !== undefined && { read }) }];
    yield* convertBatches(group.listConsumers().batches(), ({ name: consumer, seenAt, activeAt }) => ({
      group: name,
      consumer,
      seenAt,
      ...(activeAt !== undefined && { activeAt }),
    }));
    yield* convertBatches(group.listPending().batches(), (pending) => ({ group: name, ...pending }));
  }
}

/** Writes entries directly, because `Stream.add` refuses them during an import. `ascendingIds` checks their order. */
class ImportedEntries extends StreamCells {
  insert(id: string, value: unknown): void {
    this.writeValue(sortKeyOf(checkId(id)), toStorable(value));
  }
}

const STREAM_FIELDS = Object.fromEntries(
  'last deleted removed group after read consumer seenAt activeAt id deliveredAt deliveries'
    .split(' ')
    .map((name) => [name, true]),
);

/** Imports an element that is not an entry. Its fields show which kind it is: see the table at `streamFormat`. */
export function writeStreamMetadata(stream: Stream, element: unknown): void {
  if (!isPlainObject(element)) throw wrongArgument('an element of a stream must be a pair or an object', element);
  const { group: name, after, ...rest } = checkKnown(element, STREAM_FIELDS, 'field');
  if (name === undefined) {
    const { last, deleted, removed } = rest as unknown as Trace;
    return stream.setHistory(last, deleted, removed);
  }
  const group = stream.group(name as string);
  if (after !== undefined) group.startAfter(after as string, rest.read as number | undefined);
  else if ('id' in rest) {
    const { id, consumer, deliveredAt, deliveries } = rest as unknown as PendingEntry;
    group.assign(id, consumer, deliveredAt, deliveries);
  } else if (rest.seenAt === undefined) group.noteConsumer(rest.consumer as string);
  else group.setConsumer(rest.consumer as string, rest.seenAt as number, rest.activeAt as number | undefined);
}
