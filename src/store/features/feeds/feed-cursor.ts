/** The position of a reader of a prefix, as a text that it carries from node to node. */
import { fromBase64url, toBase64url } from '../../../base/base64url.js';
import { Reader, Writer } from '../../../base/bytes.js';
import { MerganserError } from '../../../base/error.js';
import { hashText } from '../../../base/hash.js';
import { readToken } from '../../replica/tokens/session-token.js';

export interface FeedCursor {
  /** A session token. The reader has all changes that it covers, and the expiries up to `time`. */
  readonly complete: string;
  readonly time: number;
  /** A session token that covers everything that the reader has received. */
  readonly seen: string;
  /**
   * How far the reader is in the journals that it has used, by their ids. Nodes order changes differently, so only
   * these positions advance within a backlog.
   */
  readonly positions: ReadonlyMap<string, number>;
  /** Undefined after the listing. */
  readonly lastListed: string | undefined;
  /** A hash of which nodes were up; 0 until the reader has received a gauge or presence. */
  readonly liveness: number;
}

const START = 'v.2.';
const MAX_POSITIONS = 8;

export function writeCursor(prefix: string, cursor: FeedCursor): string {
  const { complete, time, seen, positions, lastListed, liveness } = cursor;
  const w = new Writer();
  for (const n of [hashText(prefix) >>> 0, time, liveness]) w.uint(n);
  for (const token of [complete, seen === complete ? '' : seen]) w.bytes(fromBase64url(token) ?? new Uint8Array());
  w.uint(positions.size);
  for (const [id, position] of positions) {
    w.string(id);
    w.uint(position);
  }
  w.string(lastListed ?? '');
  return START + toBase64url(w.finish());
}

/** Undefined if the reader must begin again. Errors: BAD_CURSOR. */
export function readCursor(prefix: string, text: string): FeedCursor | undefined {
  // A cursor of a cluster with partitions has several parts.
  if (text === '' || text.includes('~')) return undefined;
  try {
    const r = new Reader((text.startsWith(START) && fromBase64url(text.slice(START.length))) || new Uint8Array());
    const [prefixHash, time, liveness] = [r.uint(), r.uint(), r.uint()];
    const complete = toBase64url(r.bytes(r.left));
    const seen = toBase64url(r.bytes(r.left)) || complete;
    for (const token of new Set([complete, seen])) readToken(token);
    const length = Math.min(r.uint(), MAX_POSITIONS);
    const positions = new Map(Array.from({ length }, () => [r.string(r.left), r.uint()]));
    const cursor = { complete, time, seen, positions, lastListed: r.string(r.left) || undefined, liveness };
    return prefixHash === hashText(prefix) >>> 0 ? cursor : undefined;
  } catch (error) {
    if (!(error instanceof MerganserError)) throw error;
    throw new MerganserError('BAD_CURSOR', 'that is not a cursor of changes, or not all of one');
  }
}

/** Sets the position in a journal. @param hasMore whether the reader is within a backlog */
export function withPosition(cursor: FeedCursor, id: string, position: number, hasMore: boolean): Map<string, number> {
  const positions = new Map(cursor.positions);
  // Within a backlog the oldest positions stay, or a reader that visits many nodes in turn would never advance.
  if (!positions.has(id) && positions.size === MAX_POSITIONS)
    positions.delete([...positions.keys()].at(hasMore ? -1 : 0) as string);
  return positions.set(id, position);
}
