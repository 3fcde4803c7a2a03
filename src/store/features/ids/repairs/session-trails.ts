/** The trails of one session (trail.ts) at all nodes that have served it, indexed by dot and by write. */
import type { Access } from '../../../writes/access.js';
import { actorNamed, type Dots, includes } from './executions.js';
import type { IdRecord, Records } from '../duplicates/records.js';
import { type StoredTrail, versionsOfSession } from '../sessions/stored-session.js';
import { type Span, spansIn } from './trail.js';
import type { Dot } from '../../../data-types/versions.js';

export type ActorSpan = Span & Dots;

export class SessionTrails {
  readonly #access: Access;
  readonly #records: Records;
  readonly #session: string;
  readonly #ofRecords = new Map<IdRecord, readonly ActorSpan[]>();
  readonly #unread: Set<IdRecord>;
  /** By actor: the spans of the records, in order. An entry is dropped when they change. */
  readonly #sorted = new Map<number, readonly ActorSpan[]>();
  readonly #actors = new Set<number>();
  /** Those in the record of the session, a list for each of its versions. */
  #latest: (readonly ActorSpan[])[] = [];
  /** Each `settled` as a span, of the records and of the session's own. */
  readonly #settledOfRecords = new Map<IdRecord, readonly ActorSpan[]>();
  #latestSettled: readonly ActorSpan[] = [];

  /** @param known its records of the kind `trail` */
  constructor(access: Access, records: Records, session: string, known: Iterable<IdRecord>) {
    this.#unread = new Set(known);
    this.#access = access;
    this.#records = records;
    this.#session = session;
  }

  /** Reads the store again. Returns the trails that may be new. */
  refresh(): (readonly ActorSpan[])[] {
    const windows = versionsOfSession(this.#access, this.#session);
    this.#latest = windows.map((window) => this.#spansOf(window));
    this.#latestSettled = windows.flatMap((window) => this.#settledOf(window));
    const added = [...this.#latest, ...this.#latestSettled.map((span) => [span])];
    for (const record of this.#unread) {
      const [stored] = this.#records.contentOf<[StoredTrail]>(record);
      const [spans, settled] = [this.#spansOf(stored), this.#settledOf(stored)];
      if (settled.length > 0) this.#settledOfRecords.set(record, settled);
      this.#ofRecords.set(record, spans);
      this.#sorted.delete(spans[0]?.actor as number);
      added.push(spans, settled);
    }
    this.#unread.clear();
    for (const [span] of added) if (span !== undefined) this.#actors.add(span.actor);
    return added;
  }

  add(record: IdRecord): void {
    this.#unread.add(record);
  }

  forget(record: IdRecord): void {
    this.#unread.delete(record);
    this.#sorted.delete(this.#ofRecords.get(record)?.[0]?.actor as number);
    this.#ofRecords.delete(record);
    this.#settledOfRecords.delete(record);
  }

  /** The first write in a record of the kind `trail`; 0 if it was not read yet. */
  firstWriteIn(record: IdRecord): number {
    return this.#ofRecords.get(record)?.[0]?.first ?? 0;
  }

  /** The writes of the session that have made a change; undefined for that of another client. */
  spanOf({ actor, dot }: Dot): ActorSpan | undefined {
    return this.#find(actor, ({ from }) => from < dot).find(({ to }) => dot <= to);
  }

  /** Whether the client has made a change before a write, or every member had it by then. */
  precedes(change: Dot, write: number): boolean {
    const settled = [this.#latestSettled, ...this.#settledOfRecords.values()].flat();
    return [this.spanOf(change), ...settled.filter((span) => includes(span, change))].some(
      (span) => span !== undefined && span.last < write,
    );
  }

  /** The executions of a write, one for each actor. */
  spansOfWrite(write: number): ActorSpan[] {
    return [...this.#actors].flatMap(
      (actor) => this.#find(actor, ({ first }) => first <= write).find(({ last }) => write <= last) ?? [],
    );
  }

  /** Of each list with spans of the actor, the last one that begins early enough. */
  #find(actor: number, isEarly: (span: Span) => boolean): ActorSpan[] {
    return this.#listsOf(actor).flatMap((spans) => spans[countWhile(spans, isEarly) - 1] ?? []);
  }

  /** The spans up to a write, at all actors but one. */
  spansUpTo(write: number, except: number): ActorSpan[] {
    return [...this.#actors]
      .flatMap((actor) => (actor === except ? [] : this.#listsOf(actor)))
      .flatMap((spans) =>
        spans.slice(
          0,
          countWhile(spans, ({ first }) => first <= write),
        ),
      );
  }

  #listsOf(actor: number): (readonly ActorSpan[])[] {
    return [...this.#latest.filter(([span]) => span?.actor === actor), this.#sortedOf(actor)];
  }

  #sortedOf(actor: number): readonly ActorSpan[] {
    const sorted =
      this.#sorted.get(actor) ??
      [...this.#ofRecords.values()]
        .filter(([span]) => span?.actor === actor)
        .flat()
        .sort((a, b) => a.from - b.from || a.to - b.to);
    this.#sorted.set(actor, sorted);
    return sorted;
  }

  #settledOf({ settled, trailOf = '' }: StoredTrail): ActorSpan[] {
    const actor = settled && actorNamed(this.#access.replica, trailOf);
    if (settled === undefined || actor === undefined) return [];
    return [{ actor, first: 0, last: settled[0], from: 0, to: settled[1], hasMissed: false }];
  }

  #spansOf({ trail, trailOf = '' }: StoredTrail): ActorSpan[] {
    const actor = trail && actorNamed(this.#access.replica, trailOf);
    return trail === undefined || actor === undefined ? [] : spansIn(trail).map((span) => ({ ...span, actor }));
  }
}

/** A binary search for the end of the items at the start of a list that pass a test. */
export function countWhile<T>(items: readonly T[], isEarly: (item: T) => boolean): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isEarly(items[middle] as T)) low = middle + 1;
    else high = middle;
  }
  return low;
}
