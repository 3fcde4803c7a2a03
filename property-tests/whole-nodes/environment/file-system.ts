/**
 * The disks of simulated nodes. A loss of power discards all bytes, and all changes of a folder's entries, that were
 * not synced.
 */
import { basename, dirname } from 'node:path';

/** A file or a folder. */
export class Inode {
  readonly ino: number;
  entries = new Map<string, Inode>();
  #buffer = Buffer.alloc(0);
  #size = 0;
  /** Shares the buffer until a synced byte changes. */
  #synced = { bytes: this.#buffer, entries: new Map(this.entries) };

  constructor(ino: number) {
    this.ino = ino;
  }

  get bytes(): Buffer<ArrayBuffer> {
    return this.#buffer.subarray(0, this.#size);
  }

  write(bytes: Uint8Array, position = this.#size): number {
    this.resize(Math.max(this.#size, position + bytes.length));
    this.#keepSynced(position);
    this.#buffer.set(bytes, position);
    return bytes.length;
  }

  resize(size: number): void {
    this.#keepSynced(size);
    if (size > this.#buffer.length) this.#buffer = Buffer.concat([this.bytes], 2 * size);
    if (size < this.#size) this.#buffer.fill(0, size, this.#size);
    this.#size = size;
  }

  #keepSynced(changedFrom: number): void {
    const { bytes } = this.#synced;
    if (changedFrom < bytes.length && bytes.buffer === this.#buffer.buffer) this.#synced.bytes = Buffer.from(bytes);
  }

  sync(): void {
    this.#synced = { bytes: this.bytes, entries: new Map(this.entries) };
  }

  losePower(): void {
    this.#buffer = this.#synced.bytes;
    this.#size = this.#buffer.length;
    this.entries = new Map(this.#synced.entries);
    for (const entry of this.entries.values()) entry.losePower();
  }
}

export interface DiskFault {
  /** A full disk refuses new bytes, a broken one all changes and syncs, and a hung one answers nothing. */
  readonly kind: 'full' | 'broken' | 'hung';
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
    this.find(folderOf(node))?.losePower();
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

export function folderOf(node: string): string {
  return `/simulated-disk-of-${node}`;
}

export function fail(code: string, subject: string): never {
  throw Object.assign(new Error(`${code}: ${subject}`), { code });
}
