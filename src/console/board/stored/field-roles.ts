/** Guesses from the names and the values of sampled documents what their fields mean to a manager. */
import { DURATION } from '../../../store/features/totals/fields/reading.js';
import { readAmount } from '../../../store/features/totals/fields/text-amounts.js';
import { readTime } from '../../../store/features/totals/fields/text-times.js';
import { CURRENCIES } from './figure-style.js';

type Scalar = string | number | boolean;

interface Sample {
  readonly field: string;
  /** The name in lower case, with spaces between its words. */
  readonly words: string;
  readonly values: readonly Scalar[];
}

export interface FieldRoles {
  readonly time: string | undefined;
  readonly durations: readonly string[];
  readonly money: readonly { readonly field: string; readonly unit: string | undefined }[];
  readonly outcome: string | undefined;
  readonly group: string | undefined;
}

const MAX_OUTCOMES = 12;
const MAX_GROUPS = 30;
/** In each list, an earlier pattern names a better field. */
const TIMES = [
  /start|begin|origination|call ?(?:date|time)|entry|^at$/,
  /created/,
  /date|time|stamp|epoch|\b(?:at|ts|end|answer)$/,
];
const DURATIONS = [
  /\b(?:wait(?:ing)?|ring(?:ing)?|q|queue) ?time$|^(?:wait|ring)(?:ing)?$/,
  /^bill ?sec$|\b(?:talk(?:ing)?|hold|handle|ser(?:vice)?) ?time$|^(?:talk(?:ing)?|hold)$/,
  /duration(?: s)?$|(?<![mu]|illi|icro)sec(?:ond)?s?$/,
];
const OUTCOMES = [
  /disposition|outcome/,
  /status|result|^answered|^(?:call )?state$/,
  /hangup cause|dest cause value/,
  /cause$|reason/,
];
const GROUPS = [
  /queue|skill|department|team|campaign/,
  /agent|server/,
  /account|tenant|customer|trunk/,
  /direction|topic|^(?:call )?type$/,
  /context/,
];
const MONEY = /(?:cost|price|charge|amount|revenue|\bfee)s?(?: (?:eur|usd|gbp))?$/;
const TIME_OF_DAY = /^(?:call )?time$|\b(?:start|end|entry|exit|at|hour|day)\b/;
const IDENTIFIER = /id$|phone|caller|number|channel|flags|^last ?(?:app|data)$|^(?:from|to|src|dst|no)$/;

export function rolesIn(documents: readonly object[]): FieldRoles {
  const all = samplesOf(documents);
  const times = ranked(all, TIMES, true)
    .map((sample) => ({ sample, rows: sample.values.filter((value) => isTime(value, sample)).length }))
    .filter(({ sample, rows }) => 2 * rows > sample.values.length)
    .sort((a, b) => b.rows - a.rows)
    .map(({ sample }) => sample);
  const amounts = all.filter(
    (one) =>
      !times.includes(one) &&
      one.values.filter((value) => readAmount(`${value}`, {})).length >= 0.9 * one.values.length,
  );
  const durations = ranked(amounts, DURATIONS, true).filter((one) =>
    unitOf(one) === DURATION
      ? !TIME_OF_DAY.test(one.words)
      : unitOf(one) === undefined && DURATIONS.some((name) => name.test(one.words)),
  );
  const money = amounts.filter((one) => (unitOf(one) === undefined ? MONEY.test(one.words) : unitOf(one) !== DURATION));
  const others = all.filter((one) => ![...times, ...durations, ...money].includes(one));
  const outcome = ranked(others, OUTCOMES).find(({ values }) => new Set(values).size <= MAX_OUTCOMES);
  const groups = others.filter((one) => {
    const { size } = new Set(one.values);
    return (
      one !== outcome &&
      size > 1 &&
      size <= MAX_GROUPS &&
      2 * one.values.length > documents.length &&
      unitOf(one) !== DURATION
    );
  });
  const group =
    ranked(groups, GROUPS)[0] ?? outcome ?? groups.find((one) => !amounts.includes(one) && !IDENTIFIER.test(one.words));
  return {
    time: times[0]?.field,
    durations: durations.map(({ field }) => field),
    money: money.map((one) => ({ field: one.field, unit: CURRENCIES.find((code) => code === unitOf(one)) })),
    outcome: outcome?.field,
    group: group?.field,
  };
}

function samplesOf(documents: readonly object[]): Sample[] {
  const byField = new Map<string, Scalar[]>();
  for (const [field, value] of documents.flatMap((doc): [string, unknown][] => Object.entries(doc))) {
    if (typeof value === 'object' || value === '' || value === 'NULL') continue;
    if (!byField.has(field)) byField.set(field, []);
    byField.get(field)?.push(value as Scalar);
  }
  return Array.from(byField, ([field, values]) => ({
    field,
    words: wordsOf(field),
    values,
  }));
}

function ranked(samples: readonly Sample[], names: readonly RegExp[], keepsOthers = false): Sample[] {
  return [
    ...new Set([
      ...names.flatMap((name) => samples.filter(({ words }) => name.test(words))),
      ...(keepsOthers ? samples : []),
    ]),
  ];
}

/** Telephone numbers and ids look like seconds since 1970, so a number needs the name of a time. */
function isTime(value: Scalar, { words }: Pick<Sample, 'words'>): boolean {
  if (typeof value === 'boolean' || readTime(value, {}) === undefined) return false;
  return Number.isNaN(Number(value)) || (TIMES.some((name) => name.test(words)) && !IDENTIFIER.test(words));
}

/** Milliseconds since 1970, if the field has a time with a known offset. */
export function momentIn(field: string, value: unknown): number | undefined {
  if ((typeof value !== 'number' && typeof value !== 'string') || !isTime(value, { words: wordsOf(field) }))
    return undefined;
  const time = readTime(value, {})?.value;
  return time?.isLocal === false ? time.ms : undefined;
}

function wordsOf(field: string): string {
  return field
    .replaceAll(/(?<=[a-z])(?=[A-Z])|[\W_]+/g, ' ')
    .trim()
    .toLowerCase();
}

function unitOf({ values }: Sample): string | undefined {
  const units = values.slice(0, 20).flatMap((value) => readAmount(`${value}`, {})?.unit ?? []);
  return 2 * units.length >= Math.min(20, values.length) ? units[0]?.replace(/^\$$/, 'USD') : undefined;
}
