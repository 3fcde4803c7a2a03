/**
 * The disks of simulated nodes, with the part of `node:fs/promises` that data folders need. Each call takes virtual
 * time. A loss of power discards all bytes, and all changes of a folder's entries, that were not synced.
 */
import { basename, dirname } from 'node:path';

/** A file or a folder. */
class Inode {
  readonly ino: number;
  bytes = Buffer.alloc(0);
  entries = new Map<string, Inode>();
  #synced = { bytes: this.bytes, entries: new Map(this.entries) };

  constructor(ino: number) {
    this.ino = ino;
  }

  sync(): void {
    this.#synced = { bytes: this.bytes, entries: new Map(this.entries) };
  }

  losePower(): void {
    this.bytes = this.#synced.bytes;
    this.entries = new Map(this.#synced.entries);
    for (const entry of this.entries.values()) entry.losePower();
  }
}

export class FileSystem {
  readonly #root = new Inode(0);
  readonly #latency: () => Promise<void>;
  #lastIno = 0;

  constructor(latency: () => Promise<void>) {
    this.#latency = latency;
  }

  readonly calls = this.#delayed({
    mkdir: (path: string) => void this.#create(path),
    writeFile: (path: string, text: string) => {
      (this.find(path) ?? this.#create(path)).bytes = Buffer.from(text);
    },
    open: (path: string, flags: string) => this.#handleOf(flags === 'ax' ? this.#create(path) : this.#get(path)),
    readdir: (path: string) => [...this.#get(path).entries.keys()],
    stat: (path: string) => ({ dev: 0, ino: this.#get(path).ino }),
    statfs: () => ({ bsize: 4096, blocks: 1e9, bfree: 1e9, bavail: 1e9 }),
    truncate: (path: string, length: number) => {
      this.#get(path).bytes = this.#get(path).bytes.subarray(0, length);
    },
    rename: (from: string, to: string) => {
      this.#get(dirname(to)).entries.set(basename(to), this.#get(from));
      this.#get(dirname(from)).entries.delete(basename(from));
    },
    rm: (path: string, options?: { force?: boolean }) => {
      if (options?.force !== true) this.#get(path);
      this.find(dirname(path))?.entries.delete(basename(path));
    },
  });

  find(path: string): Inode | undefined {
    return path === '/' ? this.#root : this.find(dirname(path))?.entries.get(basename(path));
  }

  #get(path: string): Inode {
    return this.find(path) ?? fail('ENOENT', path);
  }

  #create(path: string): Inode {
    if (this.find(path) !== undefined) fail('EEXIST', path);
    const inode = new Inode(++this.#lastIno);
    this.#get(dirname(path)).entries.set(basename(path), inode);
    return inode;
  }

  #handleOf(inode: Inode): object {
    return this.#delayed({
      stat: () => ({ size: inode.bytes.length }),
      read: (target: Uint8Array, offset: number, length: number, position: number) => ({
        bytesRead: inode.bytes.subarray(position, position + length).copy(target, offset),
      }),
      writev: (pieces: Uint8Array[]) => {
        const before = inode.bytes.length;
        inode.bytes = Buffer.concat([inode.bytes, ...pieces]);
        return { bytesWritten: inode.bytes.length - before };
      },
      sync: () => inode.sync(),
      datasync: () => inode.sync(),
      close: () => undefined,
    });
  }

  #delayed(calls: Calls): Calls {
    const delayed: Calls = {};
    for (const [name, call] of Object.entries(calls))
      delayed[name] = (...args) => this.#latency().then(() => call(...args));
    return delayed;
  }
}

type Calls = Record<string, (...args: never[]) => unknown>;

function fail(code: string, path: string): never {
  throw Object.assign(new Error(`${code}: ${path}`), { code });
}
