/**
 * The messages with which a link begins. In HELLO, each side states its identity and sends a challenge. In PROOF, it
 * signs the other side's challenge. membership/admission.ts shows their order.
 *
 * Later versions must write a HELLO that this one can read, so new fields are only added at its end.
 *
 * The read functions expect that the caller has consumed the first byte, the kind of the message. They use `readName`
 * for every short string, including keys, challenges and signatures.
 */
import { type Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import type { Issuers } from '../../base/issuers.js';
import { readName } from '../../base/name.js';
import { OLDEST_PROTOCOL, PROTOCOL } from '../../base/protocol-version.js';
import { describeOutdated } from '../../base/releases.js';
import type { MemberRow } from '../membership/member-table.js';
import { readRow, writeRow } from '../membership/table-message.js';
import { readIssuers, writeIssuers } from './actor-numbers.js';
import { HELLO, PROOF, readDot } from './message.js';

/** "MRGN": detects links of other protocols. */
const MAGIC = 0x4d52474e;

/** A `NamedDot` has four fields of at least one byte. */
const MIN_NAMED_DOT_BYTES = 4;

/** The tags of the optional fields, in their order. */
const TABLE_HASH = 1;
/** Every node sends it. One of release 0.10 would otherwise compress with deflate. */
const HAS_ZSTD = 2;
const HAS_CLUSTER_IDS = 3;
const HAS_ORIGIN = 4;

export const MAX_CLUSTER_IDS = 256;

/** See membership/cluster-id.ts. */
export interface ClusterIds {
  readonly ids: readonly string[];
  readonly isEstablished: boolean;
}

/** What tells two processes of one name apart, whatever their clocks say. Since version 9. */
export interface Origin {
  /** A hash of where the process runs. It stays the same when a supervisor starts the process again. */
  readonly home: string;
  /** The time since the process has sent its first HELLO. */
  readonly ageMs: number;
}

export interface Hello {
  /** The newest and the oldest protocol version that the sender supports. */
  readonly protocol: number;
  readonly oldestProtocol: number;
  readonly cluster: string;
  readonly node: string;
  readonly incarnation: number;
  /** The public key of the process (identity.ts). */
  readonly key: string;
  /** The text that the receiver must sign to prove its identity. */
  readonly challenge: string;
  /** Wall clock, milliseconds since 1970. */
  readonly wall: number;
  /** Hybrid logical clock (base/hlc.ts). */
  readonly hlc: number;
  /** Whether the sender's member table names every node that has ever written (membership/completeness.ts). */
  readonly complete: boolean;
  /** The version vector. */
  readonly vv: readonly NamedDot[];
  /** The hash of the sender's member table. Only the nodes of a large cluster send it (cluster-size.ts). */
  readonly tableHash?: number;
  readonly clusterIds?: ClusterIds;
  readonly origin?: Origin;
}

/** An entry of a version vector: the name of an actor (node and incarnation), and its last dot `n`. */
export interface NamedDot {
  readonly node: string;
  readonly incarnation: number;
  readonly n: number;
  /** The incarnations that have written as this actor: more than one if it was reused after a restart. */
  readonly issuers: Issuers;
}

export function writeHello(hello: Hello): Uint8Array {
  const w = new Writer();
  w.byte(HELLO);
  w.uint(MAGIC);
  w.uint(hello.protocol);
  w.uint(hello.oldestProtocol);
  w.string(hello.cluster);
  w.string(hello.node);
  w.uint(hello.incarnation);
  w.string(hello.key);
  w.string(hello.challenge);
  w.uint(hello.wall);
  w.uint(hello.hlc);
  w.byte(Number(hello.complete));
  w.uint(hello.vv.length);
  for (const { node, incarnation, n, issuers } of hello.vv) {
    w.string(node);
    w.uint(incarnation);
    w.uint(n);
    writeIssuers(w, incarnation, issuers);
  }
  if (hello.tableHash !== undefined) {
    w.byte(TABLE_HASH);
    w.uint(hello.tableHash);
  }
  w.byte(HAS_ZSTD);
  if (hello.clusterIds !== undefined) {
    w.byte(HAS_CLUSTER_IDS);
    writeClusterIds(w, hello.clusterIds);
  }
  if (hello.origin !== undefined) {
    w.byte(HAS_ORIGIN);
    w.string(hello.origin.home);
    w.uint(hello.origin.ageMs);
  }
  return w.finish();
}

/** Ignores fields that later versions added at the end. Errors: MALFORMED_MESSAGE; UNSUPPORTED_VERSION. */
export function readHello(r: Reader): Hello {
  if (r.uint() !== MAGIC) throw new MerganserError('MALFORMED_MESSAGE', 'the peer uses another protocol');
  const protocol = r.uint();
  const oldestProtocol = r.uint();
  if (protocol < OLDEST_PROTOCOL || oldestProtocol > PROTOCOL) {
    const theirs = oldestProtocol === protocol ? `version ${protocol}` : `versions ${oldestProtocol} to ${protocol}`;
    const remedy = protocol < OLDEST_PROTOCOL ? `: ${describeOutdated(['it'])}` : '';
    throw new MerganserError(
      'UNSUPPORTED_VERSION',
      `the peer supports ${theirs} of the protocol, this node versions ${OLDEST_PROTOCOL} to ${PROTOCOL}${remedy}`,
    );
  }
  const cluster = readName(r);
  const node = readName(r);
  if (node === '') throw new MerganserError('MALFORMED_MESSAGE', 'the peer has no name');
  const incarnation = r.uint();
  const key = readName(r);
  const challenge = readName(r);
  const wall = r.uint();
  const hlc = r.uint();
  const complete = r.byte() === 1;
  const vv: NamedDot[] = [];
  for (let left = r.count(MIN_NAMED_DOT_BYTES); left > 0; left--) vv.push(readNamedDot(r));
  const hello = { protocol, oldestProtocol, cluster, node, incarnation, key, challenge, wall, hlc, complete, vv };
  const table = skipTag(r, TABLE_HASH) && { tableHash: r.uint() };
  skipTag(r, HAS_ZSTD);
  return {
    ...hello,
    ...table,
    ...(skipTag(r, HAS_CLUSTER_IDS) && { clusterIds: readClusterIds(r) }),
    ...(skipTag(r, HAS_ORIGIN) && { origin: { home: readName(r), ageMs: r.uint() } }),
  };
}

export function writeClusterIds(w: Writer, { ids, isEstablished }: ClusterIds): void {
  w.byte(Number(isEstablished));
  w.uint(ids.length);
  for (const id of ids) w.string(id);
}

/** Errors: MALFORMED_MESSAGE. */
export function readClusterIds(r: Reader): ClusterIds {
  const [isEstablished, length] = [r.byte() === 1, r.uint()];
  if (length === 0 || length > MAX_CLUSTER_IDS) throw new MerganserError('MALFORMED_MESSAGE', `${length} cluster IDs`);
  return { ids: Array.from({ length }, () => readName(r)), isEstablished };
}

/** Consumes the tag of an optional field, if it comes next. */
function skipTag(r: Reader, tag: number): boolean {
  const isNext = r.left > 0 && r.source[r.position] === tag;
  if (isNext) r.position++;
  return isNext;
}

function readNamedDot(r: Reader): NamedDot {
  const node = readName(r);
  const incarnation = r.uint();
  return { node, incarnation, n: readDot(r), issuers: readIssuers(r, incarnation) };
}

export interface Proof {
  /**
   * The signature of the receiver's challenge (`proofText` in identity.ts), made with the key in the sender's HELLO.
   */
  readonly signature: string;
  /** The sender's row of the member table. */
  readonly row: MemberRow;
}

export function writeProof({ signature, row }: Proof): Uint8Array {
  const w = new Writer();
  w.byte(PROOF);
  w.string(signature);
  writeRow(w, row);
  return w.finish();
}

/** Errors: MALFORMED_MESSAGE. */
export function readProof(r: Reader): Proof {
  return { signature: readName(r), row: readRow(r) };
}
