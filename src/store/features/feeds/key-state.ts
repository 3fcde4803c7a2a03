/** The whole state of a key of any type, as the readers of a prefix get it. */
import { MAX_FEED_ELEMENTS } from '../../../base/limits.js';
import { isSteps } from '../../../base/steps.js';
import type { BuiltIn } from '../../../crdt/crdt.js';
import * as windows from '../../../crdt/window/window.js';
import type { Access } from '../../writes/access.js';
import { dataTypeOf } from '../../data-types/data-type.js';
import type { Handles } from '../../data-types/handle-source.js';
import { Counter } from '../../data-types/handles/counter.js';
import { IN_UNITS, storedScale } from '../../data-types/handles/key-scale.js';

export interface KeyChange<T = unknown> {
  readonly key: string;
  /** Present if the key does not exist any more. It then has no type and no value. */
  readonly deleted?: true;
  readonly type?: string;
  /** Absent for a Yjs doc, and for a key with more than 100,000 elements or 16 MiB. */
  readonly value?: T;
}

const ALL = MAX_FEED_ELEMENTS;

const READS: { readonly [Type in BuiltIn]: (handle: Handles[Type], access: Access) => unknown } = {
  counter: ({ key }, access) => new Counter(access, key, IN_UNITS).value() / 10 ** storedScale(access, key),
  gauge: (gauge) => gauge.value(),
  register: (register) => register.get(),
  set: (set) => set.values(),
  log: (log) => log.last(ALL),
  window({ key }, access) {
    const { cells, slots } = access.replica;
    const head = cells.head(access.readableCell(windows.window.tag, key));
    const unit = 10 ** storedScale(access, key);
    const sums = [...windows.buckets(slots, head, Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY)];
    return sums.sort(([a], [b]) => a - b).map(([start, sum]) => [start, sum / unit]);
  },
  flag: (flag) => flag.enabled(),
  map: (map) => map.value(),
  sorted: (sorted) => sorted.range(0, ALL),
  bounded: (bounded) => bounded.value(),
  presence: (presence) => presence.page(undefined, ALL),
  // Building a doc can take seconds, and most of a node's memory.
  doc: () => undefined,
  unique: (unique) => unique.count(),
  quantiles: (quantiles) => quantiles.summary(),
  top: (top) => top.largest(ALL),
  peak: (peak) => peak.value(),
  list: (list) => list.values(),
  stream: (stream) => stream.last(ALL),
};

export function stateOf(access: Access, key: string): KeyChange {
  const type = access.typeOf(key);
  if (type === undefined) return { key, deleted: true };
  const dataType = dataTypeOf(type);
  const handle = dataType.open(access, key, {}) as { size?(): number };
  if ((handle.size?.() ?? 0) > MAX_FEED_ELEMENTS) return { key, type };
  let value: unknown;
  if (Object.hasOwn(READS, type)) value = READS[type as BuiltIn](handle as never, access);
  else if (dataType.format?.elements === undefined) {
    const content = dataType.format?.read(handle, access);
    if (content !== undefined && !isSteps(content)) ({ value } = content as { value: unknown });
  }
  return value === undefined ? { key, type } : { key, type, value };
}
