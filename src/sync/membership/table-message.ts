/**
 * Codec of the TABLE message: some rows of the member table (one per node), the hash of the sender's whole table, and
 * the last hash that the sender has seen of the receiver's table. The receiver replies if that second hash is out of
 * date, so both ends learn when their tables are equal (gossip.ts).
 *
 *   TABLE = hash of the sender's table, hash of the receiver's table, rows
 *   row   = node, incarnation, key, version, state, mark, region, addresses, protocol, flags,
 *           `forgotten`, [`forgetting`], [`reuses`], [`types`], [`buckets`], signature
 *
 * The flags tell which of the fields in brackets are present. The less obvious fields are:
 *
 *   key          the public key that verifies the signature
 *   version      rises with each announcement of the node, such as the refutation of a suspicion
 *   state        the state that the node has announced itself (`announced` in the code)
 *   mark         `suspect` or `evicted`, added by other nodes. It overrides the announced state in `row.state`
 *   forgotten    the start time up to which rows of ended processes were deleted; `forgetting` proposes a later time
 *   reuses       the write sequence of an earlier process that this process continues
 *   types        the tags of the registered data types that the node knows, one byte each
 *   buckets      hashes of the buckets that the node can upload to their backing stores
 */
import { type Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_ADDRESSES, MAX_BACKED_BUCKETS, MAX_DOT, MAX_MEMBERS } from '../../base/limits.js';
import { readName } from '../../base/name.js';
import { readAddress } from '../../base/address.js';
import { LAST_TAG } from '../../crdt/crdt.js';
import { TABLE } from '../wire/message.js';
import { withMark, MARKS, MAX_VERSION, type MemberRow, OWN_STATES } from './member-table.js';

export interface TableMessage {
  /** Hash of the sender's whole table, not only of `rows`. */
  readonly senderHash: number;
  /** The hash that the receiver last reported. */
  readonly receiverHash: number;
  readonly rows: readonly MemberRow[];
}

/** Flags of a row. */
const COMPLETE = 1;
const REUSES = 2;
const SEARCHING = 4;
const FORGETTING = 8;
const TEMPORARY = 16;
const TYPES = 32;
const BUCKETS = 64;
const ALL_FLAGS = 127;

/** A lower bound for the length of a row. `Reader.count` uses it to refuse a count that cannot fit into the message. */
const MIN_ROW_BYTES = 12;

export function writeTable({ senderHash, receiverHash, rows }: TableMessage): Uint8Array {
  const w = new Writer();
  w.byte(TABLE);
  w.uint(senderHash);
  w.uint(receiverHash);
  w.uint(rows.length);
  for (const row of rows) writeRow(w, row);
  return w.finish();
}

/** Errors: MALFORMED_MESSAGE. */
export function readTable(r: Reader): TableMessage {
  const senderHash = r.uint();
  const receiverHash = r.uint();
  const rows: MemberRow[] = [];
  const named = new Set<string>();
  for (let left = checkAtMost(r.count(MIN_ROW_BYTES), MAX_MEMBERS, 'rows'); left > 0; left--) {
    const row = readRow(r);
    // Repeated rows are refused, because the check of each signature costs a tenth of a millisecond.
    if (named.has(row.node)) throw new MerganserError('MALFORMED_MESSAGE', `the table names ${row.node} twice`);
    named.add(row.node);
    rows.push(row);
  }
  return { senderHash, receiverHash, rows };
}

export function writeRow(w: Writer, row: MemberRow): void {
  w.string(row.node);
  w.uint(row.incarnation);
  w.string(row.key);
  w.uint(row.version);
  w.byte(OWN_STATES.indexOf(row.announced));
  // The mark: 0 for none, 1 for suspect, 2 for evicted.
  w.byte(MARKS.findIndex((mark) => mark === row.state) + 1);
  w.string(row.region);
  w.uint(row.addresses.length);
  for (const address of row.addresses) w.string(address);
  w.uint(row.protocol);
  const { forgotten, forgetting, reuses, types = [], buckets } = row;
  w.byte(flagsOf(row));
  w.uint(forgotten);
  if (forgetting !== undefined) {
    w.uint(forgetting.upTo);
    w.uint(forgetting.running);
  }
  if (reuses !== undefined) {
    w.uint(reuses.actorIncarnation);
    w.uint(reuses.since);
  }
  if (types.length > 0) w.bytes(Uint8Array.from(types));
  if (buckets !== undefined) {
    w.uint(buckets.length);
    for (const hash of buckets) w.uint(hash);
  }
  w.string(row.signature);
}

function flagsOf({ complete, reuses, searching, forgetting, temporary, types = [], buckets }: MemberRow): number {
  return (
    (complete ? COMPLETE : 0) |
    (reuses === undefined ? 0 : REUSES) |
    (searching ? SEARCHING : 0) |
    (forgetting === undefined ? 0 : FORGETTING) |
    (temporary ? TEMPORARY : 0) |
    (types.length === 0 ? 0 : TYPES) |
    (buckets === undefined ? 0 : BUCKETS)
  );
}

/** Reads a row. The caller must verify its signature. Errors: MALFORMED_MESSAGE. */
export function readRow(r: Reader): MemberRow {
  const node = readName(r);
  const incarnation = r.uint();
  const key = readName(r);
  const version = checkAtMost(r.uint(), MAX_VERSION, 'refutations');
  const announced = OWN_STATES[r.byte()];
  const markCode = checkAtMost(r.byte(), MARKS.length, 'marks');
  if (node === '' || announced === undefined) {
    throw new MerganserError('MALFORMED_MESSAGE', 'a row of the member table has no node name, or an unknown state');
  }
  const region = readName(r);
  const addresses: string[] = [];
  for (let left = checkAtMost(r.count(1), MAX_ADDRESSES, 'addresses'); left > 0; left--) addresses.push(readAddress(r));
  const protocol = r.uint();
  const flags = checkAtMost(r.byte(), ALL_FLAGS, 'flags');
  const has = (flag: number): boolean => (flags & flag) !== 0;
  const forgotten = r.uint();
  const forgetting = has(FORGETTING) ? { upTo: r.uint(), running: r.uint() } : undefined;
  const reuses = has(REUSES)
    ? { actorIncarnation: r.uint(), since: checkAtMost(r.uint(), MAX_DOT, 'dots') }
    : undefined;
  // LAST_TAG, the highest tag, serves as the maximum length of the list.
  const types = has(TYPES) ? [...r.bytes(LAST_TAG)] : undefined;
  const buckets = has(BUCKETS)
    ? Array.from({ length: checkAtMost(r.count(1), MAX_BACKED_BUCKETS, 'buckets') }, () => r.uint())
    : undefined;
  if (reuses !== undefined && reuses.actorIncarnation >= incarnation)
    throw new MerganserError('MALFORMED_MESSAGE', 'a row of the member table reuses the actor of a later incarnation');
  const row = {
    node,
    incarnation,
    key,
    version,
    announced,
    region,
    addresses,
    protocol,
    complete: has(COMPLETE),
    temporary: has(TEMPORARY),
    searching: has(SEARCHING),
    forgotten,
    forgetting,
    reuses,
    types,
    buckets,
    signature: readName(r),
    state: announced,
  };
  // The code 0 means that there is no mark.
  const mark = MARKS[markCode - 1];
  return mark === undefined ? row : withMark(row, mark);
}

/** Returns `count`, or throws MALFORMED_MESSAGE if it exceeds `max`. `unit` names the number in the error message. */
function checkAtMost(count: number, max: number, unit: string): number {
  if (count > max)
    throw new MerganserError('MALFORMED_MESSAGE', `${count} ${unit} in the member table; the limit is ${max}`);
  return count;
}
