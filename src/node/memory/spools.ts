/**
 * The files for transfers that do not fit beside the data (store/replica/frames/spool.ts). A spool begins in the data folder,
 * and continues in the system's temporary folder if that has no room. Its files vanish with the process.
 */
import { randomUUID } from 'node:crypto';
import { statfsSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { assert } from '../../base/assert.js';
import type { SpoolFile, SpoolPort } from '../../store/replica/frames/spool.js';
import { type MemoryLimit, NEARLY_FULL } from './memory-limit.js';
import { volumeSizeOf } from '../../system/volume-size.js';
import { DiskSpillFile } from './spill-file.js';

/** A node with a data folder first moves values there, from NEARLY_FULL on. */
const DUE_WITH_FOLDER = 0.7;
/** Shorter transfers are frequent under load, and fit into the last quarter of the memory. */
const MIN_STAGED_BYTES = 2 << 20;
/** A spool leaves the lesser of these free, for the journal and for other programs. */
const [SPARED_BYTES, SPARED_SHARE] = [256 << 20, 0.1];
const BYTES_PER_ROOM_CHECK = 1 << 20;

interface Part {
  readonly folder: string;
  readonly file: DiskSpillFile;
  length: number;
  /** The length up to which the disk is known to have room. */
  checkedLength: number;
}

export class Spools implements SpoolPort {
  /** Why the last attempt has found no room on any disk. */
  problem: string | undefined;
  readonly #memory: MemoryLimit;
  readonly #folder: string | undefined;
  readonly #open = new Set<SpoolFile>();

  constructor(memory: MemoryLimit, folder: string | undefined) {
    this.#memory = memory;
    this.#folder = folder;
  }

  isDue(stagedBytes: number): boolean {
    const dueAt = this.#folder === undefined ? NEARLY_FULL : DUE_WITH_FOLDER;
    return stagedBytes >= MIN_STAGED_BYTES && this.#memory.share >= dueAt;
  }

  hasMemoryFor(bytes: number): boolean {
    return this.#memory.hasRoomFor(bytes);
  }

  hasDiskFor(bytes: number): boolean {
    const parts = newParts(this.#folder);
    // A byte at the end reveals a limit of the file size, and takes no room before it.
    const hasRoom = parts.some((part) => write(part, new Uint8Array(1), bytes));
    for (const { file } of parts) file.close();
    this.problem = hasRoom ? undefined : describe(parts);
    return hasRoom;
  }

  open(): SpoolFile {
    const file = openSpoolFile(this.#folder, (problem) => (this.problem = problem));
    const close = (): void => {
      file.close();
      this.#open.delete(spool);
    };
    const spool = { ...file, close };
    this.#open.add(spool);
    return spool;
  }

  crash(cause: unknown): never {
    try {
      writeSync(2, `merganser must end, because a transfer has failed while it replaced the data: ${String(cause)}\n`);
    } finally {
      process.exit(1);
    }
  }

  close(): void {
    for (const spool of this.#open) spool.close();
  }
}

export function openSpoolFile(dataFolder: string | undefined, onFailure?: (problem: string) => void): SpoolFile {
  const parts = newParts(dataFolder);
  return {
    append(bytes) {
      const isWritten = parts.some((part) => part.file.problem === undefined && write(part, bytes, part.length));
      if (!isWritten) onFailure?.(describe(parts));
      return isWritten;
    },
    read(position, length) {
      const [first, second] = parts as [Part, Part?];
      const [part, offset] = position < first.length ? [first, position] : [second, position - first.length];
      assert(part !== undefined && offset + length <= part.length, 'a read lies within what one file has taken');
      const bytes = new Uint8Array(length);
      part.file.read(bytes, offset);
      return bytes;
    },
    close() {
      for (const { file } of parts) file.close();
    },
  };
}

function newParts(dataFolder: string | undefined): Part[] {
  return [...(dataFolder === undefined ? [] : [dataFolder]), tmpdir()].map((folder) => ({
    folder,
    file: new DiskSpillFile(folder, `merganser-${randomUUID()}.spool`),
    length: 0,
    checkedLength: 0,
  }));
}

function describe(parts: readonly Part[]): string {
  return parts.map(({ folder, file }) => `${folder}: ${file.problem}`).join('; ');
}

/** Returns whether the write succeeded. If not, the file has the reason. */
function write(part: Part, bytes: Uint8Array, position: number): boolean {
  const end = position + bytes.length;
  if (end > part.checkedLength) {
    part.checkedLength = end + BYTES_PER_ROOM_CHECK;
    part.file.problem = lackOfRoom(part.folder, part.checkedLength - part.length);
  }
  if (part.file.problem !== undefined || !part.file.write(bytes, position)) return false;
  part.length = end;
  return true;
}

function lackOfRoom(folder: string, bytes: number): string | undefined {
  try {
    const size = volumeSizeOf(statfsSync(folder));
    const hasRoom =
      size === undefined || size.freeBytes - bytes >= Math.min(SPARED_BYTES, SPARED_SHARE * size.totalBytes);
    return hasRoom ? undefined : 'too little space is left';
  } catch (error) {
    return (error as Error).message;
  }
}
