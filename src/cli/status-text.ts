/** The text that `merganser status` prints for one node: a summary, the table of its peers, and its problems. */
import { styleText } from 'node:util';
import { formatBytes, formatSeconds } from '../base/units.js';
import { type DetailedStatus, type NodeStatus, unreadyState } from '../node/cluster/status.js';
import { timeOfDay } from '../node/assembly/status-problems.js';
import { listNames } from '../sync/scrub/name-list.js';
import { describeRegion } from './partitions-text.js';
import { table } from './table.js';

/** Describes a node without a data folder. */
export const MEMORY_ONLY = 'in memory only, and lost when all nodes stop';
/** A certificate's fingerprint is cut to its first eight bytes, written as `AB:CD:…`. */
const FINGERPRINT_CHARACTERS = 23;
/** Not a problem, because most clusters use neither. */
const NEEDS_BOOTSTRAP =
  '  bounded counters and take wait: if this cluster is new, confirm that with merganser bootstrap';

export function describeNode(node: DetailedStatus): string {
  const isHealthy = node.healthy && node.stopping === undefined;
  const state = isHealthy ? styleText('green', 'healthy') : styleText('yellow', describeUnhealthy(node));
  const summary = [
    `${node.keys} ${node.keys === 1 ? 'key' : 'keys'}${describeKeysByType(node.keysByType)}${describeExpiry(node)}`,
    `${formatBytes(node.memory.rssBytes)} resident`,
    describeMemory(node.memory),
    `${node.clients.connections} clients${describeEditors(node.clients)}`,
    `up ${formatSeconds(node.uptimeSeconds)}`,
  ];
  const digest = node.digest === undefined ? '' : `, digest ${node.digest}`;
  const head = [
    `${styleText('bold', node.node)} in ${node.region}: ${state}`,
    `  ${summary.join(', ')}`,
    `  memory: ${describeMemoryParts(node.memory)}`,
    `  data ${describeStorage(node.storage)}`,
    ...describeValuesOnDisk(node.memory),
    ...describeDecisions(node),
    ...describePrimaries(node),
    ...describeIds(node),
    ...describeCaches(node.memory),
    ...describeObjects(node),
    ...describePendingUploads(node),
    ...describeSnapshots(node.memory),
    ...describeSlowCommands(node.clients),
    ...(node.maxBandwidth === undefined ? [] : [`  at most ${formatBytes(node.maxBandwidth)} per second to each peer`]),
    ...describeCredentials(node.credentials),
    ...(node.ready && !node.complete ? [NEEDS_BOOTSTRAP] : []),
    ...describeWayBack(node),
    `  release ${releaseOf(node)}, incarnation ${node.incarnation}, cluster ${node.cluster}${digest}`,
  ];
  const problems = node.problems.map((problem) => `  ${styleText('yellow', '!')} ${problem}\n`).join('');
  const region = node.partitions === undefined ? '' : describeRegion(node.partitions, node.region);
  return `${head.join('\n')}\n${region}${describePeers(node)}${problems}`;
}

function describeWayBack({ oldestRelease, olderMembers = [] }: NodeStatus): string[] {
  const held = olderMembers.length > 0 ? `; new features wait for ${olderMembers.join(', ')}` : '';
  return oldestRelease === undefined ? [] : [`  oldest release that can return: ${oldestRelease}${held}`];
}

function describeDecisions({ decisions, node }: NodeStatus): string[] {
  const { voters = [], decider, obstacle } = decisions ?? {};
  if (obstacle !== undefined) return [`  conditions are refused: ${obstacle}`];
  if (voters.every((voter) => voter === node)) return [];
  return [
    `  voters for conditions: ${voters.map((voter) => (voter === decider ? `${voter} (decides)` : voter)).join(', ')}`,
  ];
}

function describePrimaries({ redis }: NodeStatus): string[] {
  const { primary, primaryRegion, globalPrimary } = redis ?? {};
  const node = globalPrimary === undefined ? '' : ` (${globalPrimary})`;
  return [
    ...(primary === undefined ? [] : [`  primary for Redis clients: ${primary}`]),
    ...(primaryRegion === undefined ? [] : [`  primary region: ${primaryRegion}${node}`]),
  ];
}

function describeEditors({ editors, documents }: NodeStatus['clients']): string {
  return editors > 0 ? `, ${editors} editors of ${documents} documents` : '';
}

/** Keys per type, the most frequent first. */
function describeKeysByType(keys: NodeStatus['keysByType'] = {}): string {
  const kinds = Object.entries(keys).sort(([, a], [, b]) => b - a);
  return kinds.length === 0 ? '' : ` (${kinds.map(([type, n]) => `${n} ${type}`).join(', ')})`;
}

function describeExpiry({ expiringKeys }: NodeStatus): string {
  return expiringKeys > 0 ? `, ${expiringKeys} of them expire` : '';
}

/** Describes a node that is unhealthy or stopping: `degraded` if it serves, otherwise its state and the reason. */
function describeUnhealthy(node: NodeStatus): string {
  if (node.ready && node.stopping === undefined) return 'degraded';
  // The state (`stopping`, `joining` or `refused`) is also the name of the field that holds the reason.
  const state = unreadyState(node);
  return `${state}, ${node[state]}`;
}

/** Used memory as a share of the limit. */
function describeMemory({ kind, usedBytes, limitBytes }: NodeStatus['memory']): string {
  const unit = kind === 'heap' ? 'JavaScript heap' : 'memory limit';
  return `${Math.round((100 * usedBytes) / limitBytes)} % of ${formatBytes(limitBytes)} ${unit} used`;
}

/** Memory use by purpose, largest first. Omits parts below 1% of the resident memory. */
function describeMemoryParts({ parts, rssBytes }: NodeStatus['memory']): string {
  const large = Object.entries(parts).filter(([, part]) => part >= rssBytes / 100);
  return large
    .sort(([, a], [, b]) => b - a)
    .map(([name, part]) => `${name} ${formatBytes(part)}`)
    .join(', ');
}

function describeValuesOnDisk({ diskBytes }: NodeStatus['memory']): string[] {
  return diskBytes === 0
    ? []
    : [`  ${formatBytes(diskBytes)} of values are on disk, because they do not fit into memory`];
}

/** The size, evictions and hit rate of the caches. */
function describeCaches({ caches }: NodeStatus['memory']): string[] {
  if (caches === undefined) return [];
  const { values, evicted, hits, misses } = caches;
  const hitRate = hits + misses === 0 ? '' : `, ${Math.round((100 * hits) / (hits + misses))} % of reads found one`;
  return [`  caches: ${values} values in ${formatBytes(caches.bytes)}, ${evicted} evicted${hitRate}`];
}

/** The size and hit rate of the node's object storage, if it is in use. */
function describeObjects({ objects }: NodeStatus): string[] {
  const { bytesInMemory, bytesOnDisk, hits, misses } = objects;
  if (bytesInMemory + bytesOnDisk + misses === 0) return [];
  const hitRate =
    hits + misses === 0 ? '' : `, ${Math.round((100 * hits) / (hits + misses))} % of reads found theirs here`;
  return [`  objects: ${formatBytes(bytesInMemory)} in memory, ${formatBytes(bytesOnDisk)} on disk${hitRate}`];
}

function describePendingUploads({ objects }: NodeStatus): string[] {
  return Object.entries(objects.uploads).flatMap(([bucket, { waiting, oldest }]) => {
    if (oldest === undefined) return [];
    const [noun, verb] = waiting === 1 ? ['change', 'waits'] : ['changes', 'wait'];
    return [`  ${waiting} ${noun} of the bucket ${bucket} ${verb} for its backing store, since ${timeOfDay(oldest)}`];
  });
}

/** Shows open snapshots, because one that was forgotten takes more and more memory. */
function describeSnapshots({ snapshots }: NodeStatus['memory']): string[] {
  if (snapshots.open === 0) return [];
  const { open, oldestSeconds } = snapshots;
  return [
    `  ${open} open snapshots take ${formatBytes(snapshots.bytes)}, the oldest for ${formatSeconds(oldestSeconds)}`,
  ];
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

/** The release of a node. Early releases do not report it. */
function releaseOf({ release = 'unknown' }: Partial<NodeStatus>): string {
  return release;
}

function describeStorage(storage: NodeStatus['storage']): string {
  if (storage === undefined) return MEMORY_ONLY;
  const { folder, fsync, checkpoint } = storage;
  const writing = checkpoint === undefined ? '' : `, writing a checkpoint (${Math.round(100 * checkpoint)} %)`;
  return `in ${folder}, ${formatBytes(storage.bytes)}, fsync ${fsync}${writing}`;
}

/**
 * The titles of the columns. `sent through` is the time up to which the peer has all writes of this node, and `received
 * through` the time up to which this node has all writes of the peer.
 */
const PEER_COLUMNS = [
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
  return (rows.length === 0 ? '  no peers\n' : table(PEER_COLUMNS, rows)) + byRegion.map(describeRemote).join('');
}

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
  const ago = ageMs < 10_000 ? `${(ageMs / 1000).toFixed(1)} s` : formatSeconds(Math.round(ageMs / 1000));
  return `${timeOfDay(wall)} (${ago} ago)`;
}

/** Bytes that crossed the link, and the compression ratio if it is noticeable. @param plain bytes before compression */
function describeTraffic(wire: number, plain: number): string {
  const ratio = plain / Math.max(1, wire);
  return ratio < 1.05 ? formatBytes(wire) : `${formatBytes(wire)} (${ratio.toFixed(1)}× smaller)`;
}

/** Why this node reaches a peer only through other nodes. That is a remark, and does not count as a problem. */
function describeRemote({ node, state, dialFailure }: NodeStatus['peers'][number]): string {
  if (state !== 'remote' || dialFailure === undefined) return '';
  return `  ${node} is reached through other nodes: ${dialFailure.trouble} (${dialFailure.url})\n`;
}

function describeIds({ ids }: NodeStatus): string[] {
  if (ids?.shortenedToMs === undefined) return [];
  const hours = (ids.shortenedToMs / 3_600_000).toFixed(1);
  return [`  ids of writes last only ${hours} h, because memory is short; raise --max-memory to keep them longer`];
}
