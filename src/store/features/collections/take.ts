/**
 * Chooses the document that `Collection.take` returns. Each document has one *home*, the only node that may hand it out
 * (homes.ts), so two regions never take the same document. The *candidates* are the documents that match the query.
 * `take` first calls `candidatesInSteps`, which may pause, and then `chooseToTake`, which decides without a pause.
 *
 * If the best candidate has its home elsewhere, this node *requests* it, and the home passes it on: this node becomes
 * its home. That takes a round trip, so `take` fails with INSUFFICIENT_RIGHTS, and the caller *waits* by retrying.
 *
 * Example: documents 17 and 18 are queued in this order. `us` is the home of 17, and `eu` is the home of 18. The
 * outcome of a `take` in `eu` depends on the situation:
 *
 *   the caller has time to wait           requests 17 and fails; a retry returns 17, which keeps the queue's order
 *   the caller has no time (left)         returns 18, and requests 17 for a later call
 *   the caller competes with others       returns 18, because callers that all wait for 17 only delay each other
 *   `us` is unreachable                   returns 18
 *
 * `homes.waiters` remembers each caller across its retries, and decides whether it has time and whether it competes.
 * Documents are identified by their cell numbers. Generators pause at each `yield`, and other writes can run meanwhile.
 */
import { MerganserError } from '../../../base/error.js';
import { ITEMS_PER_STEP, LATER, type Steps } from '../../../base/steps.js';
import type { Access } from '../../writes/access.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { MEET_OR_BOOTSTRAP, startOrEvict } from '../../replica/cluster-view.js';
import { catalogOf } from './catalog.js';
import type { Homes } from './homes.js';
import type { CheckedQuery } from './query.js';
import type { Waiter } from './waiters.js';
import { isTooLargeToTake, tooLargeToTake } from './wide-documents.js';
import { Rights } from '../../data-types/escrow/rights.js';

/** A call of `take`. */
export interface TakeCall {
  readonly collection: string;
  readonly query: CheckedQuery;
  /** Whether the caller ignores homes, and so accepts that another region may take the same document. */
  readonly atLeastOnce: boolean;
  /** Identifies the caller across its retries. Undefined if the caller does not retry, and so cannot wait. */
  readonly waiter: Waiter | undefined;
  /** Whether the caller is a client. Documents too large for a client are skipped, or they would block the queue. */
  readonly isClient?: boolean;
}

interface Shortlist {
  readonly candidates: number[];
  /** The best home among the candidates: this node, a node that a request can reach, or neither. */
  readonly best: 'here' | 'reachable' | 'unreachable';
  /** The key of the first document that was passed over for its size. */
  readonly tooLarge: string | undefined;
}

/** The maximum number of candidates with a reachable home that a caller considers for a request. */
const MAX_REQUESTABLE = 256;
/** `requestFurtherDown` doubles its position in the queue each time the caller has waited this much longer. */
const DOUBLING_MS = 100;
/** The result limits of successive searches. The first is small, because an early candidate is usually available. */
const SEARCH_LIMITS = [4, MAX_REQUESTABLE, Number.POSITIVE_INFINITY];

/**
 * Searches with growing limits until it has enough candidates for `chooseToTake`, and returns them in query order.
 * Call `chooseToTake` in the same step, because the candidates or their homes could change during a pause.
 * Errors: VALUE_TOO_LARGE if all matching documents are too large.
 * @param search returns the first `limit` matching documents. If it pauses, some may no longer match
 */
export function* candidatesInSteps(
  access: Access,
  taking: TakeCall,
  search: (limit: number) => Steps<number[]> | number[],
): Steps<number[]> {
  const { collection, query, waiter } = taking;
  const { waiters, vainSearches } = catalogOf(access).homes;
  for (let round = 0; ; round++) {
    const limit = SEARCH_LIMITS[round] ?? Number.POSITIVE_INFINITY;
    // Collect the cells that are released during pauses, because other keys may reuse their numbers.
    const dropped = access.replica.watchDrops();
    try {
      const result = search(limit);
      const found = Array.isArray(result) ? result : yield* result;
      const { candidates, best, tooLarge } = yield* shortlistOf(access, taking, found, dropped.cells);
      if (best === 'here' || found.length === 0) return candidates;
      const hasFoundAll = found.length < limit;
      if (candidates.length === 0 && tooLarge !== undefined && hasFoundAll) throw tooLargeToTake(tooLarge);
      // The found documents are too large, or other callers have taken them during a pause. Search again.
      if (candidates.length === 0) continue;
      // No candidate has its home here. A caller that can wait requests one instead of searching the whole queue.
      if (limit >= MAX_REQUESTABLE && best === 'reachable' && waiters.hasTime(waiter)) return candidates;
      if (hasFoundAll) {
        // Remember that reading the whole queue has found nothing to take here.
        vainSearches.note(collection, query, found.length);
        return candidates;
      }
      // The next search would read the whole queue. Skip it if it was recently in vain for the same query.
      if (limit === MAX_REQUESTABLE && vainSearches.isRecent(collection, query)) return candidates;
    } finally {
      dropped.end();
    }
  }
}

/**
 * Reduces `found` to a list that `chooseToTake` can process in one step. The list keeps, in their original order:
 *
 *   - the first document that the caller may take here, which ends the list;
 *   - up to MAX_REQUESTABLE documents with a reachable home, which can be requested;
 *   - the first document of each other home, so that an error message can name all homes.
 *
 * @param dropped the cells that were released since the search began. The set can grow during each pause
 */
function* shortlistOf(
  access: Access,
  { query: { filters }, atLeastOnce, isClient }: TakeCall,
  found: readonly number[],
  dropped: ReadonlySet<number>,
): Steps<Shortlist> {
  const { replica } = access;
  const { documents, homes } = catalogOf(access);
  const stillMatches = (document: number): boolean => !dropped.has(document) && documents.matches(document, filters);
  const candidates: number[] = [];
  const otherHomes = new Set<string>();
  let requestable = 0;
  let tooLarge: string | undefined;
  let best: Shortlist['best'] = 'unreachable';
  // Each iteration is one step. The first covers the whole result of a limited search, so that there is no pause in
  // which other callers could take its candidates.
  for (let next = 0, end = MAX_REQUESTABLE; ; end += ITEMS_PER_STEP) {
    // An `overlay` holds received writes that are not merged yet. Wait for them, because they may change a home.
    while (replica.overlay !== undefined) yield LATER;
    const homeOf = homes.finder();
    for (; next < Math.min(end, found.length) && best !== 'here'; next++) {
      const document = found[next] as number;
      if (dropped.has(document)) continue;
      const key = replica.cells.name(document);
      // `home` is undefined if the caller may take the document here.
      const home = atLeastOnce || homes.isHere(key) ? undefined : homeOf(key);
      const isFirstOfItsHome = home !== undefined && !otherHomes.has(home.node);
      const isNeeded = home === undefined || isFirstOfItsHome || (home.isReachable && requestable < MAX_REQUESTABLE);
      if (!isNeeded || !stillMatches(document)) continue;
      if (isClient === true && isTooLargeToTake(access, document)) {
        tooLarge ??= key;
        continue;
      }
      candidates.push(document);
      if (home === undefined) best = 'here';
      else otherHomes.add(home.node);
      if (home?.isReachable === true) {
        requestable++;
        best = 'reachable';
      }
    }
    if (best === 'here' || next === found.length) {
      const isFirstStep = end === MAX_REQUESTABLE;
      // Candidates from earlier steps may have changed, so test them again.
      return { candidates: isFirstStep ? candidates : candidates.filter(stillMatches), best, tooLarge };
    }
    yield;
  }
}

/**
 * Returns the first candidate that has its home here, or NO_CELL if there are no candidates. If earlier candidates have
 * reachable homes elsewhere, requests one of them for a retry or a later call. With `atLeastOnce`, returns the first
 * candidate whatever its home, and never refuses.
 *
 * Errors: INSUFFICIENT_RIGHTS if no candidate has its home here, or if the caller must wait for an earlier candidate.
 */
export function chooseToTake(access: Access, taking: TakeCall, candidates: readonly number[]): number {
  const { collection, waiter } = taking;
  const { homes } = catalogOf(access);
  const { waiters } = homes;
  const { chosen, requestable, otherHomes } = chooseOrWait(access, taking, candidates);
  const keys = [...requestable];
  requestOne(homes, keys);
  const isRefused = chosen === NO_CELL && otherHomes.size > 0;
  if (!isRefused) {
    if (waiter !== undefined) waiters.noteServed(waiter);
    return chosen;
  }
  if (waiter !== undefined) {
    waiters.noteRefused(waiter);
    requestFurtherDown(homes, keys, waiters.waitedMs(waiter));
  }
  throw refusal(access, collection, otherHomes);
}

/** Passes over candidates until one can be taken here (`chosen`, else NO_CELL), or the caller is to wait for one. */
function chooseOrWait(
  access: Access,
  taking: TakeCall,
  candidates: readonly number[],
): { chosen: number; requestable: ReadonlySet<string>; otherHomes: ReadonlySet<string> } {
  const { collection, query, atLeastOnce, waiter } = taking;
  const { cells } = access.replica;
  const { homes } = catalogOf(access);
  const hasTime = homes.waiters.hasTime(waiter);
  const homeOf = homes.finder();
  const otherHomes = new Set<string>();
  /** The keys of the candidates that were passed over and have a reachable home, in query order. */
  const requestable = new Set<string>();
  let chosen = NO_CELL;
  for (const document of candidates) {
    const key = cells.name(document);
    if (atLeastOnce || homes.isHere(key)) {
      chosen = document;
      break;
    }
    const { node, isReachable } = homeOf(key);
    otherHomes.add(node);
    if (!isReachable || requestable.size === MAX_REQUESTABLE) continue;
    requestable.add(key);
    // A caller that cannot wait keeps looking for a candidate that has its home here.
    if (!hasTime) continue;
    // A caller that can wait does not skip more than this many documents.
    if (requestable.size === MAX_REQUESTABLE) break;
    // To keep the order of the queue, wait for the first requestable document instead of looking further.
    const isHeadOfQueue = requestable.size === 1 && query.order !== undefined;
    if (isHeadOfQueue && tryToWaitFor(homes, waiter, collection, key)) break;
  }
  return { chosen, requestable, otherHomes };
}

/**
 * Registers the caller as waiting for the document `key`. Returns false if the caller competes with others: another
 * caller already waits for `key`, or awaited documents of this collection have recently gone to other callers.
 */
function tryToWaitFor(homes: Homes, waiter: Waiter, collection: string, key: string): boolean {
  const isWaiting = homes.waiters.waitFor(waiter, collection, key);
  // Requests are normally sent at intervals. The caller is blocked, so send the request of its first attempt at once.
  if (isWaiting && homes.waiters.waitedMs(waiter) === 0) homes.hurry();
  return isWaiting;
}

/** Requests the first of `keys` that is not requested yet. One is enough, because a caller takes one document. */
function requestOne(homes: Homes, keys: readonly string[]): void {
  for (const key of keys) {
    const isNewRequest = homes.request(key);
    if (isNewRequest) return;
  }
}

/**
 * Keeps a waiting caller from starving. Callers at the home may take the head of the queue each time before this node's
 * request arrives. So also request a document that they reach later: the 2nd after 100 ms, the 4th after 200 ms, etc.
 */
function requestFurtherDown(homes: Homes, keys: readonly string[], waitedMs: number): void {
  const position = 2 ** Math.floor(waitedMs / DOUBLING_MS);
  const key = keys[Math.min(keys.length, position) - 1];
  if (key !== undefined) homes.request(key);
}

/**
 * Creates the error for candidates that this node may not hand out.
 * @param homes the names of their homes; the empty name stands for a document without a home
 */
function refusal(access: Access, collection: string, homes: ReadonlySet<string>): MerganserError {
  const { cluster } = access.replica;
  // Homes are first assigned when all members agree, so a member that is still joining can be the cause. In that case
  // this call records the problem and returns advice for the message; otherwise it returns undefined.
  const joinAdvice = access.parts.of(Rights).noteWaitForJoin();
  // `homes` can name this node while its claim to be the home is not confirmed yet. Leave it out of the message.
  const nodes = [...homes].filter((node) => node !== '' && node !== access.replica.node);
  const unreachable = cluster.unreachable().filter((node) => nodes.includes(node));
  const where = nodes.length === 0 ? 'no node may hand them out yet' : `only ${nodes.join(', ')} can hand them out now`;
  let message = `documents of ${collection} fulfil the query, but ${where}`;
  if (!cluster.knowsAllNodes()) message += `. ${MEET_OR_BOOTSTRAP}`;
  else if (unreachable.length > 0) message += `. ${startOrEvict(cluster, unreachable)}. Or use atLeastOnce`;
  else if (joinAdvice !== undefined) message += `: ${joinAdvice}`;
  return new MerganserError('INSUFFICIENT_RIGHTS', message);
}
