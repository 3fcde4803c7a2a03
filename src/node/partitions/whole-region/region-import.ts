/**
 * Imports JSON lines into their partitions. Lines wait in one batch per partition, until all batches together are
 * large. A key with several lines can have any size, so it is streamed by itself.
 *
 * Invariant: an error names a line of the whole input, and all keys before that line are imported. Keys of other
 * partitions after it may be imported too.
 */
import { MerganserError } from '../../../base/error.js';
import { utf8 } from '../../../base/text.js';
import type { ImportSummary } from '../../../store/api/export/key-import.js';
import { makeRoomForJson } from '../../../store/api/export/parsed-size.js';
import { errorAtLine, ImportMemory, type ImportOptions, parseLine } from '../../storage/export.js';
import { renamed } from '../../storage/copy-options.js';
import { type CopyReport, joinCopyReports } from '../../storage/copy-report.js';
import type { CopySummary } from '../../storage/key-copy.js';
import { stringify } from '../../../base/json/json-text.js';
import { linesIn } from '../../storage/lines.js';
import type { Partitions } from '../partitions.js';
import { type Bytes, type Download, type Parts, streamOf } from './parts.js';
import { Turn } from '../../../system/turn.js';

const BATCHES_BYTES = 2 << 20;
/** The number of batches that are sent at the same time. */
const CONCURRENCY = 4;
const LINE_PREFIX = /^line (\d+)/;

interface Line {
  readonly text: string;
  readonly number: number;
  readonly partition: number;
  readonly hasMore: boolean;
}

export class RegionImport {
  readonly #partitions: Partitions;
  readonly #parts: Parts;
  readonly #options: ImportOptions;
  readonly #memory = new ImportMemory();
  readonly #batches = new Map<number, Line[]>();
  readonly #summary = { imported: 0, existing: 0, expired: 0, omitted: 0 };
  #report: CopyReport = {};

  constructor(partitions: Partitions, parts: Parts, options: ImportOptions) {
    this.#partitions = partitions;
    this.#parts = parts;
    this.#options = options;
  }

  /** Errors: PARTITION_UNAVAILABLE, and those of an import without partitions. */
  run(chunks: Bytes): Promise<CopySummary> {
    const memory = this.#memory;
    const importing = this.#import(this.#read(chunks));
    return this.#partitions.host.connectionMemory.countDuring(
      'an import',
      () => memory.bytes,
      importing,
      memory.released,
    );
  }

  async #import(lines: AsyncGenerator<Line, void>): Promise<CopySummary> {
    try {
      for await (const line of lines) {
        if (line.hasMore) {
          await this.#sendBatches();
          await this.#sendLongKey(line, lines);
          continue;
        }
        const batch = this.#batches.get(line.partition) ?? [];
        this.#batches.set(line.partition, batch);
        batch.push(line);
        this.#memory.heldBackBytes += line.text.length;
        if (this.#memory.heldBackBytes >= BATCHES_BYTES) await this.#sendBatches();
      }
    } finally {
      // The batches precede a wrong line. So they are sent after an error too, and their own error comes first.
      await this.#sendBatches();
    }
    return { ...this.#summary, ...this.#report };
  }

  async *#read(chunks: Bytes): AsyncGenerator<Line, void> {
    const turn = new Turn();
    let number = 1;
    try {
      for await (const text of linesIn(chunks, this.#memory.unfinished, this.#memory.released.signal)) {
        const line = text.trim() === '' ? undefined : this.#lineOf(text, number);
        if (line !== undefined) yield line;
        number++;
        if (turn.isOver) await turn.next();
      }
    } catch (error) {
      throw error instanceof MerganserError ? errorAtLine(error, number, this.#options.dryRun) : error;
    }
  }

  #lineOf(text: string, number: number): Line | undefined {
    makeRoomForJson(this.#partitions.host.engine.replica, text);
    const plain = renamed(parseLine(text), this.#options);
    if (plain === undefined) return undefined;
    const sent = this.#options.to === undefined ? text : stringify(plain);
    return { text: sent, number, partition: this.#partitions.of(plain.key), hasMore: plain.more === true };
  }

  async #sendBatches(): Promise<void> {
    const rest = [...this.#batches];
    this.#batches.clear();
    const failures: Error[] = [];
    const sendRest = async (): Promise<void> => {
      for (let next = rest.pop(); next !== undefined; next = rest.pop()) {
        const [partition, lines] = next;
        const body = streamOf(lines.map(({ text }) => text).join('\n'));
        await this.#send(partition, body, lines).catch((error: Error) => failures.push(error));
      }
    };
    await Promise.all(Array.from({ length: CONCURRENCY }, sendRest));
    this.#memory.heldBackBytes = 0;
    const [first] = failures.sort((a, b) => lineIn(a) - lineIn(b));
    if (first !== undefined) throw first;
  }

  async #sendLongKey(first: Line, lines: AsyncGenerator<Line, void>): Promise<void> {
    const sent = [{ number: first.number }];
    let inputError: unknown;
    async function* body(): Download {
      for (let line: Line | void = first; line !== undefined;) {
        yield utf8(`${line.text}\n`);
        if (!line.hasMore) return;
        // After a wrong line the body just ends, so that the copy has removed the partial key when it answers.
        line = (await lines.next().catch((error: unknown) => void (inputError = error)))?.value;
        if (line !== undefined) sent.push({ number: line.number });
      }
    }
    await this.#send(first.partition, body(), sent).catch((error: unknown) => {
      throw inputError ?? error;
    });
  }

  /** @param lines the numbers of the body's lines in the whole input */
  async #send(partition: number, body: Bytes, lines: readonly Pick<Line, 'number'>[]): Promise<void> {
    try {
      const task = { ...this.#options, action: 'import', prefix: undefined, to: undefined } as const;
      const summary = await this.#parts.run<CopySummary>(partition, task, body);
      this.#report = joinCopyReports([this.#report, summary], task.dryRun);
      for (const outcome of Object.keys(this.#summary) as (keyof ImportSummary)[])
        this.#summary[outcome] += summary[outcome];
    } catch (error) {
      if (!(error instanceof MerganserError)) throw error;
      const line = lines[lineIn(error) - 1];
      if (line === undefined) throw errorAtLine(error, lines[0]!.number, this.#options.dryRun);
      throw new MerganserError(error.code, error.message.replace(LINE_PREFIX, `line ${line.number}`));
    }
  }
}

/** The line that an error names; 0 if it names none. */
function lineIn({ message }: Error): number {
  return Number(LINE_PREFIX.exec(message)?.[1] ?? 0);
}
