/** The bytes of objects in backups: those that no backing store has, including waiting changes and unfinished uploads. */
import { MerganserError } from '../../base/error.js';
import type { Copies } from './copies.js';
import type { Garbage } from './garbage.js';
import type { Records } from '../records/records.js';
import { type Blob, blobIdOf, isSliceName, sliceNamesOf } from '../slices/slice.js';
import type { Slices } from '../slices/slices.js';

interface NodeServices {
  readonly records: Records;
  readonly slices: Slices;
  readonly copies: Copies;
  readonly garbage: Garbage;
}

export interface SliceSource {
  /** Whether there were no such bytes when the backup began. */
  readonly isEmpty: boolean;
  /** Call it once the backup has its records. Returns false if bytes are missing. */
  read(): AsyncGenerator<readonly [name: string, bytes: Uint8Array], boolean, undefined>;
  close(): void;
}

export interface SliceSink {
  /** Errors: BAD_BACKUP, OUT_OF_MEMORY, DISK_FAILED. */
  write(name: string, bytes: Uint8Array): Promise<void>;
  close(): void;
}

export class BackupSlices {
  readonly #node: NodeServices;
  /** The blobs of each running backup, by id. */
  readonly #running = new Set<Map<string, Blob>>();

  constructor(node: NodeServices) {
    this.#node = node;
  }

  /** Must be called with the blobs of each new record. */
  note(blob: Blob): void {
    for (const blobs of this.#running) blobs.set(blob.id, blob);
  }

  /** Collects blobs from now on, because the moment that a backup shows is known only at its end. */
  async beginBackup(): Promise<SliceSource> {
    const blobs = new Map<string, Blob>();
    const close = (): void => void this.#running.delete(blobs);
    this.#running.add(blobs);
    try {
      await this.#node.records.eachBlob((blob, isBacked) => isBacked || blobs.set(blob.id, blob));
    } catch (error) {
      close();
      throw error;
    }
    return { isEmpty: blobs.size === 0, read: () => this.#read(blobs), close };
  }

  async *#read(blobs: Map<string, Blob>): ReturnType<SliceSource['read']> {
    const { records, slices, copies } = this.#node;
    await records.reported();
    this.#running.delete(blobs);
    const missing = new Set<string>();
    for (const blob of blobs.values())
      for (const name of sliceNamesOf(blob)) {
        const bytes = (await slices.read(name).catch(() => undefined)) ?? (await copies.read(blob, name, 'all nodes'));
        if (bytes === undefined) {
          missing.add(blob.id);
          break;
        }
        yield [name, bytes];
      }
    // A blob may have been uploaded and evicted meanwhile.
    if (missing.size > 0) await records.eachBlob(({ id }, isBacked) => isBacked && missing.delete(id));
    return missing.size === 0;
  }

  /** The slices do not count as garbage before `close`, because their records are merged last. */
  beginRestore(): SliceSink {
    const { slices, garbage } = this.#node;
    const endWrites = new Map<string, () => void>();
    return {
      async write(name, bytes) {
        if (!isSliceName(name)) throw new MerganserError('BAD_BACKUP', 'the backup has a malformed name of a slice');
        endWrites.set(blobIdOf(name), garbage.beginWrite(blobIdOf(name)));
        await slices.write(name, Buffer.from(new Uint8Array(bytes).buffer), 'durable');
      },
      close: () => endWrites.forEach((end) => end()),
    };
  }
}
