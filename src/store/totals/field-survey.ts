/**
 * Tells a misspelt field from one that only the counted documents lack, by searching the collection for it.
 *
 * Cost: none while a counted document has the field, and one read while the last document found still has it. A search
 * in vain reads the index of the field, or else the collection. Subscribers share it, and then examine only changes.
 */
import type { Steps } from '../../base/steps.js';
import type { Value } from '../../base/value.js';
import { type Field, parseField } from '../collections/field.js';
import type { Filter } from '../collections/query.js';
import type { ChangeRouter, Route } from './change-router.js';
import type { Tally } from './tally.js';
import type { Access } from '../access.js';
import { type Listing, type Survey, untilReadable } from './terms.js';
import type { Range } from '../collections/value-index.js';
import { NUMBER, STRING, UNORDERED } from '../collections/value-order.js';
import type { TotalFilter } from './total-filter.js';

export interface Surveyed {
  readonly access: Access;
  readonly prefix: string;
  list(filters: readonly TotalFilter[]): Steps<Listing>;
  /** Whether the cell is a document, and has the field if one is given. */
  has(cell: number, field: Field | undefined): boolean;
}

/** Waits for the first document with a field. */
interface Watch {
  readonly route: Route;
  readonly listeners: Set<() => void>;
  isSearched: boolean;
}

/** By prefix and field. */
interface Shared {
  readonly witnesses: Map<string, number>;
  readonly watches: Map<string, Watch>;
}

const SHARED = new WeakMap<ChangeRouter, Shared>();
const MAX_WITNESSES = 1000;
const CONSTANTS: readonly Value[] = [null, false, true];
const OTHERS = [NUMBER, STRING, UNORDERED].map((kind) => ({ kind }) as Range);

export class FieldSurvey implements Survey {
  /** The fields of figures and of groups by time. */
  readonly figures: Set<Field> = new Set();
  /** The fields in which times without an offset were taken for UTC. */
  readonly zoneless: Set<string> = new Set();
  readonly #collection: Surveyed;
  readonly #conditions: readonly Filter[];
  readonly #stops = new Map<string, () => void>();
  /** These count until the next answer even if their documents are gone, so that a read among deletions ends. */
  readonly #justFound = new Set<string>();
  #searches = 0;
  #isEnded = false;

  constructor(collection: Surveyed, filters: readonly Filter[]) {
    this.#collection = collection;
    // A comparison with null expects documents without the field.
    this.#conditions = filters.filter((filter) => (filter.not ?? filter).values?.includes(undefined) !== true);
  }

  *run(router: ChangeRouter, { count, notes }: Tally, onChange?: () => void): Steps<boolean> {
    const searches = this.#searches;
    const conditions = this.#conditions.filter(({ not }) => count === 0 || not !== undefined).map(({ field }) => field);
    const figures = [...this.figures].filter(({ name }) => notes.lacking(name) === count);
    const absent: string[] = [];
    const doubtful = new Set([...conditions, ...figures].map(({ name }) => name));
    const isEmpty = count === 0 && doubtful.size > 0 && !(yield* this.#exists(router, undefined, onChange));
    for (const name of doubtful)
      if (isEmpty || !(yield* this.#exists(router, parseField(name.replace(/\[\]$/, '')), onChange))) absent.push(name);
    const unmet = isEmpty ? [] : absent.filter((name) => conditions.some((field) => field.name === name));
    notes.findings = { absent, unmet, zoneless: [...this.zoneless] };
    if (this.#searches === searches) this.#justFound.clear();
    return this.#searches > searches;
  }

  end(): void {
    this.#isEnded = true;
    for (const stop of this.#stops.values()) stop();
    this.#stops.clear();
  }

  *#exists(router: ChangeRouter, field: Field | undefined, onChange: (() => void) | undefined): Steps<boolean> {
    const collection = this.#collection;
    const shared: Shared = SHARED.get(router) ?? { witnesses: new Map(), watches: new Map() };
    SHARED.set(router, shared);
    const id = JSON.stringify([collection.prefix, field?.name]);
    const known = shared.witnesses.get(id);
    if (this.#justFound.has(id) || (known !== undefined && collection.has(known, field))) return true;
    const watch = onChange && !this.#isEnded ? this.#watch(router, shared, id, field, onChange) : undefined;
    if (watch?.isSearched === true) return false;
    const witness = yield* this.#search(field);
    this.#searches++;
    if (witness === undefined) {
      if (watch !== undefined) watch.isSearched = true;
      return false;
    }
    noteWitness(shared, id, witness, onChange);
    this.#justFound.add(id);
    return true;
  }

  *#search(field: Field | undefined): Steps<number | undefined> {
    const collection = this.#collection;
    // An index lists constants apart from ranges. A listed document without the field shows that there is no index.
    const lookups = field
      ? [[{ field, range: OTHERS[0] as Range, candidates: OTHERS }], [{ field, values: CONSTANTS }]]
      : [[]];
    for (const filters of lookups) {
      const listing = yield* collection.list(filters);
      let isScan = false;
      for (let page = listing.nextPage(); page !== undefined; page = listing.nextPage()) {
        const witness = Array.from(page).find((cell) => collection.has(cell, field));
        if (witness !== undefined) return witness;
        isScan ||= page.length > 0;
        yield;
        yield* untilReadable(collection.access);
      }
      if (isScan) break;
    }
    return undefined;
  }

  #watch(router: ChangeRouter, shared: Shared, id: string, field: Field | undefined, onChange: () => void): Watch {
    const collection = this.#collection;
    const watch = shared.watches.get(id) ?? {
      route: router.addForDocuments(collection.prefix, (cell) => {
        if (collection.has(cell, field)) noteWitness(shared, id, cell);
      }),
      listeners: new Set(),
      isSearched: false,
    };
    shared.watches.set(id, watch);
    watch.listeners.add(onChange);
    this.#stops.set(id, () => {
      if (!watch.listeners.delete(onChange) || watch.listeners.size > 0) return;
      shared.watches.delete(id);
      watch.route.end();
    });
    return watch;
  }
}

/** @param finder the listener that needs no call */
function noteWitness({ witnesses, watches }: Shared, id: string, cell: number, finder?: () => void): void {
  if (witnesses.size >= MAX_WITNESSES) witnesses.clear();
  witnesses.set(id, cell);
  const watch = watches.get(id);
  if (watch === undefined) return;
  watches.delete(id);
  watch.route.end();
  for (const listener of watch.listeners) if (listener !== finder) listener();
  watch.listeners.clear();
}
