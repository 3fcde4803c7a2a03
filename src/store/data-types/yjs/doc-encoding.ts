/**
 * Keeps the encoded plain data of a followed Yjs document up to date. doc-json.ts defines that data and explains the
 * terms; a property test compares the two. The result is a list of pieces, most of which are those of the last result.
 *
 * Each long type has outlines (doc-outline.ts). A change marks its segment, and that of each enclosing type.
 *
 * Cost of a change: converting one segment per level of nesting, and listing all pieces, of about 2 kB each. A plain
 * value, and a text or the attributes within XML, are converted as a whole.
 */
import * as Y from 'yjs';
import { ANY_ARRAY, ANY_OBJECT, ANY_STRING } from '../../../base/bytes.js';
import type { Steps } from '../../../base/steps.js';
import { nameOfRoot } from '../../../crdt/doc/doc-update-writer.js';
import { type AnyType, chargeAndCheckPause, type Content, valuesOf } from './doc-contents.js';
import {
  convertEach,
  convertField,
  isPlainXml,
  isTextContent,
  limitingMarkup,
  ROOT_DEPTH,
  tagsOf,
  valueMarkup,
  valueToJson,
} from './doc-json.js';
import { FieldOutline, type Outline, SequenceOutline } from './doc-outline.js';
import { CHARACTERS, type Converted, field, headed, type Run, runsOf, VALUES } from './doc-runs.js';

type Encode = (value: unknown) => Steps<readonly Uint8Array[]>;
/** The ways to convert a type. A root can need each of them, as its content changes. */
type Form = 'fields' | 'text' | 'array' | 'markup' | 'evidence';

/** After more changes than this between two reads, the document is converted anew. */
const MAX_CHANGES = 10_000;
/** Deeper types are converted as a whole, which takes less of the call stack for each level. */
const MAX_OUTLINED_DEPTH = 24;
/** Approximate memory of a segment besides its bytes, and of the name of a field in an outline. */
const SEGMENT_BYTES = 600;
const NAME_BYTES = 50;
/** Outlines only grow, so the document is converted anew when their memory has doubled, and grown by this much more. */
const TOLERATED_BYTES = 1 << 20;

/** What an element says about the type of its root. These runs are only counted. */
const [OF_TEXT, OF_XML, OF_ARRAY] = [2, 3, 4];

/** The encoding of whichever Yjs document has the content of a key at the moment. It keeps none of them in memory. */
export class DocEncoding {
  readonly #encode: Encode;
  #present: WeakRef<Conversion> | undefined;

  /** @param encode encodes plain data */
  constructor(encode: Encode) {
    this.#encode = encode;
  }

  /** Approximate memory, without the bytes of the result. */
  get usedBytes(): number {
    return this.#present?.deref()?.usedBytes ?? 0;
  }

  /** Calls must not overlap. The roots must have no types of their own. Errors: as `docToJsonInSteps`. */
  *piecesOf(doc: Y.Doc): Steps<readonly Uint8Array[]> {
    let conversion = this.#present?.deref();
    if (conversion?.follows(doc) !== true) {
      this.forget();
      this.#present = new WeakRef((conversion = new Conversion(doc, this.#encode)));
    }
    return (yield* limitingMarkup(conversion.update())).pieces;
  }

  /** Frees the memory, and stops following the document until the next call of `piecesOf`. */
  forget(): void {
    this.#present?.deref()?.end();
    this.#present = undefined;
  }
}

/** The listener on the document keeps it alive. */
class Conversion {
  readonly #doc: Y.Doc;
  readonly #encode: Encode;
  readonly #roots: FieldOutline;
  /** Only types with several segments have outlines here. Converting the others again costs as little as a segment. */
  readonly #outlines = new WeakMap<AnyType, Map<Form, Outline<Content> | Outline<string>>>();
  /** The ranges of units that have changed, and are not marked yet. */
  readonly #changes: [client: number, clock: number, end: number][] = [];
  #hasEnded = false;
  /** Also counts the outlines of deleted types, until the document is converted anew. */
  usedBytes = 0;
  #maxBytes: number | undefined;

  constructor(doc: Y.Doc, encode: Encode) {
    this.#doc = doc;
    this.#encode = encode;
    this.#roots = new FieldOutline(doc.share);
    doc.on('beforeObserverCalls', this.#record);
  }

  follows(doc: Y.Doc): boolean {
    return doc === this.#doc && !this.#hasEnded && this.usedBytes <= (this.#maxBytes ?? Infinity);
  }

  end(): void {
    this.#hasEnded = true;
    this.#doc.off('beforeObserverCalls', this.#record);
  }

  readonly #record = ({ beforeState, afterState, deleteSet, _mergeStructs }: Y.Transaction): void => {
    const changes = this.#changes;
    for (const [client, end] of afterState) changes.push([client, beforeState.get(client) ?? 0, end]);
    for (const [client, ranges] of deleteSet.clients)
      for (const { clock, len } of ranges) changes.push([client, clock, clock + len]);
    // A split changes a text if it divides a surrogate pair (doc-surrogates.ts).
    for (const { id } of _mergeStructs) changes.push([id.client, id.clock, id.clock + 1]);
    if (changes.length > MAX_CHANGES) this.end();
  };

  *update(): Steps<Run> {
    const count = this.#changes.length;
    for (const range of this.#changes.slice()) yield* this.#markRange(...range);
    // Removed only now, because the read may be abandoned during a pause.
    this.#changes.splice(0, count);
    const roots = yield* this.#roots.convert((name) => this.#root(name));
    this.#maxBytes ??= 2 * this.usedBytes + TOLERATED_BYTES;
    return headed(ANY_OBJECT, roots);
  }

  *#markRange(client: number, from: number, end: number): Steps<void> {
    for (let clock = from; clock < end;) {
      const item: Y.Item | Y.GC = Y.getItem(this.#doc.store, Y.createID(client, clock));
      const next = Math.min(end, item.id.clock + item.length);
      // A placeholder belongs to a deleted type, whose deletion is a change of its own.
      if (item instanceof Y.Item) this.#mark(item, clock, next);
      clock = next;
      if (chargeAndCheckPause()) yield;
    }
  }

  #mark(changed: Y.Item, clock: number, end: number): void {
    for (let [item, from, to] = [changed, clock, end]; ;) {
      const type = item.parent as Y.AbstractType<unknown>;
      for (const outline of this.#outlines.get(type)?.values() ?? []) outline.mark(item, from, to);
      if (type._item === null) return this.#roots.markName(nameOfRoot(type));
      item = type._item;
      [from, to] = [item.id.clock, item.id.clock + 1];
    }
  }

  *#convert<Element>(
    type: AnyType,
    form: Form,
    newOutline: () => Outline<Element>,
    convert: (element: Element) => Steps<Converted>,
  ): Steps<Run[]> {
    const known = this.#outlines.get(type)?.get(form) as Outline<Element> | undefined;
    const outline = known ?? newOutline();
    const bytesBefore = known === undefined ? 0 : bytesOf(known);
    const runs = yield* outline.convert(convert);
    if (outline.segmentCount === 1) return runs;
    this.#outlines.set(type, (this.#outlines.get(type) ?? new Map()).set(form, outline));
    this.usedBytes += bytesOf(outline) - bytesBefore;
    return runs;
  }

  #sequence(type: AnyType, form: Form, convert: (content: Content) => Steps<Converted>): Steps<Run[]> {
    return this.#convert(type, form, () => new SequenceOutline(type), convert);
  }

  *#root(name: string): Steps<Converted> {
    const root = this.#doc.share.get(name) as AnyType;
    const fields = yield* this.#fields(root, ROOT_DEPTH);
    const kinds = new Set((yield* this.#sequence(root, 'evidence', evidenceOf)).map(({ kind }) => kind));
    if (kinds.size === 0) return fields.length === 0 ? [] : [field(name, headed(ANY_OBJECT, fields))];
    if (fields.length > 0 || kinds.has(OF_TEXT)) return [field(name, yield* this.#text(root, fields, ROOT_DEPTH))];
    if (kinds.has(OF_ARRAY)) return [field(name, yield* this.#array(root, ROOT_DEPTH))];
    return [field(name, headed(ANY_STRING, yield* this.#children(root, ROOT_DEPTH)))];
  }

  *#value(value: unknown, depth: number): Steps<Run> {
    if (!(value instanceof Y.AbstractType) || depth > MAX_OUTLINED_DEPTH) {
      const pieces = [...(yield* this.#encode(yield* valueToJson(value, depth)))];
      return { kind: VALUES, count: 1, size: pieces.reduce((sum, { length }) => sum + length, 0), pieces };
    }
    if (value instanceof Y.Map) return headed(ANY_OBJECT, yield* this.#fields(value, depth));
    if (value instanceof Y.Array) return yield* this.#array(value, depth);
    if (value instanceof Y.Text) return yield* this.#text(value, yield* this.#fields(value, depth), depth);
    return headed(ANY_STRING, runsOf([yield* this.#markup(value, depth)]));
  }

  #fields(type: AnyType, depth: number): Steps<Run[]> {
    const convert = (value: unknown): Steps<Run> => this.#value(value, depth + 1);
    function* convertNamed(name: string): Steps<Converted> {
      return (yield* convertField(type._map, name, convert)).map((value) => field(name, value));
    }
    return this.#convert(type, 'fields', () => new FieldOutline(type._map), convertNamed);
  }

  #values(content: Content, depth: number): Steps<Run[]> {
    return convertEach(valuesOf(content), (value) => this.#value(value, depth + 1));
  }

  *#array(type: AnyType, depth: number): Steps<Run> {
    return headed(ANY_ARRAY, yield* this.#sequence(type, 'array', (content) => this.#values(content, depth)));
  }

  *#text(type: AnyType, attributes: readonly Run[], depth: number): Steps<Run> {
    const runs = yield* this.#sequence(type, 'text', (content) => this.#textElement(content, depth));
    const content = runs.every(({ kind }) => kind === CHARACTERS)
      ? headed(ANY_STRING, runs)
      : headed(
          ANY_ARRAY,
          runs.map((run) => (run.kind === CHARACTERS ? headed(ANY_STRING, [run]) : run)),
        );
    if (attributes.length === 0) return content;
    return headed(ANY_OBJECT, [field('attributes', headed(ANY_OBJECT, attributes)), field('content', content)]);
  }

  *#textElement(content: Content, depth: number): Steps<Converted> {
    return typeof content === 'string' ? [content] : yield* this.#values(content, depth);
  }

  *#markup(value: unknown, depth: number): Steps<Converted> {
    if (!(value instanceof Y.XmlFragment) || depth > MAX_OUTLINED_DEPTH) return [yield* valueMarkup(value, depth)];
    const children = yield* this.#children(value, depth + 1);
    const [opening, closing] = yield* tagsOf(value, depth);
    return [opening, ...children, closing];
  }

  #children(type: AnyType, depth: number): Steps<Run[]> {
    const convert = (child: unknown): Steps<Converted> => this.#markup(child, depth);
    return this.#sequence(type, 'markup', function* (content) {
      return (yield* convertEach(valuesOf(content), convert)).flat();
    });
  }
}

function* evidenceOf(content: Content): Steps<Converted> {
  let kind = OF_TEXT;
  if (!isTextContent(content)) kind = (yield* isPlainXml([content])) ? OF_XML : OF_ARRAY;
  return [{ kind, count: 1, size: 0, pieces: [] }];
}

function bytesOf(outline: Outline<unknown>): number {
  return (
    outline.segmentCount * SEGMENT_BYTES + (outline instanceof FieldOutline ? outline.listedCount * NAME_BYTES : 0)
  );
}
