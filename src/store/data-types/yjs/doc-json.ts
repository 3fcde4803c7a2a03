/**
 * Converts a Yjs document into plain data, which shares no objects with the document.
 *
 * In Yjs, a *type* is a shared container: a Map, Array, Text or XML node. It can have named fields, and a *sequence*, a
 * linked list of *items*. Each item holds a run of content, and stays in the list as a tombstone when it is deleted.
 *
 * A Map becomes an object and an Array an array. A Text becomes a string; with embedded objects (pictures, or the
 * paragraphs of some editors) it becomes an array of its pieces, and with attributes `{ attributes, content }`.
 * XML elements become markup. A subdocument becomes `{ guid }`, because its content is a separate document.
 *
 * The *roots* are the named top-level values of a document. A Yjs update states the types of nested values, but not the
 * types of roots, so `rootToJson` infers them from the content. Character formats such as bold appear in markup only.
 *
 * The functions are generators, so that a large document does not block the node. Each bare `yield` is a pause that
 * ends a *step*. Pauses are triggered by converted items (doc-contents.ts), and by markup (`tagLengthInStep`).
 */
import * as Y from 'yjs';
import { MerganserError } from '../../../base/error.js';
import { MAX_DOC_BYTES, MAX_DOC_DEPTH } from '../../../base/limits.js';
import type { Steps } from '../../../base/steps.js';
import { namesOf, objectInSteps } from '../../../base/wide-objects.js';
import {
  type AnyType,
  chargeAndCheckPause,
  type Content,
  contentsOf,
  hasFields,
  some,
  valuesOf,
  VISIT_COST,
} from './doc-contents.js';

/** The character formats in effect at a place in a text: name → attributes. */
type Formats = Map<string, unknown>;

/**
 * The total length of the format tags (such as `<bold>`) that the present step has written. It is limited, because each
 * run of characters repeats its tags, so a small document can produce a huge amount of markup. Concurrent conversions
 * share this counter: `limitingMarkup` resets it before each step, and reads it afterwards.
 */
let tagLengthInStep = 0;
const TAG_LENGTH_PER_STEP = 2048;
/** The nesting depth of a root. */
export const ROOT_DEPTH = 1;

/**
 * All roots by name. Empty roots of unknown type are omitted. Errors: VALUE_TOO_LARGE if the document is nested too
 * deeply, or if its formats take too much markup.
 *
 * The document may change between two steps. Content that exists throughout the conversion appears exactly once, and in
 * order. Content that is inserted or deleted meanwhile may or may not appear.
 */
export function docToJsonInSteps(doc: Y.Doc): Steps<Record<string, unknown>> {
  return limitingMarkup(rootsToJson(doc));
}

/** Runs a conversion. Errors: VALUE_TOO_LARGE if its formats take too much markup. */
export function* limitingMarkup<T>(steps: Steps<T>): Steps<T> {
  for (let totalTagLength = 0; totalTagLength <= MAX_DOC_BYTES;) {
    tagLengthInStep = 0;
    const step = steps.next();
    if (step.done === true) return step.value;
    totalTagLength += tagLengthInStep;
    yield;
  }
  throw new MerganserError(
    'VALUE_TOO_LARGE',
    `the formats of the document take more than ${MAX_DOC_BYTES} characters of markup; read it as an update`,
  );
}

function* rootsToJson(doc: Y.Doc): Steps<Record<string, unknown>> {
  const names: string[] = [];
  const values: unknown[] = [];
  for (const [name, root] of doc.share) {
    const value = yield* rootToJson(root);
    yield;
    if (value === undefined) continue;
    names.push(name);
    values.push(value);
  }
  return yield* objectInSteps(names, values);
}

/**
 * Converts a root. Until the application opens a root with `getText`, `getMap` or the like, its class is the generic
 * AbstractType. The type is then inferred: fields alone make a map; characters, or a sequence with attributes, make a
 * text; any other sequence is XML or an array.
 */
function* rootToJson(root: AnyType): Steps<unknown> {
  if ((root.constructor as unknown) !== Y.AbstractType) return yield* typeToJson(root, ROOT_DEPTH);
  const contents = yield* contentsOf(root);
  const rootHasFields = yield* hasFields(root);
  if (contents.length === 0) return rootHasFields ? yield* mapToJson(root, ROOT_DEPTH) : undefined;
  const isText = rootHasFields || (yield* some(contents, isTextContent));
  if (isText) return yield* textToJson(root, contents, ROOT_DEPTH);
  if (yield* isPlainXml(contents)) return yield* childrenMarkup(contents, ROOT_DEPTH);
  return yield* arrayToJson(contents, ROOT_DEPTH);
}

/** Converts items one by one, with pauses, and appends them to `results`. Omits types that are deleted meanwhile. */
export function* convertEach<T, Result>(
  items: readonly T[],
  convert: (item: T) => Steps<Result>,
  results: Result[] = [],
): Steps<Result[]> {
  for (const item of items) {
    const result = yield* convert(item);
    if (!isDeletedType(item)) results.push(result);
    if (chargeAndCheckPause()) yield;
  }
  return results;
}

/** Whether the value is a deleted Yjs type. If it was deleted during a pause, its conversion may be incomplete. */
function isDeletedType(value: unknown): boolean {
  return value instanceof Y.AbstractType && value._item?.deleted === true;
}

function* typeToJson(type: AnyType, depth: number): Steps<unknown> {
  if (type instanceof Y.Map) return yield* mapToJson(type, depth);
  if (type instanceof Y.Array) return yield* arrayToJson(yield* contentsOf(type), depth);
  if (type instanceof Y.Text) return yield* textToJson(type, yield* contentsOf(type), depth);
  return yield* valueMarkup(type, depth);
}

/** Converts any content of a type: a nested type, a subdocument or a plain value. */
export function* valueToJson(value: unknown, depth: number): Steps<unknown> {
  // Return a BigInt as a string. JSON and client messages cannot carry a BigInt, and a number could lose precision.
  if (typeof value === 'bigint') return value.toString();
  if (typeof value !== 'object' || value === null) return value;
  checkDepth(depth);
  if (value instanceof Y.AbstractType) return yield* typeToJson(value as AnyType, depth);
  if (value instanceof Y.Doc) return { guid: value.guid };
  if (value instanceof Uint8Array) return new Uint8Array(value);
  if (Array.isArray(value)) return yield* convertEach(value, (item) => valueToJson(item, depth + 1));
  const values = yield* convertEach(Object.values(value), (item) => valueToJson(item, depth + 1));
  return yield* objectInSteps(Object.keys(value), values);
}

/** The fields or attributes of a type. */
function* mapToJson({ _map: fields }: AnyType, depth: number): Steps<Record<string, unknown>> {
  const names: string[] = [];
  const values: unknown[] = [];
  const convert = (value: unknown): Steps<unknown> => valueToJson(value, depth + 1);
  for (const name of fields.keys())
    for (const converted of yield* convertField(fields, name, convert)) {
      names.push(name);
      values.push(converted);
    }
  return yield* objectInSteps(names, values);
}

/** The converted value of a field; an empty list if the field is deleted. */
export function* convertField<Result>(
  fields: AnyType['_map'],
  name: string,
  convert: (value: unknown) => Steps<Result>,
): Steps<Result[]> {
  if (chargeAndCheckPause()) yield;
  // If a nested type is replaced during its conversion, the new value is converted instead.
  for (let item = fields.get(name); item !== undefined && !item.deleted; item = fields.get(name)) {
    // The value of a field is the last element of its item.
    const value: unknown = item.content.getContent()[item.length - 1];
    const converted = yield* convert(value);
    if (!isDeletedType(value)) return [converted];
  }
  return [];
}

function* arrayToJson(contents: readonly Content[], depth: number): Steps<unknown[]> {
  const values: unknown[] = [];
  for (const content of contents)
    yield* convertEach(valuesOf(content), (value) => valueToJson(value, depth + 1), values);
  return values;
}

function* textToJson(type: AnyType, contents: readonly Content[], depth: number): Steps<unknown> {
  const pieces: unknown[] = [];
  let text = '';
  for (const content of contents) {
    if (typeof content === 'string') text += content;
    else if (!(content instanceof Y.ContentFormat)) {
      if (text !== '') pieces.push(text);
      text = '';
      yield* convertEach(valuesOf(content), (embedded) => valueToJson(embedded, depth + 1), pieces);
    }
    if (chargeAndCheckPause(VISIT_COST)) yield;
  }
  if (pieces.length > 0 && text !== '') pieces.push(text);
  // Without embedded objects, the content is a plain string.
  const content = pieces.length === 0 ? text : pieces;
  const attributes = yield* mapToJson(type, depth);
  return namesOf(attributes).length === 0 ? content : { attributes, content };
}

/** Converts to markup like Yjs, but escapes special characters. */
export function* valueMarkup(value: unknown, depth: number): Steps<string> {
  checkDepth(depth);
  if (value instanceof Y.Text) return yield* textMarkup(value, depth);
  if (!(value instanceof Y.XmlFragment)) return escapeMarkup(yield* valueToJson(value, depth));
  const children = yield* childrenMarkup(yield* contentsOf(value), depth + 1);
  const [opening, closing] = yield* tagsOf(value, depth);
  return `${opening}${children}${closing}`;
}

/** Both are empty for a fragment that is no element. */
export function* tagsOf(node: Y.XmlFragment, depth: number): Steps<[opening: string, closing: string]> {
  if (!(node instanceof Y.XmlElement)) return ['', ''];
  const name = node.nodeName.toLowerCase();
  return [openingTag(name, yield* mapToJson(node, depth)), `</${name}>`];
}

function* childrenMarkup(contents: readonly Content[], depth: number): Steps<string> {
  let children = '';
  for (const content of contents)
    children += (yield* convertEach(valuesOf(content), (child) => valueMarkup(child, depth))).join('');
  return children;
}

function* textMarkup(text: AnyType, depth: number): Steps<string> {
  const formats: Formats = new Map();
  function* contentMarkup(content: Content): Steps<string> {
    if (typeof content === 'string') return yield* formattedRunMarkup(content, formats);
    if (!(content instanceof Y.ContentFormat)) return yield* childrenMarkup([content], depth + 1);
    // A format item switches a format on for the following characters, or off if its value is null.
    if (content.value === null) formats.delete(content.key);
    else formats.set(content.key, content.value);
    // Each format is one more level of tags.
    checkDepth(formats.size);
    return '';
  }
  return (yield* convertEach(yield* contentsOf(text), contentMarkup)).join('');
}

/** The markup of a run of characters. */
function* formattedRunMarkup(text: string, formats: Formats): Steps<string> {
  const opening: string[] = [];
  const closing: string[] = [];
  for (const [name, attributes] of [...formats].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const startTag = openingTag(name, attributes);
    const endTag = `</${name}>`;
    opening.push(startTag);
    closing.push(endTag);
    tagLengthInStep += startTag.length + endTag.length;
    if (tagLengthInStep >= TAG_LENGTH_PER_STEP) yield;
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

/** Whether the content can occur only in a Text. */
export function isTextContent(content: Content): boolean {
  return typeof content === 'string' || content instanceof Y.ContentFormat || content instanceof Y.ContentEmbed;
}

/** Whether markup can represent a sequence: it has only XML elements, and XML texts without attributes or embeds. */
export function* isPlainXml(contents: readonly Content[]): Steps<boolean> {
  const isEmbedded = (content: Content): boolean =>
    !(typeof content === 'string' || content instanceof Y.ContentFormat);
  for (const content of contents) {
    const type = content instanceof Y.ContentType ? content.type : undefined;
    if (type instanceof Y.XmlText) {
      if ((yield* hasFields(type)) || (yield* some(yield* contentsOf(type), isEmbedded))) return false;
    } else if (!(type instanceof Y.XmlElement)) return false;
    if (chargeAndCheckPause()) yield;
  }
  return true;
}
