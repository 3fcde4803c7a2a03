/**
 * A temporary file in the data folder. While memory is short, the node moves values there (crdt/spilled-bytes.ts).
 *
 * The file is unlinked as soon as it is open, so the system frees its space when the process ends, even after a crash.
 * Windows cannot do that, so there the file stays until the next start replaces it.
 */
import { closeSync, openSync, readSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { MerganserError } from '../../base/error.js';
import type { SpillFile } from '../../crdt/spilled-bytes.js';
import { PRIVATE_FILE } from '../runtime/file-modes.js';

const NAME = 'spill';

export class DiskSpillFile implements SpillFile {
  readonly #path: string;
  #descriptor: number | undefined;
  /** The error of the last write, if it failed. */
  problem: string | undefined;

  /** The file is created when it is first needed. */
  constructor(folder: string) {
    this.#path = join(folder, NAME);
  }

  /** Returns whether the write succeeded. If not, `problem` has the reason. */
  write(bytes: Uint8Array, position: number): boolean {
    try {
      this.#descriptor ??= this.#open();
      for (let written = 0; written < bytes.length;)
        written += writeSync(this.#descriptor, bytes, written, bytes.length - written, position + written);
      this.problem = undefined;
    } catch (error) {
      this.problem = (error as Error).message;
    }
    return this.problem === undefined;
  }

  /** Fills `target` with bytes that `write` has stored at `position`. Errors: DISK_FAILED. */
  read(target: Uint8Array, position: number): void {
    try {
      for (let at = 0; at < target.length;) {
        const length = readSync(this.#descriptor as number, target, at, target.length - at, position + at);
        if (length === 0) throw new Error('the file is too short');
        at += length;
      }
    } catch (error) {
      throw new MerganserError('DISK_FAILED', `a value cannot be read from ${this.#path}: ${(error as Error).message}`);
    }
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  }

  #open(): number {
    // Always a new file: an existing one could be a symbolic link, or belong to another user.
    rmSync(this.#path, { force: true });
    const descriptor = openSync(this.#path, 'wx+', PRIVATE_FILE);
    if (process.platform !== 'win32') rmSync(this.#path);
    return descriptor;
  }
}
