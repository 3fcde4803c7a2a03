/** Writes a total in the text format of Prometheus. The names of metrics are fixed; all texts of users are label values. */
import type { GroupKey, TotalsOptions, TotalsResult, TotalsRow } from '../../../store/api/requests.js';
import type { TextForm } from './command.js';

type Labels = readonly (readonly [name: string, value: string])[];
type Sample = readonly [labels: Labels, value: number | null];

/** The labels of these metrics, those that a scrape adds, and those of histograms and summaries. */
const TAKEN_LABELS: readonly string[] = ['total', 'figure', 'job', 'instance', 'le', 'quantile'];

/** @param source the collection or the prefix */
export function prometheusForm(source: string, { by = 'key' }: TotalsOptions): TextForm {
  return {
    type: 'text/plain; version=0.0.4; charset=utf-8',
    textOf: (result) => metricsOf(source, labelNames([by].flat()), result as TotalsResult),
  };
}

function metricsOf(source: string, names: readonly string[], result: TotalsResult): string {
  const isTable = 'rows' in result;
  const rows: readonly (Omit<TotalsRow, 'count'> & { count?: number })[] = isTable
    ? result.rows
    : result.top.map(({ key, value }) => ({ key: [key], values: { sum: value } }));
  const columns = names.map((_, i) => labelValues(rows.map(({ key }) => key[i] as GroupKey)));
  const labelsOf = (key: readonly GroupKey[]): Labels =>
    key.map((part, i) => [names[i] as string, columns[i]?.get(part) as string]);
  const figuresOf = (key: readonly GroupKey[], values: TotalsRow['values']): Sample[] =>
    Object.entries(values).map(([figure, value]) => [[['figure', figure], ...labelsOf(key)], value]);
  const gauge = (name: string, help: string, samples: readonly Sample[]): string => {
    const lines = samples
      .filter(([, value]) => value !== null)
      .map(([labels, value]) => `${name}{${[['total', source] as const, ...labels].map(labelText).join()}} ${value}\n`);
    return lines.length === 0 ? '' : `# HELP ${name} ${help}\n# TYPE ${name} gauge\n${lines.join('')}`;
  };
  return [
    gauge('merganser_totals_items', 'Keys or documents that count.', [[[], result.count]]),
    gauge('merganser_totals_skipped', 'Keys or documents with an unreadable value.', [[[], result.skipped ?? 0]]),
    gauge('merganser_totals_reasons', 'Things that the total has left out or assumed.', [
      [[], result.reasons?.length ?? null],
    ]),
    gauge('merganser_totals_omitted', 'Groups beyond the limit.', [[[], isTable ? null : (result.omitted ?? null)]]),
    gauge(
      'merganser_totals_value',
      'A figure of all items.',
      figuresOf([], isTable ? result.values : { sum: result.sum }),
    ),
    gauge(
      'merganser_totals_group_items',
      'Keys or documents of a group.',
      rows.map(({ key, count }) => [labelsOf(key), count ?? null]),
    ),
    gauge(
      'merganser_totals_group_value',
      'A figure of a group.',
      rows.flatMap(({ key, values }) => figuresOf(key, values)),
    ),
  ].join('');
}

function labelText([name, value]: Labels[number]): string {
  return `${name}="${value.replaceAll(/["\\]/g, String.raw`\$&`).replaceAll('\n', String.raw`\n`)}"`;
}

function labelNames(by: readonly unknown[]): string[] {
  const names: string[] = [];
  for (const part of by) {
    let name = typeof part === 'number' ? `segment_${part}` : (part as string).replaceAll(/\W+/g, '_');
    while (!/^[a-z]/i.test(name) || TAKEN_LABELS.includes(name) || names.includes(name)) name = `by_${name}`;
    names.push(name);
  }
  return names;
}

/** Prometheus drops one of two equal series. So beside the number 7, the text 7 gets quotes, as does the empty text beside null. */
function labelValues(keys: readonly GroupKey[]): Map<GroupKey, string> {
  const [values, taken] = [new Map<GroupKey, string>(), new Set<string>()];
  for (const key of new Set([...keys.filter((one) => typeof one !== 'string'), ...keys])) {
    let value = `${key ?? ''}`;
    while (taken.has(value)) value = `"${value}"`;
    taken.add(value);
    values.set(key, value);
  }
  return values;
}
