/**
 * Gives ids to records without one: the hash of the first record, the number of the record, and a hash chain over all
 * records up to it. So the ids have the order of the file, and stay the same when it grows at its end.
 */
import { describeValue } from '../../base/argument.js';
import type { MerganserError } from '../../base/error.js';
import { lineError } from '../../base/file-decoder.js';
import { otherReadingOf } from './earlier-readings.js';
import type { FileRecord, RecordOptions } from './record-format.js';
import { numberedId, shortHash } from './record-ids.js';

/** A time with seconds. Without one, different events can well have equal records. */
const MOMENT = /\d:\d\d:\d\d|\b1\d{9}(?:\d{3})?\b/;
/** This many records that the collection has under other ids show that two files overlap. */
const OVERLAP = 3;

export class GeneratedIds {
  readonly #options: RecordOptions;
  /** The ids of sampled documents, by their content. */
  readonly #known: Map<string, string>;
  /** Whether the ids are the numbers that the formats give. A file that was imported with them keeps them. */
  #keepsNumbers: boolean | undefined;
  /** Whether the collection has all records so far. */
  #isKnown = true;
  #first: string | undefined;
  #chain = '';
  #count = 0;
  #repeated = 0;

  constructor(options: RecordOptions) {
    this.#options = options;
    const sample = options.generateIds === true ? [] : (options.target?.sample ?? []);
    this.#known = new Map(
      sample.map(({ id, doc }) => [textOf(doc), id] as const).filter(([text]) => MOMENT.test(text)),
    );
  }

  /** Takes the next records of the file. Errors: BAD_ARGUMENT if they would be imported twice. */
  async assign(records: readonly FileRecord[], isSheet: boolean): Promise<readonly FileRecord[]> {
    const [first] = records;
    if (first?.content === undefined) return records;
    const { onNote } = this.#options;
    const isStart = this.#keepsNumbers === undefined;
    const chained: string[] = [];
    for (const { content = '', isSum } of records) {
      const id = this.#next(content);
      if (isSum !== true) chained.push(id);
    }
    this.#keepsNumbers ??=
      (await this.#has(first.id)) || (!MOMENT.test(first.content) && (await this.#isOtherFile(chained)));
    const assigned = records
      .filter(({ isSum }) => isSum !== true)
      .map(({ line, id, doc }, i) => ({ line, id: this.#keepsNumbers === true ? id : (chained[i] as string), doc }));
    if (isSheet && this.#options.generateIds !== true) await this.#checkSheet(assigned, isStart);
    if (isStart)
      onNote?.(
        `the ids are generated, beginning with ${assigned[0]?.id}; --id COLUMN or --id A,B takes them from the records`,
      );
    await this.#checkOverlap(assigned);
    return assigned;
  }

  /** Whether the collection has this record as the first one of a file, under a generated id. Call it before `assign`. */
  async hasAsFirst({ id, content }: FileRecord): Promise<boolean> {
    return content !== undefined && ((await this.#has(this.#idAfter(content))) || (await this.#has(id)));
  }

  async #has(id: string): Promise<boolean> {
    return (await this.#options.target?.firstId(id)) === id;
  }

  /** Whether an earlier file only begins like this one: it has another record where this one has its first new one. */
  async #isOtherFile(ids: readonly string[]): Promise<boolean> {
    if (this.#options.generateIds === true) return true;
    const known = await this.#countKnown(ids);
    return known > 0 && (await this.#otherInPlaceOf(ids[known])) !== undefined;
  }

  /** The collection has either all ids of a chain up to one, or none. */
  async #countKnown(ids: readonly string[]): Promise<number> {
    let [known, end] = [0, ids.length];
    while (known < end) {
      const middle = (known + end) >>> 1;
      if (await this.#has(ids[middle] as string)) known = middle + 1;
      else end = middle;
    }
    return known;
  }

  /** The id that the collection has with the same first record and the same number. */
  async #otherInPlaceOf(id: string | undefined): Promise<string | undefined> {
    return id === undefined ? undefined : this.#options.target?.firstId(id.replace(/-\w+$/, ''));
  }

  /** Errors: BAD_ARGUMENT if an earlier import gave these rows other ids. */
  async #checkSheet(records: readonly FileRecord[], isStart: boolean): Promise<void> {
    const other = isStart ? otherReadingOf(records, this.#options.target?.sample ?? []) : undefined;
    if (other !== undefined && !(await this.#has(other.record.id))) throw otherIds(other.record, other.storedId);
    if (this.#keepsNumbers === true || !this.#isKnown) return;
    const known = await this.#countKnown(records.map(({ id }) => id));
    const firstNew = records[known];
    if (firstNew === undefined) return;
    this.#isKnown = false;
    // Different files can begin with the same row of units.
    const storedId = isStart && known === 0 ? undefined : await this.#otherInPlaceOf(firstNew.id);
    if (storedId !== undefined) throw otherIds(firstNew, storedId);
  }

  #idAfter(content: string): string {
    return this.#idOf(shortHash(this.#chain + content));
  }

  #idOf(chain: string): string {
    return `${numberedId(this.#first ?? chain, this.#count + 1)}-${chain}`;
  }

  #next(content: string): string {
    this.#chain = shortHash(this.#chain + content);
    const id = this.#idOf(this.#chain);
    this.#first ??= this.#chain;
    this.#count++;
    return id;
  }

  async #checkOverlap(records: readonly FileRecord[]): Promise<void> {
    for (const { line, id, doc } of records) {
      if (this.#known.size === 0) return;
      const text = textOf(doc);
      const other = this.#known.get(text);
      this.#known.delete(text);
      if (other === undefined || other === id || (await this.#has(id))) continue;
      if (++this.#repeated < OVERLAP) continue;
      throw lineError(
        line,
        `the collection has this record as ${describeValue(other)}, and others too, so the file overlaps an earlier one; import such files into a new collection with --id A,B, or pass --generate-ids to import this one anyway`,
      );
    }
  }
}

function otherIds({ line }: FileRecord, storedId: string): MerganserError {
  return lineError(
    line,
    `an earlier import read this row differently, as ${describeValue(storedId)}, so the rows would get other ids and be stored twice; import the file into a new collection, or pass --generate-ids if it is another file`,
  );
}

function textOf(doc: FileRecord['doc']): string {
  return JSON.stringify(
    Object.keys(doc)
      .sort()
      .map((name) => [name, comparable(doc[name])]),
  );
}

/** An earlier import may have read such a text as a number. */
function comparable(value: unknown): unknown {
  return typeof value === 'string' && /^\d+\.\d+$/.test(value) ? Number(value) : value;
}
