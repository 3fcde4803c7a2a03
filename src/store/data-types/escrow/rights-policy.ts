/**
 * Decides how many rights of a bounded counter a node publishes, requests and gives away. These are heuristics: a bad
 * choice makes operations wait for rights more often, but cannot violate a bound, because only unused rights move.
 *
 * A bounded counter, such as a stock of seats, never passes its bounds, because the distance to each bound is divided
 * among the nodes as *rights*. A right is the permission to change the counter by one. Each bound (*side*) has its own
 * rights. The *position* of a node is how far it has moved the value towards the bound. Its *published limit* is the
 * position that it promises not to pass (crdt/bounded/escrow.ts).
 *
 *   - Publish: the limit is ahead of the position by a quarter of the unused rights, and by up to half of them under
 *     heavy use. The node can spend this amount while it is disconnected; after a crash, the amount counts as lost.
 *     Example: with 100 rights at the position 20, the limit is 20 + 80 / 4 = 40.
 *   - Request: a node that has fewer rights than it spent recently requests enough for twice that use. Example: after
 *     spending 30, a node with 10 left requests 50.
 *   - Give: a node gives at most half of the rights that it does not need itself. Example: of 100 unused rights, a node
 *     that has recently spent 20 keeps 40 for itself, and gives up to 30.
 *   - Stand by: a region with less than a tenth of all rights is brought to a sixth. If it has one node, that publishes
 *     at least an eighth of all, because it can publish nothing once the other regions are lost. With
 *     `even`, the richest region instead brings each other one to an equal fraction.
 *
 * A node that lacks rights itself still gives up to half of its unused ones if the requester needs far fewer. Example: a
 * node has 100 and expects to lack 300 more. It gives 10 to a node that has none and requests 10.
 *
 * All this is a forecast. A node is *blocked* if it lacks the rights for a refused operation, and its row says how many:
 *
 *   - An operation that has waited for OUTRANK_MS outranks a forecast. It gets what it lacks, and half of what the giver has more.
 *   - Among blocked nodes, the first by name gets the rights. They flow in that direction only, so they cannot circle.
 *   - An operation that the reachable rights cannot cover does not count (demand.ts).
 */
import type { StandbyPolicy } from '../../../base/standby-policies.js';

/** Period over which use is measured, in milliseconds. */
export const USE_MS = 5_000;
/**
 * Use drops to zero after this time without operations. Use decays exponentially, so without this limit rights would
 * keep moving for a minute after heavy use.
 */
export const IDLE_MS: number = 2 * USE_MS;
/** After a refused operation, the node keeps requesting rights for this many milliseconds. */
export const REFUSED_MS = 5_000;
/**
 * The node with the second most rights answers a request after this delay in milliseconds, the third after twice the
 * delay. They do so only if the request is still unanswered.
 */
export const GIVING_DELAY_MS = 300;
/**
 * An operation outranks the forecasts of other nodes once it has waited this long, in milliseconds. A shorter lack often
 * ends by itself, as when circuits are released, and rights would travel back and forth for it.
 */
export const OUTRANK_MS = 500;
/** Maximum interval between checks of a counter with unanswered requests, in milliseconds. */
export const MAX_CHECK_MS = 2_000;
/**
 * How long after the last operation all nodes have stopped moving rights, in milliseconds. Use drops to zero after
 * IDLE_MS. Each node notices that in its next check, and needs one more check to react to the writes of the others.
 * This assumes round trips of less than half a second.
 */
export const QUIET_AFTER_MS: number = IDLE_MS + 2 * MAX_CHECK_MS;

/** A gift that covers only part of a request is made only if it is at least this fraction of the giver's unused rights. */
const MIN_GIFT_FRACTION = 1 / 8;

/** Fractions of all rights of a counter: the least that a region can spend, and the targets that leave room above it. */
const [LEAST_FRACTION, STANDBY_LEAD, STANDBY_FRACTION] = [1 / 10, 1 / 8, 1 / 6];

/** With `even`, differences up to this part of a region's fraction are not worth a write. */
const EVEN_TOLERANCE = 1 / 10;

/** What this node has recently needed (demand.ts). */
interface Need {
  /** Rights spent within the last USE_MS milliseconds. */
  readonly recentUse: number;
  /** The amount of the largest waiting operation that can be granted. */
  readonly refusedAmount: number;
}

/** The account of this node on one side of a counter, and its recent need. */
export interface AccountView extends Need {
  readonly position: number;
  readonly publishedLimit: number;
  /** Whether no other node is known to have the published limit yet. */
  readonly isLimitPending: boolean;
  /** All rights of the node, including the spent ones. */
  readonly totalRights: number;
  /** Total of all rights received. */
  readonly received: number;
  /** The node requests rights until it has received this total. */
  readonly requestedTotal: number;
  /** The unused rights of all nodes, if this one stands by for its region. */
  readonly standbyTotal?: number;
  /** Whether it must be able to spend half of them without a peer, rather than an eighth. */
  readonly standsByForHalf?: boolean;
}

export function unusedRights({ totalRights, position }: Pick<AccountView, 'totalRights' | 'position'>): number {
  return Math.max(0, totalRights - position);
}

/** How many rights a node lacks; negative for a surplus. Its target is twice its recent use plus the refused amount. */
function shortfall({ recentUse, refusedAmount }: Need, unused: number): number {
  return Math.ceil(2 * recentUse + refusedAmount - unused);
}

/** Whether the use is so small beside the rights that neither the limit nor a request changes while it decays. */
export function isAmple(account: AccountView): boolean {
  return 2 * account.recentUse <= unusedRights(account) / 4 && account.requestedTotal <= account.received;
}

/** The limit to publish. Each change is a write, so the present limit stays unless it is far from the best one. */
export function limitToPublish(account: AccountView): number {
  const { position, publishedLimit, isLimitPending, refusedAmount } = account;
  // Publish no further limit until another node has the previous one.
  if (isLimitPending) return publishedLimit;
  // The *lead* is the amount that the node can still spend under its present limit.
  const lead = publishedLimit - position;
  const bestLead = bestLeadOf(account);
  const isTooShort = lead < refusedAmount || lead < bestLead / 2 || lead < standbyLead(account, LEAST_FRACTION);
  const isTooLong = lead > 2 * bestLead + 1;
  return isTooShort || isTooLong ? Math.min(position + bestLead, Number.MAX_SAFE_INTEGER) : publishedLimit;
}

/** How far the published limit should be ahead of the position. */
function bestLeadOf(account: AccountView): number {
  const unused = unusedRights(account);
  const whileIdle = Math.ceil(unused / 4);
  const underUse = Math.min(Math.ceil(2 * account.recentUse), Math.ceil(unused / 2));
  return Math.min(unused, Math.max(whileIdle, underUse, account.refusedAmount, standbyLead(account, STANDBY_LEAD)));
}

function standbyLead(account: AccountView, fraction: number): number {
  const factor = account.standsByForHalf === true ? 1 / (2 * STANDBY_LEAD) : 1;
  return Math.min(unusedRights(account), Math.ceil((account.standbyTotal ?? 0) * fraction * factor));
}

/** The fraction that each of `regions` others gets unasked. */
export function standbyFraction(regions: number, policy: StandbyPolicy = 'minimal'): number {
  return policy === 'even' ? 1 / (regions + 1) : Math.min(STANDBY_FRACTION, 1 / (2 * regions));
}

/**
 * How many rights to give unasked to one of `regions` others, which has `held` of `total`. Together they get at most
 * half, and the giver keeps what it needs, so rights do not travel back and forth.
 */
export function standbyGift(
  { total, held, regions }: { readonly total: number; readonly held: number; readonly regions: number },
  unused: number,
  need: Need,
): number {
  const fraction = standbyFraction(regions);
  if (total * LEAST_FRACTION < 1 || held >= total * Math.min(LEAST_FRACTION, fraction)) return 0;
  const target = Math.ceil(total * fraction);
  const rest = unused - (target - held);
  return rest >= target && shortfall(need, rest) <= 0 ? target - held : 0;
}

/**
 * Like `standbyGift`, for the policy `even`. The giver's region, which has `own`, keeps an equal fraction, and the giver
 * what it needs.
 */
export function evenGift(
  {
    total,
    held,
    own,
    regions,
  }: { readonly total: number; readonly held: number; readonly own: number; readonly regions: number },
  unused: number,
  need: Need,
): number {
  const target = Math.floor(total * standbyFraction(regions, 'even'));
  const gift = Math.min(target - held, own - target, -shortfall(need, unused));
  return gift > total * EVEN_TOLERANCE * standbyFraction(regions, 'even') ? gift : 0;
}

/** The total to request: the node wants to have received this many rights since the counter was created. */
export function totalToRequest(account: AccountView): number {
  const { received, requestedTotal, recentUse, refusedAmount } = account;
  const unused = unusedRights(account);
  const outstanding = Math.max(0, requestedTotal - received);
  const ownShortfall = shortfall(account, unused);
  const isRunningOut = unused < Math.max(recentUse, refusedAmount);
  if (isRunningOut && ownShortfall > outstanding) return Math.min(received + ownShortfall, Number.MAX_SAFE_INTEGER);
  // Withdraw a request that is no longer needed, by lowering it to the total already received. Otherwise the node would
  // request and give at the same time, and the same rights would travel back and forth.
  const shouldWithdraw = outstanding > 0 && ownShortfall <= 0;
  return shouldWithdraw ? received : requestedTotal;
}

/** The total that this node must have received for its waiting operation; 0 if it is not blocked. */
export function totalToAwait(account: AccountView): number {
  const lack = account.refusedAmount - unusedRights(account);
  return lack > 0 ? Math.min(account.received + lack, Number.MAX_SAFE_INTEGER) : 0;
}

/** A requesting node, as the giver sees it. */
export interface Requester {
  /** The requested rights that it has not received yet. */
  readonly outstanding: number;
  /** The part of them that a waiting operation lacks. */
  readonly lack: number;
  /** For how long it has had such a lack. */
  readonly waitedMs?: number;
  /** The rights that it has and has not spent. */
  readonly unused: number;
  /** Whether its name sorts before the name of the giver. */
  readonly precedesGiver: boolean;
}

/**
 * The number of rights to give. `unused` and `need` are those of the giver.
 * @param isStandby whether it only keeps them for an outage
 */
export function rightsToGive(requester: Requester, unused: number, need: Need, isStandby = false): number {
  if (isStandby) return Math.min(requester.outstanding, unused);
  const { outstanding, lack, waitedMs = 0, precedesGiver } = requester;
  const forForecast = giftForForecast(requester, unused, need);
  const free = unused - need.refusedAmount;
  if (free < 0) return precedesGiver ? Math.min(lack, unused) : 0;
  const forOperation =
    waitedMs < OUTRANK_MS
      ? Math.min(lack, -shortfall(need, unused))
      : Math.max(lack, Math.floor((free - requester.unused) / 2));
  return Math.min(outstanding, free, Math.max(forForecast, forOperation));
}

function giftForForecast(requester: Requester, unused: number, need: Need): number {
  const gift = Math.min(requester.outstanding, Math.ceil(rightsToSplit(requester, unused, need) / 2));
  // Suppress tiny gifts. While the giver's use decays, its surplus grows a little with each check, and each gift costs
  // a write.
  const isWorthAWrite = gift === requester.outstanding || gift >= MIN_GIFT_FRACTION * unused;
  return isWorthAWrite ? gift : 0;
}

/** The giver gives up to half of this amount. It is the giver's surplus, unless the giver lacks rights itself. */
function rightsToSplit(requester: Requester, unused: number, need: Need): number {
  const giverShortfall = shortfall(need, unused);
  const surplus = Math.max(0, -giverShortfall);
  if (giverShortfall <= 0) return surplus;
  const isRequesterModest = requester.outstanding < giverShortfall / 2 && requester.unused <= unused / 2;
  return isRequesterModest ? unused : 0;
}

/** A node that could answer a request, with its unused rights. */
export interface Giver {
  readonly actor: number;
  readonly unused: number;
}

/**
 * How long a request must be unanswered before this node gives rights, in milliseconds. The givers take turns, starting
 * with the node that has the most unused rights. The order of `givers` breaks ties.
 * @param self this node's `actor`
 * @param givers all running nodes except the requesting one
 */
export function givingDelay(self: number, givers: readonly Giver[]): number {
  const ownIndex = givers.findIndex(({ actor }) => actor === self);
  const ownUnused = givers[ownIndex]?.unused ?? 0;
  const preceding = givers.filter(({ unused }, i) => unused > ownUnused || (unused === ownUnused && i < ownIndex));
  return preceding.length * GIVING_DELAY_MS;
}
