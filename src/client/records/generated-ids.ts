/**
 * Gives ids to records without one: the hash of the first record, the number of the record, and a hash chain over all
 * records up to it. So the ids have the order of the file, and stay the same when it grows at its end.
 */
import { describeValue } from '../../base/argument.js';
import { lineError } from '../../base/file-decoder.js';
import type { FileRecord, FormerTexts, RecordOptions } from './record-format.js';
import { numberedId, shortHash } from './record-ids.js';

/** A time with seconds. Without one, different events can well have equal records. */
const MOMENT = /\d:\d\d:\d\d|\b1\d{9}(?:\d{3})?\b/;
/** This many records that the collection has under other ids show that two files overlap. */
const OVERLAP = 3;
/** An index beyond `formerContents`. */
const THIS_RELEASE = 2;

export class GeneratedIds {
  readonly #options: RecordOptions;
  /** The ids of sampled documents, by their content. */
  readonly #known: Map<string, string>;
  /** Release 0.4 used the numbers that the formats give. A file that was imported with them keeps them. */
  #keepsNumbers: boolean | undefined;
  /** The releases whose texts have given the ids so far, as indexes of `formerContents`. */
  #releases: readonly number[] = [0, 1, THIS_RELEASE];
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
  async assign(records: readonly FileRecord[]): Promise<readonly FileRecord[]> {
    const [first] = records;
    if (first?.content === undefined) return records;
    const { onNote } = this.#options;
    const isStart = this.#keepsNumbers === undefined;
    const chained: string[] = [];
    for (const { content = '', formerContents, isSum } of records) {
      const id = this.#next(formerContents === undefined ? content : await this.#chooseText(content, formerContents));
      if (isSum !== true) chained.push(id);
    }
    this.#keepsNumbers ??=
      (await this.#has(first.id)) || (!MOMENT.test(first.content) && (await this.#isOtherFile(chained)));
    const assigned = records
      .filter(({ isSum }) => isSum !== true)
      .map(({ line, id, doc }, i) => ({ line, id: this.#keepsNumbers === true ? id : (chained[i] as string), doc }));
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

  /** Up to a record whose texts differ, all releases give the same ids. There, the collection shows which one was used. */
  async #chooseText(content: string, former: FormerTexts): Promise<string> {
    const textIn = (release: number): string => former[release] ?? content;
    // By default, the present release, or else the latest one that is left.
    let chosen = textIn(this.#releases.includes(THIS_RELEASE) ? THIS_RELEASE : (this.#releases[0] as number));
    for (const text of new Set(this.#releases.map(textIn)))
      if (text !== chosen && (await this.#has(this.#idAfter(text)))) {
        chosen = text;
        break;
      }
    this.#releases = this.#releases.filter((release) => textIn(release) === chosen);
    return chosen;
  }

  async #has(id: string): Promise<boolean> {
    return (await this.#options.target?.firstId(id)) === id;
  }

  /** Whether an earlier file only begins like this one: it has another record where this one has its first new one. */
  async #isOtherFile(ids: readonly string[]): Promise<boolean> {
    if (this.#options.generateIds === true) return true;
    let [known, end] = [0, ids.length];
    while (known < end) {
      const middle = (known + end) >>> 1;
      if (await this.#has(ids[middle] as string)) known = middle + 1;
      else end = middle;
    }
    if (known === 0 || known === ids.length) return false;
    return (await this.#options.target?.firstId((ids[known] as string).replace(/-\w+$/, ''))) !== undefined;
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
