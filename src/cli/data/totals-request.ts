/** Translates the words of the command `totals` into its request. */
import { MerganserError } from '../../base/error.js';
import { TEXT_FORMS } from '../../store/features/totals/fields/reading.js';
import { QUERY_OPTIONS, type TextForms } from '../../store/features/totals/totals-request.js';
import { addConditions, parameterIn, type RequestFlags, withFlags } from './command-requests.js';
import { type DataRequest, encodeName } from './data-request.js';

const COLLECTION_FLAGS = ['sum', 'time', 'timeZone', 'decimal', 'dates', 'durations', 'onlyCurrency'] as const;
const OTHER_FLAGS = ['top', 'span', 'today', 'ago', 'step'] as const;
/** The options that take one value, and reach the node as they are. */
const PLAIN_FLAGS: readonly PlainFlag[] = [...OTHER_FLAGS, ...COLLECTION_FLAGS];

type PlainFlag =
  | 'top'
  | 'span'
  | 'today'
  | 'ago'
  | 'step'
  | 'sum'
  | 'time'
  | 'timeZone'
  | 'decimal'
  | 'dates'
  | 'durations'
  | 'onlyCurrency';

export interface TotalsFlags extends RequestFlags, Partial<Record<PlainFlag, string>> {
  readonly by?: readonly string[];
  /** Like `longest=max:wait`. */
  readonly value?: readonly string[];
  readonly csv?: boolean;
}

interface TotalsRequest {
  readonly read: DataRequest;
  /** Whether the source is a prefix, and not a collection. */
  readonly isOfKeys: boolean;
  readonly by: readonly string[];
}

/** Errors: BAD_ARGUMENT. */
export function totalsRequest(source: string, conditions: readonly string[], flags: TotalsFlags): TotalsRequest {
  const isOfKeys = /(^|[/*])$|:/.test(source);
  const mistake = isOfKeys ? mistakeForPrefix(conditions, flags) : mistakeForCollection(flags);
  if (mistake !== undefined) throw new MerganserError('BAD_ARGUMENT', `"${source}" ${mistake}`);
  // In the name of a column, a space follows a comma.
  const by = (flags.by ?? []).flatMap((fields) => fields.split(/,(?! )/));
  const isTable =
    by.length > 1 ||
    flags.value !== undefined ||
    (flags.csv === true && by.length > 0 && !isOfKeys && flags.top === undefined);
  const query = new URLSearchParams(isOfKeys ? { prefix: source.replace(/\*$/, '') } : {});
  for (const name of PLAIN_FLAGS) if (flags[name] !== undefined) query.append(name, flags[name]);
  if (by.length > 0) query.append('by', isTable && !isOfKeys ? JSON.stringify(by) : by.join());
  for (const figure of flags.value ?? []) query.append(...figureIn(figure));
  addConditions(query, conditions.map(unlikeOption));
  const path = `/v1/totals${isOfKeys ? '' : `/${encodeName(source)}`}?${query.toString()}`;
  return { read: withFlags({ method: 'GET', path }, flags), isOfKeys, by };
}

function mistakeForPrefix(conditions: readonly string[], flags: TotalsFlags): string | undefined {
  const flag = COLLECTION_FLAGS.find((name) => flags[name] !== undefined)
    ?.replace(/[A-Z]/, '-$&')
    .toLowerCase();
  if (flag === undefined && conditions.length === 0) return undefined;
  return `is a prefix; ${flag === undefined ? 'a condition' : `--${flag}`} needs the name of a collection`;
}

/** Over HTTP, `span=3` is an option, and `span:in=3` a condition. */
function unlikeOption(condition: string): string {
  const [, name = '', value = ''] = /^([^=:]+)=(?!=)(.*)$/s.exec(condition) ?? [];
  if (!Object.hasOwn(QUERY_OPTIONS, name) && name !== 'format' && !name.startsWith('value.')) return condition;
  return `${name}:in=${/^[^"]*,/.test(value) ? `"${value}"` : value}`;
}

/** Names the flags, unlike the errors of the node. */
function mistakeForCollection(flags: TotalsFlags): string | undefined {
  const { step, span, today, ago, time } = flags;
  if (step !== undefined) return 'names a collection; instead of --step, group by a time, as in --by start:hour';
  if ((span ?? today ?? ago) !== undefined && time === undefined)
    return 'names a collection; its period needs --time FIELD. A prefix ends with /, : or *';
  if (time !== undefined && (span ?? today) === undefined) return 'needs --span or --today beside --time';
  for (const [name, choices] of Object.entries(TEXT_FORMS)) {
    const choice = flags[name as keyof TextForms];
    if (choice !== undefined && !choices.includes(choice))
      return `cannot be read with --${name} ${choice}; choose ${choices.join(' or ')}`;
  }
  return undefined;
}

function figureIn(text: string): [name: string, value: string] {
  const [name, figure] = parameterIn(text, 'a value', 'longest=max:wait');
  if (/^[a-z][a-z\d.]*:[^/]/.test(figure)) return [`value.${name}`, figure];
  throw new MerganserError('BAD_ARGUMENT', `"${text}" is not a value; it looks like longest=max:wait`);
}
