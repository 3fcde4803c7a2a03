/**
 * Holds the rows of a CSV file until its header is known, which needs the fields of all documents. A row has the columns
 * that were known when it was added, and gets empty cells for the later ones.
 *
 * Rows beyond a limit wait in a temporary file. It is deleted as soon as it is open, so that nothing stays after a crash.
 */
import { randomUUID } from 'node:crypto';
import { type FileHandle, open, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { MerganserError } from '../base/error.js';

const LINE_END = '\r\n';
const BATCH_CHARACTERS = 1 << 16;
const MEMORY_BYTES = 16 << 20;

/** Consecutive rows with the same number of columns, as JSON. */
interface Batch {
  readonly columns: number;
  /** The bytes, or their place in the file. */
  readonly content: Buffer | { readonly position: number; readonly length: number };
}

export class RowSpool {
  readonly #folder: string;
  readonly #batches: Batch[] = [];
  #file: FileHandle | undefined;
  #fileBytes = 0;
  #memoryLeft: number;
  #rows: string[] = [];
  #characters = 0;
  #columns = 0;

  constructor(folder: string, memoryBytes: number = MEMORY_BYTES) {
    this.#folder = folder;
    this.#memoryLeft = memoryBytes;
  }

  /** @param row ends with a line break. Errors: DISK_FAILED. */
  async add(row: string, columns: number): Promise<void> {
    if (columns !== this.#columns || this.#characters >= BATCH_CHARACTERS) await this.#endBatch();
    this.#columns = columns;
    this.#characters += row.length;
    this.#rows.push(row.slice(0, -LINE_END.length));
  }

  /** All rows, with this many cells each. Errors: DISK_FAILED. */
  async *text(columns: number): AsyncGenerator<Buffer> {
    await this.#endBatch();
    for (const { columns: known, content } of this.#batches) {
      const bytes = Buffer.isBuffer(content) ? content : Buffer.alloc(content.length);
      if (!Buffer.isBuffer(content)) await this.#useFile((file) => file.read(bytes, 0, bytes.length, content.position));
      const end = ','.repeat(columns - known) + LINE_END;
      yield Buffer.from((JSON.parse(bytes.toString()) as string[]).join(end) + end);
    }
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }

  async #endBatch(): Promise<void> {
    if (this.#rows.length === 0) return;
    const bytes = Buffer.from(JSON.stringify(this.#rows));
    const { length } = bytes;
    [this.#rows, this.#characters] = [[], 0];
    this.#memoryLeft -= length;
    const isInMemory = this.#memoryLeft >= 0;
    this.#batches.push({ columns: this.#columns, content: isInMemory ? bytes : { position: this.#fileBytes, length } });
    if (isInMemory) return;
    this.#fileBytes += length;
    await this.#useFile((file) => file.appendFile(bytes));
  }

  async #useFile(work: (file: FileHandle) => Promise<unknown>): Promise<void> {
    try {
      if (this.#file === undefined) {
        const path = join(this.#folder, `.merganser-${randomUUID()}`);
        this.#file = await open(path, 'ax+', 0o600);
        await unlink(path);
      }
      await work(this.#file);
    } catch (error) {
      const cause = `cannot keep the rows in ${this.#folder} until the header is known: ${(error as Error).message}`;
      throw new MerganserError('DISK_FAILED', `${cause}; free some space there, or use --format jsonl`);
    }
  }
}
