/**
 * A temporary file in the data folder. While memory is short, the node moves values there (crdt/memory/spilled-bytes.ts).
 *
 * The file is unlinked as soon as it is open, so the system frees its space when the process ends, even after a crash.
 * Windows cannot do that, so there the file is removed when it is closed.
 */
import { readSync, rm } from 'node:fs';
import { join } from 'node:path';
import { MerganserError } from '../../base/error.js';
import type { SpillFile } from '../../crdt/memory/spilled-bytes.js';
import { PRIVATE_FILE } from '../runtime/file-modes.js';
import { closeOpened, timedFs } from '../runtime/timed-fs.js';

const NAME = 'spill';
/** A slow disk should slow writers down, so only a long silence counts as a failure. */
const disk = timedFs(/* limitMs */ 1500);
const SHARED_BYTES = 512 << 10;
let shared: Uint8Array | undefined;

export class DiskSpillFile implements SpillFile {
  readonly #path: string;
  #descriptor: number | undefined;
  /** The error of the last write, if it failed. */
  problem: string | undefined;

  /** The file is created when it is first needed. */
  constructor(folder: string, name: string = NAME) {
    this.#path = join(folder, name);
  }

  /** Returns whether the write succeeded. If not, `problem` has the reason. */
  write(bytes: Uint8Array, position: number): boolean {
    try {
      this.#descriptor ??= this.#open();
      shared ??= new Uint8Array(new SharedArrayBuffer(SHARED_BYTES));
      for (let written = 0; written < bytes.length;) {
        const part = bytes.subarray(written, written + SHARED_BYTES);
        shared.set(part);
        written += disk.writeSync(this.#descriptor, shared, 0, part.length, position + written);
      }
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
    if (this.#descriptor === undefined) return;
    closeOpened(this.#descriptor);
    if (process.platform === 'win32') rm(this.#path, { force: true, maxRetries: 3 }, () => undefined);
    this.#descriptor = undefined;
  }

  #open(): number {
    // Always a new file: an existing one could be a symbolic link, or belong to another user.
    disk.rmSync(this.#path, { force: true });
    const descriptor = disk.openSync(this.#path, 'wx+', PRIVATE_FILE);
    if (process.platform !== 'win32') disk.rmSync(this.#path);
    return descriptor;
  }
}
