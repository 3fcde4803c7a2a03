/**
 * RELAY: what linked nodes exchange for their Redis clients. After its kind, the message has any number of items:
 *
 *   standing   the sender's part in the choice of primaries (election.ts)
 *   lease      what the sender knows of the regions' support for the primary region (lease.ts)
 *   sentinel   the sender's Sentinel port
 *   script     a cached script for the next primary, which is at the end of `path`
 *   segment    a numbered part of a tunnel (tunnel.ts)
 *   ack        the number of segments of a tunnel that the sender has consumed
 *   reset      the sender does not have this tunnel any more
 */
import { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_NAME_BYTES, MAX_PEER_MESSAGE_BYTES } from '../../base/limits.js';

/** The most links between a client's node and its primary. */
export const MAX_HOPS = 4;

/** A node's statement that it is the primary of its region, or about to be. */
export interface Claim {
  readonly node: string;
  readonly region: string;
  readonly incarnation: number;
  /** Above that of each earlier claim that the node has seen in its region. */
  readonly term: number;
  /** Whether the node executes commands, and all links of `path` are up. */
  readonly isServing: boolean;
  /** The region that serves the global port, in that node's view; empty if none does. */
  readonly primaryRegion: string;
  /** The nodes that lead to it, ending with itself; empty for an own claim. */
  readonly path: readonly string[];
}

export interface Standing {
  /** Whether the node would take the role of primary. */
  readonly isCandidate: boolean;
  /** Its further ports; 0 for none. */
  readonly redisPort: number;
  readonly globalRedisPort: number;
  /** The best claim that it knows in each region. */
  readonly claims: readonly Claim[];
}

export interface LeaseReport {
  /** The primary region in the sender's view, to which all else refers. */
  readonly primaryRegion: string;
  /** The sender's own `--failover-after`; 0 for none. */
  readonly configuredMs: number;
  /** The time of sending on the sender's clock, and a lower bound of it on the receiver's. */
  readonly senderTime: number;
  readonly receiverTime: number;
  readonly contactAgeMs: number;
  readonly promises: RemainingTimes;
  readonly votes: RemainingTimes;
}

type RemainingTimes = readonly (readonly [region: string, ms: number])[];

export const NO_STANDING: Standing = { isCandidate: false, redisPort: 0, globalRedisPort: 0, claims: [] };

/** `open` and `close` begin and end a tunnel. frontends/redis/relay/relay.ts explains the others. */
const SIGNALS = ['open', 'close', 'data', 'end', 'session', 'moved', 'recall', 'stopped'] as const;
export type Signal = (typeof SIGNALS)[number];

export interface Segment {
  readonly kind: 'segment';
  readonly tunnel: number;
  readonly seq: number;
  readonly signal: Signal;
  readonly bytes: Uint8Array;
}

export type RelayItem =
  | Segment
  | { readonly kind: 'standing'; readonly standing: Standing }
  | { readonly kind: 'lease'; readonly report: LeaseReport }
  | { readonly kind: 'sentinel'; readonly port: number }
  | { readonly kind: 'script'; readonly path: readonly string[]; readonly bytes: Uint8Array }
  | { readonly kind: 'ack'; readonly tunnel: number; readonly seq: number }
  | { readonly kind: 'reset'; readonly tunnel: number };

const KINDS: readonly RelayItem['kind'][] = ['segment', 'standing', 'script', 'ack', 'reset', 'lease', 'sentinel'];

export function writeRelayItem(w: Writer, item: RelayItem): void {
  w.byte(KINDS.indexOf(item.kind));
  if ('tunnel' in item) w.uint(item.tunnel);
  if ('seq' in item) w.uint(item.seq);
  if (item.kind === 'segment') w.byte(SIGNALS.indexOf(item.signal));
  else if (item.kind === 'script') writePath(w, item.path);
  else if (item.kind === 'standing') writeStanding(w, item.standing);
  else if (item.kind === 'lease') writeLeaseReport(w, item.report);
  else if (item.kind === 'sentinel') w.uint(item.port);
  if ('bytes' in item) w.bytes(item.bytes);
}

/** Errors: MALFORMED_MESSAGE. */
export function readRelayItem(r: Reader): RelayItem {
  const kind = KINDS[r.byte()] ?? malformed('kind');
  if (kind === 'standing') return { kind, standing: readStanding(r) };
  if (kind === 'lease') return { kind, report: readLeaseReport(r) };
  if (kind === 'sentinel') return { kind, port: r.uint() };
  if (kind === 'script') return { kind, path: readPath(r), bytes: r.view(MAX_PEER_MESSAGE_BYTES) };
  const tunnel = r.uint();
  if (kind === 'reset') return { kind, tunnel };
  const seq = r.uint();
  if (kind === 'ack') return { kind, tunnel, seq };
  return { kind, tunnel, seq, signal: SIGNALS[r.byte()] ?? malformed('signal'), bytes: r.view(MAX_PEER_MESSAGE_BYTES) };
}

/** The content of the signal `open`: the nodes to which the receiver must extend the tunnel. */
export function encodePath(path: readonly string[]): Uint8Array {
  const w = new Writer();
  writePath(w, path);
  return w.finish();
}

export function decodePath(bytes: Uint8Array): string[] {
  return readPath(new Reader(bytes));
}

function writePath(w: Writer, path: readonly string[]): void {
  w.uint(path.length);
  for (const node of path) w.string(node);
}

function readPath(r: Reader): string[] {
  const length = r.uint();
  return length > MAX_HOPS ? malformed('path') : Array.from({ length }, () => r.string(MAX_NAME_BYTES));
}

function writeStanding(w: Writer, { isCandidate, redisPort, globalRedisPort, claims }: Standing): void {
  for (const n of [Number(isCandidate), redisPort, globalRedisPort, claims.length]) w.uint(n);
  for (const claim of claims) {
    for (const name of [claim.node, claim.region, claim.primaryRegion]) w.string(name);
    for (const n of [claim.incarnation, claim.term, Number(claim.isServing)]) w.uint(n);
    writePath(w, claim.path);
  }
}

function readStanding(r: Reader): Standing {
  return {
    isCandidate: r.uint() === 1,
    redisPort: r.uint(),
    globalRedisPort: r.uint(),
    claims: Array.from({ length: r.count(/* minimum bytes per claim */ 7) }, () => ({
      node: r.string(MAX_NAME_BYTES),
      region: r.string(MAX_NAME_BYTES),
      primaryRegion: r.string(MAX_NAME_BYTES),
      incarnation: r.uint(),
      term: r.uint(),
      isServing: r.uint() === 1,
      path: readPath(r),
    })),
  };
}

function writeLeaseReport(w: Writer, report: LeaseReport): void {
  w.string(report.primaryRegion);
  for (const n of [report.configuredMs, report.senderTime, report.receiverTime, report.contactAgeMs]) w.uint(n);
  for (const times of [report.promises, report.votes]) {
    w.uint(times.length);
    for (const [region, ms] of times) {
      w.string(region);
      w.uint(ms);
    }
  }
}

function readLeaseReport(r: Reader): LeaseReport {
  const readTimes = (): RemainingTimes =>
    Array.from({ length: r.count(/* minimum bytes per region */ 2) }, () => [r.string(MAX_NAME_BYTES), r.uint()]);
  return {
    primaryRegion: r.string(MAX_NAME_BYTES),
    configuredMs: r.uint(),
    senderTime: r.uint(),
    receiverTime: r.uint(),
    contactAgeMs: r.uint(),
    promises: readTimes(),
    votes: readTimes(),
  };
}

function malformed(part: string): never {
  throw new MerganserError('MALFORMED_MESSAGE', `a message for Redis clients has an invalid ${part}`);
}
