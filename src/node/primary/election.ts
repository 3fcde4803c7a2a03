/**
 * Chooses the primary of a region. There is no quorum, so each side of a cut gets one.
 *
 * Each node tells its neighbours the best claim that it knows in each region, and the way there (path-vector routing).
 * If a region has none, the candidate that has run longest claims the role, and keeps it until it stops or sees a better
 * claim. It serves only after a barrier with the neighbours in its region. Links are ordered, so each of them has by then
 * seen the claim, and has either answered with a better one, or stopped serving and delivered its writes.
 *
 * Unlike the claims for partitions (master-changes.ts), these are no data. Without partitions there is no cluster store,
 * and a write to the only store would make an empty node look like one that has the data of its cluster.
 */
import { compareUtf16 } from '../../base/text-order.js';
import type { Engine } from '../../store/engine.js';
import { endsWithApplication } from '../../sync/membership/member-table.js';
import type { Barrier } from '../../sync/replication/barrier.js';
import type { Replicator } from '../../sync/replicator.js';
import type { Driver } from '../cluster/driver.js';
import { type Neighbour, RELINK_MS } from './neighbour.js';
import type { Neighbours } from './neighbours.js';
import { type Claim, MAX_HOPS } from './relay-message.js';

/** The longest wait for the writes of neighbours. A node that is too full to merge them must still serve removals. */
export const CATCH_UP_MS = 10_000;

export interface ElectionHost {
  readonly engine: Engine;
  readonly replicator: Replicator;
  readonly driver: Driver;
}

export class Election {
  /** `passing`: the node keeps its claim, but executes nothing, until its successors have its writes. */
  state: 'following' | 'taking' | 'serving' | 'passing' = 'following';
  /** The best claim in each region. */
  claims: ReadonlyMap<string, Claim> = new Map();
  readonly #host: ElectionHost;
  readonly #neighbours: Neighbours;
  /** The highest term seen in the region. It is this node's own while it has a claim. */
  #term = 0;
  #candidateSince: number | undefined;
  #catchUp: { readonly barrier: Barrier; readonly links: string; readonly since: number } | undefined;

  constructor(host: ElectionHost, neighbours: Neighbours) {
    this.#host = host;
    this.#neighbours = neighbours;
  }

  /** The other nodes that could take the role. */
  candidates(): Neighbour[] {
    const { own } = this.#host.replicator.membership;
    return this.#neighbours.all().filter(({ region, standing }) => region === own.region && standing.isCandidate);
  }

  update(isCandidate: boolean, primaryRegion: string, now: number): void {
    const { node, region, incarnation } = this.#host.replicator.membership.own;
    const claims = this.#claimsOfOthers();
    const rival = claims.get(region);
    const own = { node, region, incarnation, primaryRegion, path: [] };
    const isBeaten = rival !== undefined && (this.#term - rival.term || bySeniority(rival, own)) < 0;
    if (isBeaten || (!isCandidate && this.state !== 'passing')) this.state = 'following';
    this.#term = Math.max(this.#term, rival?.term ?? 0);
    if (isCandidate) this.#candidateSince ??= now;
    if (this.state !== 'taking') this.#endCatchUp();
    if (this.state === 'following' && isCandidate && rival === undefined && this.#isNext(now)) {
      this.state = 'taking';
      this.#term++;
    }
    if (this.state !== 'following')
      claims.set(region, { ...own, term: this.#term, isServing: this.state === 'serving' });
    this.claims = claims;
  }

  /** Call it only after the neighbours were told of the claim. Returns whether the node has begun to serve. */
  tryToServe(now: number): boolean {
    if (this.state !== 'taking') return false;
    const { driver, engine, replicator } = this.#host;
    const { own, table } = replicator.membership;
    const awaited = this.#neighbours.all().filter(({ node, region, link, standing }) => {
      const row = table.get(node);
      const mayHaveServed = link !== undefined && row !== undefined && !endsWithApplication(row);
      return region === own.region && (standing.isCandidate || mayHaveServed);
    });
    if (awaited.length > 0) {
      const links = awaited.map(({ link }) => link).join();
      if (this.#catchUp?.links !== links) {
        const since = this.#catchUp?.since ?? now;
        this.#endCatchUp();
        this.#catchUp = { barrier: driver.beginBarrier(), links, since };
      }
      const { barrier, since } = this.#catchUp;
      const hasWrites = awaited.every(({ node }) => barrier.hasWritesOf(node, engine.replica.vv));
      if (!hasWrites && now - since < CATCH_UP_MS) return false;
    }
    this.state = 'serving';
    return true;
  }

  /** Repeats the barrier, because the process did not run for so long that another node may have taken over. */
  reconfirm(): void {
    this.#endCatchUp();
    if (this.state === 'serving' && this.candidates().length > 0) this.state = 'taking';
  }

  #endCatchUp(): void {
    if (this.#catchUp !== undefined) this.#host.driver.endBarrier(this.#catchUp.barrier);
    this.#catchUp = undefined;
  }

  #isNext(now: number): boolean {
    const { members, own, table } = this.#host.replicator.membership;
    // A node that has joined through another region may not have met the primary of its own yet.
    const expectsLink =
      now - (this.#candidateSince ?? now) < RELINK_MS &&
      [...members.others()].some(
        ({ node, region, wasConnected }) =>
          region === own.region && !wasConnected && table.get(node)?.state === 'alive',
      );
    return !expectsLink && this.candidates().every((other) => bySeniority(own, other) < 0);
  }

  #claimsOfOthers(): Map<string, Claim> {
    const self = this.#host.replicator.membership.own.node;
    const best = new Map<string, Claim>();
    for (const { node, link, standing } of this.#neighbours.all())
      for (const told of standing.claims) {
        // A linked node speaks for itself. What others say about it may be outdated.
        const isHearsay = told.node !== node && this.#neighbours.get(told.node)?.link !== undefined;
        if (isHearsay || told.path.includes(self) || told.path.length >= MAX_HOPS) continue;
        const claim = { ...told, path: [node, ...told.path], isServing: told.isServing && link !== undefined };
        const known = best.get(claim.region);
        if (known === undefined || byPreference(claim, known) < 0) best.set(claim.region, claim);
      }
    return best;
  }
}

function bySeniority(a: Pick<Claim, 'node' | 'incarnation'>, b: Pick<Claim, 'node' | 'incarnation'>): number {
  return a.incarnation - b.incarnation || compareUtf16(a.node, b.node);
}

function byPreference(a: Claim, b: Claim): number {
  return (
    b.term - a.term || bySeniority(a, b) || Number(b.isServing) - Number(a.isServing) || a.path.length - b.path.length
  );
}
