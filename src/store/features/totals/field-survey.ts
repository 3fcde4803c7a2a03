/**
 * Tells a misspelt field from one that only the counted documents lack, by searching the collection for it.
 *
 * Cost: none while a counted document has the field, and one read while the last document found still has it. A search
 * in vain reads the index of the field, or else at most `EXTRA_READS` more documents than the total did. Subscribers
 * share it, and then examine only changes.
 */
import type { Steps } from '../../../base/steps.js';
import type { Value } from '../../../base/value.js';
import { type Field, parseField } from '../collections/field.js';
import type { Filter } from '../collections/query.js';
import type { ChangeRouter, Route } from './change-router.js';
import type { Tally } from './tally.js';
import type { Access } from '../../writes/access.js';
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

type Presence = 'present' | 'absent' | 'unknown';

/** Waits for the first document with a field. */
interface Watch {
  readonly route: Route;
  readonly listeners: Set<() => void>;
  /** The documents searched in vain; infinite if they were all. */
  searched: number;
}

/** By prefix and field. */
class Shared {
  readonly witnesses = new Map<string, number>();
  readonly watches = new Map<string, Watch>();
}

const MAX_WITNESSES = 1000;
const EXTRA_READS = 1000;
const CONSTANTS: readonly Value[] = [null, false, true];
const OTHERS = [NUMBER, STRING, UNORDERED].map((kind) => ({ kind }) as Range);

export class FieldSurvey implements Survey {
  /** The fields of figures and of groups by time. */
  readonly figures: Set<Field> = new Set();
  /** The fields in which times without an offset were taken for UTC. */
  readonly zoneless: Set<string> = new Set();
  /** The number of documents that the total has read. */
  examined = 0;
  /** Fixed after a scan, so that later changes cause no further search. */
  #maxReads: number | undefined;
  /** A subscriber knows that these fields are spelt rightly, also while no document has them. */
  readonly #seen = new Set<string>();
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

  beginScan(): void {
    this.zoneless.clear();
    this.examined = 0;
    this.#maxReads = undefined;
  }

  *run(router: ChangeRouter, { count, notes }: Tally, onChange?: () => void): Steps<boolean> {
    const searches = this.#searches;
    const conditions = this.#conditions.filter(({ not }) => count === 0 || not !== undefined).map(({ field }) => field);
    const figures = [...this.figures].filter(({ name }) => notes.lacking(name) === count);
    const [absent, unmet]: [string[], string[]] = [[], []];
    const seen = onChange === undefined ? new Set<string>() : this.#seen;
    for (const { field, not } of this.#conditions) if (count > 0 && not === undefined) seen.add(field.name);
    for (const { name } of this.figures) if (notes.lacking(name) < count) seen.add(name);
    const doubtful = new Set([...conditions, ...figures].map(({ name }) => name).filter((name) => !seen.has(name)));
    const isEmpty =
      count === 0 && doubtful.size > 0 && (yield* this.#presence(router, undefined, onChange)) === 'absent';
    for (const name of doubtful) {
      const presence = isEmpty
        ? 'absent'
        : yield* this.#presence(router, parseField(name.replace(/\[\]$/, '')), onChange);
      const isNamed = (field: Field): boolean => field.name === name;
      if (presence === 'present') seen.add(name);
      // A figure without any value must not pass for 0.
      else if (presence === 'absent' || figures.some(isNamed)) absent.push(name);
      if (presence === 'absent' && !isEmpty && conditions.some(isNamed)) unmet.push(name);
    }
    notes.findings = { absent, unmet, zoneless: [...this.zoneless] };
    if (this.#searches === searches) this.#justFound.clear();
    return this.#searches > searches;
  }

  end(): void {
    this.#isEnded = true;
    for (const stop of this.#stops.values()) stop();
    this.#stops.clear();
  }

  *#presence(router: ChangeRouter, field: Field | undefined, onChange: (() => void) | undefined): Steps<Presence> {
    const collection = this.#collection;
    const shared = router.parts.of(Shared);
    const id = JSON.stringify([collection.prefix, field?.name]);
    const known = shared.witnesses.get(id);
    if (this.#justFound.has(id) || (known !== undefined && collection.has(known, field))) return 'present';
    const watch = onChange && !this.#isEnded ? this.#watch(router, shared, id, field, onChange) : undefined;
    const maxReads = (this.#maxReads ??= this.examined + EXTRA_READS);
    if (watch !== undefined && watch.searched >= maxReads) return watch.searched === Infinity ? 'absent' : 'unknown';
    const witness = yield* this.#search(field, maxReads);
    this.#searches++;
    if (typeof witness !== 'number') {
      if (watch !== undefined) watch.searched = Math.max(watch.searched, witness === 'absent' ? Infinity : maxReads);
      return witness;
    }
    noteWitness(shared, id, witness, onChange);
    this.#justFound.add(id);
    return 'present';
  }

  *#search(field: Field | undefined, maxReads: number): Steps<number | 'absent' | 'unknown'> {
    const collection = this.#collection;
    // An index lists constants apart from ranges. A listed document without the field shows that there is no index.
    const lookups = field
      ? [[{ field, range: OTHERS[0] as Range, candidates: OTHERS }], [{ field, values: CONSTANTS }]]
      : [[]];
    for (const filters of lookups) {
      const listing = yield* collection.list(filters);
      let reads = 0;
      for (let page = listing.nextPage(); page !== undefined; page = listing.nextPage()) {
        const witness = Array.from(page).find((cell) => collection.has(cell, field));
        if (witness !== undefined) return witness;
        if ((reads += page.length) > maxReads) return 'unknown';
        yield;
        yield* untilReadable(collection.access);
      }
      if (reads > 0) break;
    }
    return 'absent';
  }

  #watch(router: ChangeRouter, shared: Shared, id: string, field: Field | undefined, onChange: () => void): Watch {
    const collection = this.#collection;
    const watch = shared.watches.get(id) ?? {
      route: router.addForDocuments(collection.prefix, (cell) => {
        if (collection.has(cell, field)) noteWitness(shared, id, cell);
      }),
      listeners: new Set(),
      searched: 0,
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
