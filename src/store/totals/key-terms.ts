/** The number that a key of each type adds to the total of its prefix. */
import { describeValue, wrongArgument } from '../../base/argument.js';
import { DAY_MS, days, type Span } from '../../base/calendar.js';
import { MerganserError } from '../../base/error.js';
import type { ExactSum } from '../../base/exact-sum.js';
import { FIXED_ONE } from '../../base/fixed-point.js';
import { checkKnown } from '../../base/known-options.js';
import { DEFAULT_KEEP_MS } from '../../base/limits.js';
import { type Duration, parseDuration } from '../../base/units.js';
import * as windows from '../../crdt/window/window.js';
import type { Access } from '../access.js';
import { dataTypeOf } from '../data-type.js';
import { Counter } from '../handles/counter.js';
import { KeyScale, storedScale } from '../handles/key-scale.js';
import { amountOf, type Term, type TermSource } from './terms.js';
import type { PrefixTotalsOptions } from './totals-request.js';
import { checkWellFormed } from '../../base/element.js';
import * as counters from '../../crdt/scalars/counter.js';
import { LIVE } from '../cells/cells.js';
import { checkMidnight, checkSpanFits } from '../handles/window-periods.js';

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
const ALL_TIME: Span = { from: Number.NEGATIVE_INFINITY, to: Number.POSITIVE_INFINITY };
const MAX_PREFIX_LENGTH = 1024;

export class KeyTerms implements TermSource {
  readonly prefix: string;
  readonly id: string;
  readonly sharesGroups: boolean = false;
  readonly #access: Access;
  readonly #spanMs: number | undefined;
  readonly #timeZone: string | undefined;

  /** Errors: BAD_ARGUMENT. */
  constructor(access: Access, prefix: string, options: PrefixTotalsOptions) {
    const { span, today } = checkKnown(options, { top: true, span: true, today: true });
    if (checkWellFormed('a prefix', prefix).length > MAX_PREFIX_LENGTH)
      throw wrongArgument(`the prefix of a total has at most ${MAX_PREFIX_LENGTH} characters`, prefix);
    if (span !== undefined && today !== undefined)
      throw new MerganserError('BAD_ARGUMENT', 'span and today exclude each other; omit one');
    if (today !== undefined && typeof today !== 'string')
      throw wrongArgument('today must be a time zone such as "Europe/Berlin"', today);
    this.#access = access;
    this.#spanMs = span === undefined ? undefined : checkSpan(span);
    this.#timeZone = today;
    this.prefix = prefix;
    this.id = JSON.stringify(['keys', this.#spanMs, today]);
    // Refuses an unknown time zone.
    this.periodAt(access.replica.clock.wall);
  }

  periodAt(now: number): Span | undefined {
    if (this.#timeZone !== undefined) return days(this.#timeZone, now, 1)[0];
    if (this.#spanMs === undefined) return undefined;
    // Each step reads all windows again, so a longer span moves less often.
    const step = this.#spanMs >= 3_600_000 ? 60_000 : this.#spanMs >= 600_000 ? 10_000 : 1000;
    const to = Math.floor(now / step) * step + step;
    return { from: to - this.#spanMs, to };
  }

  /** Errors: BAD_ARGUMENT for a window that keeps too little; CONFIG_CONFLICT for a key with several scales. */
  termOf(key: string, period: Span | undefined): Term | undefined {
    const access = this.#access;
    const { cells, slots, sessionSums } = access.replica;
    // The usual counter takes one look-up instead of three.
    const cell = cells.findKey(counters.counter.tag, key);
    if (sessionSums.size === 0 && cells.hasFlag(cell, LIVE) && access.isUsable(cell))
      return { amount: this.#scaled(key, counters.value(slots, cells.head(cell))), group: key };
    const type = access.typeOf(key);
    if (type === undefined) return undefined;
    if (type === 'counter') return { amount: this.#scaled(key, new Counter(access, key).value()), group: key };
    if (type === 'window')
      return { amount: this.#sumOfWindow(key, period ?? ALL_TIME), group: key, dependsOn: period && 'clock' };
    const read = READS.get(type);
    if (read === undefined) return undefined;
    const dataType = dataTypeOf(type);
    const amount = amountOf((dataType.open(access, key, {}) as Record<Read, () => unknown>)[read]());
    const dependsOn = dataType.crdt.dependsOnLiveness === true ? 'liveness' : undefined;
    return amount === undefined ? undefined : { amount, group: key, dependsOn };
  }

  #sumOfWindow(key: string, { from, to }: Span): bigint {
    const { cells, slots } = this.#access.replica;
    const head = cells.head(this.#access.readableCell(windows.window.tag, key));
    const keep = windows.keepOf(slots, head) ?? DEFAULT_KEEP_MS;
    const needed = this.#timeZone === undefined ? (this.#spanMs ?? 0) : DAY_MS;
    if (this.#timeZone !== undefined) checkMidnight(key, windows.widthsOf(slots, head, from), this.#timeZone, from);
    else if (needed > 0) checkSpanFits(key, windows.widthsOf(slots, head, from), needed);
    if (keep >= needed) return this.#scaled(key, windows.total(slots, head, from, to));
    throw new MerganserError(
      'BAD_ARGUMENT',
      `${describeValue(key)} keeps ${keep} ms, but this total needs ${needed} ms; choose a shorter span, or another prefix`,
    );
  }

  #scaled(key: string, units: ExactSum): bigint {
    const hasScales = this.#access.replica.scaleConflicts.changes > 0;
    const places = hasScales ? storedScale(this.#access, key) : 0;
    if (places === 0) return BigInt(units) * FIXED_ONE;
    if (this.#access.replica.scaleConflicts.disputed.has(key)) new KeyScale(this.#access, key, places).confirm();
    return BigInt(units) * (FIXED_ONE / BigInt(10 ** places));
  }
}

function checkSpan(span: Duration): number {
  const ms = typeof span === 'string' ? parseDuration(span) : span;
  if (ms !== undefined && Number.isSafeInteger(ms) && ms >= 1000) return ms;
  throw wrongArgument('span must be a second or more, in milliseconds or as a time like 15m', span);
}
