/** Translates `GET /v1/totals?prefix=calls/` and `GET /v1/totals/COLLECTION?state=answered&by=account&sum=price`. */
import { wrongArgument } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { Op } from '../../../protocol/methods.js';
import { toSentQuery, toSentSelection } from '../../../protocol/query-codec.js';
import { PREFIX_OPTIONS, QUERY_OPTIONS, type TotalsOptions } from '../../../store/api/requests.js';
import { type Address, refuseParameters, takeSwitch } from '../../http/address.js';
import { collectionCommand, COMPARISON, conditionsIn, consumeParameter, queryIn } from './collections.js';
import { type Command, parameterOf } from './command.js';
import { prometheusForm } from './totals-metrics.js';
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
  const format = consumeParameter(parameters, 'format');
  const isForPrometheus = format === 'prometheus';
  if (format !== undefined && !isForPrometheus)
    throw wrongArgument('format must be prometheus (a condition on such a field is format:in=…)', format);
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

/** The name alone makes a parameter an option. A condition on a field with such a name has a comparison: `span:in=3`. */
function optionsIn(parameters: Parameters, isOfKeys: boolean): TotalsOptions {
  const options: Record<string, unknown> = {};
  for (const name of Object.keys(isOfKeys ? PREFIX_OPTIONS : QUERY_OPTIONS)) {
    const text = consumeParameter(parameters, name);
    if (text === undefined) continue;
    options[name] =
      name === 'values' ? parseJson(name, text) : parameterOf(text, NUMERIC_OPTIONS.includes(name) ? 'number' : 'text');
  }
  for (const [name, text] of parameters) {
    if (!name.startsWith(FIGURE_PREFIX) || COMPARISON.test(name)) continue;
    const [, kind, operand = ''] = FIGURE.exec(text) ?? [];
    if (kind === undefined)
      throw wrongArgument(`a figure looks like value.longest=max:wait (a condition is value.FIELD:in=…)`, text);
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
