/**
 * The methods of handles that earlier releases had for pausing within a call on one key. Each now does all its work in
 * its first step.
 */
import type { EncodedValue } from '../../../base/encoded-value.js';
import type { Batches, Steps } from '../../../base/steps.js';
import type { LazyValue } from '../../../base/value.js';
import { ContainerHandle } from './container.js';
import { List, type ListElement } from './list.js';
import type { Listing } from './listing.js';
import { Log, type LogEntry, type LogPage } from './log.js';
import { type FieldValue, MapHandle } from './map.js';
import { Presence } from './presence.js';
import { Register } from './register.js';
import { SetHandle } from './set.js';
import { Sorted } from './sorted.js';
import type { ReserveRoom, StreamEntry } from './stream-cells.js';
import { StreamGroup } from './stream-group.js';
import { Stream } from './stream.js';
import { Window } from './window.js';

type CellTest = (cell: number) => boolean;
type ValueOrSteps = LazyValue | Steps<FieldValue>;
type PageInBatches<E> = Omit<LogPage<unknown>, 'entries'> & { readonly entries: Batches<E> };

declare module './container.js' {
  interface ContainerHandle {
    /** @deprecated */ clearInSteps(): Steps<void>;
    /** @deprecated */ clearExceptInSteps(isKept: CellTest | undefined): Steps<void>;
    /** @deprecated */ sampleInSteps(n: number, mayRepeat: boolean, random: () => number): Steps<string[]>;
  }
}
declare module './register.js' {
  interface Register<T> {
    /** @deprecated */ getInSteps(): LazyValue | undefined;
    /** @deprecated */ valuesInSteps(): Batches<LazyValue>;
  }
}
declare module './set.js' {
  interface SetHandle {
    /** @deprecated */ valuesInSteps(): Batches<string>;
  }
}
declare module './map.js' {
  interface MapHandle {
    /** @deprecated */ assignInSteps(fields: Readonly<Record<string, unknown>> | EncodedValue): Steps<void>;
    /** @deprecated */ deleteInSteps(field: string): Steps<void>;
    /** @deprecated */ entriesInSteps(): Batches<[string, ValueOrSteps]>;
    /** @deprecated */ fieldsInSteps(): Batches<string>;
    /** @deprecated */ getInSteps(field: string): ValueOrSteps | undefined;
  }
}
declare module './sorted.js' {
  interface Sorted {
    /** @deprecated */ rangeByScoreInSteps(from: number, to: number, limit: number): Batches<Scored>;
    /** @deprecated */ rangeInSteps(from: number, to: number): Batches<Scored>;
    /** @deprecated */ rangesByScoreInSteps(ranges: readonly (readonly [from: number, to: number])[]): Batches<Scored>;
    /** @deprecated */ topInSteps(n: number): Batches<Scored>;
  }
}
declare module './list.js' {
  interface List<T> {
    /** @deprecated */ getInSteps(id: string): LazyValue | undefined;
    /** @deprecated */ rangeInSteps(from: number, to: number): Batches<ListElement<LazyValue>>;
    /** @deprecated */ reversedInSteps(from: number, to: number): Batches<ListElement<LazyValue>>;
    /** @deprecated */ trimInSteps(from: number, to: number): Steps<void>;
    /** @deprecated */ valuesInSteps(): Batches<LazyValue>;
  }
}
declare module './stream.js' {
  interface Stream<T> {
    /** @deprecated */ afterInSteps(id: string, n: number): Batches<StreamEntry<LazyValue>>;
    /** @deprecated */ getInSteps(id: string): LazyValue | undefined;
    /** @deprecated */ lastInSteps(n: number): Batches<StreamEntry<LazyValue>>;
    /** @deprecated */ rangeInSteps(from: number, to: number): Batches<StreamEntry<LazyValue>>;
    /** @deprecated */ removeOldestInSteps(n: number): Steps<void>;
    /** @deprecated */ trimInSteps(n: number): Steps<void>;
  }
}
declare module './stream-group.js' {
  interface StreamGroup<T> {
    /** @deprecated */ consumersInSteps(): Batches<Consumer>;
    /** @deprecated */ countPendingInSteps(): Steps<Map<string, number>>;
    /** @deprecated */ deleteConsumerInSteps(name: string): Steps<number>;
    /** @deprecated */ lateInSteps(): Steps<string[]>;
    /** @deprecated */ pendingInSteps(from?: string, to?: string): Batches<PendingEntry>;
    /** @deprecated */ settledInSteps(): Steps<string>;
    /** @deprecated */
    readInSteps(
      consumer: string,
      limit: number,
      needsAck?: boolean,
      reserve?: ReserveRoom,
      staysEncoded?: boolean,
    ): Steps<StreamEntry<LazyValue>[]>;
  }
}
declare module './presence.js' {
  interface Presence {
    /** @deprecated */ pageInSteps(after: string | undefined, limit: number): Batches<Member>;
  }
}
declare module './log.js' {
  interface Log<T> {
    /** @deprecated */ lastInSteps(n: number): Batches<LogEntry<T>>;
    /** @deprecated */ sinceInSteps(cursor?: string, maxBytes?: number): Steps<PageInBatches<LogEntry<T>>>;
  }
}
declare module './window.js' {
  interface Window {
    /** @deprecated */ daysInSteps(timeZone: string, count: number): Steps<Day[]>;
    /** @deprecated */ recentInSteps(span: number, step: number): Steps<Series>;
    /** @deprecated */ seriesInSteps(from: number, to: number, step: number): Steps<number[]>;
    /** @deprecated */ sumInSteps(from: number, to: number): Steps<number>;
    /** @deprecated */ todayInSteps(timeZone: string): Steps<number>;
  }
}

function* step<T>(work: () => T): Steps<T> {
  yield* [];
  return work();
}

function* batch<T>(items: readonly T[]): Batches<T> {
  yield items;
}

function fieldInSteps(map: MapHandle, field: string, value = map.lazyGet(field)): ValueOrSteps | undefined {
  return map.type(field) === 'set' ? step(() => map.get(field) ?? []) : value;
}

/** Defines `NAMEInSteps` for each name. */
function define<H>(
  { prototype }: { prototype: H },
  methods: Record<string, (handle: H, ...all: never[]) => unknown>,
): void {
  for (const [name, method] of Object.entries(methods)) {
    function value(this: H, ...operands: never[]): unknown {
      return method(this, ...operands);
    }
    Object.defineProperty(prototype, `${name}InSteps`, { value, writable: true, configurable: true });
  }
}

/** Wrappers that call a present method, with as many operands as they had. */
const call =
  (name: string, count: number) =>
  (handle: object, ...operands: unknown[]): unknown =>
    Reflect.apply(Reflect.get(handle, name) as () => unknown, handle, operands.slice(0, count));
const steps =
  (name: string, count: number) =>
  (handle: object, ...operands: unknown[]) =>
    step(() => call(name, count)(handle, ...operands));
const batches =
  (name: string, count: number) =>
  (handle: object, ...operands: unknown[]) =>
    batch((call(name, count)(handle, ...operands) as Listing<unknown>).toArray());

export function addMethodsInSteps(): void {
  define(ContainerHandle, {
    clear: steps('clear', 0),
    clearExcept: steps('clearExcept', 1),
    sample: steps('sample', 3),
  });
  define(Register, { get: call('lazyGet', 0), values: batches('listValues', 0) });
  define(SetHandle, { values: batches('listValues', 0) });
  define(MapHandle, {
    assign: steps('assign', 1),
    delete: steps('delete', 1),
    entries: (map) => batch([...map.listEntries()].map(([field, value]) => [field, fieldInSteps(map, field, value)])),
    fields: batches('listFields', 0),
    get: (map, field) => fieldInSteps(map, field),
  });
  define(Sorted, {
    rangeByScore: batches('listByScore', 3),
    range: batches('listRange', 2),
    rangesByScore: (sorted, ranges: [number, number][]) => batch(ranges.flatMap(([a, b]) => sorted.rangeByScore(a, b))),
    top: batches('listTop', 1),
  });
  const rangeOf = (list: List, from: number, to: number): ListElement<LazyValue>[] =>
    list.listRange(Math.max(0, from), Math.max(0, Math.min(to, list.size()))).toArray();
  define(List, {
    get: call('lazyGet', 1),
    range: batches('listRange', 2),
    reversed: (list, from, to) => batch(rangeOf(list, from, to).reverse()),
    trim: (list, from, to) =>
      step(() => {
        for (const { id } of [...rangeOf(list, 0, from), ...rangeOf(list, Math.max(from, to), Infinity)])
          list.delete(id);
      }),
    values: batches('listValues', 0),
  });
  define(Stream, {
    after: batches('listAfter', 2),
    get: call('lazyGet', 1),
    last: batches('listLast', 1),
    range: batches('listRange', 2),
    removeOldest: (stream, n: number) => step(() => stream.trim(Math.max(0, stream.size() - n))),
    trim: steps('trim', 1),
  });
  define(StreamGroup, {
    consumers: batches('listConsumers', 0),
    countPending: steps('countPending', 0),
    deleteConsumer: steps('deleteConsumer', 1),
    late: steps('late', 0),
    pending: batches('listPending', 2),
    read: steps('deliver', 5),
    settled: steps('settled', 0),
  });
  define(Presence, { page: batches('listPage', 2) });
  define(Log, {
    last: batches('listLast', 1),
    since: (log, cursor, maxBytes) =>
      step(() => {
        const page = log.lazySince(cursor, maxBytes);
        return { ...page, entries: batch(page.entries) };
      }),
  });
  define(Window, {
    days: steps('days', 2),
    recent: steps('recent', 2),
    series: steps('series', 3),
    sum: steps('sum', 2),
    today: steps('today', 1),
  });
}
