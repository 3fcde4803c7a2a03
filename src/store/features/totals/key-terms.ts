/** The groups and the inputs that a key of each type adds to the total of its prefix. */
import { wrongArgument } from '../../../base/argument.js';
import { checkWellFormed } from '../../../base/element.js';
import { MerganserError } from '../../../base/error.js';
import { checkKnown } from '../../../base/known-options.js';
import { refusePattern } from '../../../base/prefix.js';
import type { Steps } from '../../../base/steps.js';
import { utf8 } from '../../../base/text.js';
import { expiry } from '../../../crdt/scalars/expiry.js';
import * as counters from '../../../crdt/scalars/counter.js';
import { histogram, summary } from '../../../crdt/sketches/quantiles.js';
import { copyRegisters } from '../../../crdt/sketches/unique.js';
import * as windows from '../../../crdt/window/window.js';
import type { Access } from '../../writes/access.js';
import { dataTypeOf } from '../../data-types/data-type.js';
import { Counter } from '../../data-types/handles/counter.js';
import { IN_UNITS, KeyScale, storedScale } from '../../data-types/handles/key-scale.js';
import { type Input, NO_INPUT, type StepSums } from './figures/aggregate.js';
import { type Amount, amountOf, scaledAmount } from './figures/amounts.js';
import { isLiveKey, keyListing } from './key-listing.js';
import { NO_PERIODS, noteText } from './notes.js';
import { Period } from './period.js';
import { checkShape, type Column, type Shape } from './shape.js';
import { emptyTerm, type Listing, type Reach, type Term, type TermSource, untilReadable } from './terms.js';
import { type GroupKey, PREFIX_OPTIONS, type TotalsOptions } from './totals-request.js';
import { checkWindow, keptFrom, sumsByStep } from './window-terms.js';
import { readTime } from './fields/text-times.js';
import { hasSessionTotals } from '../../data-types/counters/session-totals.js';

type Read = 'value' | 'size' | 'count' | 'lazyGet';

/** The method of the handle that returns the number. Counters and windows have a scale besides. */
const READS: ReadonlyMap<string, Read> = new Map([
  ['gauge', 'value'],
  ['bounded', 'value'],
  ['peak', 'value'],
  ['register', 'lazyGet'],
  ['set', 'size'],
  ['sorted', 'size'],
  ['presence', 'count'],
  ['unique', 'count'],
]);
/** These types have gathered their values over time. The others show a present state. */
const GATHERING: ReadonlySet<string> = new Set(['counter', 'peak', 'unique', 'quantiles']);
const MAX_PREFIX_LENGTH = 1024;

/** A key that is being read. */
interface Visit {
  readonly access: Access;
  readonly cell: number;
  readonly key: string;
  readonly type: string;
  readonly reach: Reach | undefined;
  readonly term: Term;
}

export class KeyTerms implements TermSource {
  readonly prefix: string;
  readonly shape: Shape;
  readonly period: Period | undefined;
  readonly filters: undefined;
  readonly #access: Access;
  readonly #start: Uint8Array;
  readonly #noNumber: string;

  /** Errors: BAD_ARGUMENT. */
  constructor(access: Access, prefix: string, options: TotalsOptions) {
    checkKnown<object>(options, PREFIX_OPTIONS);
    if (checkWellFormed('a prefix', prefix).length > MAX_PREFIX_LENGTH)
      throw wrongArgument(`the prefix of a total has at most ${MAX_PREFIX_LENGTH} characters`, prefix);
    refusePattern(prefix);
    this.prefix = prefix;
    this.shape = checkShape(options);
    this.period = Period.of(options, access.replica.clock.wall);
    this.#access = access;
    this.#start = utf8(prefix);
    this.#noNumber = noteText(`${prefix}*`, 'unread', 'no number');
    for (const by of this.shape.by)
      if (by !== 'type' && !(Number.isSafeInteger(by) && (by as number) > 0))
        throw wrongArgument('by must be "type", or a segment of the keys, from 1 for the first after the prefix', by);
    if (this.shape.columns.some(({ kind }) => kind === 'share'))
      throw new MerganserError('BAD_ARGUMENT', 'a share needs the documents of a collection');
  }

  *list(): Steps<Listing> {
    yield* untilReadable(this.#access);
    return keyListing(this.#access.replica, this.prefix);
  }

  /** Errors: those of `checkWindow`; CONFIG_CONFLICT for a key with several scales. */
  termOf(access: Access, cell: number, reach: Reach | undefined): Term | undefined {
    const { cells } = access.replica;
    if (!isLiveKey(cells, cell, this.#start) || cells.tag(cell) === expiry.tag) return undefined;
    const key = cells.name(cell);
    const { name: type, dependsOnLiveness = false } = access.replica.type(cell);
    if ((dependsOnLiveness || !access.isUsable(cell)) && access.typeOf(key) !== type) return undefined;
    const term = emptyTerm();
    const visit = { access, cell, key, type, reach, term };
    const { by, figures, columns } = this.shape;
    if (figures === undefined) {
      const amount = this.#amountOf(visit);
      if (amount === undefined) return type === 'register' ? { ...term, notes: this.#noNumber } : undefined;
      if (this.period !== undefined && type !== 'window')
        return { ...term, notes: noteText(`${this.prefix}*`, 'unread', NO_PERIODS) };
      term.inputs.push(amount);
    } else for (const column of columns) term.inputs.push(this.#inputOf(visit, column));
    if (this.period?.step !== undefined)
      term.inputs.push(type === 'window' ? this.#seriesOf(visit, this.period.step) : NO_INPUT);
    term.key = figures === undefined && by.length === 0 ? [key] : by.map((part) => this.#groupOf(visit, part));
    if (dependsOnLiveness) term.dependsOn = 'liveness';
    return term;
  }

  #groupOf({ key, type }: Visit, part: unknown): GroupKey {
    return part === 'type' ? type : (this.#segmentsOf(key)[(part as number) - 1] ?? '');
  }

  /** In a key with slashes, a colon is no separator, as in `waits/10:30`. */
  #segmentsOf(key: string): string[] {
    const segments = key.slice(this.prefix.length).split(key.includes('/') ? '/' : ':');
    return segments[0] === '' ? segments.slice(1) : segments;
  }

  #inputOf(visit: Visit, { kind, operand, takesTimes }: Column): Input {
    const { access, cell, key, type, term } = visit;
    if (operand !== '*' && operand !== this.#segmentsOf(key).at(-1)) return NO_INPUT;
    const { cells, slots } = access.replica;
    let input: Input | undefined;
    if (kind === 'distinct') input = type === 'unique' ? copyRegisters(slots, cells.head(cell)) : undefined;
    else if (type === 'quantiles') {
      const [all, pairs] = [summary(slots, cells.head(cell)), histogram(slots, cells.head(cell))];
      input = all && { count: all.count, sum: all.sum, values: pairs.map(([n]) => n), counts: pairs.map(([, n]) => n) };
    } else input = this.#amountOf(visit) ?? (takesTimes === true ? timeOf(visit) : undefined);
    if (input === undefined)
      term.notes += noteText(operand as string, 'unread', kind === 'distinct' ? 'not of the type unique' : 'no number');
    if (input === undefined || this.period === undefined || type === 'window') return input ?? NO_INPUT;
    // A table may name present figures beside those of a period that lasts until now.
    const isShown = operand !== '*' && this.period.ago === 0;
    if (!isShown) term.notes += noteText(operand as string, 'unread', NO_PERIODS);
    else if (GATHERING.has(type)) term.notes += noteText(operand as string, 'lifelong');
    return isShown ? input : NO_INPUT;
  }

  #amountOf(visit: Visit): Amount | undefined {
    const { access, cell, key, type, reach } = visit;
    const { cells, clock, slots } = access.replica;
    if (type === 'counter') {
      const units = hasSessionTotals(access.replica)
        ? new Counter(access, key, IN_UNITS).value()
        : counters.value(slots, cells.head(cell));
      return scaledAmount(units, scaleOf(visit));
    }
    if (type === 'window') {
      const head = this.#headOfWindow(visit);
      const units = windows.total(slots, head, reach?.from ?? keptFrom(slots, head, clock.wall), reach?.to ?? Infinity);
      return scaledAmount(units, scaleOf(visit));
    }
    const read = READS.get(type);
    return read && amountOf((dataTypeOf(type).open(access, key, {}) as Record<Read, () => unknown>)[read]());
  }

  #seriesOf(visit: Visit, step: number): StepSums {
    const sums = sumsByStep(visit.access.replica.slots, this.#headOfWindow(visit), visit.reach as Reach, step);
    const places = scaleOf(visit);
    const pairs: Amount[] = [];
    for (const [i, units] of sums) pairs.push(i, scaledAmount(units, places));
    return pairs;
  }

  #headOfWindow({ access, cell, key, reach, term }: Visit): number {
    const { cells, slots } = access.replica;
    if (this.period !== undefined && reach !== undefined) checkWindow(slots, cells.head(cell), key, this.period, reach);
    term.dependsOn = 'clock';
    return cells.head(cell);
  }
}

/** The time in a register. It needs an offset, because the total of a prefix has no zone for texts. */
function timeOf({ access, key, type }: Visit): number | undefined {
  const text = type === 'register' && (dataTypeOf(type).open(access, key, {}) as Record<Read, () => unknown>).lazyGet();
  const time = typeof text === 'string' ? readTime(text, {})?.value : undefined;
  return time?.isLocal === false ? time.ms : undefined;
}

function scaleOf({ access, key }: Visit): number {
  const { changes, disputed } = access.replica.scaleConflicts;
  const places = changes > 0 ? storedScale(access, key) : 0;
  if (places > 0 && disputed.has(key)) new KeyScale(access, key, places).confirm();
  return places;
}
