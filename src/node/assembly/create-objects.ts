/**
 * Connects the object storage (src/objects) to its node: tells it which members are up, and lets it wait for
 * replication and for the disk. A *backing store* is an external object store, such as S3, to which a bucket is
 * uploaded. A member `hasServed` once it has finished joining, and so has the data of the cluster.
 */
import { MerganserError } from '../../base/error.js';
import { Objects } from '../../objects/index.js';
import type { Engine } from '../../store/engine.js';
import { hashText } from '../../base/hash.js';
import { isEnding } from '../../sync/membership/member-table.js';
import type { Member } from '../../sync/membership/member.js';
import type { Replicator } from '../../sync/replicator.js';
import type { AccessControl } from '../access/access-control.js';
import { SharedFreshWait } from '../cluster/shared-fresh-wait.js';
import type { Driver } from '../cluster/driver.js';
import type { Endpoints } from './endpoints.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import { backingRequestLimit } from '../memory/budgets.js';
import type { ResolvedOptions } from './node-options.js';
import { isMarkOfMember, markOf } from './own-requests.js';
import type { OpenedStorage } from './object-storage.js';
import type { CopyHost } from './partition-ports.js';
import type { Readiness } from '../cluster/readiness.js';
import { SliceExchange } from '../http/slice-exchange.js';
import type { Waits } from '../cluster/waits.js';

/** How long the write of an object waits until another node or the disk has its metadata. */
const SAVE_TIMEOUT_MS = 10_000;

/** From node-parts.ts. The last three are created after the object storage, so only callbacks may read them. */
interface Parts {
  readonly isSibling: (node: string) => boolean;
  readonly partitions: { machineOf(node: string): string | undefined } | undefined;
  readonly host: CopyHost | undefined;
  readonly engine: Engine;
  readonly replicator: Replicator;
  readonly driver: Driver;
  readonly access: AccessControl;
  readonly internalErrors: InternalErrors;
  readonly endpoints: Endpoints;
  readonly waits: Waits;
  readonly readiness: Readiness;
}

export function createObjects(parts: Parts, options: ResolvedOptions, storage: OpenedStorage): Objects {
  const { node } = parts.engine.replica;
  const { copies, region, log } = options;
  // Exchanges the bytes of objects with other nodes, in slices over HTTP. Only their metadata is replicated.
  const cluster = new SliceExchange({
    self: node,
    others: () =>
      runningMembers(parts).map((other) => ({
        name: other.node,
        incarnation: other.incarnation,
        isNear: other.region === region,
        isJoining: !parts.replicator.membership.hasServed(other.node),
        mayEnd: mayEnd(parts, other),
        isSibling: parts.isSibling(other.node),
      })),
    machineOf: (name) => parts.partitions?.machineOf(name),
    addressesOf: (name) => addressesOf(parts, name),
    canUpload: (name, bucket) => parts.replicator.membership.hasServed(name) && hasBackingStore(parts, name, bucket),
    access: parts.access,
    onFailure: (address, cause) => log.warn({ address, cause }, 'objects cannot be exchanged with a node'),
  });
  // `freshWait.wait` waits until this node has all writes that the reachable members have now, or until a timeout.
  const freshWait = new SharedFreshWait({ catchUp: (wait) => parts.waits.catchUp(wait) });
  for (const { markRequests } of storage.backed) markRequests?.(() => markOf(parts.replicator.membership.own));
  return new Objects(
    {
      store: parts.engine,
      ...storage,
      cluster,
      copies,
      // The name of any other member that has a backing store for the bucket.
      memberBacking: (bucket) =>
        [...parts.replicator.membership.members.others()].find((other) => hasBackingStore(parts, other.node, bucket))
          ?.node,
      maxBackingRequests: backingRequestLimit(),
      now: parts.engine.replica.moment.now,
      saved: (urgency) => waitUntilSaved(parts, region, urgency === 'background'),
      hasMembers: () => [...parts.replicator.membership.members.others()].length > 0,
      isMemberMissing: () =>
        [...parts.replicator.membership.members.others()].some(({ down, linkId }) => down || linkId === undefined),
      isReady: () => parts.readiness.isReady,
      // Both wait in the same way. A member without a link makes `caughtUp` false, but not `caughtUpWithLinked`.
      caughtUp: async () => (await freshWait.wait()).unreachable.length === 0,
      caughtUpWithLinked: async () => !(await freshWait.wait()).hasTimedOut,
      // Returns a function that tells whether all members have received the writes that this node has now.
      trackDelivery: () => {
        const vv = parts.engine.replica.vv.clone();
        return () => parts.replicator.membership.members.membersLacking(vv).length === 0;
      },
      recordFailed: (error) => parts.internalErrors.reportTask(error),
      uploadFailed: (bucket, key, { code, message }) =>
        log.warn({ bucket, key, code, cause: message }, 'a change is not in its backing store; the node tries again'),
      writesRefused: (bucket, { code, message }) =>
        log.error({ bucket, code, cause: message }, 'a backing store rejects writes, so the node refuses uploads'),
      isOwnRequest: (mark) => isMarkOfMember(mark, parts.replicator.membership),
      changeDropped: (key) =>
        log.warn(
          { key },
          'the data folder has an unsaved change of a document whose object is newer; the object stays',
        ),
      orderUnprotected: (bucket, key, cause) =>
        log.warn(
          { bucket, key, cause },
          'changes go to a backing store without a condition, and can replace later ones',
        ),
    },
    parts.host,
  );
}

function hasBackingStore(parts: Parts, node: string, bucket: string): boolean {
  return parts.replicator.membership.table.get(node)?.buckets?.includes(hashOfBucket(bucket)) === true;
}

/** The addresses of another node. If this node has dialled the present link, that address comes first. */
export function addressesOf(parts: Parts, name: string): readonly string[] {
  const { membership } = parts.replicator;
  const addresses = membership.table.get(name)?.addresses ?? [];
  const link = membership.members.get(name)?.linkId;
  const dialled = link === undefined ? undefined : parts.endpoints.dialledUrl(link);
  return dialled === undefined ? addresses : [dialled, ...addresses];
}

/** Whether the member is unknown or about to end, so that it cannot be relied on to keep copies of objects. */
function mayEnd(parts: Parts, { node }: Member): boolean {
  const row = parts.replicator.membership.table.get(node);
  return row === undefined || isEnding(row);
}

/** The other nodes that are up, as far as this one knows. */
export function runningMembers(parts: Pick<Parts, 'replicator' | 'driver'>): Member[] {
  return [...parts.replicator.membership.members.others()].filter(
    ({ down, stoppedAt }) => !down && stoppedAt === undefined,
  );
}

/**
 * Resolves with true once another node or the disk has all writes of this node so far. Resolves with false if there
 * is nowhere to save them: no disk, and no link to a member that has finished joining.
 * Errors: TIMEOUT, SHUTTING_DOWN.
 * @param isBackground true if no client is waiting. The writes are then sent after the usual pause between steps
 */
async function waitUntilSaved(parts: Parts, ownRegion: string, isBackground: boolean): Promise<boolean> {
  // `dot` is the number of this node's last write.
  const { dot, replica } = parts.engine;
  const linked = (): Member[] =>
    runningMembers(parts).filter(({ node, linkId }) => linkId !== undefined && !parts.isSibling(node));
  const isSaved = (): boolean =>
    linked().some(({ acknowledged }) => acknowledged.get(replica.self) >= dot) || parts.driver.isOnDisk?.(dot) === true;
  // `isOnDisk` is undefined without a data folder. Members that are still joining do not count, because they
  // acknowledge nothing until they have all data.
  const hasNowhereToSave = (): boolean =>
    parts.driver.isOnDisk === undefined && !linked().some(({ node }) => parts.replicator.membership.hasServed(node));
  const isOver = (): boolean => isSaved() || hasNowhereToSave();
  const nearest = linked().find(({ region }) => region === ownRegion) ?? linked()[0];
  // `wake` schedules a regular step. `hurry` sends at once, and requests an immediate acknowledgement from `nearest`.
  if (isBackground || nearest === undefined) parts.driver.wake();
  else parts.driver.hurry(nearest);
  parts.driver.requestSync();
  // The other node may have the writes in its memory only, and be killed together with this one.
  await Promise.all([parts.waits.waitUntilSent(isOver, SAVE_TIMEOUT_MS), parts.waits.durability.written()]);
  if (isOver()) return isSaved();
  const mayBeDone = true;
  throw new MerganserError(
    'TIMEOUT',
    `after ${SAVE_TIMEOUT_MS} ms no other node and no disk has the object`,
    mayBeDone,
  );
}

/** The member table lists buckets by this hash instead of by name, to keep its rows small. */
export function hashOfBucket(bucket: string): number {
  return hashText(bucket) >>> 0;
}
