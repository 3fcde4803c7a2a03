/**
 * Passes each changed key to the totals that it concerns: those of its prefixes. Of the totals with conditions, a document
 * reaches only those that it may match now (collections/anchors.ts), and those that hold a term of it.
 */
import { finish } from '../../../base/steps.js';
import { map } from '../../../crdt/containers/map.js';
import type { Access } from '../../writes/access.js';
import { INTERNAL } from '../../replica/cells/cells.js';
import { Anchors } from '../collections/anchors.js';
import { catalogOf } from '../collections/catalog.js';
import type { Filter } from '../collections/query.js';
import { NUMBER, STRING } from '../collections/value-order.js';
import type { TotalFilter } from './total-filter.js';
import { Parts } from '../../replica/parts.js';

/** Gets a cell that may have changed, or been dropped. */
type Listener = (cell: number) => void;

export interface Route {
  /** Records that the listener has begun or ceased to hold a term. Absent if it gets all changes of its prefix. */
  readonly hold?: (cell: number, isHeld: boolean) => void;
  end(): void;
}

interface Routes {
  size: number;
  readonly unconditional: Set<Listener>;
  readonly anchors: Anchors<Listener>;
  readonly holders: Map<number, Listener | Listener[]>;
  /** By cell, its key. Changes are reported in the middle of writes, when the store cannot be read. */
  changed: Map<number, string>;
}

/** A negation alone selects nothing. */
export function isSelective(filters: readonly Filter[] = []): boolean {
  return filters.some(({ not }) => not === undefined);
}

/** Conditions on stored values, of which a document that concerns the total fulfils at least one list. */
function alternativesOf(filters: readonly TotalFilter[]): (readonly Filter[])[] {
  const exact = filters.filter(({ candidates }) => candidates === undefined);
  if (isSelective(exact)) return [exact];
  const { field, range } = filters.find(({ candidates }) => candidates !== undefined) as Filter;
  return [[{ field, range: range?.kind === NUMBER ? range : { kind: NUMBER } }], [{ field, range: { kind: STRING } }]];
}

export class ChangeRouter {
  /** The state that its listeners have in common. */
  readonly parts: Parts<ChangeRouter> = new Parts<ChangeRouter>(this);
  readonly #access: Access;
  readonly #byPrefix = new Map<string, Routes>();
  /** The number of prefixes of each length. */
  readonly #lengths = new Map<number, number>();
  readonly #pending = new Set<Routes>();

  constructor(access: Access) {
    this.#access = access;
  }

  /** The number of listeners that get every change of the prefix. */
  countUnconditional(prefix: string): number {
    return this.#byPrefix.get(prefix)?.unconditional.size ?? 0;
  }

  add(prefix: string, listener: Listener, filters: readonly TotalFilter[] = []): Route {
    return this.#add(prefix, listener, isSelective(filters) ? alternativesOf(filters) : []);
  }

  /** The listener gets each document that is written, and does not count as a total. */
  addForDocuments(prefix: string, listener: Listener): Route {
    return this.#add(prefix, listener, [[]]);
  }

  #add(prefix: string, listener: Listener, alternatives: readonly (readonly Filter[])[]): Route {
    this.#access.replica.changedKeys.add(this.#note);
    const routes = this.#byPrefix.get(prefix) ?? this.#open(prefix);
    const { unconditional, anchors, holders } = routes;
    routes.size++;
    if (alternatives.length === 0) unconditional.add(listener);
    // Each anchor needs a function of its own.
    const removers = alternatives.map((filters, i) =>
      anchors.add(i === 0 ? listener : (cell) => listener(cell), filters),
    );
    const end = (): void => {
      for (const remove of removers) remove();
      unconditional.delete(listener);
      if (--routes.size === 0) this.#close(prefix);
    };
    const hold = (cell: number, isHeld: boolean): void => {
      const before = holders.get(cell) ?? [];
      const all = typeof before === 'function' ? [before] : before;
      const after = isHeld ? all.concat(listener) : all.filter((other) => other !== listener);
      if (after.length === 0) holders.delete(cell);
      else holders.set(cell, after.length === 1 ? (after[0] as Listener) : after);
    };
    return removers.length === 0 ? { end } : { end, hold };
  }

  /** Passes on all changes so far. No large frame may be unmerged. */
  catchUp(): void {
    const { cells, changedKeys } = this.#access.replica;
    changedKeys.catchUp();
    for (const routes of this.#pending) {
      const { changed } = routes;
      routes.changed = new Map();
      this.#pending.delete(routes);
      for (const [cell, key] of changed) {
        cells.records.packIfDue();
        // A key can hide or uncover one of another type.
        const named = cells.cellsOfKey(key);
        for (const each of named) this.#route(routes, each, cells.tag(each) === map.tag);
        if (!named.includes(cell)) this.#route(routes, cell, false);
      }
    }
  }

  #route({ unconditional, anchors, holders }: Routes, cell: number, isMap: boolean): void {
    for (const listener of unconditional) listener(cell);
    if (anchors.isEmpty) return;
    const holding = holders.get(cell);
    const concerned = new Set(typeof holding === 'function' ? [holding] : holding);
    if (isMap && catalogOf(this.#access).documents.isShown(cell)) finish(anchors.collect(cell, concerned));
    for (const listener of concerned) listener(cell);
  }

  #open(prefix: string): Routes {
    const anchors = new Anchors<Listener>(catalogOf(this.#access).documents);
    const routes: Routes = { size: 0, unconditional: new Set(), anchors, holders: new Map(), changed: new Map() };
    this.#byPrefix.set(prefix, routes);
    this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
    return routes;
  }

  #close(prefix: string): void {
    this.#pending.delete(this.#byPrefix.get(prefix) as Routes);
    this.#byPrefix.delete(prefix);
    const others = (this.#lengths.get(prefix.length) as number) - 1;
    if (others === 0) this.#lengths.delete(prefix.length);
    else this.#lengths.set(prefix.length, others);
    if (this.#byPrefix.size === 0) this.#access.replica.changedKeys.remove(this.#note);
  }

  readonly #note = (cell: number): void => {
    const { cells } = this.#access.replica;
    if (cells.hasFlag(cell, INTERNAL)) return;
    const key = cells.name(cell);
    for (const length of this.#lengths.keys()) {
      const routes = length <= key.length ? this.#byPrefix.get(key.slice(0, length)) : undefined;
      if (routes === undefined) continue;
      routes.changed.set(cell, key);
      this.#pending.add(routes);
    }
  };
}
