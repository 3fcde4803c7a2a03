/** The groups and the inputs that a document adds to the total of a query. */
import { checkString, describeValue } from '../../../base/argument.js';
import { checkCollectionName, documentPrefix } from '../../../base/collection-name.js';
import { MerganserError } from '../../../base/error.js';
import { checkKnown } from '../../../base/known-options.js';
import type { Steps } from '../../../base/steps.js';
import { utf8 } from '../../../base/text.js';
import type { Value } from '../../../base/value.js';
import { map } from '../../../crdt/containers/map.js';
import type { Access } from '../../writes/access.js';
import { catalogOf } from '../collections/catalog.js';
import { Documents } from '../collections/documents.js';
import { type Field, parseField } from '../collections/field.js';
import { checkQuery, type Filter, isMatch } from '../collections/query.js';
import { documentListing } from './document-listing.js';
import { Ambiguity, checkForms, FieldReader } from './fields/field-reader.js';
import { MAX_OFFSET_MS } from './fields/possible-times.js';
import { readTime } from './fields/text-times.js';
import { TIME_UNITS, TimeGroups } from './fields/time-groups.js';
import { type Input, NO_INPUT } from './figures/aggregate.js';
import { rounded } from './figures/amounts.js';
import { hashOfValue } from './figures/distinct.js';
import { isLiveKey, keyListing } from './key-listing.js';
import { Period } from './period.js';
import { checkShape, type Column, type Shape } from './shape.js';
import { emptyTerm, type Listing, type Reach, type Term, type TermSource } from './terms.js';
import { type GroupKey, QUERY_OPTIONS, type TotalsOptions } from './totals-request.js';
import { contradiction } from './notes.js';
import { FieldSurvey } from './field-survey.js';
import { ValueRange } from './fields/value-range.js';
import type { TotalFilter } from './total-filter.js';

type Read<T> = (documents: Documents, document: number, term: Term) => T;

/** Other endings can be part of a name, as in `dc:title`. */
const LIKE_A_UNIT = /^(?:\d+ ?[a-z]+|(?:second|minute|hour|day|week|month|quarter|year)(?:s|ly)?|daily|weekday)$/i;

export class DocumentTerms implements TermSource {
  readonly prefix: string;
  readonly shape: Shape;
  readonly period: Period | undefined;
  readonly filters: readonly TotalFilter[];
  readonly survey: FieldSurvey;
  /** The conditions that compare values as they are stored, and the others. */
  readonly #exact: readonly Filter[];
  readonly #ranges: readonly ValueRange[];
  readonly #access: Access;
  readonly #name: string;
  readonly #start: Uint8Array;
  readonly #documents: Documents;
  readonly #forms: ReturnType<typeof checkForms>;
  readonly #timeZone: string | undefined;
  readonly #time: FieldReader | undefined;
  readonly #groupings: readonly Read<GroupKey>[];
  readonly #columns: readonly Read<Input>[];
  /** For each form that a document has settled, whether that document still shows it. */
  readonly #learned = new Map<Ambiguity, () => boolean>();
  #times: TimeGroups | undefined;
  #snapshot: { readonly access: Access; readonly documents: Documents } | undefined;

  /** Errors: BAD_KEY, BAD_ARGUMENT. */
  constructor(access: Access, name: string, query: object, options: TotalsOptions) {
    checkKnown<object>(options, QUERY_OPTIONS);
    const { time, timeZone, today } = options;
    const { filters, limit, order } = checkQuery(query);
    if (limit !== Number.POSITIVE_INFINITY || order !== undefined)
      throw new MerganserError('BAD_ARGUMENT', 'totals have no order and no limit; the option top limits their groups');
    this.prefix = documentPrefix(checkCollectionName(name));
    this.shape = checkShape(options);
    this.period = Period.of(options, access.replica.clock.wall);
    if ((time === undefined) !== (this.period === undefined))
      throw new MerganserError('BAD_ARGUMENT', 'a period needs both time, which names a field, and span or today');
    this.#access = access;
    this.#name = name;
    this.#start = utf8(this.prefix);
    this.#documents = catalogOf(access).documents;
    this.#forms = checkForms(options);
    this.#timeZone = timeZone ?? today;
    this.#time = time === undefined ? undefined : new FieldReader('time', time, this.#forms);
    this.#times = this.#time && this.#zone();
    const ranges = filters.map((filter) => ValueRange.of(filter, this.#forms, () => this.#zone()));
    this.#exact = filters.filter((_, i) => ranges[i] === undefined);
    this.#ranges = ranges.filter((range) => range !== undefined);
    this.filters = filters.map((filter, i) => ranges[i]?.filter ?? filter);
    this.survey = new FieldSurvey(
      {
        access,
        prefix: this.prefix,
        list: (some) => this.list(undefined, some),
        has: (cell, field) => this.#has(cell, field),
      },
      filters,
    );
    this.#groupings = this.shape.by.map((by) => this.#grouping(checkString('by', by)));
    this.#columns = this.shape.columns.map((column) => this.#column(column));
    if (timeZone !== undefined && this.#times === undefined)
      throw new MerganserError('BAD_ARGUMENT', 'a time zone needs groups of times, as by start:day or start:hour');
  }

  *list(reach: Reach | undefined, filters: readonly TotalFilter[] = this.filters): Steps<Listing> {
    if (filters === this.filters) this.survey.beginScan();
    const collection = yield* catalogOf(this.#access).currentIfListed(this.#name);
    if (collection === undefined) return keyListing(this.#access.replica, this.prefix);
    const valueOf = (cell: number, field: Field): unknown => {
      this.#access.replica.cells.records.packIfDue();
      return this.#isDocument(this.#access, cell) ? this.#documents.valueOf(cell, field) : undefined;
    };
    return documentListing(collection, filters, valueOf, reach && this.#time && { field: this.#time.field, reach });
  }

  /** Errors: `Ambiguity`; BAD_ARGUMENT for an unknown unit. */
  termOf(access: Access, cell: number, reach: Reach | undefined): Term | undefined {
    this.survey.examined++;
    const documents = access === this.#access ? this.#documents : this.#documentsIn(access);
    if (!this.#isDocument(access, cell) || !documents.matches(cell, this.#exact)) return undefined;
    let term: Term | undefined;
    let isUnread = false;
    for (const range of this.#ranges) {
      const value = documents.valueOf(cell, range.filter.field);
      const isIncluded = range.includesAsStored(value) ?? range.includes(value, (term ??= emptyTerm()));
      if (isIncluded === false) return undefined;
      isUnread ||= isIncluded === undefined;
    }
    term ??= emptyTerm();
    if (this.#time !== undefined && reach !== undefined) {
      const time = this.#time.time(documents.valueOf(cell, this.#time.field), term, 'untimed');
      if (time === undefined) return term;
      term.time = (this.#times as TimeGroups).momentOf(time);
      if (time.isLocal && term.time > reach.from - MAX_OFFSET_MS && term.time < reach.horizon + MAX_OFFSET_MS)
        this.#noteLocalTime(this.#time);
      if (term.time < reach.from || term.time >= reach.horizon) return undefined;
      if (term.time >= reach.to) return { ...term, notes: '' };
    }
    if (isUnread) return term;
    term.key = this.#groupings.map((read) => read(documents, cell, term));
    for (const read of this.#columns) term.inputs.push(read(documents, cell, term));
    return term;
  }

  /** Searches the whole collection for the values that show the form of an ambiguous field. They must agree. */
  *settle(error: unknown): Steps<void> {
    if (!(error instanceof Ambiguity)) throw error;
    const { field, option, usual } = error;
    const shownIn = (cell: number): string | undefined =>
      this.#isDocument(this.#access, cell) && this.#documents.isShown(cell)
        ? error.shownBy(this.#documents.valueOf(cell, field))
        : undefined;
    let choice = usual;
    let witness: number | undefined;
    const listing = yield* this.list(undefined, []);
    for (let page = listing.nextPage(); page !== undefined; page = listing.nextPage()) {
      for (const cell of Array.from(page)) {
        const shown = shownIn(cell);
        if (shown === undefined) continue;
        if (shown !== (choice ??= shown)) throw contradiction(field.name, option, choice, shown);
        witness = cell;
      }
      if (usual !== undefined && witness !== undefined) break;
      yield;
    }
    choice ??= error.fallback;
    if (choice === undefined) throw new MerganserError(error.code, error.message);
    error.learn(choice);
    if (usual === undefined && witness !== undefined) this.#learned.set(error, () => shownIn(witness) === choice);
  }

  forgetUnfounded(): boolean {
    const { size } = this.#learned;
    for (const [ambiguity, isShown] of this.#learned) {
      if (isShown()) continue;
      ambiguity.learn(undefined);
      this.#learned.delete(ambiguity);
    }
    return this.#learned.size < size;
  }

  #isDocument({ replica: { cells } }: Access, cell: number): boolean {
    return isLiveKey(cells, cell, this.#start) && cells.tag(cell) === map.tag;
  }

  #has(cell: number, field: Field | undefined): boolean {
    if (!this.#isDocument(this.#access, cell) || !this.#documents.isShown(cell)) return false;
    return field === undefined || this.#documents.valueOf(cell, field) !== undefined;
  }

  #zone(): TimeGroups {
    return (this.#times ??= new TimeGroups(this.#timeZone));
  }

  #noteLocalTime({ field }: FieldReader): void {
    if (this.#timeZone === undefined) this.survey.zoneless.add(field.name);
  }

  #documentsIn(access: Access): Documents {
    if (this.#snapshot?.access !== access) this.#snapshot = { access, documents: new Documents(access) };
    return this.#snapshot.documents;
  }

  #grouping(by: string): Read<GroupKey> {
    const [, stem, unit = ''] = /^(.+):([^:]+)$/s.exec(by) ?? [];
    const reader = new FieldReader('by', TIME_UNITS.has(unit) ? stem : by, this.#forms);
    if (TIME_UNITS.has(unit)) {
      const times = this.#zone();
      this.survey.figures.add(reader.field);
      return (documents, document, term) => {
        const time = reader.time(documents.valueOf(document, reader.field), term, 'missing');
        return time === undefined ? null : times.nameOf(time, unit);
      };
    }
    if (LIKE_A_UNIT.test(unit)) throw unknownUnit(by);
    const timeField: Field | undefined = stem === undefined ? undefined : parseField(stem);
    return (documents, document) => {
      const value = documents.valueOf(document, reader.field);
      if (value !== undefined) return typeof value === 'object' ? null : value;
      const other = timeField && documents.valueOf(document, timeField);
      if ((typeof other === 'string' || typeof other === 'number') && readTime(other, this.#forms))
        throw unknownUnit(by);
      return null;
    };
  }

  #column({ kind, operand, takesTimes }: Column): Read<Input> {
    if (kind === 'share') {
      const tests = checkQuery({ where: operand }).filters.map((filter) => this.#test(filter));
      // All tests run, so that each notes its field.
      return (documents, document, term) => {
        let share = 1;
        for (const test of tests) if (!test(documents, document, term)) share = 0;
        return share;
      };
    }
    const reader = new FieldReader(this.shape.figures === undefined ? 'sum' : 'a value', operand, this.#forms);
    this.survey.figures.add(reader.field);
    if (takesTimes === true) return this.#amountOrTime(reader);
    if (kind === 'amount')
      return (documents, document, term) => reader.amount(documents.valueOf(document, reader.field), term) ?? NO_INPUT;
    return (documents, document, term) => {
      const value = reader.scalar(documents.valueOf(document, reader.field), term);
      return value === undefined ? NO_INPUT : hashOfValue(value);
    };
  }

  #amountOrTime(reader: FieldReader): Read<Input> {
    const times = this.#zone();
    return (documents, document, term) => {
      const value = documents.valueOf(document, reader.field);
      if (!reader.isTimeText(value)) return reader.amount(value, term) ?? NO_INPUT;
      const time = reader.time(value, term, 'missing');
      if (time?.isLocal === true) this.#noteLocalTime(reader);
      return time === undefined ? NO_INPUT : times.momentOf(time);
    };
  }

  /** Unlike a query, a share compares amounts and durations in texts with its numbers. */
  #test(filter: Filter): Read<boolean> {
    const { field, not = filter } = filter;
    const asksForAbsence = not.values?.includes(undefined) === true;
    if (field.isList || asksForAbsence) return (documents, document) => documents.fulfils(document, filter);
    const hasNumbers = not.values?.every((value) => typeof value === 'number') === true;
    const reader = new FieldReader('share', field.name, this.#forms);
    const range = ValueRange.of(filter, this.#forms, () => this.#zone());
    this.survey.figures.add(field);
    return (documents, document, term) => {
      let value: Value | undefined = documents.valueOf(document, field);
      if (range !== undefined && (typeof value === 'number' || typeof value === 'string'))
        return range.includes(value, term) === true;
      if (hasNumbers || range !== undefined) {
        const amount = reader.amount(value, term);
        value = amount === undefined ? undefined : rounded(amount);
      } else if (value === undefined) reader.note(term, 'missing');
      return isMatch(filter, value);
    };
  }
}

function unknownUnit(by: string): MerganserError {
  return new MerganserError(
    'BAD_ARGUMENT',
    `${describeValue(by)} has an unknown unit; the units are ${[...TIME_UNITS.keys()].join(', ')}`,
  );
}
