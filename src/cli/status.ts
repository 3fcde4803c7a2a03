/**
 * `merganser status`: shows the state of nodes and their peers, as a table or as JSON. With several `--at`, it also
 * compares their data. Nodes that do not answer are listed with the reason.
 *
 * Exit status: 0 if all nodes are healthy; 1 if a node is unhealthy or not serving, or if the nodes hold different data
 * or form separate clusters; 2 if a node does not answer.
 */
import { styleText } from 'node:util';
import { MerganserError } from '../base/error.js';
import { type DetailedStatus, type NodeStatus, unreadyState } from '../node/status.js';
import { timeOfDay } from '../node/status-problems.js';
import { listNames } from '../sync/scrub/name-list.js';
import { DEFAULT_ADDRESS, UNREACHABLE, readStatus } from './request.js';
import { duration } from './duration.js';
import { bytes, table } from './table.js';

/** Describes a node without a data folder. */
export const MEMORY_ONLY = 'in memory only, and lost when all nodes stop';

export interface StatusFlags {
  readonly at?: readonly string[];
  readonly json?: boolean;
  readonly digest?: boolean;
}

/** The timeout for computing a digest, a hash of all data. An idle node hashes about a million keys per second. */
const DIGEST_MS = 300_000;
/** A certificate's fingerprint is cut to its first eight bytes, written as `AB:CD:…`. */
const FINGERPRINT_CHARACTERS = 23;

export async function status(flags: StatusFlags): Promise<void> {
  const urls = flags.at ?? [DEFAULT_ADDRESS];
  const answers = await Promise.all(urls.map((url) => readOrError(url, flags.digest === true)));
  const statuses = answers.filter((result): result is DetailedStatus => !(result instanceof MerganserError));
  const unreachable = answers.filter((result): result is MerganserError => result instanceof MerganserError);
  if (answers.length === 1 && unreachable[0] !== undefined) throw unreachable[0];
  const comparison = compare(statuses);
  if (flags.json === true) {
    const results = answers.map((result, i) =>
      result instanceof MerganserError ? { url: urls[i], code: result.code, detail: result.message } : result,
    );
    process.stdout.write(`${JSON.stringify(results.length === 1 ? results[0] : results, null, 2)}\n`);
  } else {
    const pages = answers.map((result) =>
      result instanceof MerganserError ? describeUnreachable(result) : describeNode(result),
    );
    const verdict = unreachable.length > 0 ? `${comparison.text} (of those that answered)` : comparison.text;
    process.stdout.write(pages.join('\n') + (statuses.length < 2 ? '' : `\n${verdict}\n`));
  }
  if (comparison.isDifferent || statuses.some(({ healthy, ready }) => !healthy || !ready)) process.exitCode = 1;
  if (unreachable.length > 0) process.exitCode = 2;
}

/** The status of a node, or the error if it cannot be reached. */
async function readOrError(url: string, withDigest: boolean): Promise<DetailedStatus | MerganserError> {
  try {
    // Both answers include the node's version vector (`vv`), which `compare` needs.
    if (withDigest) return await readStatus<DetailedStatus>(url, '?digest', DIGEST_MS);
    return await readStatus<DetailedStatus>(url, '?vv');
  } catch (error) {
    if (error instanceof MerganserError && UNREACHABLE.has(error.code)) return error;
    throw error;
  }
}

function describeUnreachable(error: MerganserError): string {
  return `${styleText('yellow', '!')} ${error.message}\n`;
}

/**
 * The titles of the columns. `sent through` is the time up to which the peer has all writes of this node, and `received
 * through` the time up to which this node has all writes of the peer.
 */
const TITLES = [
  'peer',
  'region',
  'state',
  'data',
  'sent through',
  'received through',
  'round trip',
  'sent',
  'received',
];

/** Whether the peer holds the same data, or how far one of the two is behind. */
function describeAgreement({ agreement: { state, differing }, ...peer }: NodeStatus['peers'][number]): string {
  if (state === 'equal') return styleText('green', state);
  if (state === 'DIFFERENT') return styleText('red', `${state} (${listNames(differing, differing.length)})`);
  if (state === 'unknown') return state;
  const seconds = Math.max(peer.sentAgeMs ?? 0, peer.receivedAgeMs ?? 0) / 1000;
  return `${state} (${seconds.toFixed(1)} s, ${Math.max(peer.keysToSend, peer.keysToReceive ?? 0)} keys)`;
}

/** A time of day with its age, for the columns `sent through` and `received through`. */
function describeProgress(wall: number | undefined, ageMs: number | undefined): string {
  if (wall === undefined || ageMs === undefined) return 'unknown';
  const ago = ageMs < 10_000 ? `${(ageMs / 1000).toFixed(1)} s` : duration(Math.round(ageMs / 1000));
  return `${timeOfDay(wall)} (${ago} ago)`;
}

/** Bytes that crossed the link, and the compression ratio if it is noticeable. @param plain bytes before compression */
function describeTraffic(wire: number, plain: number): string {
  const ratio = plain / Math.max(1, wire);
  return ratio < 1.05 ? bytes(wire) : `${bytes(wire)} (${ratio.toFixed(1)}× smaller)`;
}

function describeEditors({ editors, documents }: NodeStatus['clients']): string {
  return editors > 0 ? `, ${editors} editors of ${documents} documents` : '';
}

/** Keys per type, the most frequent first. */
function byType(keys: NodeStatus['keysByType'] = {}): string {
  const kinds = Object.entries(keys).sort(([, a], [, b]) => b - a);
  return kinds.length === 0 ? '' : ` (${kinds.map(([type, n]) => `${n} ${type}`).join(', ')})`;
}

function describeExpiry({ expiringKeys }: NodeStatus): string {
  return expiringKeys > 0 ? `, ${expiringKeys} of them expire` : '';
}

/** Describes a node that is unhealthy or stopping: `degraded` if it serves, otherwise its state and the reason. */
function stateOf(node: NodeStatus): string {
  if (node.ready && node.stopping === undefined) return 'degraded';
  // The state (`stopping`, `joining` or `refused`) is also the name of the field that holds the reason.
  const state = unreadyState(node);
  return `${state}, ${node[state]}`;
}

/** Used memory as a share of the limit. */
function describeMemory({ kind, usedBytes, limitBytes }: NodeStatus['memory']): string {
  const unit = kind === 'heap' ? 'JavaScript heap' : 'memory limit';
  return `${Math.round((100 * usedBytes) / limitBytes)} % of ${bytes(limitBytes)} ${unit} used`;
}

/** Memory use by purpose, largest first. Omits parts below 1% of the resident memory. */
function describeMemoryParts({ parts, rssBytes }: NodeStatus['memory']): string {
  const large = Object.entries(parts).filter(([, part]) => part >= rssBytes / 100);
  return large
    .sort(([, a], [, b]) => b - a)
    .map(([name, part]) => `${name} ${bytes(part)}`)
    .join(', ');
}

function describeValuesOnDisk({ diskBytes }: NodeStatus['memory']): string[] {
  return diskBytes === 0 ? [] : [`  ${bytes(diskBytes)} of values are on disk, because they do not fit into memory`];
}

/** The size, evictions and hit rate of the caches. */
function describeCaches({ caches }: NodeStatus['memory']): string[] {
  if (caches === undefined) return [];
  const { values, evicted, hits, misses } = caches;
  const found = hits + misses === 0 ? '' : `, ${Math.round((100 * hits) / (hits + misses))} % of reads found one`;
  return [`  caches: ${values} values in ${bytes(caches.bytes)}, ${evicted} evicted${found}`];
}

/** The size and hit rate of the node's object storage, and the pending uploads to each backing store. */
function describeObjects({ objects }: NodeStatus): string[] {
  const { bytesInMemory, bytesOnDisk, hits, misses, uploads } = objects;
  const found =
    hits + misses === 0 ? '' : `, ${Math.round((100 * hits) / (hits + misses))} % of reads found theirs here`;
  const stored = `  objects: ${bytes(bytesInMemory)} in memory, ${bytes(bytesOnDisk)} on disk${found}`;
  const pendingUploads = Object.entries(uploads).flatMap(([bucket, { waiting, oldest }]) =>
    oldest === undefined
      ? []
      : [
          `  ${waiting} ${waiting === 1 ? 'change' : 'changes'} of the bucket ${bucket} ${waiting === 1 ? 'waits' : 'wait'} for its backing store, since ${timeOfDay(oldest)}`,
        ],
  );
  const isUnused = bytesInMemory + bytesOnDisk + misses === 0;
  return [...(isUnused ? [] : [stored]), ...pendingUploads];
}

/** Shows open snapshots, because one that was forgotten takes more and more memory. */
function describeSnapshots({ snapshots }: NodeStatus['memory']): string[] {
  if (snapshots.open === 0) return [];
  const { open, oldestSeconds } = snapshots;
  return [`  ${open} open snapshots take ${bytes(snapshots.bytes)}, the oldest for ${duration(oldestSeconds)}`];
}

function describeSlowCommands({ slowCommands }: NodeStatus['clients']): string[] {
  return slowCommands === 0
    ? []
    : [`  slow commands since the start: ${slowCommands}; merganser slowlog lists the last ones`];
}

/**
 * The cluster secrets and the TLS certificate of a node. `secrets` holds only fingerprints, which are safe to print.
 */
function describeCredentials({ secrets, certificate }: NodeStatus['credentials']): string[] {
  const lines = secrets.length === 0 ? [] : [`  secret ${secrets.join(' and ')}`];
  if (certificate === undefined) return lines;
  const { fingerprint, file, until } = certificate;
  const source = file === undefined ? 'issued by the node' : `from ${file}`;
  const lastDay = new Date(until).toISOString().slice(0, 10);
  return [
    ...lines,
    `  certificate ${fingerprint.slice(0, FINGERPRINT_CHARACTERS)}…, ${source}, valid until ${lastDay}`,
  ];
}

/** Why this node reaches a peer only through other nodes. That is a remark, and does not count as a problem. */
function describeRemote({ node, state, dialFailure }: NodeStatus['peers'][number]): string {
  if (state !== 'remote' || dialFailure === undefined) return '';
  return `  ${node} is reached through other nodes: ${dialFailure.trouble} (${dialFailure.url})\n`;
}

/** The release of a node. Early releases do not report it. */
function releaseOf({ release = 'unknown' }: Partial<NodeStatus>): string {
  return release;
}

function describeStorage(storage: NodeStatus['storage']): string {
  if (storage === undefined) return MEMORY_ONLY;
  const { folder, fsync, checkpoint } = storage;
  const writing = checkpoint === undefined ? '' : `, writing a checkpoint (${Math.round(100 * checkpoint)} %)`;
  return `in ${folder}, ${bytes(storage.bytes)}, fsync ${fsync}${writing}`;
}

function describeNode(node: DetailedStatus): string {
  const isHealthy = node.healthy && node.stopping === undefined;
  const state = isHealthy ? styleText('green', 'healthy') : styleText('yellow', stateOf(node));
  const summary = [
    `${node.keys} keys${byType(node.keysByType)}${describeExpiry(node)}`,
    `${bytes(node.memory.rssBytes)} resident`,
    describeMemory(node.memory),
    `${node.clients.connections} clients${describeEditors(node.clients)}`,
    `up ${duration(node.uptimeSeconds)}`,
  ];
  const digest = node.digest === undefined ? '' : `, digest ${node.digest}`;
  const head = [
    `${styleText('bold', node.node)} in ${node.region}: ${state}`,
    `  ${summary.join(', ')}`,
    `  memory: ${describeMemoryParts(node.memory)}`,
    `  data ${describeStorage(node.storage)}`,
    ...describeValuesOnDisk(node.memory),
    ...describeCaches(node.memory),
    ...describeObjects(node),
    ...describeSnapshots(node.memory),
    ...describeSlowCommands(node.clients),
    ...(node.maxBandwidth === undefined ? [] : [`  at most ${bytes(node.maxBandwidth)} per second to each peer`]),
    ...describeCredentials(node.credentials),
    `  release ${releaseOf(node)}, incarnation ${node.incarnation}, cluster ${node.cluster}${digest}`,
  ];
  const problems = node.problems.map((problem) => `  ${styleText('yellow', '!')} ${problem}\n`).join('');
  return `${head.join('\n')}\n${describePeers(node)}${problems}`;
}

/** The table of a node's peers, sorted by region and name. */
function describePeers(node: NodeStatus): string {
  const byRegion = node.peers.toSorted((a, b) => (`${a.region} ${a.node}` < `${b.region} ${b.node}` ? -1 : 1));
  const rows = byRegion.map((peer) => [
    peer.node,
    peer.region,
    peer.state === 'live' ? styleText('green', peer.state) : styleText('yellow', peer.state),
    describeAgreement(peer),
    describeProgress(peer.sentThrough, peer.sentAgeMs),
    describeProgress(peer.receivedThrough, peer.receivedAgeMs),
    peer.state === 'live' || peer.state === 'syncing' ? `${Math.round(peer.rttMs)} ms` : 'unknown',
    describeTraffic(peer.sentBytes, peer.sentPlainBytes),
    describeTraffic(peer.receivedBytes, peer.receivedPlainBytes),
  ]);
  return (rows.length === 0 ? '  no peers\n' : table(TITLES, rows)) + byRegion.map(describeRemote).join('');
}

/**
 * Compares the data of nodes. That is possible only if they have received the same writes, so that their version
 * vectors are equal. The data then differs if the digests differ, or if a node has found a difference to a peer.
 * Nodes of separate clusters count as different, because they never catch up.
 */
function compare(statuses: readonly DetailedStatus[]): { readonly isDifferent: boolean; readonly text: string } {
  const [separate] = statuses.flatMap((one) =>
    statuses.filter((other) => areSeparate(one, other)).map((other) => `${one.node} and ${other.node}`),
  );
  if (separate !== undefined) {
    const text = `SEPARATE: ${separate} do not know each other; to form one cluster, start one of them with --join`;
    return { isDifferent: true, text: styleText('red', text) };
  }
  const vectors = new Set(statuses.map(({ vv }) => canonical(vv ?? {})));
  if (vectors.size > 1)
    return { isDifferent: false, text: styleText('yellow', 'catching up: some nodes lack writes of others') };
  const digests = new Set(statuses.map(({ digest }) => digest));
  const hasKnownDifference = statuses.some(({ peers }) =>
    peers.some(({ agreement: { state } }) => state === 'DIFFERENT'),
  );
  if (digests.size > 1 || hasKnownDifference)
    return {
      isDifferent: true,
      text: styleText('red', 'DIFFERENT: the nodes have received the same writes but hold different data'),
    };
  const newcomer = statuses.find(({ joining }) => joining !== undefined);
  if (newcomer !== undefined)
    return { isDifferent: false, text: styleText('yellow', `catching up: ${newcomer.node} is still joining`) };
  const hasAllDigests = statuses.every(({ digest }) => digest !== undefined);
  const how = hasAllDigests
    ? 'all nodes hold the same data'
    : 'all nodes have received the same writes, and no difference is known';
  return { isDifferent: false, text: styleText('green', `equal: ${how}`) };
}

/** Whether two nodes serve, and neither has the other as a member. They then exchange no data. */
function areSeparate(one: NodeStatus, other: NodeStatus): boolean {
  const hasMember = ({ members }: NodeStatus, name: string): boolean =>
    members.some(({ node, state }) => node === name && state !== 'closed' && state !== 'evicted');
  return one.ready && other.ready && !hasMember(one, other.node) && !hasMember(other, one.node);
}

/** A version vector as a text that does not depend on the order of its entries. */
function canonical(vv: Readonly<Record<string, number>>): string {
  return JSON.stringify(Object.entries(vv).sort(([a], [b]) => (a < b ? -1 : 1)));
}
