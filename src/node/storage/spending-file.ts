/**
 * The write-ahead record of spent rights, in one file for each process: `INCARNATION.spending`.
 *
 *   header   JSON, padded to one sector
 *   table    for each hash bucket of keys, the dot of the last write that spent rights (8 bytes)
 *
 * Writes are synchronous (timed-fs.ts), because the store answers at once.
 * They reach only the page cache, which survives a killed
 * process, so the file counts until the machine reboots. After a reboot it counts only if it is *sealed*: with
 * `--fsync always`, an idle table is synced and sealed, and the next spending first removes the seal durably.
 *
 * Invariant: a file that counts lacks no spending. A copy may be stale, so the header names the inode.
 */
import fs from 'node:fs';
import { join } from 'node:path';
import { MerganserError } from '../../base/error.js';
import { hashText, mix } from '../../base/hash.js';
import { lastDotOf, MAX_ISSUERS } from '../../base/issuers.js';
import type { SpendingRecord } from '../../store/escrow/spending-record.js';
import type { Replica } from '../../store/replica.js';
import type { Timers } from '../runtime/timers.js';
import { PRIVATE_FILE } from '../runtime/file-modes.js';
import { SlowDiskError, type SyncFs, timedFs } from '../runtime/timed-fs.js';

const NAME = /^\d+\.spending$/;
const HEADER_BYTES = 512;
/** A collision can only freeze the rights of another counter too. */
const BUCKETS = 4096;
const DOT_BYTES = 8;
const FILE_BYTES = HEADER_BYTES + BUCKETS * DOT_BYTES;
/** Removing a seal blocks the node for one fsync, so a file is sealed only after this long without spending. */
const IDLE_MS = 10_000;
/** This many uses of a counter in one turn of the event loop are a burst. */
const BURST_USES = 4;
/** Less than the time for which clients wait for rights, so that they learn the true cause. */
const SLOW_MS = 1500;

interface Header {
  /** The hash of the node's name. */
  readonly node: number;
  readonly inode: string;
  readonly pageCache: string | undefined;
  readonly isSealed: boolean;
}

interface EarlierRecord {
  readonly bytes: Buffer;
  readonly lastSpending: number;
  /** If later writes of the process turn up, the record may come from a snapshot of the volume. */
  readonly validUpTo: number;
}

export interface SpendingFileOptions {
  readonly folder: string;
  readonly seals: boolean;
  readonly timers: Timers;
  readonly bootId: string | undefined;
  readonly fs?: SyncFs;
}

/** The refusal of a use of rights that the disk has not recorded. */
export function unrecordedUse(folder: string, error: Error): MerganserError {
  const cause = `the use of rights cannot be recorded in ${folder} (${error.message}), so nothing was changed`;
  // Clients repeat the first error, so that a disk that is merely slow fails no call.
  if (error instanceof SlowDiskError && error.waitedMs < SLOW_MS)
    return new MerganserError('INSUFFICIENT_RIGHTS', `${cause}: try again`);
  return new MerganserError('DISK_FAILED', `${cause}: repair the disk, or use another node`);
}

/** Identifies this run of the kernel. Only Linux has it. */
export function readBootId(): string | undefined {
  try {
    return fs.readFileSync('/proc/sys/kernel/random/boot_id', 'latin1').trim();
  } catch {
    return undefined;
  }
}

export class SpendingFile implements SpendingRecord {
  readonly #replica: Replica;
  readonly #options: SpendingFileOptions;
  /** By incarnation. */
  readonly #earlier = new Map<number, EarlierRecord>();
  readonly #dot: Buffer = Buffer.alloc(DOT_BYTES);
  readonly #fs: SyncFs;
  /** By position in the file: the uses in this turn of the event loop, and the dot of the last one. */
  readonly #turn = new Map<number, { readonly uses: number; readonly dot: number }>();
  #hasBegun = false;
  /** Set if the disk was too slow for `begin`, which must then be repeated. */
  #slowBegin: SlowDiskError | undefined;
  /** Undefined if this process has no file that counts. */
  #fd: number | undefined;
  #isSealed = false;
  #notes = 0;
  #cancelSeal: (() => void) | undefined;

  constructor(replica: Replica, options: SpendingFileOptions) {
    this.#replica = replica;
    this.#options = options;
    this.#fs = options.fs ?? timedFs();
  }

  /** Reads the files of earlier processes. Call it after the journal was read, and before any peer connects. */
  load(): void {
    const names = fs.readdirSync(this.#options.folder).filter((name) => NAME.test(name));
    const newestFirst = names.map((name) => Number.parseInt(name, 10)).toSorted((a, b) => b - a);
    for (const [age, incarnation] of newestFirst.entries()) {
      try {
        if (age < MAX_ISSUERS) this.#read(incarnation);
        else fs.rmSync(this.#pathOf(incarnation));
      } catch {
        // An unreadable file proves nothing.
      }
    }
  }

  #read(incarnation: number): void {
    const path = this.#pathOf(incarnation);
    const bytes = fs.readFileSync(path);
    const header = JSON.parse(bytes.toString('latin1', 0, HEADER_BYTES)) as Header;
    const { node, inode, pageCache } = this.#identityOf(fs.statSync(path, { bigint: true }));
    if (bytes.length !== FILE_BYTES || header.node !== node || header.inode !== inode) return;
    const isCached = pageCache !== undefined && header.pageCache === pageCache;
    if (!isCached && !header.isSealed) return;
    let lastSpending = 0;
    for (let at = HEADER_BYTES; at < FILE_BYTES; at += DOT_BYTES)
      lastSpending = Math.max(lastSpending, bytes.readDoubleLE(at));
    const validUpTo = isCached ? Number.POSITIVE_INFINITY : this.#lastDotInJournal(incarnation);
    this.#earlier.set(incarnation, { bytes, lastSpending, validUpTo });
  }

  #lastDotInJournal(incarnation: number): number {
    const { actors, node, vv } = this.#replica;
    const actor = actors.actorOfIncarnation(node, incarnation);
    return actor === undefined ? 0 : Math.min(vv.get(actor), lastDotOf(actors.issuers(actor), incarnation) ?? 0);
  }

  spentNothingAfter(incarnation: number, dot: number, key: string | undefined): boolean {
    const record = this.#earlier.get(incarnation);
    if (record === undefined || dot > record.validUpTo) return false;
    const lastSpending = (one: EarlierRecord): number =>
      key === undefined ? one.lastSpending : one.bytes.readDoubleLE(positionOf(key));
    // A node without peers spends before its new limit is on disk, so a later process may have left no other trace.
    for (const [later, other] of this.#earlier) if (later > incarnation && lastSpending(other) > 0) return false;
    return lastSpending(record) <= dot;
  }

  begin(): void {
    if (this.#hasBegun) return;
    const flags = this.#slowBegin === undefined ? 'wx' : 'w';
    this.#slowBegin = undefined;
    try {
      this.#fd ??= this.#fs.openSync(this.#pathOf(this.#replica.incarnation), flags, PRIVATE_FILE);
      this.#fs.ftruncateSync(this.#fd, FILE_BYTES);
      this.#writeHeader(this.#fd, false);
      this.#hasBegun = true;
      this.#sealWhenIdle(this.#fd, 0);
    } catch (error) {
      if (error instanceof SlowDiskError) this.#slowBegin = error;
      // A file without a header does not count. The journal reports the failure of the disk.
      else this.close();
    }
  }

  note(key: string, dot: number): void {
    this.begin();
    if (this.#slowBegin !== undefined) throw unrecordedUse(this.#options.folder, this.#slowBegin);
    const fd = this.#fd;
    if (fd === undefined) return;
    this.#notes++;
    try {
      if (this.#isSealed) {
        this.#writeHeader(fd, false);
        this.#fs.fdatasyncSync(fd);
        this.#isSealed = false;
        this.#sealWhenIdle(fd);
      }
      this.#record(fd, positionOf(key), dot);
    } catch (error) {
      if (error instanceof SlowDiskError) throw unrecordedUse(this.#options.folder, error);
      this.#revoke(fd);
    }
  }

  /** A burst of uses costs two writes: one that covers every dot, and the exact one at the end of the turn. */
  #record(fd: number, position: number, dot: number): void {
    const uses = (this.#turn.get(position)?.uses ?? 0) + 1;
    if (uses <= BURST_USES) this.#writeDot(fd, position, uses < BURST_USES ? dot : Number.MAX_SAFE_INTEGER);
    if (this.#turn.size === 0) setImmediate(() => this.#endTurn());
    this.#turn.set(position, { uses, dot });
  }

  #endTurn(): void {
    try {
      for (const [position, { uses, dot }] of this.#turn)
        if (uses >= BURST_USES && this.#fd !== undefined) this.#writeDot(this.#fd, position, dot);
    } catch {
      // The higher dot stays, which only withholds the proof for this counter.
    }
    this.#turn.clear();
  }

  #writeDot(fd: number, position: number, dot: number): void {
    this.#dot.writeDoubleLE(dot);
    this.#fs.writeSync(fd, this.#dot, 0, DOT_BYTES, position);
  }

  /** Empties the file, which a full disk still allows. Errors: DISK_FAILED. */
  #revoke(fd: number): void {
    this.#turn.clear();
    try {
      this.#fs.ftruncateSync(fd, 0);
      this.#fs.fsyncSync(fd);
    } catch (error) {
      throw unrecordedUse(this.#options.folder, error as Error);
    }
    this.close();
  }

  #sealWhenIdle(fd: number, ms: number = IDLE_MS): void {
    if (!this.#options.seals) return;
    const notes = this.#notes;
    this.#cancelSeal = this.#options.timers.after(ms, () => {
      if (this.#notes !== notes) return this.#sealWhenIdle(fd);
      fs.fdatasync(fd, (error) => {
        if (error !== null || this.#fd === undefined) return;
        if (this.#notes === notes) this.#seal(fd);
        else this.#sealWhenIdle(fd);
      });
    });
  }

  /** A seal that does not reach the disk only withholds the proof, so errors are harmless. */
  #seal(fd: number): void {
    this.#isSealed = true;
    try {
      this.#writeHeader(fd, true);
      fs.fdatasync(fd, () => undefined);
    } catch {
      // The next spending revokes the file if the disk still fails.
    }
  }

  close(): void {
    this.#endTurn();
    this.#hasBegun = true;
    this.#cancelSeal?.();
    if (this.#fd !== undefined) fs.close(this.#fd, () => undefined);
    this.#fd = undefined;
  }

  #writeHeader(fd: number, isSealed: boolean): void {
    const header: Header = { ...this.#identityOf(this.#fs.fstatSync(fd, { bigint: true })), isSealed };
    this.#fs.writeSync(fd, JSON.stringify(header).padEnd(HEADER_BYTES), 0);
  }

  #identityOf({ dev, ino, birthtimeNs }: fs.BigIntStats): Omit<Header, 'isSealed'> {
    const { bootId } = this.#options;
    return {
      node: hashText(this.#replica.node),
      inode: `${ino} ${birthtimeNs}`,
      pageCache: bootId && `${bootId} ${dev}`,
    };
  }

  #pathOf(incarnation: number): string {
    return join(this.#options.folder, `${incarnation}.spending`);
  }
}

function positionOf(key: string): number {
  return HEADER_BYTES + (mix(hashText(key)) & (BUCKETS - 1)) * DOT_BYTES;
}
