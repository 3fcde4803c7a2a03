/** The part of `node:fs` that nodes use, on the simulated disks. Asynchronous calls take virtual time. */
import { constants } from 'node:fs';
import { SlowDiskError, type SyncFs } from '../../../src/node/runtime/timed-fs.js';
import { type DiskFault, fail, type FileSystem, type Inode } from './file-system.js';
import type { EventLoop } from './event-loop.js';

const BOOT_ID = '/proc/sys/kernel/random/boot_id';
const HUNG_POLL_MS = 200;

interface Machine {
  readonly files: FileSystem;
  readonly loop: EventLoop;
}

type Call = (...args: never[]) => unknown;

function faultOf({ files, loop }: Machine): DiskFault | undefined {
  return files.faults.get(loop.current.name);
}

function bytesIn(args: readonly unknown[]): number {
  return args.flat().reduce((sum: number, one) => sum + (one instanceof Uint8Array ? one.length : 0), 0);
}

function statOf({ ino, bytes }: Inode): object {
  return { dev: 0, ino, birthtimeNs: 0, size: bytes.length };
}

function systemCallsOf(simulated: () => Machine) {
  const files = (): FileSystem => simulated().files;
  const writable = (needsRoom = false): FileSystem => {
    const kind = faultOf(simulated())?.kind;
    if (kind === 'broken') fail('EIO', 'i/o error');
    if (kind === 'full' && needsRoom) fail('ENOSPC', 'no space left on device');
    return files();
  };
  const write = (fd: number, data: Uint8Array | string, offset?: number, length?: number, at?: number): number => {
    if (typeof data === 'string') return write(fd, Buffer.from(data), 0, undefined, offset);
    const file = writable(true).opened[fd]!;
    const written = file.inode.write(data.subarray(offset).subarray(0, length), at ?? file.position);
    if (at === undefined && file.position !== undefined) file.position += written;
    return written;
  };
  const sync = (fd: number): void => {
    const { inode } = files().opened[fd]!;
    const kind = faultOf(simulated())?.kind;
    if (kind !== 'lossy' && kind !== 'broken') return inode.sync();
    inode.failSync();
    fail('EIO', 'i/o error');
  };
  return {
    open: (path: string, flags: string) => (flags.includes('r') ? files() : writable(true)).open(path, flags),
    close: () => undefined,
    write,
    read: (fd: number, target: Uint8Array, offset: number, length: number, at: number) =>
      files()
        .opened[fd]!.inode.bytes.subarray(at, at + length)
        .copy(target, offset),
    fsync: sync,
    fdatasync: sync,
    fstat: (fd: number) => statOf(files().opened[fd]!.inode),
    ftruncate: (fd: number, size: number) => writable().opened[fd]!.inode.resize(size),
    exists: (path: string) => files().find(path) !== undefined,
    mkdir: (path: string) => void writable(true).create(path),
    readdir: (path: string) => [...files().get(path).entries.keys()],
    readFile: (path: string, encoding?: BufferEncoding) => {
      if (path === BOOT_ID) return `boot ${files().boots.get(simulated().loop.current.name) ?? 0}`;
      const { bytes } = files().get(path);
      return encoding === undefined ? Buffer.from(bytes) : bytes.toString(encoding);
    },
    writeFile: (path: string, data: Uint8Array | string) => void write(writable(true).open(path, 'w'), data),
    stat: (path: string) => statOf(files().get(path)),
    statfs: () => ({ bsize: 4096, frsize: 4096, blocks: 1e9, bfree: 1e9, bavail: 1e9 }),
    rename: (from: string, to: string) => writable().rename(from, to),
    rm: (path: string, options?: { force?: boolean }) => {
      if (options?.force !== true) files().get(path);
      writable().remove(path);
    },
  };
}

export function fsModulesOf(simulated: () => Machine): { fs: { promises: object }; timed: SyncFs } {
  const calls = systemCallsOf(simulated);
  const delayed =
    (call: Call, name: string) =>
    async (...args: never[]): Promise<unknown> => {
      const { files, loop } = simulated();
      await loop.pass(files.latencyMs(name.endsWith('sync') ? 'sync' : name.startsWith('write') ? bytesIn(args) : 0));
      while (faultOf(simulated())?.kind === 'hung') await loop.pass(HUNG_POLL_MS);
      return call(...args);
    };
  const withCallback =
    (call: Call, name: string): Call =>
    (...args) => {
      const report = args.pop() as unknown as (error: unknown, result?: unknown) => void;
      delayed(call, name)(...args).then((result) => report(null, result), report);
    };
  const withTimeLimit =
    (call: Call): Call =>
    (...args) => {
      const fault = faultOf(simulated());
      if (fault?.kind === 'hung') throw new SlowDiskError(simulated().loop.now - fault.since);
      return call(...args);
    };
  const open = (path: string, flags: string): object => {
    const fd = calls.open(path, flags);
    const handle = {
      stat: () => calls.fstat(fd),
      async read(...args: [Uint8Array, number, number, number]) {
        const bytesRead = calls.read(fd, ...args);
        if (bytesRead > 0) await simulated().loop.pass(simulated().files.latencyMs(bytesRead));
        return { bytesRead };
      },
      writev: (pieces: Uint8Array[], at?: number) => ({
        bytesWritten: calls.write(fd, Buffer.concat(pieces), 0, undefined, at),
      }),
      sync: () => calls.fsync(fd),
      datasync: () => calls.fdatasync(fd),
      close: calls.close,
    };
    return wrapAll(handle, delayed);
  };
  const fs = {
    constants,
    ...wrapAll(calls, withCallback),
    ...wrapAll(calls, (call) => call, 'Sync'),
    promises: wrapAll({ ...calls, open }, delayed),
  };
  return { fs, timed: wrapAll(calls, withTimeLimit, 'Sync') as SyncFs };
}

function wrapAll(calls: Record<string, Call>, wrap: (call: Call, name: string) => Call, suffix = ''): object {
  return Object.fromEntries(Object.entries(calls).map(([name, call]) => [name + suffix, wrap(call, name)]));
}
