/**
 * Creates a node: checks its options, opens its listener and data folder, chooses its name, and starts it.
 *
 * The name is the first of these that exists:
 *
 *   1. the option `node`, unless the data folder has the name `formerNode`
 *   2. the name saved in the data folder, even if the host, the region or the port has changed since
 *   3. with a listener, a name derived from the region, the host and the port
 *   4. the region with a random suffix
 *
 * A restart must lead to the same name, or the cluster sees a new member. If the name changes with each start, the node
 * is *temporary*: it leaves the cluster when it is closed (node-exit.ts).
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { SYSTEM_CLOCK, type TestTiming } from './runtime/wall-clock.js';
import { NO_OPTIONS } from '../base/known-options.js';
import { Credentials } from './access/credentials.js';
import { defaultName, type ListenAddress } from './runtime/config.js';
import type { Listener } from './assembly/listener.js';
import { connectionLimit } from './memory/budgets.js';
import { MerganserNode } from './assembly/node.js';
import {
  addressOf,
  hasFixedPort,
  type NodeOptions,
  type ResolvedOptions,
  resolveOptions,
} from './assembly/node-options.js';
import { openObjectStorage } from './assembly/object-storage.js';
import { Folder } from './storage/disk.js';
import { finishSettingAside, setAsideForReset } from './storage/set-aside.js';
import { incarnationIn, MemberFile } from './storage/member-file.js';
import { keepAlive } from './runtime/timers.js';
import type { JointExit } from './runtime/this-thread.js';
import { checkSpill } from './memory/spill-store.js';
import { forgetFutureIncarnations } from './runtime/incarnation.js';
import type { Predecessor } from './assembly/predecessor.js';
import { finishSwap } from './storage/folder-swap.js';

/**
 * Starts a node. Resolves when it is ready, or at once with `eager`. Errors: BAD_ARGUMENT for an unknown option,
 * BAD_CONFIG, NO_CREDENTIALS, ADDRESS_IN_USE, and the code with which all other nodes refuse this one.
 */
export async function createNode(options: NodeOptions = NO_OPTIONS): Promise<MerganserNode> {
  // Without `keepAlive`, Node.js would exit if the start waits while no timer or socket is active.
  return keepAlive(startAndAwaitReady(options));
}

/** Starts the next incarnation of a closed node, and does not wait until it is ready. Errors: as `createNode`. */
export async function startSuccessor(
  predecessor: Predecessor,
  options: NodeOptions,
  timing?: TestTiming,
): Promise<MerganserNode> {
  // The name may have come from files that were set aside.
  const node = await keepAlive(startNode(resolveOptions({ ...options, node: predecessor.name }), predecessor, timing));
  predecessor.data?.close();
  return node;
}

/** Promises that `closeForRejoin` and `startSuccessor` follow an eviction. The node may then end its run by itself. */
export function promiseSuccessor(node: MerganserNode): void {
  node.parts.replicator.membership.ownIncarnation.hasSuccessor = true;
}

/** Closes an evicted node so that its successor gets all its data, with or without a data folder. */
export async function closeForRejoin(node: MerganserNode): Promise<Predecessor> {
  const partitioned = node.parts.partitions && (await import('./partitions/partitioned-node.js'));
  const held = [...(partitioned?.partitionsOf(node).held.values() ?? [])];
  node.exit.mustCarryData = true;
  for (const one of held) one.mustCarryData = true;
  await node.close();
  const { slices } = node.parts.objectStorage;
  return {
    ...node.asPredecessor,
    copies: new Map(held.flatMap(({ partition, carried }) => (carried === undefined ? [] : [[partition, carried]]))),
    slices: slices.isPersistent ? undefined : slices,
  };
}

/** Closes a node and sets its files aside, so that its successor is empty. Errors: those of the disk. */
export async function closeForReset(node: MerganserNode): Promise<Predecessor> {
  const path = node.storage?.folder;
  await node.close();
  forgetFutureIncarnations();
  if (path === undefined) return node.asPredecessor;
  const folder = await Folder.open(path);
  try {
    await setAsideForReset(folder);
    return node.asPredecessor;
  } finally {
    await folder.close();
  }
}

/** Starts a node of a test cluster, and does not wait until it is ready. Errors: as `createNode`. */
export async function startForTest(options: NodeOptions, timing: TestTiming): Promise<MerganserNode> {
  return startNode(resolveOptions(options), undefined, timing);
}

/**
 * The error that occurred while the node was closing, if any. The server reads it here, because `close` logs the
 * error instead of throwing it.
 */
export function closeFailureOf(node: MerganserNode | undefined): Error | undefined {
  return node?.closeFailure;
}

/** The steps with which a node ends. The threads of a server take them together. */
export function exitOf(node: MerganserNode): JointExit {
  return node.exit;
}

/** Whether a node has a link to a member. Unlike `status`, it is cheap enough for polling. */
export function hasLinkTo(node: MerganserNode, member: string): boolean {
  return node.parts.replicator.membership.members.get(member)?.linkId !== undefined;
}

/** Whether a node is still joining, or has given up for good because another process has its name. Cheap to poll. */
export function admissionOf(node: MerganserNode): 'pending' | 'settled' | { readonly duplicate: string } {
  const { own, ownIncarnation } = node.parts.replicator.membership;
  const { duplicate } = ownIncarnation;
  if (duplicate !== undefined) return { duplicate };
  return own.state === 'joining' ? 'pending' : 'settled';
}

/** Whether a node has sent all changes to its subscribers. */
export function hasServedSubscribers(node: MerganserNode): boolean {
  return node.parts.endpoints.service?.topics.areSent() !== false;
}

/** Whether a node shows a write that will be taken back. */
export function hasDuplicates(node: MerganserNode): boolean {
  return node.parts.engine.ids.hasDuplicates || node.parts.engine.ids.hasStaleVersions;
}

async function startAndAwaitReady(options: NodeOptions): Promise<MerganserNode> {
  const node = await startNode(resolveOptions(options));
  if (options.eager === true) return node;
  try {
    await node.ready();
    return node;
  } catch (error) {
    await node.close();
    throw error;
  }
}

/** Opens the resources of a node, and starts it. After an error, the listener and the folder are closed again. */
async function startNode(
  options: ResolvedOptions,
  predecessor?: Predecessor,
  timing?: TestTiming,
): Promise<MerganserNode> {
  const startedAt = (timing?.clock ?? SYSTEM_CLOCK).now();
  warnOfEmptyPrefixes(options);
  checkSpill(options.spill);
  const address = addressOf(options.listen);
  const credentials = await Credentials.open(options, address);
  const listener = address && (await openListener(address, options, credentials));
  let folder: Folder | undefined;
  let node: MerganserNode | undefined;
  try {
    if (options.data !== undefined) folder = await Folder.open(options.data);
    if (folder !== undefined) await prepareFolder(folder, options, listener);
    // Unlike `address`, this has the port that the system has selected.
    const listening = listener?.address;
    const saved = folder && (await MemberFile.read(folder));
    const former = saved?.node === options.formerNode ? saved?.node : undefined;
    const name = former ?? options.node ?? saved?.node ?? generateName(options.region, listening);
    const hasStableName = options.node !== undefined || folder !== undefined || hasFixedPort(options);
    const previous = saved === undefined ? 0 : incarnationIn(saved, name);
    const splitNotice =
      folder !== undefined && options.partitions > 1
        ? await (await import('./partitions/split/notice.js')).SplitNotice.claim(folder, previous)
        : undefined;
    const resources = {
      name,
      isTemporary: !hasStableName,
      previousIncarnation: Math.max(splitNotice?.above ?? previous, predecessor?.outnumberedBy ?? 0),
      splitNotice,
      startedAt,
      listening,
      folder,
      credentials,
      timing,
      storage: { ...(await openObjectStorage(options)), ...(predecessor?.slices && { slices: predecessor.slices }) },
    };
    node = new MerganserNode(options, resources);
    if (options.partitions > 1) {
      const { PartitionedNode } = await import('./partitions/partitioned-node.js');
      node.parts.partitions = await PartitionedNode.open(node.parts, options, resources, predecessor?.copies);
    }
    await node.start(listener, predecessor);
    if (splitNotice !== undefined) node.parts.internalErrors.reportRejection(splitNotice.deliver(node.parts));
    return node;
  } catch (error) {
    await node?.exit.abortStart();
    await listener?.close();
    await folder?.close();
    throw error;
  }
}

async function prepareFolder(folder: Folder, options: ResolvedOptions, listener: Listener | undefined): Promise<void> {
  await finishSettingAside(folder);
  await finishSwap(folder);
  if (options.repartition !== true) return;
  listener?.answerJoining(() => 'splitting its data folder');
  await (await import('./partitions/split/split-folder.js')).splitFolder(folder, options);
}

/** Warns of empty prefixes, which match all keys. They are valid, but may come from an unset shell variable. */
function warnOfEmptyPrefixes({ ttl = {}, cache = [], log }: ResolvedOptions): void {
  if ('' in ttl) log.warn({ ms: ttl[''] }, '--ttl has an empty beginning, so new keys of any name expire');
  if (cache.includes('')) log.warn({}, '--cache has an empty beginning, so registers of any name can be evicted');
}

/** Errors: ADDRESS_IN_USE, BAD_CONFIG. */
async function openListener(
  address: ListenAddress,
  options: ResolvedOptions,
  credentials: Credentials,
): Promise<Listener> {
  const { Listener } = await import('./assembly/listener.js');
  if (credentials.secret === undefined)
    return Listener.open(address, { ...options, credentials, refusesProxies: options.insecure !== true });
  const maxConnections = connectionLimit(options.maxMemory, credentials.certificates?.isRequired === true).count;
  // A node with a secret accepts every Host header. Only a node without one needs the defence against DNS rebinding
  // (http/hosts.ts).
  const allowHosts = [...(options.allowHosts ?? []), '*'];
  return Listener.open(address, { ...options, allowHosts, credentials, places: maxConnections });
}

function generateName(region: string, listening: ListenAddress | undefined): string {
  if (listening === undefined) return `${region}-${randomBytes(4).toString('hex')}`;
  return defaultName(region, hostname(), listening);
}
