/**
 * A disk that loses power: what was not synced is lost, torn or reordered. Each write is kept apart until a sync, and a
 * crash keeps a random part of them, possibly later ones without earlier ones.
 */
import { constants } from 'node:os';
import { isDeepStrictEqual } from 'node:util';
import type { Disk, DiskFile, ReadableFile } from '../../../src/node/storage/disk.js';
import type { Random } from '../../../src/testing/random.js';

interface Content {
  synced: Uint8Array;
  /** Appended since the last sync. */
  pending: Uint8Array[];
}

export class FailingDisk implements Disk {
  readonly replacements = 0;
  readonly #random: Random;
  readonly #names = new Map<string, Content>();
  /** The names that are left after a crash. */
  readonly #synced: { names: ReadonlyMap<string, Content> } = { names: new Map() };
  /** Thrown by each operation that writes. */
  error: Error | undefined;
  /** All operations wait for this. */
  silence: Promise<void> = Promise.resolve();
  /** Number of operations until the power fails. */
  left = Number.POSITIVE_INFINITY;
  /** The size of the volume. */
  capacity = Number.POSITIVE_INFINITY;
  /** Whether the capacity is a quota, which the free space does not show. */
  isQuota = false;

  constructor(random: Random) {
    this.#random = random;
  }

  /** The disk after the power has returned. Files that are still open belong to the old one. */
  restarted(): FailingDisk {
    const random = this.#random;
    const disk = new FailingDisk(random);
    // A crash may keep names that were not synced, as some file systems do.
    for (const [name, content] of random.chance(50) ? this.#synced.names : this.#names)
      disk.#names.set(name, { synced: this.#torn(content), pending: [] });
    disk.#synced.names = new Map(disk.#names);
    return disk;
  }

  /** The disk after only the process has ended: it has all that was appended. */
  afterKill(): FailingDisk {
    const disk = new FailingDisk(this.#random);
    for (const [name, { synced, pending }] of this.#names)
      disk.#names.set(name, { synced: joined([synced, ...pending]), pending: [] });
    return disk;
  }

  get #freeBytes(): number {
    if (this.capacity === Number.POSITIVE_INFINITY) return this.capacity;
    const parts = [...this.#names.values()].flatMap(({ synced, pending }) => [synced, ...pending]);
    return parts.reduce((free, { length }) => free - length, this.capacity);
  }

  room(): Promise<number> {
    return Promise.resolve(this.isQuota ? 1e12 : this.#freeBytes);
  }

  names(): Promise<string[]> {
    return Promise.resolve([...this.#names.keys()]);
  }

  async create(name: string): Promise<DiskFile> {
    await this.#operate();
    const content: Content = { synced: new Uint8Array(0), pending: [] };
    this.#names.set(name, content);
    return {
      append: async (bytes) => {
        for (const part of bytes) {
          await this.#operate();
          const free = this.#freeBytes;
          content.pending.push(part.slice(0, free));
          if (part.length > free && this.isQuota)
            throw Object.assign(new Error('Unknown system error'), { errno: -constants.errno.EDQUOT });
          if (part.length > free) throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
        }
      },
      sync: async () => {
        const { length } = content.pending;
        await this.#operate();
        content.synced = joined([content.synced, ...content.pending.splice(0, length)]);
      },
      close: () => Promise.resolve(),
    };
  }

  read(name: string): Promise<ReadableFile> {
    const { synced, pending } = this.#names.get(name) as Content;
    const bytes = joined([synced, ...pending]);
    return Promise.resolve({
      size: bytes.length,
      read: (position, length) => Promise.resolve(bytes.slice(position, position + length)),
      close: () => Promise.resolve(),
    });
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#operate();
    this.#names.set(to, this.#names.get(from) as Content);
    this.#names.delete(from);
  }

  async remove(name: string): Promise<void> {
    await this.#operate();
    this.#names.delete(name);
  }

  /** Changes nothing, because no sync of this disk loses pages. */
  rewrite(): Promise<void> {
    return this.#operate();
  }

  async syncFile(name: string): Promise<void> {
    const content = this.#names.get(name) as Content;
    await this.#operate(content.pending.length > 0);
    content.synced = joined([content.synced, ...content.pending.splice(0)]);
  }

  async sync(): Promise<void> {
    await this.#operate(!isDeepStrictEqual(this.#synced.names, this.#names));
    this.#synced.names = new Map(this.#names);
  }

  /** @param writes false for a sync without any change, which even a full disk confirms */
  async #operate(writes = true): Promise<void> {
    await this.silence;
    if (writes && this.error !== undefined) throw this.error;
    if (this.left-- <= 0) throw new Error('no power');
  }

  #torn({ synced, pending }: Content): Uint8Array {
    const random = this.#random;
    const parts = [synced];
    for (const part of pending) {
      if (random.chance(60)) parts.push(part);
      // The file is as long as it was, and has zeros where nothing arrived.
      else if (random.chance(50)) parts.push(new Uint8Array(part.length));
      else parts.push(part.subarray(0, random.below(part.length + 1)));
    }
    return joined(parts.slice(0, random.below(parts.length) + 1));
  }
}

function joined(parts: readonly Uint8Array[]): Uint8Array {
  return Uint8Array.from(Buffer.concat(parts));
}
