/**
 * Counts what the terms of a total have noted about their fields: that a value is missing or unreadable, its currency,
 * or its form. Only all notes together, also those of other partitions, show a misspelt field or two currencies.
 */
import { describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { DURATION, TEXT_FORMS } from './fields/reading.js';
import type { TextForms, TotalsExtras } from './totals-request.js';

/**
 * `untimed` is `missing` for the field of the period. `lifelong` marks a key whose value counts although it knows no
 * periods. `shows` and `assumes` have an option and its choice.
 */
export type NoteKind = 'unread' | 'missing' | 'untimed' | 'lifelong' | 'unit' | 'shows' | 'assumes';
type Note = readonly [field: string, kind: NoteKind, detail: string, choice: string];
export type NoteCounts = readonly (readonly [notes: string, terms: number])[];

/** The detail of an `unread` key that a period leaves out. */
export const NO_PERIODS = 'in no period: only windows know periods; leave out the period, or count in windows';

/** Begins the reason for a field that is probably misspelt. */
export const NO_VALUE = 'no document has a value for';

/** What no single term shows (field-survey.ts), as names of fields. */
export interface Findings {
  /** No document of the collection has them. */
  readonly absent: readonly string[];
  /** Those of them that a condition names, unless the collection is empty. */
  readonly unmet: readonly string[];
  /** Their times have no offset, and the total has no zone. */
  readonly zoneless: readonly string[];
}

interface Entry {
  readonly text: string;
  readonly notes: readonly Note[];
  terms: number;
}

/** The notes of one term are concatenated. */
export function noteText(field: string, kind: NoteKind, detail = '', choice = ''): string {
  return `${JSON.stringify([field, kind, detail, choice])}\n`;
}

export function remedyWith(option: keyof TextForms): string {
  return `set the option ${option} (--${option}) to ${TEXT_FORMS[option].filter((choice) => choice !== 'serial').join(' or ')}`;
}

export function contradiction(field: string, option: keyof TextForms, one: string, other: string): MerganserError {
  return new MerganserError(
    'BAD_ARGUMENT',
    `${describeValue(field)} can be read as ${one} and as ${other}; ${remedyWith(option)}`,
  );
}

/** A dollar sign alone goes with any dollar. */
export function isSameCurrency(a: string, b: string): boolean {
  return (
    a === b || ((a === '$' || b === '$') && [a, b].every((unit) => /\$|^(?:USD|CAD|AUD|NZD|SGD|HKD|MXN)$/.test(unit)))
  );
}

export class Notes {
  /** Undefined for keys. */
  findings: Findings | undefined;
  readonly #entries = new Map<string, Entry>();

  get size(): number {
    return this.#entries.size;
  }

  /** Returns a shared copy of the text. */
  add(text: string, terms: number): string {
    if (text === '') return text;
    let entry = this.#entries.get(text);
    if (entry === undefined) {
      const notes = Array.from(new Set(text.trimEnd().split('\n')), (line) => JSON.parse(line) as Note);
      this.#entries.set(text, (entry = { text, notes, terms: 0 }));
    }
    if ((entry.terms += terms) === 0) this.#entries.delete(text);
    return entry.text;
  }

  /** The number of terms without a value for the field. */
  lacking(field: string): number {
    let sum = 0;
    for (const { notes, terms } of this.#entries.values())
      if (notes.some(([name, kind]) => name === field && kind === 'missing')) sum += terms;
    return sum;
  }

  state(): NoteCounts {
    return Array.from(this.#entries.values(), ({ text, terms }) => [text, terms]);
  }

  /** Errors: BAD_ARGUMENT if the values of a field contradict each other, or a period leaves out all keys. @param count the terms that count */
  summary(count: number): TotalsExtras {
    const { absent, unmet = [], zoneless = [] } = this.findings ?? {};
    if (this.#entries.size + unmet.length + zoneless.length === 0) return {};
    const all = new Map<string, { note: Note; terms: number }>();
    for (const { notes, terms } of this.#entries.values())
      for (const note of notes) all.set(note.join(), { note, terms: terms + (all.get(note.join())?.terms ?? 0) });
    const sorted = [...all].sort(([a], [b]) => (a < b ? -1 : 1));
    checkAgreement(sorted.map(([, { note }]) => note));
    const reasons = new Map<string, string>();
    const lifelong: string[] = [];
    for (const [id, { note, terms }] of sorted) {
      const [field, kind, detail] = note;
      if (kind === 'unread')
        reasons.set(
          id,
          `${describeValue(field)} has ${terms} ${terms === 1 ? 'value that is' : 'values that are'} ${detail}`,
        );
      else if (kind === 'lifelong') lifelong.push(wholeLifeOf(field));
      else if (kind === 'untimed')
        reasons.set(
          id,
          `there is no value for ${describeValue(field)} in ${terms} of the documents, so they lie in no period`,
        );
      else if (kind === 'missing' && terms === count && absent?.includes(field) !== false)
        reasons.set(id, noValueFor(field));
      if (detail === NO_PERIODS && count === 0) throw new MerganserError('BAD_ARGUMENT', reasons.get(id) as string);
    }
    let skipped = 0;
    for (const { notes, terms } of this.#entries.values())
      if (notes.some((note) => reasons.has(note.join()))) skipped += terms;
    const texts = new Set([...reasons.values(), ...lifelong, ...unmet.map(noValueFor), ...zoneless.map(noZoneFor)]);
    return { ...(skipped > 0 && { skipped }), ...(texts.size > 0 && { reasons: [...texts] }) };
  }
}

function noValueFor(field: string): string {
  return `${NO_VALUE} ${describeValue(field)}; check the name of the field`;
}

function wholeLifeOf(field: string): string {
  return `${describeValue(field)} covers the whole life of its keys, because only windows know periods`;
}

function noZoneFor(field: string): string {
  return `${describeValue(field)} has times without an offset, which are read as UTC; name their zone with the option timeZone (--time-zone)`;
}

function checkAgreement(notes: readonly Note[]): void {
  for (const [field, kind, detail, choice] of notes) {
    if (kind !== 'unit' && kind !== 'assumes') continue;
    for (const [otherField, otherKind, otherDetail, otherChoice] of notes) {
      if (otherField !== field) continue;
      if (kind === 'assumes' && otherDetail === detail && otherChoice !== choice)
        throw contradiction(field, detail as keyof TextForms, choice, otherChoice);
      if (kind !== 'unit' || otherKind !== kind || isSameCurrency(detail, otherDetail)) continue;
      const cause = `has amounts in ${detail} and in ${otherDetail}; ${[detail, otherDetail].includes(DURATION) ? 'add a condition' : 'choose one currency with the option onlyCurrency (--only-currency)'}`;
      throw new MerganserError('BAD_ARGUMENT', `${describeValue(field)} ${cause}`);
    }
  }
}
