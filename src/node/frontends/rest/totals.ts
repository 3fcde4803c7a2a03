/** Translates `GET /v1/totals?prefix=calls/` and `GET /v1/totals/COLLECTION?state=answered&by=account&sum=price`. */
import { wrongArgument } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { parseDuration } from '../../../base/units.js';
import { Op } from '../../../protocol/methods.js';
import { toSentQuery, toSentSelection } from '../../../protocol/query-codec.js';
import {
  PREFIX_OPTIONS,
  QUERY_OPTIONS,
  type TextForms,
  type TotalsOptions,
} from '../../../store/features/totals/totals-request.js';
import { type Address, refuseParameters, takeSwitch } from '../../http/address.js';
import { collectionCommand, conditionsIn, consumeParameter, queryIn } from './collections.js';
import { type Command, parameterOf } from './command.js';
import { prometheusForm } from './totals-metrics.js';
import { TEXT_FORMS } from '../../../store/features/totals/fields/reading.js';
import { MAX_TOTAL_TOP } from '../../../base/limits.js';

type Parameters = Address['parameters'];

const NUMERIC_OPTIONS: readonly string[] = ['top', 'span', 'ago', 'step'];
/** As in `value.longest=max:wait`. */
const FIGURE_PREFIX = 'value.';
const FIGURE = /^([a-z][a-z\d.]*):(?!\/)(.+)$/s;

/** Errors: BAD_ARGUMENT. */
export function readTotals({ key: name, element, parameters }: Address): Command & { readonly options: TotalsOptions } {
  if (element !== undefined)
    throw new MerganserError('BAD_ARGUMENT', 'the address is /v1/totals/COLLECTION, or /v1/totals?prefix=calls/');
  const partial = takeSwitch(parameters, '$partial');
  const isForPrometheus = parameters.get('format') === 'prometheus' && parameters.delete('format');
  const given = optionsIn(parameters, name === undefined);
  // A series must not end because its group has left the first ten.
  const needsAll = isForPrometheus && given.values === undefined && !Array.isArray(given.by);
  const options = needsAll ? { top: MAX_TOTAL_TOP, ...given } : given;
  const scope =
    name === undefined
      ? { prefix: consumeParameter(parameters, 'prefix') ?? '' }
      : { name, query: toSentQuery(queryIn(parameters)) };
  if (name === undefined)
    refuseParameters(parameters, ['prefix', ...Object.keys(PREFIX_OPTIONS), 'format=prometheus', 'watch']);
  return {
    ...collectionCommand(Op.store.totals, { ...scope, options: toSentSelection(options), partial }),
    ...(isForPrometheus && !partial && { textForm: prometheusForm(name ?? (scope.prefix as string), options) }),
    options,
  };
}

function optionsIn(parameters: Parameters, isOfKeys: boolean): TotalsOptions {
  const options: Record<string, unknown> = {};
  const names = isOfKeys
    ? Object.keys(PREFIX_OPTIONS)
    : Object.keys(QUERY_OPTIONS).filter((name) => isOption(parameters, name));
  for (const name of names) {
    const text = consumeParameter(parameters, name);
    if (text === undefined) continue;
    options[name] =
      name === 'values' ? parseJson(name, text) : parameterOf(text, NUMERIC_OPTIONS.includes(name) ? 'number' : 'text');
  }
  for (const [name, text] of parameters) {
    const [, kind, operand = ''] = (name.startsWith(FIGURE_PREFIX) && FIGURE.exec(text)) || [];
    if (kind === undefined) continue;
    parameters.delete(name);
    const figure = { [kind]: kind === 'share' ? conditionsOfShare(operand) : operand };
    options['values'] = { ...(options['values'] as object), [name.slice(FIGURE_PREFIX.length)]: figure };
  }
  const { by, values } = options;
  if (typeof by !== 'string') return options;
  if (by.startsWith('["')) return { ...options, by: parseJson('by', by) };
  // Outside a table, a comma is part of the name of a field.
  const parts = (isOfKeys || values !== undefined ? by.split(',') : [by]).map((part) =>
    parameterOf(part, isOfKeys ? 'number' : 'text'),
  );
  return { ...options, by: parts.length === 1 ? parts[0] : parts };
}

/** A field can have the name of an option, as in `span=3`. The parameter is a condition unless its value fits the option. */
function isOption(parameters: Parameters, name: string): boolean {
  const text = parameters.get(name) ?? '';
  if (name === 'values') return text.startsWith('{');
  if (Object.hasOwn(TEXT_FORMS, name)) return TEXT_FORMS[name as keyof TextForms].includes(text);
  if (!['time', 'today', 'span', 'ago'].includes(name)) return true;
  if (hasPeriod(parameters)) return true;
  // Half of a period is a condition in release 0.5, which has no tables. In a table, it must be refused.
  const hasFigure = [...parameters].some(([key, value]) => key.startsWith(FIGURE_PREFIX) && FIGURE.test(value));
  if (!hasFigure && !isOption(parameters, 'values')) return false;
  return name === 'today'
    ? /^(?:UTC|[a-z]+\/[a-z].*)$/i.test(text)
    : name !== 'time' && parseDuration(text) !== undefined;
}

/** `time=09:30` and `today=true` name no field and no zone. */
function hasPeriod(parameters: Parameters): boolean {
  const isName = (name: string): boolean => !/^(?:\d[\d.:TZ+-]*|true|false|null|)$/.test(parameters.get(name) ?? '');
  return isName('time') && (isName('today') || parameters.has('span'));
}

/** Reads `outcome=answered,wait:lte=20`. */
function conditionsOfShare(text: string): object {
  const pairs = text.split(/,(?=[^,]+=)/).map((condition): [string, string] => {
    const [, name, value = ''] = /^([^=]+)=(.*)$/s.exec(condition) ?? [];
    if (name === undefined) throw wrongArgument('a share has conditions like outcome=answered,wait:lte=20', text);
    return [name, value];
  });
  return conditionsIn(new Map(pairs));
}

function parseJson(name: string, text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw wrongArgument(`${name} must be JSON`, text);
  }
}
