/**
 * Lets at most one region serve the global port, and finds out when a majority of regions has lost it.
 *
 *   contact   the latest time at which this node knows the primary region to have run
 *   promise   a region's commitment to support no other primary region until `afterMs` after its contact
 *   lease     the time for which a majority of regions has promised, less a margin. The primary region needs it to serve
 *   vote      a region's statement that it has had no contact for `afterMs`
 *
 * Linked nodes exchange reports with all of these, so they also travel between nodes without a link. Any two majorities
 * share a region, so two leases never overlap. Votes only decide when to move the role; safety does not depend on them.
 * Any node speaks for its region, so a cut within a region can give both sides a majority.
 *
 * No clock is compared with another. A report states durations, and a time on the *receiver's* clock before which it
 * cannot have been sent. So a delayed report shortens a promise, and never extends it.
 *
 * Source: Gray and Cheriton, "Leases", SOSP 1989.
 */
import { compareUtf16 } from '../../base/text-order.js';
import type { LeaseReport } from './relay-message.js';

/** The share of `afterMs` by which a lease ends before its promises. */
const MARGIN_SHARE = 1 / 4;
/** A vote lasts for this share of `afterMs`, unless it is repeated. */
const VOTE_SHARE = 1 / 3;
/** A node that did not run for this share of `afterMs` may have missed a contact. */
const SUSPENDED_SHARE = 1 / 2;
/** Stands for "never" in a report. */
const MAX_AGE_MS = 2 ** 40;

/** What a node knows of a neighbour's process. */
export interface LeasePeer {
  /** Added to this node's time, it gives a lower bound of the neighbour's. */
  clockOffset: number;
}

export interface LeaseView {
  readonly afterMs: number;
  readonly primaryRegion: string;
  /** The previous primary region, if it is known to have stopped serving. */
  readonly releasedBy: string | undefined;
  /** Whether this node serves clients. */
  readonly isServing: boolean;
}

export class Lease {
  readonly #region: string;
  #view: LeaseView | undefined;
  #contactAt = Number.NEGATIVE_INFINITY;
  /** Since when this node has listened for the present primary region, without a break. */
  #listeningSince = 0;
  #updatedAt = Number.NEGATIVE_INFINITY;
  /** This node's latest promise, which may be for an earlier primary region. */
  #promise = { to: '', until: Number.NEGATIVE_INFINITY };
  /** When the promise and the vote of each region end. Both concern the present primary region. */
  readonly #promises = new Map<string, number>();
  readonly #votes = new Map<string, number>();

  constructor(region: string) {
    this.#region = region;
  }

  update(view: LeaseView, now: number): void {
    const { afterMs, primaryRegion, releasedBy, isServing } = view;
    const isNew = primaryRegion !== this.#view?.primaryRegion;
    if (isNew) {
      this.#contactAt = Number.NEGATIVE_INFINITY;
      this.#promises.clear();
      this.#votes.clear();
    }
    if (isNew || now - this.#updatedAt > SUSPENDED_SHARE * afterMs) this.#listeningSince = now;
    this.#view = view;
    this.#updatedAt = now;
    if (primaryRegion === this.#region && isServing) this.#contactAt = now;
    const { to, until } = this.#promise;
    if (to === primaryRegion || to === releasedBy || until <= now) {
      this.#promise = { to: primaryRegion, until: this.#contactAt + afterMs };
      extend(this.#promises, this.#region, this.#promise.until);
    }
    if (this.#isSilent(now)) extend(this.#votes, this.#region, now + VOTE_SHARE * afterMs);
  }

  #isSilent(now: number): boolean {
    return now - Math.max(this.#contactAt, this.#listeningSince) >= (this.#view?.afterMs ?? Number.POSITIVE_INFINITY);
  }

  /** Whether any report of the primary region has reached this node, directly or through others. */
  hasHadContact(now: number): boolean {
    return now - this.#contactAt < MAX_AGE_MS / 2;
  }

  /** When the lease of the primary region ends. */
  endsAt(regions: readonly string[]): number {
    const ends = regions.map((region) => this.#promises.get(region) ?? -MAX_AGE_MS).sort((a, b) => b - a);
    return (ends[majorityOf(regions) - 1] ?? -MAX_AGE_MS) - MARGIN_SHARE * (this.#view?.afterMs ?? 0);
  }

  /** The regions that have lost the primary region, by name. Empty unless they are a majority, and this node agrees. */
  voters(regions: readonly string[], now: number): string[] {
    const voters = regions.filter((region) => (this.#votes.get(region) ?? now) > now);
    return this.#isSilent(now) && voters.length >= majorityOf(regions) ? voters.sort(compareUtf16) : [];
  }

  /** @param configuredMs this node's own setting; 0 if it has none */
  reportFor({ clockOffset }: LeasePeer, configuredMs: number, now: number): LeaseReport {
    const left = (ends: ReadonlyMap<string, number>): [string, number][] =>
      [...ends].flatMap(([region, until]) => (until > now ? [[region, Math.floor(until - now)]] : []));
    return {
      primaryRegion: this.#view?.primaryRegion ?? '',
      configuredMs: Math.ceil(configuredMs),
      senderTime: Math.floor(now),
      receiverTime: Math.max(0, Math.floor(now + clockOffset)),
      contactAgeMs: Math.min(Math.ceil(now - this.#contactAt), MAX_AGE_MS),
      promises: left(this.#promises),
      votes: left(this.#votes),
    };
  }

  receive(from: LeasePeer, report: LeaseReport, now: number): void {
    from.clockOffset = report.senderTime - now;
    if (report.primaryRegion !== this.#view?.primaryRegion) return;
    const sentAt = Math.min(report.receiverTime, now);
    this.#contactAt = Math.max(this.#contactAt, sentAt - report.contactAgeMs);
    for (const [region, ms] of report.promises) extend(this.#promises, region, sentAt + ms);
    for (const [region, ms] of report.votes) extend(this.#votes, region, sentAt + ms);
  }
}

export function majorityOf({ length }: readonly string[]): number {
  return Math.floor(length / 2) + 1;
}

function extend(ends: Map<string, number>, region: string, until: number): void {
  if (until > (ends.get(region) ?? Number.NEGATIVE_INFINITY)) ends.set(region, until);
}
