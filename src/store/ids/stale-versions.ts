/**
 * Finds and removes the versions that supersession.ts calls stale. It indexes the evidence in the records by place, and
 * judges a place when its evidence changes, and then again until no concurrent removal can arrive any more.
 *
 * Every node judges, but the node of a version, or its heir, removes it: a removal takes a new dot in the cell, which
 * would make a version of the remover outlive a concurrent deletion. A record stays while a stale version needs it.
 */
import { STALE_VERSIONS } from '../../base/protocol-version.js';
import { expiry } from '../../crdt/scalars/expiry.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Access } from '../access.js';
import {
  actorNamed,
  Execution,
  idOfPlace,
  includes,
  nameOfActor,
  placesIn,
  type StoredExecution,
  type StoredPlaces,
} from './executions.js';
import type { IdRecord, Records } from './records.js';
import { SessionTrails } from './session-trails.js';
import { judge, type Overwrite, type Twins } from './supersession.js';
import { type CellVersions, type Change, hasExpired, type Place, removeVersion, versionsAt } from './versions.js';

const CELLS_PER_STEP = 1000;

type StoredTwin = readonly [actor: string, to: number, execution: StoredExecution];
export type StoredOverwrite = readonly [
  write: number,
  isRepetition: boolean,
  places: StoredPlaces,
  to: number,
  execution: StoredExecution,
];

interface Entry {
  readonly id: string;
  readonly place: Place;
  /** The last of each session at each actor, which covers the earlier ones. */
  readonly overwrites: Map<string, Overwrite & { readonly record: IdRecord }>;
  readonly twins: Map<IdRecord, Twins>;
  hasStale: boolean;
}

interface MovedSession {
  readonly trails: SessionTrails;
  readonly records: Set<IdRecord>;
  /** By the actor of the overwrites: the number of the last, and up to which dot of other actors they were judged. */
  readonly judged: Map<number, { lastWrite: number; readonly dots: Map<number, number> }>;
}

function writerOf({ actor, subject }: IdRecord): string {
  return `${actor} ${subject}`;
}

export class StaleVersions {
  readonly #access: Access;
  readonly #records: Records;
  readonly #entries = new Map<string, Entry>();
  readonly #entriesOf = new Map<IdRecord, Entry[]>();
  /** The sessions with overwrites. */
  readonly #sessions = new Map<string, MovedSession>();
  /** By session. */
  readonly #trailRecords = new Map<string, Set<IdRecord>>();
  readonly #changedSessions = new Set<string>();
  /** The places to judge at once, and those that take turns. */
  readonly #suspects = new Set<Entry>();
  readonly #open = new Set<Entry>();
  /** Twins that have lost a version in this step. Their other places may have waited for that. */
  readonly #weakened = new Set<IdRecord>();

  constructor(access: Access, records: Records) {
    this.#access = access;
    this.#records = records;
  }

  get hasSuspects(): boolean {
    return this.#suspects.size > 0;
  }

  /** Whether this replica may show a version that some node will remove. */
  get areAnyDue(): boolean {
    for (const { hasStale } of this.#open) if (hasStale) return true;
    return this.#suspects.size + this.#changedSessions.size > 0;
  }

  isNeeded(record: IdRecord): boolean {
    const { queue, subject } = record;
    if (queue.kind === 'trail')
      return (this.#sessions.get(subject)?.trails.firstWriteIn(record) ?? Infinity) <= this.lastOverwriteOf(subject);
    return this.#entriesOf.get(record)?.some((entry) => entry.hasStale || this.#suspects.has(entry)) === true;
  }

  /** The number of a session's last write with a record of overwrites; 0 if there is none. */
  lastOverwriteOf(session: string): number {
    let last = 0;
    for (const { lastWrite } of this.#sessions.get(session)?.judged.values() ?? []) last = Math.max(last, lastWrite);
    return last;
  }

  get hasSessions(): boolean {
    return this.#sessions.size > 0;
  }

  /** Call it when the trail of a session may have changed. */
  noteSession(session: string): void {
    if (this.#sessions.has(session)) this.#changedSessions.add(session);
  }

  noteRecord(record: IdRecord, content: readonly unknown[]): void {
    const { kind } = record.queue;
    if (kind === 'trail') this.#noteTrail(record);
    else if (kind === 'overwrites') this.#noteOverwrites(record, content[0] as StoredOverwrite[]);
    else if (kind === 'twins') this.#noteTwins(record, this.#twinsIn(content[0] as StoredTwin[]));
  }

  /** Call it for a receipt with rivals. They count as evidence at once, or one of two opposite orders could be missed. */
  noteRivals(receipt: IdRecord): void {
    this.forget(receipt);
    this.#noteTwins(receipt, this.#twinsOf(receipt));
  }

  /** Call it before the receipt of a duplicate is removed. */
  keepTwins(receipt: IdRecord): void {
    const { gate, replica } = this.#access;
    const twins = this.#twinsOf(receipt);
    const hasVersion = (twin: Execution): boolean =>
      twin.places.some((place) =>
        versionsAt(replica, place, /* isDeep */ false).some(({ changes }) =>
          changes.some((change) => change.isLive && includes(twin, change)),
        ),
      );
    if (twins.length < 2 || !gate.allows(STALE_VERSIONS) || !twins.some(hasVersion)) return;
    const stored = twins.map((twin): StoredTwin => [nameOfActor(replica, twin.actor), twin.to, twin.stored]);
    this.#records.write('twins', '', stored);
  }

  forget(record: IdRecord): void {
    if (record.queue.kind === 'trail' || record.queue.kind === 'overwrites') this.#forgetOfSession(record);
    if (this.#entriesOf.size === 0) return;
    for (const entry of this.#entriesOf.get(record) ?? []) {
      if (entry.overwrites.get(writerOf(record))?.record === record) entry.overwrites.delete(writerOf(record));
      entry.twins.delete(record);
      if (entry.overwrites.size + entry.twins.size > 0 || this.#entries.get(entry.id) !== entry) continue;
      this.#entries.delete(entry.id);
      this.#suspects.delete(entry);
      this.#open.delete(entry);
    }
    this.#entriesOf.delete(record);
  }

  #forgetOfSession(record: IdRecord): void {
    const { subject } = record;
    const [session, trails] = [this.#sessions.get(subject), this.#trailRecords.get(subject)];
    if (trails?.delete(record) === true && trails.size === 0) this.#trailRecords.delete(subject);
    session?.trails.forget(record);
    if (session?.records.delete(record) !== true || session.records.size > 0) return;
    this.#sessions.delete(subject);
    this.#changedSessions.delete(subject);
  }

  #noteTrail(record: IdRecord): void {
    const { subject } = record;
    this.#trailRecords.set(subject, (this.#trailRecords.get(subject) ?? new Set<IdRecord>()).add(record));
    this.#sessions.get(subject)?.trails.add(record);
    this.noteSession(subject);
  }

  /** The keys that a record of the kind `twins` or `overwrites` concerns. */
  keysOf(record: IdRecord): string[] {
    return this.#entriesOf.get(record)?.map(({ place }) => place[0] as string) ?? [];
  }

  #twinsOf(receipt: IdRecord): Execution[] {
    return this.#records.rivalsOf(receipt).flatMap((rival) => {
      const stored = this.#records.executionOf(rival);
      return stored === undefined ? [] : new Execution(this.#access.replica, rival.actor, rival.dot, stored);
    });
  }

  #twinsIn(stored: readonly StoredTwin[]): Execution[] {
    const { replica } = this.#access;
    return stored.flatMap(([name, to, execution]) => {
      const actor = actorNamed(replica, name);
      return actor === undefined ? [] : new Execution(replica, actor, to, execution);
    });
  }

  #noteTwins(record: IdRecord, twins: Twins): void {
    if (twins.length < 2) return;
    for (const place of twins.flatMap(({ places }) => places)) this.#entryFor(record, place).twins.set(record, twins);
  }

  #noteOverwrites(record: IdRecord, list: readonly StoredOverwrite[]): void {
    const { actor, subject } = record;
    const session = this.#sessions.get(subject) ?? {
      trails: new SessionTrails(this.#access, this.#records, subject, this.#trailRecords.get(subject) ?? []),
      records: new Set<IdRecord>(),
      judged: new Map(),
    };
    const judged = session.judged.get(actor) ?? { lastWrite: 0, dots: new Map() };
    this.#sessions.set(subject, session);
    this.#changedSessions.add(subject);
    session.records.add(record);
    session.judged.set(actor, judged);
    for (const [write, isRepetition, places, to, stored] of list) {
      const execution = new Execution(this.#access.replica, actor, to, stored);
      judged.lastWrite = Math.max(judged.lastWrite, write);
      for (const place of placesIn(places)) {
        const { overwrites } = this.#entryFor(record, place);
        if (write > (overwrites.get(writerOf(record))?.write ?? 0))
          overwrites.set(writerOf(record), { execution, trails: session.trails, write, isRepetition, record });
      }
    }
  }

  #entryFor(record: IdRecord, place: Place): Entry {
    const id = idOfPlace(place);
    const entry = this.#entries.get(id) ?? { id, place, overwrites: new Map(), twins: new Map(), hasStale: false };
    this.#entries.set(id, entry);
    this.#suspects.add(entry);
    if (!this.#entriesOf.has(record)) this.#entriesOf.set(record, []);
    this.#entriesOf.get(record)?.push(entry);
    return entry;
  }

  /** Returns whether another call should follow at once. @param isSweep whether the open places get a turn too */
  run(isSweep: boolean): boolean {
    if (this.#suspects.size + this.#changedSessions.size + (isSweep ? this.#open.size : 0) === 0) return false;
    for (const session of this.#changedSessions) this.#readTrails(session);
    this.#changedSessions.clear();
    const stable = this.#access.frontier.stable('ids');
    let cellsLeft = CELLS_PER_STEP;
    for (const queue of isSweep ? [this.#suspects, this.#open] : [this.#suspects]) {
      let entriesLeft = queue.size;
      for (const entry of queue) {
        if (entriesLeft-- === 0 || cellsLeft <= 0) break;
        cellsLeft -= 1 + this.#judge(entry, stable);
      }
    }
    for (const record of this.#weakened)
      for (const entry of this.#entriesOf.get(record) ?? []) if (entry.twins.has(record)) this.#suspects.add(entry);
    this.#weakened.clear();
    return this.hasSuspects;
  }

  /** The trail of a session grows with each batch, but rarely at another node, and before its overwrites. */
  #readTrails(id: string): void {
    const { trails, records, judged } = this.#sessions.get(id) as MovedSession;
    let hasNews = false;
    for (const spans of trails.refresh())
      for (const [actor, { lastWrite, dots }] of judged) {
        const span = spans.findLast(({ first }) => first <= lastWrite);
        if (span === undefined || span.actor === actor || span.to <= (dots.get(span.actor) ?? 0)) continue;
        dots.set(span.actor, span.to);
        hasNews = true;
      }
    for (const record of hasNews ? records : [])
      for (const entry of this.#entriesOf.get(record) ?? []) if (entry.overwrites.size > 0) this.#suspects.add(entry);
  }

  /** Returns the number of cells that it has examined. */
  #judge(entry: Entry, stable: VersionVector): number {
    const cells = versionsAt(this.#access.replica, entry.place, /* isDeep */ entry.overwrites.size > 0);
    let isOpen = false;
    this.#suspects.delete(entry);
    this.#open.delete(entry);
    entry.hasStale = false;
    for (const cell of cells) {
      if (!cell.changes.some(({ isLive }) => isLive)) continue;
      const around = cell.place.flatMap((_, i) => this.#entries.get(idOfPlace(cell.place.slice(0, i + 1))) ?? []);
      const own = around.find(({ place }) => place.length === cell.place.length);
      const verdict = judge(cell, {
        overwrites: around.flatMap(({ overwrites }) => [...overwrites.values()]),
        twins: [...(own?.twins.values() ?? [])],
        hasTwinRule: cell.tag !== expiry.tag || this.#mayLoseExpiry(cell),
        versionsOfKey: () => this.#versionsOfKey(cell.place),
      });
      const version = verdict.stale.find((stale) => this.#mayRemove(cell, stale, stable));
      if (version !== undefined) this.#remove(cell, version, [entry, ...around]);
      entry.hasStale ||= verdict.stale.length > 0;
      isOpen ||= verdict.isOpen && cell.changes.some(({ actor, dot }) => stable.get(actor) < dot);
    }
    if (isOpen || entry.hasStale) this.#open.add(entry);
    return cells.length;
  }

  /** A twin's expiry is also gone once it has passed. Then the other one must still end what its own node has added. */
  #mayLoseExpiry({ place, changes }: CellVersions): boolean {
    const { replica } = this.#access;
    const live = changes.filter(({ isLive }) => isLive);
    if (live.length > 1) return true;
    if (hasExpired(replica, place[0] as string)) return false;
    return (
      this.#access.typeOf(place[0] as string) === undefined ||
      this.#versionsOfKey(place).some(({ actor }) => actor !== live[0]?.actor)
    );
  }

  #versionsOfKey(place: Place): Change[] {
    return versionsAt(this.#access.replica, place.slice(0, 1), /* isDeep */ true).flatMap(({ tag, changes }) =>
      tag === expiry.tag ? [] : changes.filter(({ isLive }) => isLive),
    );
  }

  #mayRemove({ changes }: CellVersions, version: Change, stable: VersionVector): boolean {
    const { actors, cluster, node: ownNode, self } = this.#access.replica;
    const { node } = actors.get(version.actor);
    if (node === ownNode) return true;
    // The version's own node may keep older slots, which hide that a tombstone was dropped.
    // Any other node can then remove it safely, because it has no version in this cell.
    if (changes.length === 1 && stable.get(version.actor) >= version.dot) return true;
    if (!cluster.isSelfOrHeirOf(node)) return false;
    const hasOwnVersion = changes.some(({ actor, isLive }) => actor === self && isLive);
    return !hasOwnVersion || !cluster.otherRuns().some((run) => run.node === node);
  }

  /** @param affected the places to judge again, because another version or the expiry may have waited for this one */
  #remove(cell: CellVersions, version: Change, affected: readonly Entry[]): void {
    this.#access.guard.withoutMemoryCheck(() => removeVersion(this.#access, cell, version));
    for (const entry of affected) {
      this.#suspects.add(entry);
      for (const record of entry.twins.keys()) this.#weakened.add(record);
    }
  }
}
