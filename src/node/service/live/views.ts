/** The incremental views (sorted-view.ts) of the reads that have one. Other lists are read again, and compared. */
import { decoded } from '../../../base/limited-decoding.js';
import type { Steps } from '../../../base/steps.js';
import { compareUtf8 } from '../../../base/text-order.js';
import { readCollectionOperand } from '../../../protocol/collections.js';
import { Op } from '../../../protocol/methods.js';
import type { Operation } from '../../../protocol/operands.js';
import type { AnyDocument, Entry } from '../../../store/features/collections/collection.js';
import type { Follower } from '../../../store/features/collections/followers.js';
import { checkQuery } from '../../../store/features/collections/query.js';
import { compareSortKeys, type SortKey, sortKeyOf } from '../../../store/features/collections/sort-order.js';
import type { Engine } from '../../../store/engine.js';
import type { List } from '../../../store/data-types/handles/list.js';
import { Log, type LogTail } from '../../../store/data-types/handles/log.js';
import type { MapHandle } from '../../../store/data-types/handles/map.js';
import { type Member, Presence } from '../../../store/data-types/handles/presence.js';
import type { SetHandle } from '../../../store/data-types/handles/set.js';
import type { Scored, Sorted } from '../../../store/data-types/handles/sorted.js';
import type { Target } from '../target.js';
import { ListView } from './list-view.js';
import type { RowList } from './row-list.js';
import { encodeRow, type RowSource, SortedView, type View } from './sorted-view.js';

const UNORDERED = { limit: Number.POSITIVE_INFINITY, keyOf: (): undefined => undefined, compare: (): number => 0 };

/** Errors: those of an invalid query. */
export function viewOf(store: Engine, target: Target, operation: Operation, follower?: Follower): View | undefined {
  const { code, n: limit, value: after } = operation;
  if (code === Op.store.find) return follower && queryView(store, operation, follower);
  const handle = (): unknown => target.handle(store);
  const ofElements = <Item, Key>(
    read: (name: string) => Item | undefined,
    source: Omit<RowSource<Item, Key>, 'takeChanges' | 'end'>,
  ): View => {
    const elements = store.trackElements(target.type, target.key);
    return new SortedView({
      ...source,
      takeChanges: () => elements.take()?.map((name) => [name, read(name)]),
      end: () => elements.end(),
    });
  };
  switch (code) {
    case Op.set.values:
      return ofElements((name) => ((handle() as SetHandle).has(name) ? name : undefined), {
        ...UNORDERED,
        idOf: (name) => name,
      });
    case Op.map.entries:
      return ofElements((name) => fieldOf(handle() as MapHandle, name), { ...UNORDERED, idOf: ([name]) => name });
    case Op.presence.members:
      return ofElements<Member, string>(
        (name) =>
          typeof after === 'string' && compareUtf8(name, after) <= 0
            ? undefined
            : Presence.memberOf(handle() as Presence, name),
        { limit, idOf: ({ member }) => member, keyOf: ({ member }) => member, compare: compareUtf8 },
      );
    case Op.sorted.top:
      return ofElements((name) => scoredOf(handle() as Sorted, name), {
        limit,
        idOf: ({ member }) => member,
        keyOf: (scored) => scored,
        compare: (a, b) => b.score - a.score || compareUtf8(b.member, a.member),
      });
    case Op.list.values:
      return new ListView(handle() as List, store.trackElements(target.type, target.key));
    case Op.log.last:
      return new TailView(handle() as Log, limit);
    default:
      return undefined;
  }
}

function fieldOf(map: MapHandle, name: string): [string, unknown] | undefined {
  const value = map.lazyGet(name);
  return value === undefined ? undefined : [name, value];
}

function scoredOf(sorted: Sorted, member: string): Scored | undefined {
  const score = sorted.score(member);
  return score === undefined ? undefined : { member, score };
}

function queryView(store: Engine, operation: Operation, follower: Follower): View | undefined {
  const { name, query = {} } = readCollectionOperand(operation);
  const { order, limit, after } = checkQuery(query);
  // The conditions alone do not tell whether a document belongs to a later page.
  if (after !== undefined && after !== null) return undefined;
  const orderedFields = order && [order, ...(order.further ?? [])].map(({ field }) => field.path[0]);
  return new SortedView<Entry<AnyDocument>, SortKey | undefined>({
    limit,
    takeChanges: () => store.collection(name).changesOf(follower),
    idOf: ({ id }) => id,
    keyOf({ id, doc }) {
      // Large values are still encoded.
      const fields = orderedFields
        ?.filter((field) => Object.hasOwn(doc, field))
        .map((field) => [field, decoded(doc[field])]);
      // Only pages order their ties by id.
      return order && sortKeyOf(order, after === null ? id : '', Object.fromEntries(fields ?? []) as object);
    },
    compare: (a, b) => (order === undefined ? 0 : compareSortKeys(order, a as SortKey, b as SortKey)),
    end: () => undefined,
  });
}

/** The newest entries of a log. It follows appends, and is read anew after other changes. */
class TailView implements View {
  readonly #log: Log;
  readonly #length: number;
  readonly usedBytes: number = 0;
  #tail: LogTail | undefined;

  constructor(log: Log, length: number) {
    this.#log = log;
    this.#length = length;
  }

  restart(): void {
    this.#tail = Log.tailOf(this.#log, this.#length);
  }

  end(): void {}

  // oxlint-disable-next-line require-yield
  *update(list: RowList): Steps<boolean> {
    const [old, tail] = [this.#tail, Log.tailOf(this.#log, this.#length)];
    if (old?.length !== list.length || old.entries !== tail.entries || old.edits !== tail.edits) return false;
    const added = tail.appends - old.appends;
    const dropped = old.length + added - tail.length;
    if (dropped < 0 || dropped >= old.length) return false;
    const rows = this.#log.last(added).map(encodeRow);
    for (let i = 0; i < dropped; i++) list.remove(0);
    for (const row of rows) list.insert(list.length, row);
    this.#tail = tail;
    return true;
  }
}
