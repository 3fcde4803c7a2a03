/**
 * The problems that `status` reports to the operator, with their remedies. A node without any is healthy.
 *
 * Each function returns one line per problem, or an empty list. The web console finds the remedy of a line by its error
 * code or, if it has none, by its wording (console/remedies.ts).
 */
import { absenceRemedy } from '../../base/advice.js';
import { describeValue } from '../../base/argument.js';
import { isAboutSplit } from '../../base/cluster-name.js';
import { MAX_CLOSED_MEMBERS, MAX_RELAYED_ACTORS } from '../../base/limits.js';
import type { ObjectsStatus, QueueStatus } from '../../objects/index.js';
import type { Membership } from '../../sync/membership/membership.js';
import { listNames } from '../../sync/scrub/name-list.js';
import type { MemberStatus } from '../cluster/cluster.js';
import type { NodeParts } from './node-parts.js';
import {
  type DialledPeer,
  isRedundant,
  REPORT_DIAL_FAILURE_AFTER_MS,
  type NodeStatus,
  type SeedStatus,
} from '../cluster/status.js';
import { PATIENCE_MS } from '../storage/answer-gate.js';
import type { StorageStatus } from '../storage/storage-status.js';
import { describeMissingRoom } from '../storage/volume.js';

const FROM_MEMORY = 'answers now come from memory';

/** Problems of the data on disk. */
export function diskProblems(storage: StorageStatus | undefined): string[] {
  if (storage === undefined) return [];
  const { folder, problem, damage, checkpoint, missingBytes = 0, answersFromMemory } = storage;
  const problems: string[] = [];
  if (problem !== undefined) {
    // `checkpoint` is the progress, from 0 to 1, of writing all data to the disk again.
    const progress =
      checkpoint === undefined
        ? ''
        : `; it accepts data again, and ${Math.floor(100 * checkpoint)} % of all data is there`;
    const cause = `new writes are in memory only, because ${folder} did not accept data: ${problem}`;
    problems.push(`DISK_FAILED: ${cause}${progress}${answersFromMemory ? `; ${FROM_MEMORY}` : ''}`);
  } else if (answersFromMemory)
    problems.push(`TIMEOUT: ${FROM_MEMORY}, because a write has not reached ${folder} within ${PATIENCE_MS} ms`);
  if (missingBytes > 0) problems.push(describeMissingRoom(folder, missingBytes));
  if (damage !== undefined)
    problems.push(`BAD_DATA_FOLDER: ${damage}; check the disk, then restart this node. The file is kept as .damaged`);
  return problems;
}

/**
 * Problems with counters to which concurrent writes have given different scales (numbers of decimal places).
 * @param disputed the names of these counters with their scales
 */
export function scaleProblems(disputed: ReadonlyMap<string, readonly number[]>): string[] {
  const [first] = disputed;
  if (first === undefined) return [];
  const [name, scales] = first;
  const example = `${describeValue(name)} with ${scales.join(' and ')}`;
  return [`CONFIG_CONFLICT: ${disputed.size} counters have several scales, ${example}: reset them`];
}

/** Reports a table of actors that is half full. Nothing removes an actor, so the remedy needs planning. */
export function actorProblems(count: number): string[] {
  if (count < MAX_RELAYED_ACTORS / 2) return [];
  const cause = `${count} processes have written to this cluster, and it accepts ${MAX_RELAYED_ACTORS}`;
  const remedy = 'let short-lived programs connect as clients, or export the data and import it into a new cluster';
  return [`TOO_MANY_ACTORS: ${cause}: ${remedy}`];
}

/** An upload to a backing store is reported once it has been pending for this long. */
const LATE_UPLOAD_MS = 60_000;

/**
 * Problems of the object storage. A backing store is an external store, such as S3, to which a bucket is uploaded.
 *
 *   uploads         by bucket, the changes that wait for their upload. Reported if they fail or are late
 *   storeProblem    the nodes seem to have different backing stores for one bucket
 *   uploadProblem   a change waits for a backing store with which no member is configured
 *   bytesProblem    no node can supply the bytes of an object
 *   copyProblem     this node fails to store its copies of objects
 *
 * @param now in milliseconds since 1970
 */
function objectProblems(status: ObjectsStatus, now: number): string[] {
  const { uploads, copyProblem, storeProblem, bytesProblem, uploadProblem } = status;
  const problems = Object.entries(uploads).flatMap(([bucket, queue]) => uploadQueueProblems(bucket, queue, now));
  if (storeProblem !== undefined) problems.push(`BACKING_STORE_FAILED: ${storeProblem}`);
  if (uploadProblem !== undefined)
    problems.push(`BACKING_STORE_FAILED: ${uploadProblem}; start a node with the earlier --objects`);
  if (bytesProblem !== undefined) problems.push(`OBJECT_UNAVAILABLE: ${bytesProblem}`);
  if (copyProblem !== undefined)
    problems.push(
      `NO_SECOND_COPY: this node cannot keep its share of the objects, so some may have too few copies: ${copyProblem}`,
    );
  return problems;
}

function uploadQueueProblems(bucket: string, queue: QueueStatus, now: number): string[] {
  const { waiting, failedKey, problem, blocking } = queue;
  const oldest = queue.oldest ?? now;
  if (problem === undefined && now - oldest < LATE_UPLOAD_MS) return [];
  const [changes, are, which] = waiting === 1 ? ['change', 'is', 'that of'] : ['changes', 'are', 'among them'];
  const subject = `${waiting} ${changes} of the bucket ${bucket} since ${timeOfDay(oldest)}`;
  const line = `BACKING_STORE_FAILED: ${subject} ${are} not in its backing store yet`;
  const held = blocking ? `; the upload of ${JSON.stringify(blocking.key)} holds back ${blocking.held} more` : '';
  if (problem === undefined) return [line + held];
  return [`${line}, ${which} ${JSON.stringify(failedKey)}: ${problem}${held}; see merganser failed-uploads`];
}

/** A linked peer that is further behind than this is reported. */
const STALE_MS = 30_000;

/** Formats the time of day in UTC, like `14:05:09`. @param wall milliseconds since 1970 */
export function timeOfDay(wall: number | undefined): string {
  return wall === undefined ? '?' : new Date(wall).toISOString().slice(11, 19);
}

/** Clocks that differ by at least this much are reported, because users then notice wrong results. */
const CLOCK_DIFFERENCE_MS = 1_000;

function peerProblems(peer: DialledPeer): string[] {
  const name = `peer ${peer.node} in ${peer.region}`;
  return [
    ...linkProblems(peer, name),
    ...clockProblems(peer, name),
    ...dataProblems(peer, name),
    ...lagProblems(peer, name),
  ];
}

function linkProblems({ state, dialFailure }: DialledPeer, name: string): string[] {
  const reason = dialFailure === undefined ? '' : `: ${dialFailure.trouble} (${dialFailure.url})`;
  if (state === 'down') return [`${name} is down${reason}`];
  // A `remote` peer was never linked to this node. That is not reported, because their networks may be separate.
  if (state === 'remote') return [];
  const hasFailedForLong = dialFailure !== undefined && dialFailure.forMs > REPORT_DIAL_FAILURE_AFTER_MS;
  return hasFailedForLong ? [`${name} has no link to this node${reason}`] : [];
}

function clockProblems({ clockAheadMs }: DialledPeer, name: string): string[] {
  if (Math.abs(clockAheadMs) < CLOCK_DIFFERENCE_MS) return [];
  const difference = `${Math.round(Math.abs(clockAheadMs) / 1000)} s ${clockAheadMs < 0 ? 'behind' : 'ahead of'}`;
  const effect = 'keys can expire too early or too late, and an earlier write can replace a later one';
  const cause = `the clock of ${name} is ${difference} that of this node, so ${effect}`;
  return [`CLOCK_SKEW: ${cause}: correct the wrong clock`];
}

/** The reasons why this node and a peer have different data. */
function dataProblems({ postponed, agreement, unknownType }: DialledPeer, name: string): string[] {
  const problems: string[] = [];
  if (postponed) {
    const cause = `this node has no memory for the data of ${name}`;
    problems.push(`OUT_OF_MEMORY: ${cause}: if this lasts, delete data, or give this node more memory`);
  }
  if (agreement.state === 'DIFFERENT') {
    const keys = listNames(agreement.differing, agreement.differing.length);
    problems.push(`REPLICAS_DIFFER: ${name} holds different data: ${keys}`);
  }
  if (unknownType !== undefined) {
    const cause = `${name} does not know the data type "${unknownType}" and receives nothing`;
    problems.push(`UNKNOWN_TYPE: ${cause}: restart it with the type`);
  }
  return problems;
}

/**
 * Replication lag between this node and a linked peer, in either direction. This node has the peer's writes up to the
 * time `receivedThrough`, and the peer has this node's writes up to `sentThrough`.
 */
function lagProblems(peer: DialledPeer, name: string): string[] {
  const { link, foreignTypes, receivedAgeMs = 0, receivedThrough, sentAgeMs = 0, sentThrough } = peer;
  if (link === undefined) return [];
  const problems: string[] = [];
  if (receivedAgeMs > STALE_MS) {
    // `foreignTypes` are data types that only the peer knows. If the peer uses one of them, it sends no data at all.
    const types = foreignTypes.join(', ');
    const hint = `; if it has keys of a type that this node does not know (${types}), restart this node with the type`;
    const problem = `writes of ${name} since ${timeOfDay(receivedThrough)} have not arrived, although it is linked`;
    problems.push(foreignTypes.length === 0 ? problem : problem + hint);
  }
  if (sentAgeMs > STALE_MS)
    problems.push(`${name} has not acknowledged the writes of this node since ${timeOfDay(sentThrough)}`);
  return problems;
}

/** Problems with other nodes, and with the connections to them. */
export function clusterProblems(status: Pick<NodeStatus, 'joining' | 'peers' | 'seeds' | 'members'>): string[] {
  const { joining, peers, seeds, members } = status;
  return [
    ...(joining === undefined ? [] : [`the node is still joining its cluster: ${joining}`]),
    ...peers.flatMap(peerProblems),
    ...seeds.flatMap((seed) => seedProblems(seed, members)),
  ];
}

/** Reports a seed, a node that this one was configured to join, if attempts to connect to it fail. */
function seedProblems(seed: SeedStatus, members: readonly MemberStatus[]): string[] {
  const isFailing = seed.state !== 'connected' && seed.failures > 0;
  // A seed is redundant if it is this node itself, or if another link to it exists.
  if (!isFailing || isRedundant(seed) || wasRemoved(seed, members)) return [];
  const problem = `seed ${seed.url} is not connected: ${seed.trouble}`;
  // An error code means that the seed has answered and still runs, so do not suggest removing it.
  if (seed.code !== undefined) return [problem];
  return [`${problem}; if that node is gone for good, remove it from the setting \`join\``];
}

/** Reports keys that concurrent writes have created with different types. @param conflicts the names of these keys */
export function typeProblems(conflicts: readonly string[]): string[] {
  const [first] = conflicts;
  if (first === undefined) return [];
  const names = describeValue(first) + (conflicts.length > 1 ? ` and ${conflicts.length - 1} more` : '');
  return [`TYPE_CONFLICT: names in use as several types: ${names}`];
}

/** Whether the seed's address belongs only to members that have left (`closed`) or were evicted. */
function wasRemoved({ url }: SeedStatus, members: readonly MemberStatus[]): boolean {
  const atAddress = members.filter(({ addresses }) =>
    addresses.some((other) => withoutScheme(other) === withoutScheme(url)),
  );
  return atAddress.length > 0 && atAddress.every(({ state }) => state === 'closed' || state === 'evicted');
}

/** Strips `ws:` or `wss:`, because both lead to the same node at an address. */
function withoutScheme(url: string): string {
  return url.replace(/^wss?:/, '');
}

/**
 * Reports a member table that is full or filling up. With a full table, the node ignores new nodes. The table fills up
 * while a member is down, because the rows of ended nodes are kept until that member returns. The warning begins when
 * these rows outnumber the free rows. It ignores the extra room for nodes that have left, because using that room makes
 * joining slower.
 */
export function memberTableProblems({ layouts, table, members }: Membership): string[] {
  const { capacity, room, size, endedCount } = table;
  const away = [...members.others()].filter(({ down }) => down).map(({ node }) => node);
  const isFilling = away.length > 0 && endedCount > capacity - size;
  if (room > 0 && !isFilling) return [];
  const freeRows = capacity + MAX_CLOSED_MEMBERS - size;
  const effect =
    room === 0 ? 'ignores further ones' : `has room for ${freeRows} more, of which ${room} can be running or evicted`;
  const remedy = isFilling
    ? `it cannot drop the ${endedCount} that have ended without ${away.join(', ')}; ${absenceRemedy(away.length)}`
    : 'if some are gone for good, evict those';
  return [`TOO_MANY_MEMBERS: this node knows ${size} nodes, and ${effect}: ${layouts.remedy ?? remedy}`];
}

/**
 * Reports members that have been joining for a long time. Such a member may be too small for the data. This node cannot
 * distinguish that from a slow transfer, because a joining node does not report a lack of memory to its peers.
 */
export function joinerProblems({ members }: Membership): string[] {
  const late = [...members.others()].filter(({ isLateJoiner }) => isLateJoiner);
  return late.map(({ node, region }) => {
    const effect = 'removed counters and closed exactlyOnce sessions stay in memory here';
    const remedy = 'if its /readyz reports OUT_OF_MEMORY, restart it with more memory, or stop and evict it';
    return `peer ${node} in ${region} is still joining and lacks data, so ${effect}: ${remedy}`;
  });
}

/** Problems that the parts of a node report themselves. */
export function partProblems(parts: NodeParts): string[] {
  const { access, admin, driver, endpoints, engine, connectionMemory, internalErrors, memory } = parts;
  const isSplitting = parts.replicator.membership.layouts.apart.length > 0;
  return [
    // A refusal is kept for a minute, but its advice to restart a node ends with the split.
    ...endpoints.refusals().filter((refusal) => isSplitting || !isAboutSplit(refusal)),
    ...(parts.dataFolder?.problems() ?? []),
    ...memory.problems(),
    ...connectionMemory.problems(driver.now()),
    ...parts.transferMemory.problems(driver.now()),
    ...admin.problems(),
    ...memberTableProblems(parts.replicator.membership),
    ...joinerProblems(parts.replicator.membership),
    ...parts.reachabilityProblems(),
    ...engine.problems(),
    ...parts.primaries.problems(),
    ...(parts.role.problems?.() ?? []),
    ...(parts.partitions?.problems() ?? []),
    ...internalErrors.problems(),
    ...access.credentials.problems(),
    ...access.expiring.problems(),
    ...objectProblems(parts.objects.status, Date.now()),
  ];
}
