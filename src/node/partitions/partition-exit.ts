/**
 * Hands over the partitions of a node that stops, is drained or leaves. This happens before the node's own exit
 * (node-exit.ts), while it still serves.
 *
 *   leave                    other nodes take all partitions
 *   drain, or stop without   other nodes take the partitions that no other node serves. The rest stays assigned to this
 *   a working disk           node, which is expected back
 *   stop with a disk         nothing moves
 *
 * A drain or stop then pauses the clients until the next copies have the last writes. If these do not confirm them in
 * time, a drain fails and serves again. A stop continues, with a warning if its disk has them, or else with LOST_WRITES.
 */
import { MerganserError } from '../../base/error.js';
import { isDownFor } from '../../sync/membership/member.js';
import { LAST_WRITES_MS, ONLY_COPY_MS } from '../assembly/node-exit.js';
import { sendWrites } from '../assembly/client-handover.js';
import type { Copy } from './copy.js';
import type { Partitions } from './partitions.js';

/** The longest pause of clients, unless the writes would be lost. It outlasts the link to a frozen node. */
const PAUSE_MS = 8_000;

export class PartitionExit {
  /** What the node waits for. */
  reason: string | undefined;
  readonly #partitions: Partitions;
  readonly #progress: () => number;
  /** The copies whose clients wait for the end of a drain or stop. */
  readonly #paused: Copy[] = [];
  #isClosing = false;

  /** @param progress returns the completed share of the moves in the region */
  constructor(partitions: Partitions, progress: () => number) {
    this.#progress = progress;
    this.#partitions = partitions;
  }

  checkLeave(force: boolean): void {
    const { host, isPaused, self } = this.#partitions;
    if (isPaused && !force)
      throw new MerganserError('BAD_ARGUMENT', 'moves are paused: run merganser partitions resume, and leave again');
    if ([...host.replicator.membership.members.others()].every(({ node }) => host.isSibling(node)))
      throw new MerganserError(
        'BAD_ARGUMENT',
        `the cluster has no other server that could take the partitions of ${self}: add one, or stop this one instead`,
      );
  }

  /** @param timeoutMs how long the handover may go without progress */
  async leave(timeoutMs: number, force: boolean): Promise<void> {
    const partitions = this.#partitions;
    partitions.announce('leaving');
    if (partitions.host.primaries.isInPrimaryRegion) await this.#handOverGlobalPort();
    const countLeft = (): number => {
      const count = partitions.unopened + [...partitions.held.values()].filter((held) => held.needsHandover).length;
      partitions.hasHandedOver = count === 0;
      return count;
    };
    const left = await this.#waitWhileProgressing(countLeft, timeoutMs);
    if (left > 0 && !force) throw new MerganserError('TIMEOUT', describeRest(left, this.#remedyForLeave()));
  }

  #remedyForLeave(): string | undefined {
    const { host, isPaused, map } = this.#partitions;
    if (isPaused) return 'run merganser partitions resume';
    const { remedy } = host.replicator.membership.layouts;
    if (remedy !== undefined) return remedy;
    const down = map.ownRegion.filter(({ isUp, isReplaced }) => !isUp && !isReplaced).map(({ node }) => node);
    if (down.length > 0)
      return `start ${down.join(', ')}, or wait for --repair-after; only if a node is gone for good, evict it`;
    const staysAny = this.#others().some(({ isLinked, isStopping }) => isLinked && !isStopping);
    return staysAny ? undefined : 'keep another node running';
  }

  async drain(timeoutMs: number): Promise<void> {
    this.#partitions.announce('stopping');
    if (this.#partitions.host.primaries.isInPrimaryRegion) await this.#handOverGlobalPort();
    const left = await this.#waitWhileProgressing(this.#trackSoleCopies(), timeoutMs);
    if (left > 0)
      throw new MerganserError('TIMEOUT', `${this.#partitions.self} continues to serve, because ${describeRest(left)}`);
  }

  async confirmDrain(timeoutMs: number): Promise<void> {
    const results = await Promise.all(
      this.#servingCopies().map((copy) => this.#confirmLastWrites(copy, Math.min(timeoutMs, PAUSE_MS))),
    );
    if (!results.includes(false)) return;
    const remedy = 'check the other nodes with merganser status, and repeat the command';
    throw new MerganserError(
      'TIMEOUT',
      `${this.#partitions.self} continues to serve, because ${describeUnconfirmed(results)}: ${remedy}`,
    );
  }

  stay(isDrained: boolean): void {
    if (this.#isClosing) return;
    if (!isDrained) for (const { service } of this.#paused.splice(0)) service.resumeExecuting();
    this.#partitions.announce(isDrained ? 'stopping' : undefined);
  }

  async close(): Promise<Error | undefined> {
    const partitions = this.#partitions;
    const { host, peers } = partitions;
    this.#isClosing = true;
    const copies = partitions.copies();
    const hasDisk = host.dataFolder !== undefined && copies.every(({ node }) => node.storage?.problem === undefined);
    partitions.announce(hasDisk ? 'restarting' : 'stopping');
    peers.liftMoveLimit();
    host.endpoints.liftBandwidthLimit();
    // `close` may be called inside a transaction, which must end first.
    await Promise.resolve();
    if (host.primaries.isInPrimaryRegion) await this.#handOverGlobalPort();
    const left = hasDisk || host.engine.isFenced ? 0 : await this.#rescue();
    await this.#redirectForStop(hasDisk);
    const failure = await partitions.closeCopies();
    // An operator who stops all nodes of a cluster without disks means to discard its data.
    if (left === 0 || this.#others().every(({ isStopping }) => isStopping)) return failure;
    const remedy = 'see merganser partitions, restore lost ones from a backup, and run merganser drain before a stop';
    const message = `no other node has taken ${describeCount(left)} that only ${partitions.self} served: ${remedy}`;
    partitions.options.log.error({ code: 'PARTITION_UNAVAILABLE' }, message);
    return new MerganserError('PARTITION_UNAVAILABLE', message);
  }

  async #redirectForStop(hasDisk: boolean): Promise<void> {
    const { options, self } = this.#partitions;
    const timeoutMs = Math.max(LAST_WRITES_MS, hasDisk ? Math.min(options.stopMs, PAUSE_MS) : options.stopMs);
    const redirect = async (copy: Copy): Promise<boolean> => {
      const isConfirmed = await this.#confirmLastWrites(copy, timeoutMs);
      // These clients need not wait for the other partitions. The copy may be closing, because it is dropped.
      if (isConfirmed) await copy.node.exit.redirectClients().catch(() => undefined);
      return isConfirmed;
    };
    const results = await Promise.all(
      this.#servingCopies()
        .filter((copy) => this.#successorsOf(copy).length > 0)
        .map(redirect),
    );
    if (!hasDisk || !results.includes(false)) return;
    const effect = `clients may miss them while ${self} is down: start it again with the same --data`;
    options.log.warn({ code: 'TIMEOUT' }, `${describeUnconfirmed(results)}, so ${effect}`);
  }

  #servingCopies(): Copy[] {
    return [...this.#partitions.held.values()].flatMap(({ servingCopy }) => servingCopy ?? []);
  }

  #handOverGlobalPort(): Promise<void> {
    const { host, map } = this.#partitions;
    return host.primaries.handOverRegion((name) => {
      const node = map.nodes.get(name);
      return node?.isUp === true && node.ending === undefined && node.states.includes('serving');
    });
  }

  /** The nodes to which the clients of a copy will turn. */
  #successorsOf({ partition }: Copy): string[] {
    const { host, map, options, self } = this.#partitions;
    const keepers = map.keepers(partition).filter(({ node }) => node !== self && !host.isSibling(node));
    const near = keepers.filter(({ region }) => region === options.region);
    return (near.length > 0 ? near : keepers).map(({ node }) => node);
  }

  /** Pauses the clients of a copy. Resolves with whether it has successors, and all of them have its writes. */
  async #confirmLastWrites(copy: Copy, timeoutMs: number): Promise<boolean> {
    const { replicator, waits } = copy.parts;
    // A drop pauses and resumes the clients by itself (client-handover.ts).
    if (this.#partitions.held.get(copy.partition)?.state !== 'dropping') {
      this.#paused.push(copy);
      copy.service.isHandingOver = true;
      copy.service.stopExecuting();
    }
    let successors = this.#successorsOf(copy);
    try {
      const written = sendWrites(copy.parts);
      const hasWrites = (node: string): boolean =>
        replicator.membership.members.get(node)?.acknowledged.covers(written) === true;
      await waits.waitUntil(() => {
        const present = this.#successorsOf(copy);
        if (present.length > 0) successors = present;
        return present.every(hasWrites);
      }, timeoutMs);
      return successors.length > 0 && successors.every(hasWrites);
    } catch {
      // The copy was closed. A drop does that only after its own confirmation.
      return this.#partitions.held.get(copy.partition)?.state === 'dropping';
    }
  }

  /** Waits until other nodes serve all partitions of this one, or none can be expected to. Returns the number left. */
  async #rescue(): Promise<number> {
    const { host, options } = this.#partitions;
    const countLeft = this.#trackSoleCopies();
    const began = host.driver.now();
    const isWorthWaiting = (): boolean => {
      const others = this.#others();
      if (others.some(({ isLinked, isStopping }) => isLinked && !isStopping)) return true;
      // A member may be restarting, as in departure.ts.
      return others.length > 0 && host.driver.now() - began < options.stopMs;
    };
    const isOver = (): boolean => !isWorthWaiting() || host.driver.now() - began > ONLY_COPY_MS;
    return this.#waitWhileProgressing(countLeft, Math.max(options.stopMs, options.joinMs), isOver);
  }

  /** The members that run, or may return. */
  #others(): { isLinked: boolean; isStopping: boolean }[] {
    const { host, map, options } = this.#partitions;
    return [...host.replicator.membership.members.others()]
      .filter((member) => !host.isSibling(member.node) && !isDownFor(member, options.dropAfterMs, host.driver.now()))
      .map(({ node, linkId, stoppedAt }) => {
        const known = map.nodes.get(node);
        const isStopping = stoppedAt !== undefined || (known?.isUp === true && known.ending !== undefined);
        return { isLinked: linkId !== undefined, isStopping };
      });
  }

  /** Returns a function that counts the partitions whose present writes no staying node serves yet. */
  #trackSoleCopies(): () => number {
    const partitions = this.#partitions;
    const written = new Map(partitions.copies().map((copy) => [copy, copy.parts.engine.replica.vv.clone()]));
    return () =>
      [...partitions.held.values()].filter(({ partition, state, copy }) => {
        if (state === 'copying') return false;
        if (copy === undefined) return true;
        const { members } = copy.parts.replicator.membership;
        const vv = written.get(copy) ?? copy.parts.engine.replica.vv;
        return !partitions.map
          .keepers(partition)
          .some(({ node }) => !partitions.host.isSibling(node) && members.get(node)?.acknowledged.covers(vv));
      }).length;
  }

  /** Waits until `countLeft` returns 0, or no move has advanced for `stallMs`. Returns its last result. */
  async #waitWhileProgressing(countLeft: () => number, stallMs: number, isOver = () => false): Promise<number> {
    const { host, peers } = this.#partitions;
    let [left, fewest, moved, progressAt] = [0, Number.POSITIVE_INFINITY, peers.movedBytes, host.driver.now()];
    let furthest = 0;
    await host.waits.waitUntil(() => {
      left = countLeft();
      // The new holders may fetch from other nodes, or other partitions first, while this node sends nothing.
      if (this.#progress() > furthest) [furthest, progressAt] = [this.#progress(), host.driver.now()];
      if (left < fewest || peers.movedBytes > moved) progressAt = host.driver.now();
      [fewest, moved] = [Math.min(left, fewest), peers.movedBytes];
      this.reason = `handing over its partitions: ${left} left`;
      return left === 0 || isOver() || host.driver.now() - progressAt > stallMs;
    });
    this.reason = undefined;
    return left;
  }
}

function describeUnconfirmed(results: readonly boolean[]): string {
  const count = results.filter((isConfirmed) => !isConfirmed).length;
  return `the next copies have not confirmed the last writes to ${describeCount(count)}`;
}

function describeRest(count: number, remedy = 'see merganser partitions'): string {
  return `no other node has taken ${describeCount(count)}: ${remedy}, and repeat the command`;
}

function describeCount(count: number): string {
  return count === 1 ? '1 partition' : `${count} partitions`;
}
