/**
 * Evictions: an operator declares that the current incarnation of a node will not return. The other members then stop
 * keeping tombstones and other data that only the evicted node still lacks. An incarnation, or *process*, is one run of
 * a node. The gossiped member table has one *row* for the newest process of each node.
 *
 * Example: `eu-1` was destroyed. While it counts as a member, every tombstone is kept for it. An operator evicts it,
 * and the tombstones can be dropped.
 *
 * An eviction takes these steps:
 *
 *   1. `order` receives the operator's order at one node, and checks it.
 *   2. `relay` passes it on to the administration API of each peer (`EvictOutput` in events.ts).
 *   3. `carryOut`, at this node and at each peer, marks the row of the process as evicted. membership.ts then removes
 *      the member and closes its link. If the evicted process itself learns of the mark, it refuses all writes.
 *
 * The order travels over HTTP, with the permissions of an administrator, and never over a link: otherwise one faulty
 * member table could evict all members. The marks in a table only show that one side has missed an order:
 *
 *   - If the peer lacks the order, this node repeats step 2.
 *   - If this node lacks the order, `fetchOrders` requests it from the peer's administration API. It does so only if
 *     the peer is a *seed*: an operator has configured its address. Nodes without a listener, or behind a NAT, receive
 *     orders only in this way.
 *
 * The table drops the rows of ended processes after a while (forgetting.ts), but an order can still be needed later: a
 * new node may meet the evicted process first, and would replicate with it for ever. So `#history` remembers the
 * evicted processes, and `relayIfMissed` sends the order for them. An old start time alone does not justify an order:
 * the process may never have been a member, and an eviction would lose its writes.
 */
import { MerganserError } from '../../base/error.js';
import { MAX_MEMBERS } from '../../base/limits.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import {
  hasLeftOrWasEvicted,
  type IncarnationId,
  isSameProcess,
  type MemberRow,
  type MemberTable,
  type ProcessId,
  withMark,
} from './member-table.js';
import { isDownFor, isLinked, type Member } from './member.js';
import type { Members } from './members.js';
import type { OwnRow } from './own-row.js';

/**
 * How long `mutuallyEvictedNode` reports a node. The other process repeats its order after each attempt to connect,
 * so the report lasts while that process runs.
 */
const MUTUAL_EVICTION_MS = 60_000;
/** If the member table is more than half full, temporary members are evicted this many times sooner. */
const CROWDED_SPEEDUP = 100;
/** The grace period in which temporary members can reconnect after a permanent member returns (`evictTemporary`). */
const RECONNECT_GRACE_MS = 60_000;

/** The evictions that a node has carried out. */
export interface EvictionOrders {
  /** The process that has carried them out and sends this list. */
  readonly by: IncarnationId;
  readonly evicted: readonly ProcessId[];
}

export class Evictions {
  readonly #table: MemberTable;
  readonly #members: Members;
  readonly #own: OwnRow;
  readonly #links: Links;
  /** A temporary member (one with a generated name) is evicted after it was down for this long. */
  readonly #temporaryMs: number;
  /** The last order to evict this process that was ignored, because this node had evicted its sender. */
  #ignoredOrder: { readonly by: IncarnationId; readonly at: number } | undefined;
  /** The last `MAX_MEMBERS` evicted processes, oldest first, keyed by `labelOf`. Entries outlive the table's rows. */
  readonly #history = new Map<string, ProcessId>();
  /** The last time at which a member with a permanent name was down. */
  #permanentDownAt = Number.NEGATIVE_INFINITY;

  constructor(table: MemberTable, members: Members, own: OwnRow, links: Links, temporaryMs: number) {
    this.#table = table;
    this.#members = members;
    this.#own = own;
    this.#links = links;
    this.#temporaryMs = temporaryMs;
  }

  /**
   * Processes an operator's order to this node, and passes it on. Returns the row of the evicted node.
   * Errors: NOT_FOUND, BAD_ARGUMENT, MEMBER_ALIVE.
   * @param force evicts the node even if it seems to run
   */
  order(node: string, force: boolean, now: number): MemberRow {
    const row = this.#table.get(node);
    if (row === undefined) throw new MerganserError('NOT_FOUND', `there is no member called ${node}`);
    if (node === this.#own.current.node) {
      throw new MerganserError(
        'BAD_ARGUMENT',
        `${node} cannot evict itself: let it leave, or evict it at another node`,
      );
    }
    if (hasLeftOrWasEvicted(row))
      throw new MerganserError('BAD_ARGUMENT', `incarnation ${row.incarnation} of ${node} is ${row.state}`);
    const member = this.#members.get(node);
    // The node seems to run if it has a link to this node, or if no member has marked it as silent (`suspect`).
    const isRunning = (member !== undefined && isLinked(member)) || row.state !== 'suspect';
    if (isRunning && !force) throw new MerganserError('MEMBER_ALIVE', `${node} is ${row.state}`);
    for (const link of this.#links.all()) this.relay(link, row);
    this.carryOut(row, now);
    return this.#table.get(node) as MemberRow;
  }

  /**
   * Marks a process as evicted. The name, the start time and the public key must all match, because the order may be
   * meant for an impostor that has copied the name and the start time of a running member.
   * @param by the process that passed the order on, if it was given elsewhere. The order is ignored if that process was
   *   evicted itself: if two nodes evict each other, both would otherwise lose the writes that only they have.
   * @returns whether the order changed anything
   */
  carryOut(process: ProcessId, now: number, by?: IncarnationId): boolean {
    const row = this.#table.get(process.node);
    if (row === undefined || !isSameProcess(row, process) || hasLeftOrWasEvicted(row)) return false;
    if (by !== undefined && this.isEvicted(by)) {
      if (row.node === this.#own.current.node) this.#ignoredOrder = { by, at: now };
      return false;
    }
    this.#table.put(withMark(row, 'evicted'), now);
    return true;
  }

  /** The name of a running node, if it and this node have evicted each other. */
  mutuallyEvictedNode(now: number): string | undefined {
    const order = this.#ignoredOrder;
    if (order === undefined || now - order.at >= MUTUAL_EVICTION_MS) return undefined;
    return this.isEvicted(order.by) ? order.by.node : undefined;
  }

  /** Whether this incarnation was evicted. */
  isEvicted(process: IncarnationId | undefined): boolean {
    if (process === undefined) return false;
    const row = this.#table.get(process.node);
    return row?.state === 'evicted' && row.incarnation === process.incarnation;
  }

  /** Must be called for each row that enters the table as evicted. */
  remember({ node, incarnation, key }: ProcessId): void {
    const process = { node, incarnation, key };
    this.#history.set(labelOf(process), process);
    const [oldest] = this.#history.keys();
    if (this.#history.size > MAX_MEMBERS) this.#history.delete(oldest as string);
  }

  /** The orders that this node has carried out. The administration API serves them to a peer's `fetchOrders`. */
  get orders(): EvictionOrders {
    return { by: this.#self, evicted: [...this.#history.values()] };
  }

  /** Whether this node has missed an order: a received row is marked as evicted, but its process is a member here. */
  hasMissedOrder(received: MemberRow): boolean {
    if (received.state !== 'evicted') return false;
    const known = this.#table.get(received.node);
    return known !== undefined && isSameProcess(known, received) && !hasLeftOrWasEvicted(known);
  }

  /** Requests the orders of a peer that has reported an eviction, if an operator has configured its address. */
  fetchOrders(link: Link): void {
    if (link.isTrusted) this.#links.fetchEvictions(link);
  }

  /** Carries out the orders that the administration API of a seed has listed. */
  carryOutAll({ by, evicted }: EvictionOrders, now: number): void {
    for (const process of evicted) this.carryOut(process, now, by);
  }

  /**
   * Called if a peer sends the row of a process that this node has dropped from its table. If the process was evicted,
   * but the peer still treats it as a member, sends the peer the order.
   */
  relayIfMissed(link: Link, row: MemberRow): void {
    if (!hasLeftOrWasEvicted(row) && this.remembers(row)) this.relay(link, row);
  }

  /** Whether this node has seen the eviction of a process, whose row it may have dropped since. */
  remembers(process: ProcessId): boolean {
    return this.#history.has(labelOf(process));
  }

  /** Passes an eviction on to the administration API of a peer. */
  relay(link: Link, { node, incarnation, key }: ProcessId): void {
    // The peer has not identified itself yet, so its addresses are unknown.
    if (link.process === undefined) return;
    const addresses = this.#table.get(link.process.node)?.addresses ?? [];
    this.#links.relayEviction({ link: link.id, addresses, node, incarnation, key, by: this.#self });
  }

  get #self(): IncarnationId {
    const { node, incarnation } = this.#own.current;
    return { node, incarnation };
  }

  /**
   * Evicts temporary members that have been down for `#temporaryMs`. A temporary node generates a new name at each
   * start, so no later process will replace its row.
   *
   * Evicts nothing while a permanent member is down too, because the temporary members may be reachable only through
   * that member. After it returns, they get a grace period to reconnect.
   */
  evictTemporary(now: number): void {
    const isCrowded = this.#table.size > MAX_MEMBERS / 2;
    const waitMs = isCrowded ? this.#temporaryMs / CROWDED_SPEEDUP : this.#temporaryMs;
    const down = [...this.#members.others()].filter((member) => member.down);
    const isTemporary = ({ node }: Member): boolean => this.#table.get(node)?.temporary === true;
    if (!down.every(isTemporary)) {
      this.#permanentDownAt = now;
      return;
    }
    if (now - this.#permanentDownAt < Math.min(waitMs, RECONNECT_GRACE_MS)) return;
    // No force is needed, because all of them are down.
    const force = false;
    for (const member of down) if (isDownFor(member, waitMs, now)) this.order(member.node, force, now);
  }
}

function labelOf({ node, incarnation, key }: ProcessId): string {
  return JSON.stringify([node, incarnation, key]);
}
