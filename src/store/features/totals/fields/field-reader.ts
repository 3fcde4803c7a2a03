/** Reads one field of documents as amounts or times, and notes in the term what it could not read, or has assumed. */
import { checkString, describeValue, wrongArgument } from '../../../../base/argument.js';
import { MerganserError } from '../../../../base/error.js';
import { type Field, parseField } from '../../collections/field.js';
import type { Amount } from '../figures/amounts.js';
import { isSameCurrency, type NoteKind, noteText, remedyWith } from '../notes.js';
import type { Term } from '../terms.js';
import type { TextForms, TotalsOptions } from '../totals-request.js';
import { DURATION, type Reading, TEXT_FORMS } from './reading.js';
import { currencyOf, readAmount } from './text-amounts.js';
import { readTime, type Time } from './text-times.js';

export type Chosen = TextForms & Pick<TotalsOptions, 'onlyCurrency'>;

/** Spares most amounts and durations the attempt to read them as times. */
const LIKE_A_DATE = /\d[-/.年] ?\d\d?[-/.月]|[a-z]{3}|\d{8}[T _-]/i;

/** A text can be read in two ways. Another value of its field may show the right one. */
export class Ambiguity extends MerganserError {
  readonly field: Field;
  readonly option: keyof TextForms;
  /** The choice that applies unless a value contradicts it. */
  readonly usual: string | undefined;
  /** The choice that applies if no value shows one. */
  fallback: string | undefined;
  /** Sets the choice for the field, or forgets it. */
  readonly learn: (choice: string | undefined) => void;

  constructor(
    field: Field,
    text: unknown,
    option: keyof TextForms,
    usual: string | undefined,
    learn: Ambiguity['learn'],
  ) {
    super('BAD_ARGUMENT', `${describeValue(text)} in ${describeValue(field.name)} is ambiguous; ${remedyWith(option)}`);
    this.field = field;
    this.option = option;
    this.usual = usual;
    this.learn = learn;
  }

  /** The only choice with which the value can be read, if there is one. */
  shownBy(value: unknown): string | undefined {
    const reading =
      typeof value === 'string' ? (this.option === 'dates' ? readTime : readAmount)(value, {}) : undefined;
    return reading?.option === this.option && reading.isAssumed !== true ? reading.choice : undefined;
  }
}

/** Errors: BAD_ARGUMENT. */
export function checkForms({ decimal, dates, durations, onlyCurrency: currency }: TotalsOptions): Chosen {
  const forms = { decimal, dates, durations };
  for (const [option, choices] of Object.entries(TEXT_FORMS)) {
    const choice = forms[option as keyof TextForms];
    if (choice !== undefined && !choices.includes(choice))
      throw wrongArgument(`${option} must be ${choices.join(' or ')}`, choice);
  }
  const onlyCurrency = currency === undefined ? undefined : currencyOf(checkString('onlyCurrency', currency));
  if (currency !== undefined && onlyCurrency === undefined)
    throw wrongArgument('onlyCurrency must be a code or a symbol, such as EUR or $', currency);
  return { ...forms, onlyCurrency };
}

export class FieldReader {
  readonly field: Field;
  readonly #chosen: Chosen;
  /** The chosen forms, and those that values of the field have shown. */
  #forms: TextForms;
  readonly #notes = new Map<string, string>();

  /** Errors: BAD_ARGUMENT. */
  constructor(option: string, name: unknown, chosen: Chosen) {
    this.field = parseField(checkString(option, name));
    if (this.field.isList) throw wrongArgument(`${option} must be a field with a single value`, name);
    this.#forms = this.#chosen = chosen;
  }

  /** Another object after each change. */
  get forms(): TextForms {
    return this.#forms;
  }

  /** Whether the value is a text with a time that is no amount as well. */
  isTimeText(value: unknown): boolean {
    if (typeof value !== 'string' || !LIKE_A_DATE.test(value)) return false;
    return readTime(value, this.#forms) !== undefined && readAmount(value, this.#forms) === undefined;
  }

  /** Errors: `Ambiguity`. */
  amount(value: unknown, term: Term): Amount | undefined {
    if (typeof value === 'number') return value;
    if (isMissing(value)) return this.note(term, 'missing');
    const reading = typeof value === 'string' ? readAmount(value, this.#forms) : undefined;
    if (reading === undefined) return this.note(term, 'unread', 'no number, amount or duration');
    const [{ unit }, { onlyCurrency }] = [reading, this.#chosen];
    if (onlyCurrency !== undefined && unit !== undefined && unit !== DURATION && !isSameCurrency(unit, onlyCurrency))
      return this.note(term, 'unread', `not in ${onlyCurrency}`);
    if (unit !== undefined) this.note(term, 'unit', unit);
    return this.#accept(value, reading, term);
  }

  /** Errors: `Ambiguity`. */
  time(value: unknown, term: Term, ifMissing: 'missing' | 'untimed'): Time | undefined {
    if (isMissing(value)) return this.note(term, ifMissing);
    const reading = typeof value === 'string' || typeof value === 'number' ? readTime(value, this.#forms) : undefined;
    if (reading !== undefined) return this.#accept(value, reading, term);
    const isShort = typeof value !== 'object' && Number(value) >= 10_000 && Number(value) < 1e6;
    return this.note(
      term,
      'unread',
      isShort ? 'no time without the option dates (--dates): serial, ymd, dmy or mdy' : 'no time',
    );
  }

  scalar(value: unknown, term: Term): string | number | boolean | undefined {
    if (isMissing(value)) return this.note(term, 'missing');
    return typeof value === 'object' ? this.note(term, 'unread', 'no text or number') : (value as string);
  }

  note(term: Term, kind: NoteKind, detail = '', choice = ''): undefined {
    const id = kind + detail + choice;
    if (!this.#notes.has(id)) this.#notes.set(id, noteText(this.field.name, kind, detail, choice));
    term.notes += this.#notes.get(id) as string;
  }

  #accept<T>(text: unknown, { value, option, choice, isAssumed = false }: Reading<T>, term: Term): T | undefined {
    if (option === undefined) return value;
    if (choice === undefined || (isAssumed && this.#forms[option] === undefined))
      throw new Ambiguity(this.field, text, option, choice, (learned) => {
        this.#forms = { ...this.#forms, [option]: learned };
      });
    const chosen = this.#chosen[option];
    if (chosen === undefined) this.note(term, isAssumed ? 'assumes' : 'shows', option, choice);
    else if (chosen !== choice) return this.note(term, 'unread', `not written as ${option}: ${chosen} says`);
    return value;
  }
}

function isMissing(value: unknown): boolean {
  return value === undefined || value === null || value === '';
}
