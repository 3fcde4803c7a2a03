/**
 * The kinds of messages between nodes, and the codec of the short ones. Each message is one WebSocket message, and its
 * first byte is the kind. The codecs of longer messages have files of their own, which are named beside their kinds.
 *
 * Messages refer to actors by the sender's numbers, and define the numbers that the peer has not confirmed yet
 * (actor-numbers.ts).
 */
import type { ActorTable } from '../../base/actor.js';
import { type Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_ACTORS, MAX_DOT, MAX_NAME_BYTES } from '../../base/limits.js';
import { printable } from '../../base/printable.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { type ActorNumbers, writeActors } from './actor-numbers.js';

/**
 * Identity and state of the sender: protocol, cluster, node, incarnation, key, clock, version vector (handshake.ts).
 */
export const HELLO = 1;
/** Cells that bring a replica covering `base` up to `top` (frame.ts). */
export const FRAME = 2;
/** The sender's version vector, the next expected frame, and the number of known actor definitions. */
export const ACK = 3;
/** Refuses an epoch (a run of consecutive frames); the peer starts a later one from the given version vector. */
export const NACK = 4;
/** Clocks for measuring the round trip, and the sender's progress (heartbeat-message.ts). */
export const HEARTBEAT = 5;
/** The reason for closing the link. */
export const GOODBYE = 6;
/** A part of a frame that is larger than one message may be (fragment-message.ts). */
export const FRAGMENT = 7;
/** BEGIN, CHUNK, COMMIT and RESUME: a frame that is too large to be encoded in one step (bulk/bulk-message.ts). */
export const BEGIN = 8;
export const CHUNK = 9;
export const COMMIT = 10;
export const RESUME = 16;
/** The changes that the sender needs from this peer (replication/source-selection.ts). */
export const WANT = 11;
/** Rows of the member table (membership/table-message.ts). */
export const TABLE = 12;
/** Comparison of the data of two replicas (scrub/digest-message.ts). */
export const DIGEST = 13;
/** A request for the version vector, and the answer (barrier-message.ts). */
export const BARRIER = 14;
/** The signature that proves the sender's key, and the sender's row of the member table (handshake.ts). */
export const PROOF = 17;
/** The messages of partitions (partitions/channel-message.ts). Only clusters with partitions use it. */
export const CHANNELS = 18;
/** A question about third nodes, and the answer (inquiry-message.ts). */
export const INQUIRY = 19;
/** Primaries and relayed Redis clients (node/primary/relay-message.ts). The driver passes it on. */
export const RELAY = 20;
/** Another message, compressed (compressed-message.ts). */
export const ZSTD = 21;
/** Whether a client of the sender waits for replication (replication/urgency.ts). */
export const URGENCY = 22;
/** The IDs of the sender's cluster have changed since its HELLO (membership/cluster-id.ts). */
export const CLUSTER_ID = 23;
/** For how long members have been down (membership/absences.ts). */
export const ABSENCES = 24;
/** Processes that have asked for the name of a running node (membership/rivals.ts). Since version 9. */
export const RIVALS = 25;

/** The partition number in every frame. It is always 0, because each partition has a channel of its own. */
export const PARTITION = 0;

/** Reads the partition number. Errors: MALFORMED_MESSAGE unless it is PARTITION. */
export function checkPartition(r: Reader): void {
  const partition = r.uint();
  if (partition !== PARTITION) throw new MerganserError('MALFORMED_MESSAGE', `partition ${partition} does not exist`);
}

/** An entry of a version vector has an actor and a dot. */
export const MIN_VECTOR_ENTRY_BYTES = 2;

/** Writes a version vector. `writeActors` must come earlier in the same message. */
export function writeVector(w: Writer, vv: VersionVector): void {
  w.uint(vv.dots.filter((n) => n > 0).length);
  vv.dots.forEach((n, actor) => {
    if (n === 0) return;
    w.uint(actor);
    w.uint(n);
  });
}

/**
 * Reads a version vector, and translates the peer's actor numbers into local ones. Errors: MALFORMED_MESSAGE;
 * DIVERGED_WRITES if either node has a write whose dot a restarted process has used again.
 */
export function readVector(r: Reader, actors: ActorNumbers): VersionVector {
  const vv = new VersionVector();
  for (let left = r.count(MIN_VECTOR_ENTRY_BYTES); left > 0; left--) {
    const remote = r.uint();
    const n = readDot(r);
    const actor = actors.toLocal(remote);
    actors.checkClaimed(remote, n);
    vv.set(actor, n);
  }
  return vv;
}

/** Reads the sequence number of a write. Errors: MALFORMED_MESSAGE if it exceeds MAX_DOT. */
export function readDot(r: Reader): number {
  const n = r.uint();
  if (n > MAX_DOT) throw new MerganserError('MALFORMED_MESSAGE', `dot ${n} is out of range`);
  return n;
}

export interface Ack {
  /**
   * How many actor definitions the acknowledging node has received. Example: A has sent 5 definitions to B. B answers
   * with 5, and A stops repeating them.
   */
  readonly receivedDefinitions: number;
  readonly epoch: number;
  /** The next expected frame; all earlier ones were applied. */
  readonly nextSeq: number;
  /** A lower bound of the sender's version vector: unchanged entries may be omitted. */
  readonly vv: VersionVector;
}

/** @param confirmed number of this node's actor definitions that the peer has confirmed. Only later ones are sent */
export function writeAck(ack: Ack, table: ActorTable, confirmed: number): Uint8Array {
  const w = new Writer();
  w.byte(ACK);
  writeActors(w, table, confirmed);
  w.uint(ack.receivedDefinitions);
  w.uint(ack.epoch);
  w.uint(ack.nextSeq);
  writeVector(w, ack.vv);
  return w.finish();
}

export function readAck(r: Reader, actors: ActorNumbers): Ack {
  actors.read(r);
  const receivedDefinitions = r.uint();
  const epoch = r.uint();
  const nextSeq = r.uint();
  return { receivedDefinitions, epoch, nextSeq, vv: readVector(r, actors) };
}

export interface Nack {
  /** Frames of this epoch and earlier ones are refused. */
  readonly epoch: number;
  /** The sender's version vector, from which the peer starts again. */
  readonly vv: VersionVector;
}

/** @param confirmed as in `writeAck` */
export function writeNack(nack: Nack, table: ActorTable, confirmed: number): Uint8Array {
  const w = new Writer();
  w.byte(NACK);
  writeActors(w, table, confirmed);
  w.uint(nack.epoch);
  writeVector(w, nack.vv);
  return w.finish();
}

export function readNack(r: Reader, actors: ActorNumbers): Nack {
  actors.read(r);
  const epoch = r.uint();
  return { epoch, vv: readVector(r, actors) };
}

/** Which changes the sender of a WANT needs from the peer. */
export interface Want {
  /** Increases with every WANT on a link, so that the peer can ignore an outdated one. */
  readonly version: number;
  /** Whether the peer must send no frames at all. A hold expires unless another WANT renews it. */
  readonly hold: boolean;
  /** Nodes whose changes the sender gets from another peer. These changes should only be sent if they are late. */
  readonly lazy: ReadonlySet<string>;
  /**
   * The short form for large clusters: all nodes except these are lazy, and `lazy` is empty. A release that does not
   * know the field therefore sends all changes, which costs only traffic.
   */
  readonly only?: ReadonlySet<string>;
}

/** The flags of a WANT. */
const HOLD = 1;
const HAS_ONLY = 2;

export function writeWant(want: Want): Uint8Array {
  const w = new Writer();
  w.byte(WANT);
  w.uint(want.version);
  w.byte((want.hold ? HOLD : 0) | (want.only === undefined ? 0 : HAS_ONLY));
  for (const nodes of want.only === undefined ? [want.lazy] : [want.lazy, want.only]) {
    w.uint(nodes.size);
    for (const node of nodes) w.string(node);
  }
  return w.finish();
}

/** Errors: MALFORMED_MESSAGE. */
export function readWant(r: Reader): Want {
  const version = r.uint();
  const flags = r.byte();
  const want = { version, hold: (flags & HOLD) !== 0, lazy: readNodes(r) };
  return (flags & HAS_ONLY) === 0 ? want : { ...want, only: readNodes(r) };
}

function readNodes(r: Reader): Set<string> {
  const nodes = new Set<string>();
  const count = r.count(/* minimum bytes per name */ 1);
  if (count > MAX_ACTORS)
    throw new MerganserError('MALFORMED_MESSAGE', `a WANT names ${count} nodes; the limit is ${MAX_ACTORS}`);
  for (let left = count; left > 0; left--) nodes.add(r.string(MAX_NAME_BYTES));
  return nodes;
}

/** Limits of the texts in a GOODBYE. */
const MAX_CODE_BYTES = 64;
const MAX_MESSAGE_CHARACTERS = 500;
const MAX_MESSAGE_BYTES = 4096;

export interface Goodbye {
  readonly code: string;
  readonly message: string;
  /**
   * The code STALE_INCARNATION refuses a process because its incarnation (its start time) is too old. To be admitted,
   * the process needs an incarnation above this field and above `excludedUpTo`. This field is the newest incarnation of
   * the refused node that the sender knows. It is 0 if there is none, and with other codes.
   */
  readonly newestIncarnation: number;
  /** With STALE_INCARNATION: the sender refuses all unknown processes that started up to this time. */
  readonly excludedUpTo?: number;
  /** Authenticates a refusal during the handshake, when the sender has not sent PROOF (membership/rejection.ts). */
  readonly signature?: string | undefined;
  /**
   * With STALE_INCARNATION and a signature: the newest incarnation has ended, so the refused process may follow it even
   * if it has served clients. Since version 9.
   */
  readonly isNameFree?: boolean;
}

export function writeGoodbye(goodbye: Goodbye): Uint8Array {
  const w = new Writer();
  w.byte(GOODBYE);
  w.string(goodbye.code);
  w.string(goodbye.message.slice(0, MAX_MESSAGE_CHARACTERS));
  w.uint(goodbye.newestIncarnation);
  w.uint(goodbye.excludedUpTo ?? 0);
  if (goodbye.signature !== undefined) w.string(goodbye.signature);
  if (goodbye.signature !== undefined && goodbye.isNameFree === true) w.byte(1);
  return w.finish();
}

export function readGoodbye(r: Reader): Goodbye {
  const [code, message] = [r.string(MAX_CODE_BYTES), r.string(MAX_MESSAGE_BYTES)];
  const [newestIncarnation, excludedUpTo] = [r.uint(), r.uint()];
  const signature = r.left > 0 ? r.string(MAX_NAME_BYTES) : undefined;
  const goodbye = { code: printable(code), message: printable(message), newestIncarnation, excludedUpTo, signature };
  return r.left > 0 && r.byte() === 1 ? { ...goodbye, isNameFree: true } : goodbye;
}
