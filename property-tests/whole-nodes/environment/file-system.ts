/**
 * The disks of simulated nodes. A loss of power discards the changes of a folder's entries that were not synced, and
 * keeps a random part of such sectors of a file. As on Linux, a failed sync marks its sectors as clean: reads still get
 * them from the cache, and no later sync writes them.
 */
import { basename, dirname } from 'node:path';
import { Random } from '../../../src/testing/random.js';

const SECTOR_BYTES = 512;

/** A file or a folder. */
export class Inode {
  readonly ino: number;
  entries = new Map<string, Inode>();
  readonly #cache = new Content();
  readonly #disk = new Content();
  /** The numbers of the sectors that the next sync writes. */
  readonly #dirty = new Set<number>();
  #syncedEntries = new Map<string, Inode>();

  constructor(ino: number) {
    this.ino = ino;
  }

  get bytes(): Buffer<ArrayBuffer> {
    return this.#cache.bytes;
  }

  write(bytes: Uint8Array, position = this.bytes.length): number {
    this.#cache.resize(Math.max(this.bytes.length, position + bytes.length));
    this.bytes.set(bytes, position);
    this.#markDirty(position, position + bytes.length);
    return bytes.length;
  }

  resize(size: number): void {
    this.#markDirty(Math.min(size, this.bytes.length), Math.max(size, this.bytes.length));
    this.#cache.resize(size);
  }

  #markDirty(from: number, to: number): void {
    for (let sector = Math.floor(from / SECTOR_BYTES); sector * SECTOR_BYTES < to; sector++) this.#dirty.add(sector);
  }

  sync(): void {
    this.#writeBack(this.bytes.length, [...this.#dirty]);
    this.#syncedEntries = new Map(this.entries);
  }

  failSync(): void {
    this.#dirty.clear();
  }

  #writeBack(size: number, sectors: readonly number[]): void {
    this.#disk.resize(size);
    for (const from of sectors.map((sector) => sector * SECTOR_BYTES))
      if (from < size) this.bytes.subarray(from, from + SECTOR_BYTES).copy(this.#disk.bytes, from);
    this.#dirty.clear();
  }

  /** Whether the entry of this folder would survive a loss of power. */
  isSynced(name: string): boolean {
    return this.#syncedEntries.get(name) === this.entries.get(name);
  }

  losePower(): void {
    // A generator of its own leaves the other draws of a world unchanged.
    const random = Random.seeded(this.ino + this.bytes.length);
    const synced = this.#disk.bytes.length;
    if (this.bytes.length >= synced && random.chance(50))
      this.#writeBack(
        random.between(synced, this.bytes.length),
        [...this.#dirty].filter(() => random.chance(70)),
      );
    this.#dirty.clear();
    this.#cache.resize(this.#disk.bytes.length);
    this.bytes.set(this.#disk.bytes);
    this.entries = new Map(this.#syncedEntries);
    for (const entry of this.entries.values()) entry.losePower();
  }
}

/** Bytes that grow with zeros. */
class Content {
  #buffer = Buffer.alloc(0);
  bytes = this.#buffer;

  resize(size: number): void {
    if (size > this.#buffer.length) this.#buffer = Buffer.concat([this.bytes], 2 * size);
    if (size < this.bytes.length) this.bytes.fill(0, size);
    this.bytes = this.#buffer.subarray(0, size);
  }
}

export interface DiskFault {
  /**
   * A full disk refuses new bytes, a lossy one syncs, and a broken one all changes and syncs. A hung one answers
   * nothing.
   */
  readonly kind: 'full' | 'lossy' | 'broken' | 'hung';
  readonly since: number;
}

/** The duration of a call that reads or writes so many bytes, or syncs. */
type Latency = (work: number | 'sync') => number;

export class FileSystem {
  readonly latencyMs: Latency;
  /** By node. */
  readonly faults = new Map<string, DiskFault>();
  /** How often the machine of each node has lost its power. */
  readonly boots = new Map<string, number>();
  /** By descriptor. */
  readonly opened: { readonly inode: Inode; position: number | undefined }[] = [];
  readonly #root = new Inode(0);
  #lastIno = 0;

  constructor(latencyMs: Latency) {
    this.latencyMs = latencyMs;
  }

  losePower(node: string): void {
    const folder = folderOf(node);
    if (this.#root.isSynced(basename(folder))) this.find(folder)?.losePower();
    else this.remove(folder);
    this.boots.set(node, (this.boots.get(node) ?? 0) + 1);
  }

  find(path: string): Inode | undefined {
    return path === '/' ? this.#root : this.find(dirname(path))?.entries.get(basename(path));
  }

  get(path: string): Inode {
    return this.find(path) ?? fail('ENOENT', path);
  }

  create(path: string): Inode {
    if (this.find(path) !== undefined) fail('EEXIST', path);
    const inode = new Inode(++this.#lastIno);
    this.get(dirname(path)).entries.set(basename(path), inode);
    return inode;
  }

  /** Returns a descriptor. */
  open(path: string, flags: string): number {
    const isNew = flags.includes('x') || (!flags.includes('r') && this.find(path) === undefined);
    const inode = isNew ? this.create(path) : this.get(path);
    if (flags.includes('w')) inode.resize(0);
    return this.opened.push({ inode, position: flags.includes('a') ? undefined : 0 }) - 1;
  }

  rename(from: string, to: string): void {
    this.get(dirname(to)).entries.set(basename(to), this.get(from));
    this.remove(from);
  }

  remove(path: string): void {
    this.find(dirname(path))?.entries.delete(basename(path));
  }
}

/** Returns a function that rolls the files back. They keep their inodes, as in a snapshot of a volume. */
export function snapshotOf(inode: Inode): () => void {
  const [bytes, entries] = [Buffer.from(inode.bytes), new Map(inode.entries)];
  const children = [...entries.values()].map(snapshotOf);
  return () => {
    inode.resize(0);
    inode.write(bytes);
    inode.entries = new Map(entries);
    inode.sync();
    for (const rollBack of children) rollBack();
  };
}

export function folderOf(node: string): string {
  return `/simulated-disk-of-${node}`;
}

export function fail(code: string, subject: string): never {
  throw Object.assign(new Error(`${code}: ${subject}`), { code });
}
