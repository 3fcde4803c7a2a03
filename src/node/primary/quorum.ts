/**
 * The write and read quorums of the global port, for one store. A write is answered once a majority of regions has it,
 * and a primary serves once it has what a majority has. Any two majorities share a region.
 *
 * Invariant: a write is confirmed only during the lease (lease.ts), and the read quorum is asked only once the next
 * lease has begun. So no region can acknowledge a confirmed write after its answer to the successor.
 */
import { performance } from '../runtime/real-time.js';
import type { Member } from '../../sync/membership/member.js';
import type { Barrier } from '../../sync/replication/barrier.js';
import type { Waits } from '../cluster/waits.js';
import type { AutomaticFailover } from './automatic-failover.js';
import type { ElectionHost } from './election.js';
import { endsWithApplication, type MemberRow } from '../../sync/membership/member-table.js';
import { isReadQuorum, type Voter } from './read-quorum.js';

/** A member without a link has passed on the writes of third nodes after this time. */
const FORWARDED_MS = 2000;

export interface QuorumHost extends ElectionHost {
  readonly waits: Waits;
}

export class Quorum {
  /** The last write through the global port. Any later reply may reveal it. */
  lastWrite = 0;
  /** A majority has this node's writes up to this one. */
  confirmed = 0;
  readonly #host: QuorumHost;
  readonly #failover: AutomaticFailover;
  readonly #waiters = new Set<(hasFailed: boolean) => void>();
  #isPolling = false;
  #isCaughtUp = false;
  #catchUp: { readonly barrier: Barrier; readonly links: string; readonly since: number } | undefined;

  constructor(host: QuorumHost, failover: AutomaticFailover) {
    this.#host = host;
    this.#failover = failover;
  }

  /** Calls `waiter` once, when `confirmed` has risen or can rise no more. */
  wait(waiter: (hasFailed: boolean) => void): void {
    this.#waiters.add(waiter);
    if (this.#isPolling) return;
    this.#isPolling = true;
    // The caller is in the middle of a command, and the wait begins with a poll.
    queueMicrotask(() => {
      this.#host.driver.requestAcks();
      this.#host.waits
        .waitUntil(() => this.#poll())
        .catch(() => {
          this.#isPolling = false;
          this.#notify(true);
        });
    });
  }

  #poll(): boolean {
    const hasFailed = performance.now() >= this.#failover.answersUntil;
    const before = this.confirmed;
    if (!hasFailed) this.confirmed = Math.max(before, this.#heldByMajority());
    if (hasFailed || this.confirmed > before) this.#notify(hasFailed);
    this.#isPolling = this.#waiters.size > 0;
    return !this.#isPolling;
  }

  #notify(hasFailed: boolean): void {
    const waiters = [...this.#waiters];
    this.#waiters.clear();
    for (const waiter of waiters) waiter(hasFailed);
  }

  /** Nodes that end with their application would leave a successor waiting for them. */
  #voters(): Member[] {
    const { members, table } = this.#host.replicator.membership;
    // The copy of a partition has no address of its own.
    const isCopy = this.#host.replicator.carrier !== undefined;
    return [...members.others()].filter(({ node }) => isCopy || !endsWithApplication(table.get(node) as MemberRow));
  }

  #heldByMajority(): number {
    const { engine, replicator } = this.#host;
    const { own } = replicator.membership;
    const { self } = engine.replica;
    const dots = new Map([[own.region, engine.dot]]);
    for (const { region, acknowledged, settled } of this.#voters())
      dots.set(region, Math.max(dots.get(region) ?? 0, acknowledged.get(self), settled.get(self)));
    return [...dots.values()].sort((a, b) => b - a)[this.#failover.majority - 1] ?? 0;
  }

  /** Poll it before serving. Returns whether this node has what a majority had at the first call since `reset`. */
  pollCatchUp(): boolean {
    if (this.#isCaughtUp) return true;
    const { driver, engine, replicator } = this.#host;
    const { own, savedMembers } = replicator.membership;
    const { vv } = engine.replica;
    const others = this.#voters();
    const links = others.map(({ linkId }) => linkId).join();
    replicator.inquiries.isProgressAwaited = true;
    if (this.#catchUp?.links !== links) {
      this.reset();
      this.#catchUp = { barrier: driver.beginBarrier(), links, since: driver.now() };
    }
    const { barrier, since } = this.#catchUp;
    const isHeard = ({ node, relayedThrough }: Member): boolean =>
      barrier.hasWritesOf(node, vv) || (relayedThrough?.at ?? since) > since + FORWARDED_MS;
    const stateOf = (member: Member): Voter['state'] => {
      if (isHeard(member)) return 'heard';
      return member.stoppedAt === undefined ? 'silent' : 'stopped';
    };
    const voters: Voter[] = [
      { region: own.region, state: 'heard' },
      ...others.map((member) => ({ region: member.region, state: stateOf(member) })),
      ...savedMembers.expected.map(({ region }): Voter => ({ region, state: 'silent' })),
    ];
    if (!isReadQuorum(voters, this.#failover.majority, barrier.isOver(vv))) return false;
    this.reset();
    this.#isCaughtUp = true;
    return true;
  }

  /** Call it whenever another node may have served. */
  reset(): void {
    if (this.#catchUp !== undefined) this.#host.driver.endBarrier(this.#catchUp.barrier);
    this.#catchUp = undefined;
    this.#isCaughtUp = false;
  }
}
