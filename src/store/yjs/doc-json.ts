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
import { ITEMS_PER_STEP, type Steps } from '../../base/steps.js';
import { namesOf, objectInSteps } from '../../base/wide-objects.js';

/** A Yjs type of any class: fields or attributes, and a sequence. */
type AnyType = Pick<Y.AbstractType<unknown>, '_map' | '_start' | 'doc'>;
/** The content of an item: characters, plain values, or one object of another kind. */
type Content = string | readonly unknown[] | Y.Item['content'];
type Formats = Map<string, unknown>;

/**
 * The length of the tags for formats in the present step. Each run of characters repeats its formats, so a small
 * document can need any amount of markup. All conversions share this counter, so each resets it before a step.
 */
let formatLength = 0;
const FORMAT_LENGTH_PER_STEP = 2048;

/**
 * All roots by name. Empty roots of unknown type are omitted. Errors: VALUE_TOO_LARGE if the document is nested too
 * deeply, or if its formats take too much markup.
 *
 * The document may change between two steps. The result has everything that exists all the time, once and in order. It
 * may or may not have what is inserted or deleted meanwhile.
 */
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
  const contents = yield* contentsOf(root);
  if (contents.length === 0) return (yield* hasFields(root)) ? yield* mapToJson(root, 1) : undefined;
  if ((yield* hasFields(root)) || (yield* some(contents, isOfText))) return yield* textToJson(root, contents, 1);
  return yield* (yield* isPlainXml(contents)) ? childrenMarkup(contents, 1) : arrayToJson(contents, 1);
}

/**
 * How many more items are converted before the next pause. All conversions share this counter: it affects no result.
 */
let untilPause = ITEMS_PER_STEP;
/** Items that one step only lists or looks at. */
const VISITS_PER_STEP = 2048;
const VISIT = ITEMS_PER_STEP / VISITS_PER_STEP;

/** Counts work, in converted items. */
function isStepFull(work = 1): boolean {
  untilPause -= work;
  if (untilPause > 0) return false;
  untilPause = ITEMS_PER_STEP;
  return true;
}

/** Converts items one by one, with pauses, and appends them to `results`. Omits types that are deleted meanwhile. */
function* convertEach<T, Result>(
  items: readonly T[],
  convert: (item: T) => Steps<Result>,
  results: Result[] = [],
): Steps<Result[]> {
  for (const item of items) {
    const result = yield* convert(item);
    if (!isDeletedType(item)) results.push(result);
    if (isStepFull()) yield;
  }
  return results;
}

/** A deleted type loses its content, so its conversion may be incomplete. */
function isDeletedType(value: unknown): boolean {
  return value instanceof Y.AbstractType && value._item?.deleted === true;
}

function* typeToJson(type: AnyType, depth: number): Steps<unknown> {
  if (type instanceof Y.Map) return yield* mapToJson(type, depth);
  if (type instanceof Y.Array) return yield* arrayToJson(yield* contentsOf(type), depth);
  if (type instanceof Y.Text) return yield* textToJson(type, yield* contentsOf(type), depth);
  return yield* markup(type, depth);
}

/** Converts any content of a type: a nested type, a subdocument or a plain value. */
function* toJson(value: unknown, depth: number): Steps<unknown> {
  // Yjs stores a BigInt, but JSON and messages have none. A number could be rounded.
  if (typeof value === 'bigint') return value.toString();
  if (typeof value !== 'object' || value === null) return value;
  checkDepth(depth);
  if (value instanceof Y.AbstractType) return yield* typeToJson(value as AnyType, depth);
  if (value instanceof Y.Doc) return { guid: value.guid };
  if (value instanceof Uint8Array) return new Uint8Array(value);
  if (Array.isArray(value)) return yield* convertEach(value, (item) => toJson(item, depth + 1));
  const values = yield* convertEach(Object.values(value), (item) => toJson(item, depth + 1));
  return yield* objectInSteps(Object.keys(value), values);
}

/** The fields or attributes of a type. */
function* mapToJson({ _map: fields }: AnyType, depth: number): Steps<Record<string, unknown>> {
  const [names, values]: [string[], unknown[]] = [[], []];
  for (const name of fields.keys()) {
    // If a nested type is replaced during its conversion, the new value is converted instead.
    for (let item = fields.get(name); item?.deleted === false; item = fields.get(name)) {
      const value: unknown = item.content.getContent()[item.length - 1];
      const converted = yield* toJson(value, depth + 1);
      if (isDeletedType(value)) continue;
      names.push(name);
      values.push(converted);
      break;
    }
    if (isStepFull()) yield;
  }
  return yield* objectInSteps(names, values);
}

function* arrayToJson(contents: readonly Content[], depth: number): Steps<unknown[]> {
  const values: unknown[] = [];
  for (const content of contents) yield* convertEach(valuesOf(content), (value) => toJson(value, depth + 1), values);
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
      yield* convertEach(valuesOf(content), (embedded) => toJson(embedded, depth + 1), pieces);
    }
    if (isStepFull(VISIT)) yield;
  }
  if (pieces.length > 0 && text !== '') pieces.push(text);
  // Without embedded objects, the content is a plain string.
  const content = pieces.length === 0 ? text : pieces;
  const attributes = yield* mapToJson(type, depth);
  return namesOf(attributes).length === 0 ? content : { attributes, content };
}

/** Converts to markup like Yjs, but escapes special characters. */
function* markup(value: unknown, depth: number): Steps<string> {
  checkDepth(depth);
  if (value instanceof Y.Text) return yield* textMarkup(value, depth);
  if (!(value instanceof Y.XmlFragment)) return escapeMarkup(yield* toJson(value, depth));
  const children = yield* childrenMarkup(yield* contentsOf(value), depth + 1);
  if (!(value instanceof Y.XmlElement)) return children;
  const name = value.nodeName.toLowerCase();
  return `${openingTag(name, yield* mapToJson(value, depth))}${children}</${name}>`;
}

function* childrenMarkup(contents: readonly Content[], depth: number): Steps<string> {
  let children = '';
  for (const content of contents)
    children += (yield* convertEach(valuesOf(content), (child) => markup(child, depth))).join('');
  return children;
}

function* textMarkup(text: AnyType, depth: number): Steps<string> {
  const formats: Formats = new Map();
  function* contentMarkup(content: Content): Steps<string> {
    if (typeof content === 'string') return yield* formatted(content, formats);
    if (!(content instanceof Y.ContentFormat)) return yield* childrenMarkup([content], depth + 1);
    if (content.value === null) formats.delete(content.key);
    else formats.set(content.key, content.value);
    // Each format is one more level of tags.
    checkDepth(formats.size);
    return '';
  }
  return (yield* convertEach(yield* contentsOf(text), contentMarkup)).join('');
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

function* some<T>(items: Iterable<T>, test: (item: T) => boolean): Steps<boolean> {
  for (const item of items) {
    if (test(item)) return true;
    if (isStepFull(VISIT)) yield;
  }
  return false;
}

function hasFields(type: AnyType): Steps<boolean> {
  return some(type._map.values(), (item) => !item.deleted);
}

/** The sequence of a type, in contents that later updates do not change. A short one is read without a pause. */
function* contentsOf({ _start, doc }: AnyType): Steps<Content[]> {
  const contents: Content[] = [];
  let visits = 0;
  for (let item = _start; item !== null; item = item.right) {
    if (!item.deleted) contents.push(unchanging(item.content));
    if (++visits < VISITS_PER_STEP) continue;
    visits = 0;
    const last = item.lastId;
    yield;
    // The item may have been split or merged, so its last unit is looked up again.
    const found: Y.Item | Y.GC = Y.getItem((doc as Y.Doc).store, last);
    // The type itself was deleted.
    if (!(found instanceof Y.Item)) break;
    item = found;
    const listed = last.clock + 1 - item.id.clock;
    if (!item.deleted && listed < item.length) contents.push(unchanging(item.content.copy().splice(listed)));
  }
  untilPause -= visits * VISIT;
  return contents;
}

/** Yjs replaces the text or the values in an item's content when it splits or merges items, but never changes them. */
function unchanging(content: Y.Item['content']): Content {
  if (content instanceof Y.ContentString) return content.str;
  return content instanceof Y.ContentAny || content instanceof Y.ContentJSON ? content.arr : content;
}

function valuesOf(content: Content): readonly unknown[] {
  if (typeof content === 'string') return content.split('');
  return 'getContent' in content ? content.getContent() : content;
}

/** Whether the content can occur only in a Text. */
function isOfText(content: Content): boolean {
  return typeof content === 'string' || content instanceof Y.ContentFormat || content instanceof Y.ContentEmbed;
}

/** Whether markup represents a sequence without loss. */
function* isPlainXml(contents: readonly Content[]): Steps<boolean> {
  const isEmbedded = (content: Content): boolean =>
    !(typeof content === 'string' || content instanceof Y.ContentFormat);
  for (const content of contents) {
    const type = content instanceof Y.ContentType ? content.type : undefined;
    if (type instanceof Y.XmlText) {
      if ((yield* hasFields(type)) || (yield* some(yield* contentsOf(type), isEmbedded))) return false;
    } else if (!(type instanceof Y.XmlElement)) return false;
    if (isStepFull()) yield;
  }
  return true;
}
