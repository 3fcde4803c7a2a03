/**
 * Names and first records of the files in a data folder.
 *
 *   000012.journal      a checkpoint (all data) with the changes after it, or only the changes since the previous file
 *   000013.checkpoint   a checkpoint that is not complete; it is renamed to .journal when it is
 *
 * The first record of a file describes it as JSON, so that `head` shows where it comes from. The other records are
 * messages of replication (sync/journal/journal-writer.ts).
 */
import { MerganserError } from '../../base/error.js';

/**
 * The number of the format. It rises when the previous release can no longer read the files. In format 2, unlike 1,
 * frames may omit past writers (`Crdt.writeBrief`).
 */
export const FORMAT = 2;

export interface JournalHeader {
  /** The number of the format. */
  readonly merganser: number;
  readonly cluster: string;
  readonly node: string;
  readonly incarnation: number;
  /** Whether the file begins with a checkpoint and needs no earlier file. */
  readonly checkpoint: boolean;
  /** The checkpoint has all writes of the earlier files from this number on. Optional. */
  readonly replacesFrom?: number;
  /** Time of creation, ISO 8601. */
  readonly created: string;
  /** A random text that distinguishes the file from all others. */
  readonly id: string;
}

const NAME = /^(\d{6,})\.journal$/;

export function journalName(number: number): string {
  return `${String(number).padStart(6, '0')}.journal`;
}

export function checkpointName(number: number): string {
  return `${String(number).padStart(6, '0')}.checkpoint`;
}

/** The name of a journal that is kept for the operator, because it may have writes that the node lacks. */
export function damagedName(number: number): string {
  return journalName(number).replace('.journal', '.damaged');
}

/** The sequence number in the name of a `.journal` file; undefined for other names. */
export function numberOf(name: string): number | undefined {
  const match = NAME.exec(name);
  return match === null ? undefined : Number(match[1]);
}

export function encodeHeader(header: JournalHeader): Uint8Array {
  return new TextEncoder().encode(`${JSON.stringify(header)}\n`);
}

/**
 * Parses the first record of the file `name`. Returns undefined if the record is not a header. Errors: BAD_DATA_FOLDER
 * if the file has a newer format.
 */
export function decodeHeader(name: string, record: Uint8Array): JournalHeader | undefined {
  let header: Partial<JournalHeader> | null;
  try {
    header = JSON.parse(new TextDecoder().decode(record)) as Partial<JournalHeader> | null;
  } catch {
    return undefined;
  }
  if (typeof header?.merganser !== 'number') return undefined;
  if (header.merganser > FORMAT) {
    const message = `${name} has format ${header.merganser}; this release reads formats up to ${FORMAT}. Start a newer release`;
    throw new MerganserError('BAD_DATA_FOLDER', message);
  }
  return header as JournalHeader;
}
