/**
 * An *outline* divides the sequence or the fields of a Yjs type into short *segments*, and remembers what each of them
 * was converted to (doc-encoding.ts). After a change, only the segments that it has *marked* are converted again.
 *
 * A segment begins at the id of a unit, such as a character, because Yjs splits and merges items but keeps the ids and
 * the order of all units, even of deleted ones. So a change during a pause leaves an outline valid, and only has to be
 * marked later. Segments are divided as they grow, and never joined.
 */
import * as Y from 'yjs';
import { joinBytes } from '../../../base/byte-array.js';
import { ANY_STRING } from '../../../base/bytes.js';
import type { Steps } from '../../../base/steps.js';
import { type AnyType, chargeAndCheckPause, type Content, snapshotOf, VISIT_COST } from './doc-contents.js';
import { append, CHARACTERS, type Converted, headed, type Run, runsOf } from './doc-runs.js';

/** The weight of a new segment. It is divided at twice that, so that a full one is not divided at each insertion. */
const SEGMENT_WEIGHT = 128;
/** An element weighs 1, and 1 more for this many bytes of its result. */
const BYTES_PER_WEIGHT = 16;
/** A longer run of characters is several elements. */
const ELEMENT_CHARACTERS = 256;

/** The id of a unit. That of a field has the client 0, and its position as the clock. */
type Place = Pick<Y.ID, 'client' | 'clock'>;
/** The places and elements of a segment, or of its beginning if `rest` says where it continues. */
type Listed<Element> = { readonly elements: [Place, Element | undefined][]; readonly rest?: Place };

interface Segment {
  readonly start: Place;
  /** Undefined if it must be converted. */
  runs: Run[] | undefined;
  next: Segment | undefined;
}

export abstract class Outline<Element> {
  /** Its `start` is that of no unit. */
  protected readonly first: Segment = { start: { client: -1, clock: 0 }, runs: undefined, next: undefined };
  /** All segments, sorted by `start`. */
  readonly #segments: Segment[] = [this.first];

  get segmentCount(): number {
    return this.#segments.length;
  }

  /** Notes that these units of an item of the type, or something within them, have changed. */
  abstract mark(item: Y.Item, clock: number, end: number): void;

  /** Lists up to `most` elements. An element is undefined if it is deleted. */
  protected abstract list(segment: Segment, most: number): Listed<Element>;

  /** The results for all elements. Those of unmarked segments have the same pieces as before. */
  *convert(convert: (element: Element) => Steps<Converted>): Steps<Run[]> {
    const runs: Run[] = [];
    for (let segment: Segment | undefined = this.first; segment !== undefined; segment = segment.next)
      for (const run of segment.runs ?? (yield* this.#convertSegment(segment, convert))) append(runs, run);
    return runs;
  }

  *#convertSegment(segment: Segment, convert: (element: Element) => Steps<Converted>): Steps<Run[]> {
    const { elements, rest } = this.list(segment, 2 * SEGMENT_WEIGHT);
    const results: Converted[] = [];
    for (const [, element] of elements) {
      results.push(element === undefined ? [] : yield* convert(element));
      if (chargeAndCheckPause(VISIT_COST)) yield;
    }
    const weights = results.map(weightOf);
    const isDivided = rest !== undefined || weights.reduce((a, b) => a + b, 0) > 2 * SEGMENT_WEIGHT;
    let [last, from, weight] = [segment, 0, 0];
    for (const [i, more] of weights.entries()) {
      if (isDivided && i > from && weight + more > SEGMENT_WEIGHT) {
        last.runs = joined(results.slice(from, i));
        [last, from, weight] = [this.#addAfter(last, (elements[i] as [Place, unknown])[0]), i, 0];
      }
      weight += more;
    }
    last.runs = joined(results.slice(from));
    if (rest !== undefined) this.#addAfter(last, rest);
    return segment.runs as Run[];
  }

  #addAfter(previous: Segment, start: Place): Segment {
    previous.next = { start, runs: undefined, next: previous.next };
    this.#segments.splice(this.#countBefore(start.client, start.clock), 0, previous.next);
    return previous.next;
  }

  /** The last segment whose start is sorted before this place. */
  protected lastBefore(client: number, clock: number): Segment {
    return this.#segments[this.#countBefore(client, clock) - 1] as Segment;
  }

  #countBefore(client: number, clock: number): number {
    let [low, high] = [1, this.#segments.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const { start } = this.#segments[middle] as Segment;
      if (start.client < client || (start.client === client && start.clock < clock)) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

function weightOf(result: Converted): number {
  let bytes = 0;
  for (const run of result) bytes += typeof run === 'string' ? run.length : run.size;
  return 1 + bytes / BYTES_PER_WEIGHT;
}

/** The runs of a segment. Each has one piece, unless the segment is a single element, which may have outlines itself. */
function joined(results: readonly Converted[]): Run[] {
  const runs = runsOf(results);
  // Characters between two embedded values are a whole string. Those at the ends may continue in the next segment.
  const fewer: Run[] = [];
  for (const [i, run] of runs.entries())
    append(fewer, run.kind === CHARACTERS && i > 0 && i < runs.length - 1 ? headed(ANY_STRING, [run]) : run);
  return results.length === 1 ? fewer : fewer.map((run) => ({ ...run, pieces: [joinBytes(run.pieces)] }));
}

/** Its elements are short runs of characters, and single values. */
export class SequenceOutline extends Outline<Content> {
  readonly #type: AnyType;
  /** Items whose segments are marked, so that a long run of new items is walked once. */
  #visited: WeakSet<Y.Item> | undefined;

  constructor(type: AnyType) {
    super();
    this.#type = type;
  }

  mark(changed: Y.Item, clock: number, end: number): void {
    if (changed.parentSub !== null) return;
    const visited = (this.#visited ??= new WeakSet());
    // Walks to the left, up to the start of the segment that has the first changed unit.
    for (let item: Y.Item | null = changed; item !== null; item = item.left) {
      const { id } = item;
      let segment = this.lastBefore(id.client, item === changed ? end : id.clock + item.length);
      while (isWithin(segment.start, item)) {
        segment.runs = undefined;
        if (item !== changed || segment.start.clock <= clock) return;
        segment = this.lastBefore(id.client, segment.start.clock);
      }
      if (visited.has(item)) return;
      visited.add(item);
    }
    this.first.runs = undefined;
  }

  protected list(segment: Segment, most: number): Listed<Content> {
    this.#visited = undefined;
    const { start, next } = segment;
    const elements: Listed<Content>['elements'] = [];
    const found: Y.Item | Y.GC | null =
      segment === this.first ? this.#type._start : Y.getItem((this.#type.doc as Y.Doc).store, start);
    // A placeholder instead of an item means that the whole type was deleted.
    for (let item = found instanceof Y.Item ? found : null; item !== null; item = item.right) {
      const { client, clock } = item.id;
      const isLast = next !== undefined && isWithin(next.start, item);
      const end = isLast ? next.start.clock - clock : item.length;
      const content = item.deleted ? undefined : snapshotOf(item.content);
      for (let at = isWithin(start, item) ? start.clock - clock : 0; at < end;) {
        const place = { client, clock: clock + at };
        if (elements.length === most) return { elements, rest: place };
        const from = at;
        at = content === undefined ? end : Math.min(end, endOfElement(content, at));
        elements.push([place, content !== undefined && isSliced(content) ? content.slice(from, at) : content]);
      }
      if (isLast) break;
    }
    return { elements };
  }
}

function isWithin({ client, clock }: Place, { id, length }: Y.Item): boolean {
  return client === id.client && clock >= id.clock && clock < id.clock + length;
}

function isSliced(content: Content): content is string | readonly unknown[] {
  return typeof content === 'string' || Array.isArray(content);
}

/** Never divides a surrogate pair. */
function endOfElement(content: Content, at: number): number {
  if (typeof content !== 'string') return at + 1;
  const end = at + ELEMENT_CHARACTERS;
  return (content.codePointAt(end - 1) ?? 0) > 0xffff ? end + 1 : end;
}

/** Its elements are the names of the fields of a type, or of the roots of a document. Yjs only ever appends to these. */
export class FieldOutline extends Outline<string> {
  readonly #fields: ReadonlyMap<string, unknown>;
  /** Is never run to its end, so that it also finds later names. */
  readonly #unlisted: Iterator<string>;
  readonly #names: string[] = [];
  readonly #positions = new Map<string, number>();

  constructor(fields: ReadonlyMap<string, unknown>) {
    super();
    this.#fields = fields;
    this.#unlisted = fields.keys();
  }

  get listedCount(): number {
    return this.#names.length;
  }

  mark({ parentSub }: Y.Item): void {
    if (parentSub !== null) this.markName(parentSub);
  }

  markName(name: string): void {
    this.lastBefore(0, (this.#positions.get(name) ?? Infinity) + 1).runs = undefined;
  }

  protected list({ start, next }: Segment, most: number): Listed<string> {
    const elements: Listed<string>['elements'] = [];
    for (let clock = start.clock; clock < (next?.start.clock ?? this.#fields.size); clock++) {
      if (elements.length === most) return { elements, rest: { client: 0, clock } };
      if (clock === this.#names.length) {
        const name = this.#unlisted.next().value as string;
        this.#names.push(name);
        this.#positions.set(name, clock);
      }
      elements.push([{ client: 0, clock }, this.#names[clock]]);
    }
    return { elements };
  }
}
