/**
 * Converts a Yjs document into plain data, which shares no objects with the document.
 *
 * A Map becomes an object and an Array an array. A Text becomes a string; with embedded objects (pictures, the
 * paragraphs of Lexical and Slate) it becomes an array of its pieces, and with attributes `{ attributes, content }`.
 * XML elements become markup. A subdocument becomes `{ guid }`, because its content is a separate document.
 *
 * An update contains the types of nested values, but not those of the roots. The type of a root follows from its
 * content: only a Text contains characters, and only a text or an element has both attributes and a sequence. Character
 * formats such as bold appear in markup only.
 */
import * as Y from 'yjs';
import { MerganserError } from '../../base/error.js';
import { MAX_DOC_BYTES, MAX_DOC_DEPTH } from '../../base/limits.js';
import { finish, forEachInSteps, ITEMS_PER_STEP, type Steps } from '../../base/steps.js';
import { namesOf, objectInSteps } from '../../base/wide-objects.js';

/** A Yjs type of any class: fields or attributes, and a sequence. */
type AnyType = Pick<Y.AbstractType<unknown>, '_map' | '_start'>;
type Formats = Map<string, unknown>;

/**
 * All roots by name. Empty roots of unknown type are omitted. Errors: VALUE_TOO_LARGE if the document is nested too
 * deeply, or if its formats take too much markup.
 */
export function docToJson(doc: Y.Doc): Record<string, unknown> {
  return finish(docToJsonInSteps(doc));
}

/**
 * The length of the tags for formats in the present step. Each run of characters repeats its formats, so a small
 * document can need any amount of markup. All conversions share this counter, so each resets it before a step.
 */
let formatLength = 0;
const FORMAT_LENGTH_PER_STEP = 2048;

/** Each piece of the document is shown as of the moment at which it is read. */
export function* docToJsonInSteps(doc: Y.Doc): Steps<Record<string, unknown>> {
  const steps = rootsToJson(doc);
  for (let total = 0; total <= MAX_DOC_BYTES;) {
    formatLength = 0;
    const step = steps.next();
    if (step.done === true) return step.value;
    total += formatLength;
    yield;
  }
  throw new MerganserError(
    'VALUE_TOO_LARGE',
    `the formats of the document take more than ${MAX_DOC_BYTES} characters of markup; read it as an update`,
  );
}

function* rootsToJson(doc: Y.Doc): Steps<Record<string, unknown>> {
  const [names, values]: [string[], unknown[]] = [[], []];
  for (const [name, root] of doc.share) {
    const value = yield* rootToJson(root);
    yield;
    if (value === undefined) continue;
    names.push(name);
    values.push(value);
  }
  return yield* objectInSteps(names, values);
}

/** A root that the application has not opened as a type has the class AbstractType. Its content then decides. */
function* rootToJson(root: AnyType): Steps<unknown> {
  if ((root.constructor as unknown) !== Y.AbstractType) return yield* typeToJson(root, 1);
  const contents = contentsOf(root);
  const hasFields = (yield* fieldsOf(root)).length > 0;
  if (contents.length === 0) return hasFields ? yield* mapToJson(root, 1) : undefined;
  if (hasFields || contents.some(isOfText)) return yield* textToJson(root, 1);
  if (contents.every((content) => content instanceof Y.ContentType && isPlainXml(content.type)))
    return (yield* convertEach(contents, (content) => markup((content as Y.ContentType).type, 1))).join('');
  return yield* arrayToJson(root, 1);
}

/**
 * How many more items are converted before the next pause. All conversions share this counter: it affects no result.
 */
let untilPause = ITEMS_PER_STEP;

/** Converts items one by one, with pauses, and appends them to `results`. */
function* convertEach<T, Result>(
  items: readonly T[],
  convert: (item: T) => Steps<Result>,
  results: Result[] = [],
): Steps<Result[]> {
  for (const item of items) {
    results.push(yield* convert(item));
    if (--untilPause > 0) continue;
    untilPause = ITEMS_PER_STEP;
    yield;
  }
  return results;
}

function typeToJson(type: AnyType, depth: number): Steps<unknown> {
  if (type instanceof Y.Map) return mapToJson(type, depth);
  if (type instanceof Y.Array) return arrayToJson(type, depth);
  if (type instanceof Y.Text) return textToJson(type, depth);
  return markup(type, depth);
}

/** Converts any content of a type: a nested type, a subdocument or a plain value. */
function* toJson(value: unknown, depth: number): Steps<unknown> {
  // Yjs stores a BigInt, but JSON and messages have none. A number could be rounded.
  if (typeof value === 'bigint') return value.toString();
  if (typeof value !== 'object' || value === null) return value;
  checkDepth(depth);
  if (value instanceof Y.AbstractType) return yield* typeToJson(value as AnyType, depth);
  if (value instanceof Y.Doc) return { guid: value.guid };
  if (value instanceof Uint8Array) return value.slice();
  if (Array.isArray(value)) return yield* convertEach(value, (item) => toJson(item, depth + 1));
  return yield* fieldsToJson(Object.entries(value), depth);
}

function* fieldsToJson(fields: readonly [string, unknown][], depth: number): Steps<Record<string, unknown>> {
  const values = yield* convertEach(fields, ([, value]) => toJson(value, depth + 1));
  return yield* objectInSteps(
    fields.map(([name]) => name),
    values,
  );
}

function* mapToJson(type: AnyType, depth: number): Steps<Record<string, unknown>> {
  return yield* fieldsToJson(yield* fieldsOf(type), depth);
}

function* arrayToJson(type: AnyType, depth: number): Steps<unknown[]> {
  const values: unknown[] = [];
  for (const content of contentsOf(type))
    yield* convertEach(content.getContent(), (value) => toJson(value, depth + 1), values);
  return values;
}

function* textToJson(type: AnyType, depth: number): Steps<unknown> {
  const pieces: unknown[] = [];
  let text = '';
  for (const content of contentsOf(type)) {
    if (content instanceof Y.ContentString) text += content.str;
    else if (!(content instanceof Y.ContentFormat)) {
      if (text !== '') pieces.push(text);
      text = '';
      yield* convertEach(content.getContent(), (embedded) => toJson(embedded, depth + 1), pieces);
    }
  }
  // Without embedded objects, the content is a plain string.
  const content = pieces.length === 0 ? text : text === '' ? pieces : [...pieces, text];
  const attributes = yield* mapToJson(type, depth);
  return namesOf(attributes).length === 0 ? content : { attributes, content };
}

/** Converts to markup like Yjs, but escapes special characters. */
function* markup(value: unknown, depth: number): Steps<string> {
  checkDepth(depth);
  if (value instanceof Y.Text) return yield* textMarkup(value, depth);
  if (!(value instanceof Y.XmlFragment)) return escapeMarkup(yield* toJson(value, depth));
  const children = (yield* convertEach(value.toArray(), (child) => markup(child, depth + 1))).join('');
  if (!(value instanceof Y.XmlElement)) return children;
  const name = value.nodeName.toLowerCase();
  return `${openingTag(name, yield* mapToJson(value, depth))}${children}</${name}>`;
}

function* textMarkup(text: AnyType, depth: number): Steps<string> {
  const formats: Formats = new Map();
  function* contentMarkup(content: Y.Item['content']): Steps<string> {
    if (content instanceof Y.ContentString) return yield* formatted(content.str, formats);
    if (!(content instanceof Y.ContentFormat))
      return (yield* convertEach(content.getContent(), (embedded) => markup(embedded, depth + 1))).join('');
    if (content.value === null) formats.delete(content.key);
    else formats.set(content.key, content.value);
    // Each format is one more level of tags.
    checkDepth(formats.size);
    return '';
  }
  return (yield* convertEach(contentsOf(text), contentMarkup)).join('');
}

/** The markup of a run of characters. */
function* formatted(text: string, formats: Formats): Steps<string> {
  const [opening, closing]: [string[], string[]] = [[], []];
  for (const [name, attributes] of [...formats].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const tags = [openingTag(name, attributes), `</${name}>`] as const;
    opening.push(tags[0]);
    closing.push(tags[1]);
    formatLength += tags[0].length + tags[1].length;
    if (formatLength >= FORMAT_LENGTH_PER_STEP) yield;
  }
  return [...opening, escapeMarkup(text), ...closing.reverse()].join('');
}

function openingTag(name: string, attributes: unknown): string {
  const pairs = typeof attributes === 'object' && attributes !== null ? Object.entries(attributes) : [];
  const written = pairs
    .filter(([, value]) => value !== null)
    .toSorted(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => ` ${key}="${escapeMarkup(value)}"`);
  return `<${name}${written.join('')}>`;
}

const ESCAPES: Readonly<Record<string, string>> = { '&': '&amp;', '<': '&lt;', '>': '&gt;', '"': '&quot;' };

function escapeMarkup(value: unknown): string {
  const text = typeof value === 'string' ? value : (JSON.stringify(value) ?? '');
  return text.replace(/[&<>"]/g, (character) => ESCAPES[character] as string);
}

/** Errors: VALUE_TOO_LARGE. */
function checkDepth(depth: number): void {
  if (depth <= MAX_DOC_DEPTH) return;
  throw new MerganserError('VALUE_TOO_LARGE', `the document is nested deeper than ${MAX_DOC_DEPTH} levels`);
}

/** The fields or attributes of a type. */
function* fieldsOf(type: AnyType): Steps<[string, unknown][]> {
  const fields: [string, unknown][] = [];
  yield* forEachInSteps(type._map, ([name, item]) => {
    if (!item.deleted) fields.push([name, item.content.getContent()[item.length - 1]]);
  });
  return fields;
}

/** The sequence of a type. */
function contentsOf(type: AnyType): Y.Item['content'][] {
  const contents: Y.Item['content'][] = [];
  for (let item = type._start; item !== null; item = item.right) if (!item.deleted) contents.push(item.content);
  return contents;
}

/** Whether the content can occur only in a Text. */
function isOfText(content: Y.Item['content']): boolean {
  return content instanceof Y.ContentString || content instanceof Y.ContentFormat || content instanceof Y.ContentEmbed;
}

/** Whether markup represents the type without loss. */
function isPlainXml(type: AnyType): boolean {
  if (type instanceof Y.XmlText)
    return (
      finish(fieldsOf(type)).length === 0 &&
      contentsOf(type).every((content) => content instanceof Y.ContentString || content instanceof Y.ContentFormat)
    );
  return type instanceof Y.XmlElement;
}
