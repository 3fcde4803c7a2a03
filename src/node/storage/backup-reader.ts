/**
 * Reads, checks and restores backups. backup.ts describes their format.
 *
 * Invariants: a backup counts only as a whole, and only its last message changes the replica that reads it. Restoring
 * merges as replication does. Data that the cluster has seen and removed stays removed, and restoring twice, or in two
 * regions at once, has the effect of restoring once.
 */
import { MerganserError } from '../../base/error.js';
import { MAX_NAME_BYTES } from '../../base/limits.js';
import { printable } from '../../base/printable.js';
import type { Engine } from '../../store/engine.js';
import { JournalReader } from '../../sync/journal/journal-reader.js';
import type { ClusterSecret } from '../access/secret.js';
import { type BackupEnd, type BackupHeader, type BackupSummary, waitingFor } from './backup-summary.js';
import { SignedRecords } from './backup-signature.js';
import { FORMAT, PARTITIONED_FORMAT, SLICES_FORMAT } from './backup.js';
import { type Readable, RecordReader } from './records.js';
import { StreamedFile } from './streamed-file.js';
import { Turn } from '../../system/turn.js';
import type { SliceSink } from '../../objects/index.js';

/** The first byte of JSON records. No message begins with it. */
const BRACE = 0x7b;

export interface BackupVisitor {
  header?(header: BackupHeader): void;
  /** Called with the share of the backup that was read, from 0 to 1. */
  progress?(share: number): void;
  /** Called with each message. */
  message?(bytes: Uint8Array): void;
  /** Replaces `message` for the last one. */
  lastMessage?(bytes: Uint8Array, end: BackupEnd): Promise<void>;
  readonly slices?: SliceSink | undefined;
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
  visitor.header?.(header);
  // Each message is held back until the next one or the end has been read, because the last message applies the backup.
  let heldBack: Uint8Array | undefined;
  const turn = new Turn();
  for (;;) {
    // Yield to the event loop explicitly, because reading a stream that is already in memory never does.
    if (turn.isOver) await turn.next();
    const record = await records.next();
    const [sliceLine, name = ''] = /^slice (\S+)\n/.exec(String.fromCharCode(...record.subarray(0, 64))) ?? [];
    if (sliceLine !== undefined) {
      await visitor.slices?.write(name, record.subarray(sliceLine.length));
      continue;
    }
    const fields = fieldsOf(record);
    if (fields === undefined) {
      if (heldBack !== undefined) visitor.message?.(heldBack);
      heldBack = record;
      continue;
    }
    const { progress } = fields;
    if (typeof progress === 'number') {
      visitor.progress?.(progress);
      continue;
    }
    // A JSON record without `progress` is the end record.
    const end = endOf(fields);
    if (heldBack !== undefined && visitor.lastMessage === undefined) visitor.message?.(heldBack);
    if (heldBack !== undefined) await visitor.lastMessage?.(heldBack, end);
    return { ...header, ...end };
  }
}

/** The fields of a JSON record; undefined for a message. */
export function fieldsOf(record: Uint8Array): Readonly<Record<string, unknown>> | undefined {
  return record[0] === BRACE ? parseJson(record) : undefined;
}

/** Errors: BAD_BACKUP. */
export function endOf(fields: Readonly<Record<string, unknown>>): BackupEnd {
  const { time, keys, lacksObjectBytes, deletionsWaitFor = [] } = fields;
  return {
    time: checkText('time', time),
    keys: Number(keys),
    ...(lacksObjectBytes === true && { lacksObjectBytes }),
    ...waitingFor([deletionsWaitFor].flat().map((node) => checkText('deletionsWaitFor', node))),
  };
}

/** Throws BAD_BACKUP unless the backup has `count` partitions. */
export function checkPartitions({ partitions = 1 }: BackupHeader, count: number): void {
  if (partitions === count) return;
  const cause = `the backup was written with --partitions ${partitions}, and this cluster has ${count}`;
  const next =
    count % partitions === 0
      ? `then split that with --partitions ${count} --repartition`
      : 'keep that number; merganser export and merganser import can copy its keys here, but no bounded counters';
  const remedy = `restore it into a new cluster with --partitions ${partitions}, and ${next}`;
  throw new MerganserError('BAD_BACKUP', `${cause}; ${remedy}`);
}

/** The backup would bring its mark of the version gate, and so exclude older members. Errors: BAD_BACKUP. */
function checkProtocol(protocol: number, { gate }: Engine): void {
  const older = gate.membersBelow(protocol).join(', ');
  if (older === '') return;
  const remedy = `upgrade ${older}, or remove --compatible-with there`;
  throw new MerganserError('BAD_BACKUP', `the backup needs version ${protocol} of the protocol: ${remedy}`);
}

interface RestoreSteps {
  /** The node has had this data before, so its marks exclude no further member. */
  readonly isOwnData?: boolean;
  /** Runs each step that can change the store. */
  readonly around?: (merge: () => void) => void;
  /** They also receive the backup. */
  readonly copies?: readonly JournalReader[];
  readonly slices?: SliceSink | undefined;
  /** Runs once the backup is checked and the copies have it. Its result runs in the turn of the merge. */
  readonly beforeMerge?: (end: BackupEnd) => Promise<() => void>;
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
  { around = (merge) => merge(), copies = [], slices, beforeMerge, isOwnData = false }: RestoreSteps = {},
): Promise<BackupSummary & { readonly deleted: number }> {
  const { replica } = store;
  const reader = new JournalReader(replica, { isBackup: true });
  // The header can lack marks, such as those written during the backup, and those of single partitions.
  if (!isOwnData) reader.checkMark = (version) => checkProtocol(version, store);
  const read = (bytes: Uint8Array, readers: readonly JournalReader[]): void => {
    file.signal?.throwIfAborted();
    store.checkWritable();
    replica.host.transfers.checkMemoryForFrame();
    for (const one of readers) one.read(bytes);
  };
  const visitor: BackupVisitor = {
    header(header) {
      checkPartitions(header, 1);
      if (!isOwnData) checkProtocol(header.protocol ?? 0, store);
    },
    message: (bytes) => around(() => read(bytes, [...copies, reader])),
    async lastMessage(bytes, end) {
      read(bytes, copies);
      const afterMerge = await beforeMerge?.(end);
      around(() => {
        read(bytes, [reader]);
        afterMerge?.();
      });
    },
    slices,
  };
  try {
    return { ...(await readAndClose(file, visitor, secret)), deleted: reader.deletedKeys };
  } catch (error) {
    throw explainError(error);
  } finally {
    reader.close();
    slices?.close();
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
  const { merganserBackup, cluster, node, lacksObjectBytes, partitions, protocol, marksCopies } =
    parseUnverified(record);
  const isPartitioned =
    (merganserBackup === PARTITIONED_FORMAT || merganserBackup === SLICES_FORMAT) && Number.isInteger(partitions);
  if (typeof merganserBackup !== 'number')
    throw new MerganserError('BAD_BACKUP', 'the file does not begin as a backup of Merganser does');
  if (merganserBackup > FORMAT && !isPartitioned && merganserBackup !== SLICES_FORMAT) {
    const message = `the backup has format ${merganserBackup}, which this release cannot read`;
    throw new MerganserError('BAD_BACKUP', `${message}: use a newer release`);
  }
  // Copy only the known fields, because the header is logged: an extra field `audit` could forge an audit log entry.
  return {
    merganserBackup,
    cluster: checkText('cluster', cluster),
    node: checkText('node', node),
    ...(isPartitioned && { partitions: partitions as number }),
    ...(typeof protocol === 'number' && { protocol }),
    ...(marksCopies === true && { marksCopies }),
    ...(lacksObjectBytes === true && { lacksObjectBytes }),
  };
}

/** Returns `value` if it is a short, printable string, and so is safe to log. Errors: BAD_BACKUP. */
function checkText(field: string, value: unknown): string {
  if (typeof value === 'string' && value.length <= MAX_NAME_BYTES && printable(value) === value) return value;
  throw new MerganserError('BAD_BACKUP', `the backup has no valid "${field}"; use one that a node has written`);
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
export class BackupDecoder {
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
