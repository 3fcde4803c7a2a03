/**
 * A file on a volume that lacks room for it. What does not fit is buffered in memory, until the caller has made room
 * and calls `flush`. A checkpoint uses it to be complete before any older data is given up (journal-files.ts).
 */
import type { DiskFile } from './disk.js';

export interface BufferLimits {
  /** How much may be written before `flush`. */
  readonly diskBytes: number;
  /** Whether the buffer may grow to this size. */
  readonly mayBuffer: (bytes: number) => boolean;
}

export class BufferedFile implements DiskFile {
  readonly #file: DiskFile;
  readonly #mayBuffer: (bytes: number) => boolean;
  readonly #buffer: Uint8Array[] = [];
  #room: number;
  bufferedBytes = 0;

  constructor(file: DiskFile, { diskBytes, mayBuffer }: BufferLimits) {
    this.#file = file;
    this.#room = diskBytes;
    this.#mayBuffer = mayBuffer;
  }

  /** Errors: those of the disk; ENOSPC if the buffer is full too. */
  async append(parts: readonly Uint8Array[]): Promise<void> {
    const bytes = parts.reduce((sum, { length }) => sum + length, 0);
    if (this.bufferedBytes === 0 && bytes <= this.#room) {
      this.#room -= bytes;
      return this.#file.append(parts);
    }
    const all = Buffer.concat(parts);
    const fitting = Math.max(0, Math.floor(this.#room));
    this.#room = 0;
    this.bufferedBytes += bytes - fitting;
    if (!this.#mayBuffer(this.bufferedBytes))
      throw Object.assign(new Error('ENOSPC: no space left on device'), { code: 'ENOSPC' });
    this.#buffer.push(all.subarray(fitting));
    if (fitting > 0) await this.#file.append([all.subarray(0, fitting)]);
  }

  /** Writes the buffer. From now on, every append goes to the disk. */
  async flush(): Promise<void> {
    this.#room = Number.POSITIVE_INFINITY;
    this.bufferedBytes = 0;
    await this.#file.append(this.#buffer.splice(0));
  }

  /** Covers only the part that is on the disk. */
  sync(): Promise<void> {
    return this.#file.sync();
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
