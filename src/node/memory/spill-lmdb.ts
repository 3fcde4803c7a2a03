/**
 * Keeps spilled values in a temporary LMDB database, as numbered blocks. The journal is the durable copy, so nothing is
 * synced, and the files are unlinked as soon as they are open.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { MerganserError } from '../../base/error.js';
import type { SpillFile } from '../../crdt/memory/spilled-bytes.js';
import { PRIVATE_FOLDER } from '../runtime/file-modes.js';
import { PACKAGE_FOLDER } from '../runtime/package-folder.js';

/** With its header, a block fills two pages of 4 KiB. */
const BLOCK_BYTES = 8192 - 24;
/** Address space for the largest spill. Without it, each growth would map the file once more. */
const MAP_BYTES = 2 ** 36;

/** The used part of the package, whose own types exist only where it is installed. */
interface Lmdb {
  open(options: object): Blocks;
}

interface Blocks {
  /** The result is a shared buffer, which is longer than the block and valid until the next call. */
  getBinaryFast(block: number): Uint8Array | undefined;
  putSync(block: number, bytes: Uint8Array): void;
  transactionSync(work: () => void): void;
  close(): Promise<void>;
}

/** Errors: BAD_CONFIG. */
export function loadLmdb(): Lmdb {
  try {
    return createRequire(join(PACKAGE_FOLDER, 'package.json'))('lmdb') as Lmdb;
  } catch (error) {
    const [cause] = (error as Error).message.split('\n');
    const remedy = 'run "npm install lmdb" where Merganser is installed, or use --spill file';
    throw new MerganserError('BAD_CONFIG', `--spill lmdb needs the package lmdb (${cause}): ${remedy}`);
  }
}

export class LmdbSpill implements SpillFile {
  readonly #path: string;
  #blocks: Blocks | undefined;
  problem: string | undefined;
  mappedBytes = 0;

  /** The database is created when it is first needed. */
  constructor(folder: string) {
    this.#path = join(folder, 'spill.lmdb');
  }

  write(bytes: Uint8Array, position: number): boolean {
    try {
      const blocks = (this.#blocks ??= this.#open());
      blocks.transactionSync(() =>
        forEachBlock(bytes, position, (number, offset, part) => {
          const block = part.length === BLOCK_BYTES ? part : new Uint8Array(BLOCK_BYTES);
          if (block !== part) {
            block.set(blocks.getBinaryFast(number)?.subarray(0, BLOCK_BYTES) ?? []);
            block.set(part, offset);
          }
          blocks.putSync(number, block);
        }),
      );
      this.mappedBytes = Math.max(this.mappedBytes, position + bytes.length);
      this.problem = undefined;
    } catch (error) {
      this.problem = (error as Error).message;
    }
    return this.problem === undefined;
  }

  read(target: Uint8Array, position: number): void {
    try {
      forEachBlock(target, position, (number, offset, part) => {
        const block = this.#blocks?.getBinaryFast(number);
        if (block === undefined) throw new Error(`block ${number} is missing`);
        part.set(block.subarray(offset, offset + part.length));
      });
    } catch (error) {
      throw new MerganserError('DISK_FAILED', `a value cannot be read from ${this.#path}: ${(error as Error).message}`);
    }
  }

  close(): void {
    // The content is no longer needed, so a failure loses nothing.
    this.#blocks?.close().catch(() => undefined);
    this.#blocks = undefined;
  }

  #open(): Blocks {
    const path = this.#path;
    rmSync(path, { force: true, recursive: true });
    mkdirSync(path, PRIVATE_FOLDER);
    const encodings = { encoding: 'binary', keyEncoding: 'uint32' };
    const blocks = loadLmdb().open({
      path,
      ...encodings,
      noSubdir: false,
      mapSize: MAP_BYTES,
      noSync: true,
      overlappingSync: false,
    });
    if (process.platform !== 'win32') rmSync(path, { recursive: true });
    return blocks;
  }
}

/** Divides the bytes at `position` along the boundaries of the blocks. */
function forEachBlock(
  bytes: Uint8Array,
  position: number,
  visit: (number: number, offset: number, part: Uint8Array) => void,
): void {
  for (let at = 0; at < bytes.length;) {
    const offset = (position + at) % BLOCK_BYTES;
    const part = bytes.subarray(at, at + BLOCK_BYTES - offset);
    visit(Math.floor((position + at) / BLOCK_BYTES), offset, part);
    at += part.length;
  }
}
