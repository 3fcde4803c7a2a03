/**
 * The log of overdrafts (store/escrow/overdrafts.ts), in one file for each process: `INCARNATION.overdrafts`. An entry
 * has the dot (8 bytes), the hash of the key (4) and the generation (8). Its place is reused once the journal has that dot.
 *
 * An entry survives a killed process. With `--fsync always` it is synced, and so survives a loss of power too.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { MAX_ISSUERS } from '../../base/issuers.js';
import type { Overdraft, OverdraftLog } from '../../store/escrow/overdrafts.js';
import type { Replica } from '../../store/replica.js';
import { PRIVATE_FILE } from '../runtime/file-modes.js';
import { timedFs } from '../runtime/timed-fs.js';
import type { Journal } from './journal.js';
import { unrecordedUse } from './spending-file.js';

const NAME = /^\d+\.overdrafts$/;
const ENTRY_BYTES = 20;
const disk = timedFs();

export class OverdraftFile implements OverdraftLog {
  readonly earlier: Map<number, Overdraft[]> = new Map();
  readonly #replica: Replica;
  readonly #journal: Pick<Journal, 'synced' | 'requestSync'>;
  readonly #folder: string;
  readonly #syncs: boolean;
  /** The dot and the position of each entry in the file, oldest first. */
  readonly #entries = new Map<string, { readonly dot: number; readonly position: number }>();
  #end = 0;
  #fd: number | undefined;
  #isNameSynced = false;

  constructor(replica: Replica, journal: Pick<Journal, 'synced' | 'requestSync'>, folder: string, syncs: boolean) {
    this.#replica = replica;
    this.#journal = journal;
    this.#folder = folder;
    this.#syncs = syncs;
  }

  /** Reads the files of earlier processes. Errors: those of the disk. */
  async load(): Promise<void> {
    const names = (await fs.promises.readdir(this.#folder)).filter((name) => NAME.test(name));
    const newestFirst = names.map((name) => Number.parseInt(name, 10)).toSorted((a, b) => b - a);
    for (const old of newestFirst.splice(MAX_ISSUERS)) await fs.promises.rm(this.#pathOf(old)).catch(() => undefined);
    for (const incarnation of newestFirst) {
      const bytes = await fs.promises.readFile(this.#pathOf(incarnation));
      const entryAt = (at: number): Overdraft => ({
        dot: bytes.readDoubleLE(at),
        key: bytes.readInt32LE(at + 8),
        generation: bytes.readDoubleLE(at + 12),
      });
      const length = Math.floor(bytes.length / ENTRY_BYTES);
      this.earlier.set(
        incarnation,
        Array.from({ length }, (_, i) => entryAt(i * ENTRY_BYTES)),
      );
    }
  }

  ensureSaved(dot: number): boolean {
    if (dot <= this.#savedDot) return true;
    this.#journal.requestSync();
    return false;
  }

  get #savedDot(): number {
    return this.#journal.synced.get(this.#replica.self);
  }

  append({ dot, key, generation }: Overdraft): void {
    const id = `${dot} ${key} ${generation}`;
    if (this.#entries.has(id)) return;
    const [oldestId = '', oldest] = this.#entries.entries().next().value ?? [];
    const isReused = oldest !== undefined && oldest.dot <= this.#savedDot;
    const position = isReused ? oldest.position : this.#end;
    const bytes = Buffer.alloc(ENTRY_BYTES);
    bytes.writeDoubleLE(dot, 0);
    bytes.writeInt32LE(key, 8);
    bytes.writeDoubleLE(generation, 12);
    try {
      this.#write(bytes, position);
    } catch (error) {
      throw unrecordedUse(this.#folder, error as Error);
    }
    if (isReused) this.#entries.delete(oldestId);
    else this.#end += ENTRY_BYTES;
    this.#entries.set(id, { dot, position });
  }

  #write(bytes: Buffer, position: number): void {
    this.#fd ??= disk.openSync(this.#pathOf(this.#replica.incarnation), 'w', PRIVATE_FILE);
    if (disk.writeSync(this.#fd, bytes, 0, ENTRY_BYTES, position) < ENTRY_BYTES) throw new Error('it is full');
    if (!this.#syncs) return;
    disk.fdatasyncSync(this.#fd);
    if (this.#isNameSynced || process.platform === 'win32') return;
    const folder = disk.openSync(this.#folder, 'r');
    try {
      disk.fsyncSync(folder);
    } finally {
      fs.close(folder, () => undefined);
    }
    this.#isNameSynced = true;
  }

  /** @param isSaved whether the journal has all writes, so that the log is no longer needed */
  async close(isSaved: boolean): Promise<void> {
    if (this.#fd === undefined) return;
    fs.close(this.#fd, () => undefined);
    if (isSaved) await fs.promises.rm(this.#pathOf(this.#replica.incarnation)).catch(() => undefined);
  }

  #pathOf(incarnation: number): string {
    return join(this.#folder, `${incarnation}.overdrafts`);
  }
}
