/**
 * What one execution of a write has overwritten. Its dots are consecutive, so they identify its versions (versions.ts).
 *
 * Format: [from, [key, name…]…, seen, until]. A name is a field or element, null for the key itself, or [field, element].
 * `until` is the earliest expiry of the keys, or 0 for none. A stored record can also have a flag there, or nothing.
 */
import { NEVER } from '../../../../base/expiry-time.js';
import { isActorKind, NO_SLOT } from '../../../../crdt/memory/slots.js';
import { expiry } from '../../../../crdt/scalars/expiry.js';
import { INTERNAL, NO_CELL } from '../../../replica/cells/cells.js';
import type { Replica } from '../../../replica/replica.js';
import { type Dot, namesWritten, type Place, versionsAt } from '../../../data-types/versions.js';

type Name = string | null | readonly string[];
export type StoredPlaces = readonly (readonly [key: string, ...Name[]])[];
/** By the name of another actor: its last change of the written cells. */
type Seen = Readonly<Record<string, number>>;
export type StoredExecution = readonly [from: number, written: StoredPlaces, seen?: Seen, until?: number | true];

/** The dots of one actor after `from`, up to `to`. */
export interface Dots {
  readonly actor: number;
  readonly from: number;
  readonly to: number;
}

export function includes({ actor, from, to }: Dots, change: Dot): boolean {
  return change.actor === actor && from < change.dot && change.dot <= to;
}

export class Execution implements Dots {
  readonly actor: number;
  readonly from: number;
  readonly to: number;
  readonly stored: StoredExecution;
  readonly #replica: Replica;
  #written: ReadonlySet<string> | undefined;
  /** The written places, and those that contain them. */
  #around: ReadonlySet<string> | undefined;

  constructor(replica: Replica, actor: number, to: number, stored: StoredExecution) {
    this.#replica = replica;
    this.actor = actor;
    [this.from] = stored;
    this.to = to;
    this.stored = stored;
  }

  /** The places in which it has left versions. */
  get places(): Place[] {
    return placesIn(this.stored[1]);
  }

  /** When the first of its keys was to expire, or NEVER; undefined if that is unknown. */
  get until(): number | undefined {
    const until = this.stored[3];
    return typeof until === 'number' ? until || NEVER : undefined;
  }

  /** Whether it has left a version in the place or in one within it. */
  mayHaveWrittenWithin(place: Place): boolean {
    this.#around ??= new Set(this.places.flatMap((one) => one.map((_, i) => idOfPlace(one.slice(0, i + 1)))));
    return this.#around.has(idOfPlace(place)) || this.mayHaveWritten(place);
  }

  hasWritten(place: Place): boolean {
    return (this.#written ??= new Set(this.places.map(idOfPlace))).has(idOfPlace(place));
  }

  /** For an overwrite, a stored record can have only the keys. */
  mayHaveWritten(place: Place): boolean {
    return this.hasWritten(place) || this.stored[1].some((entry) => entry.length === 1 && entry[0] === place[0]);
  }

  /** Exact for the changes of the cells that it has written, and of their keys' expiries. */
  hasSeen(actor: number, dot: number): boolean {
    return dot <= (actor === this.actor ? this.to : (this.stored[2]?.[nameOfActor(this.#replica, actor)] ?? 0));
  }
}

export function idOfPlace(place: Place): string {
  return JSON.stringify(place);
}

export function placesIn(stored: StoredPlaces): Place[] {
  return stored.flatMap(([key, ...names]) => names.map((name) => (name === null ? [key] : [key].concat(name))));
}

export function storedPlaces(places: readonly Place[]): StoredPlaces {
  const stored: [string, ...Name[]][] = [];
  for (const [key = '', ...names] of places) {
    if (stored.at(-1)?.[0] !== key) stored.push([key]);
    stored.at(-1)?.push(names.length > 1 ? names : (names[0] ?? null));
  }
  return stored;
}

export function nameOfActor({ actors }: Replica, actor: number): string {
  const { node, incarnation } = actors.get(actor);
  return `${node}@${incarnation}`;
}

export function actorNamed({ actors }: Replica, name: string): number | undefined {
  const at = name.lastIndexOf('@');
  return actors.actorNamed({ node: name.slice(0, at), incarnation: Number(name.slice(at + 1)) });
}

/** The changes of this node after the dot `from`, if they have left versions. Faster than `executionAt`. */
export function executionIn(replica: Replica, changed: readonly number[], from: number): StoredExecution | undefined {
  const { cells } = replica;
  const written: [string, ...Name[]][] = [];
  const seen: Record<string, number> = {};
  let lastKey = 0;
  let until = NEVER;
  for (const cell of changed) {
    const keyCell = replica.keyCellOf(cell);
    const names = !cells.hasFlag(keyCell, INTERNAL) && namesWritten(replica, cell, from);
    if (names === false) continue;
    const isSameKey =
      keyCell === lastKey || (cells.tag(cell) === expiry.tag && written.at(-1)?.[0] === cells.name(cell));
    // An expiry alone, as that of a counter, needs no correction.
    if (!isSameKey && cells.tag(cell) === expiry.tag) continue;
    if (!isSameKey) {
      written.push([cells.name((lastKey = keyCell))]);
      until = Math.min(until, noteExpiry(replica, keyCell, seen));
    }
    if (names === true) written.at(-1)?.push(nameWithinKey(replica, cell));
    else written.at(-1)?.push(...names);
    noteWriters(replica, cell, seen);
  }
  return written.length === 0 ? undefined : [from, written, seen, until === NEVER ? 0 : until];
}

function noteWriters(replica: Replica, cell: number, seen: Record<string, number>): void {
  const { cells, self, slots, vv } = replica;
  for (let slot = cells.head(cell); slot !== NO_SLOT; slot = slots.next(slot)) {
    const actor = slots.actor(slot);
    if (actor !== self && isActorKind(actor)) seen[nameOfActor(replica, actor)] = vv.get(actor);
  }
}

/** Returns when a key expires, and adds those who have set that to `seen`. */
function noteExpiry(replica: Replica, keyCell: number, seen: Record<string, number>): number {
  const { expiryIndex } = replica;
  const cell = expiryIndex.expiryCellOf(keyCell);
  if (cell === NO_CELL) return NEVER;
  noteWriters(replica, cell, seen);
  return expiryIndex.timeOf(cell);
}

function nameWithinKey({ cells }: Replica, cell: number): Name {
  if (!cells.isChild(cell)) return null;
  const parent = cells.parent(cell);
  return cells.isChild(parent) ? [cells.name(parent), cells.name(cell)] : cells.name(cell);
}

/** The changes of this node after the dot `from`, within these places. */
export function executionAt(replica: Replica, places: readonly Place[], from: number): StoredExecution {
  const { cells, self, vv } = replica;
  const written: Place[] = [];
  const seen: Record<string, number> = {};
  for (const { place, changes } of places.flatMap((one) => versionsAt(replica, one, /* isDeep */ true)))
    for (const { actor, dot, isLive } of changes) {
      if (actor !== self) seen[nameOfActor(replica, actor)] = vv.get(actor);
      else if (isLive && dot > from) written.push(place);
    }
  const stored = storedPlaces(written);
  const keyCells = stored.flatMap(([key]) => cells.cellsOfKey(key));
  const until = keyCells.reduce((time, cell) => Math.min(time, noteExpiry(replica, cell, seen)), NEVER);
  return [from, stored, seen, until === NEVER ? 0 : until];
}
