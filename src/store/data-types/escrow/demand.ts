/**
 * The recent demand for rights to move a bounded counter in one direction. A right is the permission to change the
 * counter by one (crdt/bounded/escrow.ts). Demand comes from operations of this node, completed or refused, and from requests
 * of other nodes. rights-policy.ts derives from the demand how many rights to request and to give.
 *
 * Example: after 100 decrements, `recentUse` is 100. Without further operations, it decays to 37 within 5 s (USE_MS),
 * and is cut to 0 after 10 s (IDLE_MS).
 */
import type { Side } from '../../../crdt/bounded/escrow.js';
import { IDLE_MS, REFUSED_MS, USE_MS } from './rights-policy.js';

/** The demand for the rights of one counter: to decrement (`down`), and to increment (`up`). */
export type Demands = Readonly<Record<Side, Demand>>;

/** `recentUse` is rounded down to 0 below this value, because exponential decay alone would never reach 0. */
const MIN_USE = 0.5;
/** So many different amounts of refused operations are remembered. Forgotten ones return with their next attempt. */
const MAX_REFUSALS = 16;

/** Another node's request for rights. */
interface Request {
  /** Requests are cumulative: this is the number of rights that the node wants to have received in total. */
  readonly total: number;
  readonly firstSeenAt: number;
  /** Since when the node is blocked, whatever its total. */
  blockedAt?: number | undefined;
}

/** All times are milliseconds of a monotonic clock. */
export class Demand {
  /** Rights spent within about the last USE_MS milliseconds. */
  recentUse = 0;
  /** The amount of the largest operation that waits, and that can be granted; as of the last `weighRefusals`. */
  refusedAmount = 0;
  /** The time of the last refusal of each amount, oldest first. An entry ends with a success, or after REFUSED_MS. */
  #refusals: Map<number, number> | undefined;
  /** Unanswered requests, by actor. */
  #requests: Map<number, Request> | undefined;
  #spentSinceUpdate = 0;
  #spentAt = 0;
  #updatedAt: number;

  constructor(now: number) {
    this.#updatedAt = now;
  }

  /** Whether this node has recently spent rights, or lacked some. */
  get isActive(): boolean {
    return this.recentUse > 0 || this.hasRefused;
  }

  /** When `recentUse` drops to 0 at the latest, without further operations. */
  get idleAt(): number {
    return this.#spentAt + IDLE_MS;
  }

  get hasRefused(): boolean {
    return this.#refusals !== undefined;
  }

  noteSpent(n: number, now: number): void {
    this.#spentSinceUpdate += n;
    this.#spentAt = now;
    this.#refusals?.delete(n);
  }

  noteRefused(n: number, now: number): void {
    const refusals = (this.#refusals ??= new Map<number, number>());
    refusals.delete(n);
    refusals.set(n, now);
    if (refusals.size > MAX_REFUSALS) refusals.delete(refusals.keys().next().value as number);
  }

  /** An operation that can never be granted is no demand. @param obtainable the most rights that this node can gather */
  weighRefusals(obtainable: number): void {
    this.refusedAmount = Math.max(0, ...[...(this.#refusals?.keys() ?? [])].filter((n) => n <= obtainable));
  }

  /** Records an open request, and returns when it was first seen. A request for another total is a new one. */
  noteRequest(actor: number, total: number, now: number): number {
    const known = this.#requests?.get(actor);
    if (known?.total === total) return known.firstSeenAt;
    (this.#requests ??= new Map()).set(actor, { total, firstSeenAt: now, blockedAt: known?.blockedAt });
    return now;
  }

  /** Call it after `noteRequest`. Returns for how long the node has been blocked. */
  noteBlocked(actor: number, isBlocked: boolean, now: number): number {
    const request = this.#requests?.get(actor) as Request;
    request.blockedAt = isBlocked ? (request.blockedAt ?? now) : undefined;
    return now - (request.blockedAt ?? now);
  }

  /** Whether another node is blocked. */
  get isAwaited(): boolean {
    for (const { blockedAt } of this.#requests?.values() ?? []) if (blockedAt !== undefined) return true;
    return false;
  }

  forgetRequest(actor: number): void {
    this.#requests?.delete(actor);
  }

  /**
   * Lets `recentUse` decay exponentially, adds the rights spent since the last update, and forgets old refusals.
   * rebalancer.ts calls this before it reads the demand.
   */
  update(now: number): void {
    const elapsedMs = Math.max(0, now - this.#updatedAt);
    this.#updatedAt = now;
    this.recentUse = this.recentUse * Math.exp(-elapsedMs / USE_MS) + this.#spentSinceUpdate;
    this.#spentSinceUpdate = 0;
    if (this.recentUse < MIN_USE || now >= this.idleAt) this.recentUse = 0;
    for (const [n, refusedAt] of this.#refusals ?? []) if (now - refusedAt > REFUSED_MS) this.#refusals?.delete(n);
    if (this.#refusals?.size !== 0) return;
    this.#refusals = undefined;
    this.refusedAmount = 0;
  }
}
