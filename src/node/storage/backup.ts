/**
 * Backups: all data of one moment in one file, in the records and messages of a journal (records.ts,
 * sync/journal/journal-writer.ts).
 *
 *   header: JSON with the format, the cluster, the node, and whether bytes of objects are left out
 *   all data, as one full frame of replication in many messages; JSON records with the progress lie between them
 *   end: JSON with the time that the backup shows, and the number of keys
 *
 * Each of these records is followed by one with its signatures as JSON (backup-signature.ts): `{}` if the cluster
 * has no secret.
 *
 * A backup is written while the node works, a few milliseconds at a time. It shows the moment of its last step:
 * data that changes before that is written again, in rounds (sync/bulk/bulk-send.ts). If clients change data faster
 * than the reader takes it, the rounds do not get shorter. The node then *runs ahead*: it encodes the rest into memory,
 * without waiting for the reader. If the node needs that memory, the backup fails, instead of the writes.
 *
 * Invariants: a backup counts only as a whole, and only its last message changes the replica that reads it. Restoring
 * merges as replication does. Data that the cluster has seen and removed stays removed, and restoring twice, or in two
 * regions at once, has the effect of restoring once.
 */
import { joinBytes } from '../../base/byte-array.js';
import { MerganserError } from '../../base/error.js';
import { MAX_NAME_BYTES } from '../../base/limits.js';
import { printable } from '../../base/printable.js';
import { utf8 } from '../../base/text.js';
import type { Engine } from '../../store/engine.js';
import type { Replica } from '../../store/replica.js';
import { JournalReader } from '../../sync/journal/journal-reader.js';
import { JournalWriter } from '../../sync/journal/journal-writer.js';
import type { ClusterSecret } from '../access/secret.js';
import { runAsBackground } from '../work-clock.js';
import type { BackupEnd, BackupHeader, BackupSummary } from './backup-summary.js';
import { SignedRecords } from './backup-signature.js';
import { type Readable, RecordEncoder, RecordReader } from './records.js';
import { StreamedFile } from './streamed-file.js';
import { Turn } from './turn.js';

/** The number of the format. It rises when older releases can no longer read backups. */
const FORMAT = 1;
/** The first byte of JSON records. No message begins with it. */
const BRACE = 0x7b;
/** A longer frame is split into several messages, because a restore must buffer each message within its budget. */
const FRAME_BYTES = 1 << 20;
/** The number of bytes between two progress records. */
const PROGRESS_BYTES = 1 << 20;

/**
 * Encodes a backup. The result may be read slowly. Errors: OUT_OF_MEMORY.
 * @param secret signs it; undefined if the cluster has none
 */
export async function* writeBackup(
  replica: Replica,
  cluster: string,
  secret: ClusterSecret | undefined,
  lacksObjectBytes = false,
): AsyncGenerator<Uint8Array, void, undefined> {
  const records = new BackupEncoder(secret);
  const writer = new JournalWriter(replica, { frameBytes: FRAME_BYTES, isBackup: true });
  const unread = new UnreadParts(replica);
  try {
    yield records.json({
      merganserBackup: FORMAT,
      cluster,
      node: replica.node,
      ...(lacksObjectBytes && { lacksObjectBytes }),
    } satisfies BackupHeader);
    let bytesSinceProgress = 0;
    const turn = new Turn();
    let end: Partial<BackupEnd> = {};
    let runsAhead = false;
    // A new journal writer begins with a *checkpoint*, a copy of all data. The backup consists of that checkpoint.
    while (!writer.isComplete) {
      // Capture the time and key count whenever the writer encodes new data, rather than after the loop. A slow reader
      // can take hours for the messages that are already queued, and the store changes meanwhile.
      if (!writer.hasQueuedMessages)
        end = { time: new Date(replica.clock.wall).toISOString(), keys: replica.keyCounts.total };
      // Undefined while the replica merges a large frame of a peer; empty if this part of the store had no changes.
      // `runAsBackground` runs its callback at once, but does not count the time as load from clients.
      const message = runAsBackground(() => writer.next(performance.now()));
      if (message !== undefined && message.length > 0) {
        bytesSinceProgress += message.length;
        unread.add(runAsBackground(() => records.encode(message)));
      }
      if (bytesSinceProgress >= PROGRESS_BYTES) {
        bytesSinceProgress = 0;
        unread.add(records.json({ progress: Math.round(writer.progress * 1000) / 1000 }));
      }
      // Once clients write faster than the reader reads, ignore its backpressure and buffer the rest in `unread`.
      runsAhead ||= writer.isOutrun;
      if (!runsAhead) yield* unread.takeAll();
      // Yield to the event loop: at once if the writer must wait, otherwise when the time slice is used up. A backup
      // that runs ahead gets longer slices under load, so that it outpaces the writes.
      await (message === undefined ? turn.pause() : turn.pauseIfDue(runsAhead));
    }
    unread.add(records.json(end));
    for (const part of unread.takeAll()) {
      yield part;
      await turn.pauseIfDue();
    }
  } finally {
    writer.close();
  }
}

/** The parts of a backup that wait for its reader. Errors: OUT_OF_MEMORY if the node needs their memory. */
class UnreadParts {
  readonly #replica: Replica;
  readonly #parts: Uint8Array[] = [];
  #bytes = 0;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  add(part: Uint8Array): void {
    this.#checkMemory();
    this.#parts.push(part);
    this.#bytes += part.length;
  }

  /** Removes and yields the parts, oldest first. */
  *takeAll(): Generator<Uint8Array> {
    this.#parts.reverse();
    while (this.#parts.length > 0) {
      const part = this.#parts.pop() as Uint8Array;
      this.#bytes -= part.length;
      this.#checkMemory();
      yield part;
    }
  }

  /** Throws if the node's memory is full. A small backlog, up to `guaranteedBytes`, is always tolerated. */
  #checkMemory(): void {
    if (this.#bytes <= this.#replica.snapshotCopies.guaranteedBytes || !this.#replica.isMemoryFull()) return;
    const cause = `memory is full, and ${Math.round(this.#bytes / 1e6)} MB of the backup wait for its reader`;
    throw new MerganserError('OUT_OF_MEMORY', `${cause}; read it faster than clients write`);
  }
}

/** Encodes the records of a backup, each followed by its signatures. */
class BackupEncoder {
  readonly #records = new RecordEncoder();
  readonly #signed: SignedRecords | undefined;

  constructor(secret: ClusterSecret | undefined) {
    this.#signed = secret && new SignedRecords(secret);
  }

  encode(record: Uint8Array): Uint8Array {
    const signatures = jsonBytes(this.#signed?.sign(record) ?? {});
    return joinBytes([...this.#records.encode(record), ...this.#records.encode(signatures)]);
  }

  json(content: object): Uint8Array {
    return this.encode(jsonBytes(content));
  }
}

export interface BackupVisitor {
  /** Called with the share of the backup that was read, from 0 to 1. */
  progress?(share: number): void;
  /** Called with each message. */
  message?(bytes: Uint8Array): void;
}

/**
 * Reads and validates a backup, but does not verify its signatures. Closes the stream. Errors: BAD_BACKUP, and those of
 * the visitor.
 */
export function readBackup(backup: AsyncIterable<Uint8Array>, visitor: BackupVisitor = {}): Promise<BackupSummary> {
  return readAndClose(new StreamedFile(backup), visitor);
}

/** @param secret must have signed the backup; undefined accepts every backup */
async function readAndClose(
  file: StreamedFile,
  visitor: BackupVisitor,
  secret?: ClusterSecret,
): Promise<BackupSummary> {
  try {
    return await readRecords(new BackupDecoder(file, secret), visitor);
  } finally {
    await file.close();
  }
}

/** Reads a backup to its end. The visitor receives the last message only after everything was checked. */
async function readRecords(records: BackupDecoder, visitor: BackupVisitor): Promise<BackupSummary> {
  const header = await records.header();
  // Each message is held back until the next one or the end has been read, because the last message applies the backup.
  let heldBack: Uint8Array | undefined;
  const turn = new Turn();
  for (;;) {
    // Yield to the event loop explicitly, because reading a stream that is already in memory never does.
    await turn.pauseIfDue();
    const record = await records.next();
    const isMessage = record[0] !== BRACE;
    if (isMessage) {
      if (heldBack !== undefined) visitor.message?.(heldBack);
      heldBack = record;
      continue;
    }
    const { progress, time, keys } = parseJson(record);
    if (typeof progress === 'number') {
      visitor.progress?.(progress);
      continue;
    }
    // A JSON record without `progress` is the end record.
    const end: BackupEnd = { time: checkText('time', time), keys: Number(keys) };
    if (heldBack !== undefined) visitor.message?.(heldBack);
    return { ...header, ...end };
  }
}

/**
 * Merges a backup into a store, completely or not at all. Errors: BAD_BACKUP, OUT_OF_MEMORY. Also fails if the store
 * refuses writes, as on a stopping node, because the restored data might never reach the peers.
 * @param secret must have signed the backup; undefined accepts every backup
 */
export async function restoreBackup(
  store: Engine,
  file: StreamedFile,
  secret: ClusterSecret | undefined,
): Promise<BackupSummary> {
  const { replica } = store;
  const reader = new JournalReader(replica, { isBackup: true });
  const message = (bytes: Uint8Array): void => {
    file.signal?.throwIfAborted();
    store.checkWritable();
    replica.checkMemoryForFrame();
    reader.read(bytes);
  };
  try {
    return await readAndClose(file, { message }, secret);
  } catch (error) {
    throw explainError(error);
  } finally {
    reader.close();
  }
}

/** Turns the errors of replication into BAD_BACKUP, with a cause that concerns the file. */
function explainError(error: unknown): unknown {
  if (!(error instanceof MerganserError)) return error;
  const { code, message } = error;
  if (code === 'MALFORMED_MESSAGE') return new MerganserError('BAD_BACKUP', `the backup is inconsistent: ${message}`);
  if (code !== 'DIVERGED_WRITES') return error;
  const cause =
    'the backup has writes of a node that were lost in a crash and replaced later, so it cannot be merged here';
  return new MerganserError('BAD_BACKUP', `${cause}; restore it into a new cluster`);
}

/** Parses the first record. Errors: BAD_BACKUP if the file is not a backup, or has a newer format. */
function parseHeader(record: Uint8Array | undefined): BackupHeader {
  const { merganserBackup, cluster, node, lacksObjectBytes } = parseUnverified(record);
  if (typeof merganserBackup !== 'number')
    throw new MerganserError('BAD_BACKUP', 'the file does not begin as a backup of Merganser does');
  if (merganserBackup > FORMAT) {
    const message = `the backup has format ${merganserBackup}, and this release reads formats up to ${FORMAT}`;
    throw new MerganserError('BAD_BACKUP', `${message}: use a newer release`);
  }
  // Copy only the known fields, because the header is logged: an extra field `audit` could forge an audit log entry.
  return {
    merganserBackup,
    cluster: checkText('cluster', cluster),
    node: checkText('node', node),
    ...(lacksObjectBytes === true && { lacksObjectBytes }),
  };
}

/** Returns `value` if it is a short, printable string, and so is safe to log. Errors: BAD_BACKUP. */
function checkText(field: string, value: unknown): string {
  if (typeof value === 'string' && value.length <= MAX_NAME_BYTES && printable(value) === value) return value;
  throw new MerganserError('BAD_BACKUP', `the backup has no valid "${field}"; use one that a node has written`);
}

function jsonBytes(content: object): Uint8Array {
  return utf8(JSON.stringify(content));
}

/** The fields of a record; none if it contains no JSON. */
function parseJson(record: Uint8Array | undefined): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(new TextDecoder().decode(record)));
  } catch {
    return {};
  }
}

/** The limit for the header and for a record of signatures. Real ones have a few hundred bytes. */
const MAX_UNVERIFIED_BYTES = 1 << 20;

/**
 * Like `parseJson`, for a record that is parsed before its signature is checked. Returns no fields for an oversized
 * record, because a forged file could otherwise fill the heap with JSON values.
 */
function parseUnverified(record: Uint8Array | undefined): Readonly<Record<string, unknown>> {
  return record === undefined || record.length > MAX_UNVERIFIED_BYTES ? {} : parseJson(record);
}

/** Reads the records of a backup, and checks their signatures. */
class BackupDecoder {
  readonly #records: RecordReader;
  readonly #signed: SignedRecords | undefined;

  constructor(file: Readable, secret: ClusterSecret | undefined) {
    this.#records = new RecordReader(file);
    this.#signed = secret && new SignedRecords(secret);
  }

  /** Reads the header. Call it once, before `next`. Errors: BAD_BACKUP. */
  async header(): Promise<BackupHeader> {
    const record = (await this.#records.next())?.slice();
    const header = parseHeader(record);
    await this.#verifySignatures(record);
    return header;
  }

  /** Returns a copy of the next record. Errors: BAD_BACKUP. */
  async next(): Promise<Uint8Array> {
    return this.#verifySignatures((await this.#records.next())?.slice());
  }

  /** Reads the signatures that follow a record, checks them, and returns the record. Errors: BAD_BACKUP. */
  async #verifySignatures(record: Uint8Array | undefined): Promise<Uint8Array> {
    const signatures = await this.#records.next();
    if (record === undefined || signatures === undefined) {
      const message = `the backup is damaged or ends after ${this.#records.bytes} bytes, before its last record`;
      throw new MerganserError('BAD_BACKUP', message);
    }
    this.#signed?.verify(record, parseUnverified(signatures));
    return record;
  }
}
