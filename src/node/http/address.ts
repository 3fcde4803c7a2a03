/**
 * The address of data in the HTTP interface: `/v1/TYPE/KEY` or `/v1/TYPE/KEY/ELEMENT`, and a query.
 *
 * The path is read as it was sent, because a URL parser would resolve the key `..`. Keys and elements are
 * percent-encoded, so they can contain slashes, and an element can be empty. Example: `/v1/maps/user%2F7/name` is the
 * field `name` of the map `user/7`.
 */
import { describeValue, wrongArgument } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { checkKnown } from '../../base/known-options.js';
import { parseDuration } from '../../base/units.js';

/** The beginning of the paths of data. */
export const DATA_PATH = '/v1/';
/** The paths under `/v1/` that are not part of the data API. */
const ADMINISTRATION = /^\/v1\/(?:admin|join|backup|export|import|parts|slices)(?:[/?]|$)/;

/** A run of percent-encoded bytes. */
const ESCAPES = /(?:%[\da-f]{2})+/gi;

/** The parameters of the query. Code that reads a parameter removes it, so those that remain can be refused. */
export type Parameters = Map<string, string>;

export interface Address {
  /** The first part of the path: a type, such as `maps`, or `keys`, `collections` and the like. */
  readonly resource: string;
  readonly key: string | undefined;
  readonly element: string | undefined;
  readonly parameters: Parameters;
  /** The raw query string. Needed to distinguish `?has=` from `?has`, which are equal in `parameters`. */
  readonly query: string;
}

/** Whether a request concerns data. @param url the path and query of the request */
export function isDataUrl(url: string): boolean {
  return url.startsWith(DATA_PATH) && !ADMINISTRATION.test(url);
}

/** Splits the path and query of a request. Errors: BAD_ARGUMENT. */
export function addressIn(url: string): Address {
  const queryAt = url.indexOf('?');
  const path = queryAt === -1 ? url : url.slice(0, queryAt);
  const parts = partsOf(path);
  const [resource = '', key, element] = parts;
  if (parts.length > 3)
    throw new MerganserError(
      'BAD_ARGUMENT',
      'the path has too many parts; it is /v1/TYPE/KEY or /v1/TYPE/KEY/ELEMENT, and a slash within a key is written as %2F',
    );
  const query = queryAt === -1 ? '' : url.slice(queryAt + 1);
  return { resource, key, element, parameters: query === '' ? new Map() : parametersIn(query), query };
}

/** The decoded parts of a path after `/v1/`. A loop, because `split` takes twice as long. Errors: BAD_ARGUMENT. */
function partsOf(path: string): string[] {
  const parts: string[] = [];
  for (let start = DATA_PATH.length; start <= path.length;) {
    const slash = path.indexOf('/', start);
    const end = slash === -1 ? path.length : slash;
    parts.push(decodePart(path.slice(start, end)));
    start = end + 1;
  }
  return parts;
}

/** Errors: BAD_ARGUMENT. */
function decodePart(text: string): string {
  if (!text.includes('%')) return text;
  try {
    return decodeURIComponent(text);
  } catch {
    const message = `${describeValue(text)} is not percent-encoded UTF-8; a percent sign within a key is written as %25`;
    throw new MerganserError('BAD_ARGUMENT', message);
  }
}

/**
 * Removes a parameter that is on or off, and returns whether it is on: `?watch`, `?watch=true`. Errors: BAD_ARGUMENT.
 */
export function takeSwitch(parameters: Parameters, name: string): boolean {
  const text = parameters.get(name);
  if (text === undefined) return false;
  parameters.delete(name);
  if (['', 'true', '1'].includes(text)) return true;
  if (['false', '0'].includes(text)) return false;
  throw wrongArgument(`${name} must be true or false`, text);
}

/**
 * Removes the parameter `watch`, a switch or a duration such as `500ms`. Returns the shortest time between two events;
 * undefined if it is off. Errors: BAD_ARGUMENT.
 */
export function takeWatch(parameters: Parameters): number | undefined {
  const text = parameters.get('watch');
  if (text === undefined) return undefined;
  const ms = parseDuration(text);
  if (ms === undefined) return takeSwitch(parameters, 'watch') ? 0 : undefined;
  parameters.delete('watch');
  return ms;
}

/** Whether a URL has `?settled` without a value. With one, it is a condition on a field of that name. */
export function asksSettled(url: string): boolean {
  const queryAt = url.indexOf('?');
  return queryAt !== -1 && /(?:^|&)settled(?:&|$)/.test(url.slice(queryAt + 1));
}

/** Parses a query string. Errors: BAD_ARGUMENT for invalid UTF-8 or a repeated parameter. */
export function parametersIn(query: string): Parameters {
  // Validate the escapes first. `URLSearchParams` silently replaces invalid UTF-8, so different names could collide.
  for (const escapes of query.match(ESCAPES) ?? []) decodePart(escapes);
  const parameters: Parameters = new Map();
  for (const [name, value] of new URLSearchParams(query)) {
    if (parameters.has(name))
      throw new MerganserError('BAD_ARGUMENT', `${describeValue(name)} occurs twice in the query`);
    parameters.set(name, value);
  }
  return parameters;
}

/**
 * Refuses the parameters that remain after the known ones were removed. Errors: BAD_ARGUMENT.
 * @param known the parameters that the request can have, for the error
 */
export function refuseParameters(parameters: Parameters, known: readonly string[]): void {
  if (parameters.size === 0) return;
  // `checkKnown` throws for every name that is not listed. Take the remaining parameters off the list, because they are
  // wrong even if their names are known. Example: an operand that was given twice.
  const others = known.filter((name) => !parameters.has(name));
  checkKnown(Object.fromEntries(parameters), Object.fromEntries(others.map((name) => [name, true])), 'parameter');
}
