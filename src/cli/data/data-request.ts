/**
 * Translates the words of a command into a request for data (docs/build/http.md). The types, their methods and operands come
 * from the table of types (crdt/schema.ts), so a new type or method needs no change here.
 *
 * Examples:
 *
 *     merganser call counter calls increment 2      POST /v1/counters/calls       {"increment":2}
 *     merganser call sorted scores set ann 250      POST /v1/sorted/scores/ann    {"set":250}
 *     merganser call window calls sum 0 60000       GET  /v1/windows/calls?sum=0&to=60000
 *
 * Where a method takes a value, a word that is valid JSON is that value, and any other word is a text: `2` is a
 * number, and `ann` a text.
 */
import { readDocumentKey } from '../../base/collection-name.js';
import { MerganserError } from '../../base/error.js';
import { nearestTo } from '../../base/known-options.js';
import type { BuiltIn } from '../../crdt/crdt.js';
import { TYPE_NAMES } from '../../crdt/schema.js';
import { concernsElement, type Kind, KINDS, namesOf } from '../../node/frontends/rest/operand-kinds.js';
import { type Resource, RESOURCES } from '../../node/frontends/rest/resources.js';
import { isBuiltIn } from '../../protocol/key-target.js';
import { type Method, methodsOf } from '../../protocol/methods.js';

/** A key, or an element of it. */
export interface KeyPath {
  readonly type: BuiltIn;
  readonly key: string;
  readonly element?: string | undefined;
}

export interface DataRequest {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** The path and the query, to which further parameters can be added. */
  readonly path: string;
  readonly body?: string | undefined;
}

/** Returns the name if it is that of a built-in type. Errors: BAD_ARGUMENT, which suggests a similar name. */
export function checkType(type: string): BuiltIn {
  const name = type.toLowerCase();
  if (isBuiltIn(name)) return name;
  throw new MerganserError('BAD_ARGUMENT', `there is no type "${type}"; ${remedyFor(type, TYPE_NAMES)}`);
}

/** Suggests the valid name that is most similar to a mistyped one, or else lists all valid names. */
function remedyFor(name: string, valid: readonly string[]): string {
  const nearest = nearestTo(name, valid);
  return nearest === undefined ? `choose one of ${valid.join(', ')}` : `did you mean ${nearest}?`;
}

/** Reads a key or an element. Errors: BAD_ARGUMENT. */
export function getRequest(path: KeyPath): DataRequest {
  return { method: 'GET', path: pathOf(path) };
}

/** Deletes a key or an element. Errors: BAD_ARGUMENT. */
export function deleteRequest(path: KeyPath): DataRequest {
  return { method: 'DELETE', path: pathOf(path) };
}

/** Sets a value. For a type with elements, the first word is the element: `name Ann`. Errors: BAD_ARGUMENT. */
export function setRequest(type: BuiltIn, key: string, words: readonly string[]): DataRequest {
  // A field of a map takes two words. A single word is the JSON of a whole document.
  if (type === 'map' && words.length < 2) return documentRequest(key, words[0] ?? '');
  // The resource lists the HTTP methods that the type supports, on the whole key and on one element.
  const resource: Resource = RESOURCES[type];
  const hasElements = resource.element?.PUT !== undefined;
  if (!hasElements && resource.key.PUT === undefined)
    throw new MerganserError('BAD_ARGUMENT', `a ${type} cannot be set; call one of ${namesOfWrites(type)}`);
  const element = hasElements ? words[0] : undefined;
  const value = hasElements ? words[1] : words[0];
  if (words.length > (hasElements ? 2 : 1))
    throw new MerganserError(
      'BAD_ARGUMENT',
      `"${words.at(-1)}" is one word too many; put quotes around a value with spaces`,
    );
  const body = value === undefined ? undefined : jsonOf(value, 'value');
  return { method: 'PUT', path: pathOf({ type, key, element }), body };
}

/** Replaces a whole document of a collection. Errors: BAD_ARGUMENT. */
function documentRequest(key: string, json: string): DataRequest {
  const [collection = '', id = ''] = readDocumentKey(key) ?? [];
  if (id !== '' && json.trimStart().startsWith('{'))
    return { method: 'PUT', path: `/v1/collections/${encodeName(collection)}/${encodeName(id)}`, body: json };
  throw new MerganserError(
    'BAD_ARGUMENT',
    `a word is missing; the form for a map is set KEY FIELD VALUE, or set COLLECTION:ID '{"field": …}' for a whole document`,
  );
}

/** Calls a method by its name. Errors: BAD_ARGUMENT. */
export function callRequest(type: BuiltIn, key: string, name: string, words: readonly string[]): DataRequest {
  const { reads = {}, writes = {} } = methodsOf(type);
  const methods = new Map(Object.entries({ ...reads, ...writes }));
  const method = methods.get(name);
  if (method === undefined)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `a ${type} has no method "${name}"; ${remedyFor(name, [...methods.keys()])}`,
    );
  // For each operand of the method, its kind (such as text, number or bytes), which decides how `jsonOf` encodes it.
  const kinds = KINDS[method.takes ?? 'none'];
  if (words.length > kinds.length)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `"${words.at(-1)}" is one word too many; the form is ${formOf(name, method)}`,
    );
  // If the first operand is an element, field or member, it goes into the URL path. The other operands go into the
  // query of a read, or the body of a write.
  const element = concernsElement(method) ? words[0] : undefined;
  const wordsInPath = element === undefined ? 0 : 1;
  const path = pathOf({ type, key, element });
  const operands = words.slice(wordsInPath).map((word, i) => ({
    // The first of these operands is sent under the method's name, the others under their own: `?sum=0&to=60000`.
    name: i === 0 ? name : (namesOf(method)[i + wordsInPath] as string),
    word,
    kind: kinds[i + wordsInPath] as Kind,
  }));
  if (Object.hasOwn(reads, name)) {
    const query = operands.map((operand) => `${operand.name}=${encodeURIComponent(operand.word)}`);
    return { method: 'GET', path: `${path}?${query.length === 0 ? name : query.join('&')}` };
  }
  const fields = operands.map((operand) => `${JSON.stringify(operand.name)}:${jsonOf(operand.word, operand.kind)}`);
  if (fields.length === 0)
    fields.push(`${JSON.stringify(name)}:${defaultJson(name, method, kinds.length - wordsInPath)}`);
  return { method: 'POST', path, body: `{${fields.join(',')}}` };
}

/**
 * The body of a write must name its method even if the command gives no operand. Returns the JSON for that field:
 * `true` if the method needs no operand, or else the operand's default. Errors: BAD_ARGUMENT if an operand is required.
 * @param missing the number of operands that the method takes and the command omits
 */
function defaultJson(name: string, method: Method, missing: number): string {
  if (missing === 0) return 'true';
  if (missing === 1 && method.defaultOperand !== undefined) return JSON.stringify(method.defaultOperand);
  throw new MerganserError('BAD_ARGUMENT', `a word is missing; the form is ${formOf(name, method)}`);
}

/** How a method is called, for help and errors: `set FIELD VALUE`. */
export function formOf(name: string, method: Method): string {
  const operands = namesOf(method).map((operand) =>
    concernsElement(method) && operand === namesOf(method)[0] ? 'ELEMENT' : operand.toUpperCase(),
  );
  const last = operands.length - 1;
  if (method.defaultOperand !== undefined) operands[last] = `[${operands[last]}]`;
  return [name, ...operands].join(' ');
}

function namesOfWrites(type: BuiltIn): string {
  return Object.keys(methodsOf(type).writes ?? {}).join(', ');
}

/** The path of a key or element in the HTTP interface. Errors: BAD_ARGUMENT. */
function pathOf({ type, key, element }: KeyPath): string {
  return `/v1/${RESOURCES[type].path}/${encodeName(key)}${element === undefined ? '' : `/${encodeName(element)}`}`;
}

/** Encodes a name as a part of a path. Errors: BAD_ARGUMENT. */
export function encodeName(name: string): string {
  // URL parsers resolve `.` and `..` as relative path segments, even if they are percent-encoded.
  if (name === '.' || name === '..')
    throw new MerganserError('BAD_ARGUMENT', `the name "${name}" cannot be sent over HTTP; use the SDK`);
  return encodeURIComponent(name);
}

/**
 * Encodes an operand as JSON. A word that is already JSON is passed on verbatim: parsing it here could silently round a
 * long number, which the node must be able to detect.
 */
function jsonOf(word: string, kind: Kind): string {
  if (kind === 'text') return JSON.stringify(word);
  if (kind === 'bytes') return JSON.stringify({ $bytes: word });
  return isJson(word) ? word : JSON.stringify(word);
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
