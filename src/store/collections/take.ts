/**
 * Chooses the document that `Collection.take` returns. Each document has one *home*, the only node that may hand it out
 * (homes.ts), so two regions never take the same document. The *candidates* are the documents that match the query.
 * `take` first calls `candidatesInSteps`, which may pause, and then `chooseToTake`, which decides without a pause.
 *
 * Example: calls 17 and 18 are queued, and an agent in `eu` calls `take`. `us` is the home of 17, so `eu` requests 17
 * from `us`, and `take` fails with INSUFFICIENT_RIGHTS. The agent's client retries until `eu` is the home of 17.
 * If the agent cannot wait, if it competes with others (waiters.ts), or if `us` is unreachable, it gets 18 instead,
 * provided that `eu` is the home of 18.
 */
import { MerganserError } from '../../base/error.js';
import { ITEMS_PER_STEP, LATER, type Steps } from '../../base/steps.js';
import type { Access } from '../access.js';
import { NO_CELL } from '../cells.js';
import { MEET_OR_BOOTSTRAP, startOrEvict } from '../cluster-view.js';
import { catalogOf } from './catalog.js';
import type { CheckedQuery } from './query.js';
import type { Waiter } from './waiters.js';
import { isTooLargeToTake, tooLargeToTake } from './wide-documents.js';

/** A call of `take`. */
export interface TakeCall {
  readonly collection: string;
  readonly query: CheckedQuery;
  /** Whether the caller ignores homes, and so accepts that another region may take the same document. */
  readonly atLeastOnce: boolean;
  /** Identifies the caller across its retries. Undefined if the caller does not retry, and so cannot wait. */
  readonly waiter: Waiter | undefined;
  /** Whether the caller is a client. Documents too large for a client are skipped, lest they block the queue. */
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
/** A refused caller also requests a document further down the queue. Its position doubles at this interval. */
const DOUBLING_MS = 100;
/** The result limits of successive searches. The first is small, because an early candidate is usually available. */
const LIMITS = [4, MAX_REQUESTABLE, Number.POSITIVE_INFINITY];

/**
 * Searches with growing limits until it has enough candidates for `chooseToTake`, and returns them in query order. The
 * caller must not pause before it chooses: only until then are the candidates known to match, and no large frame is
 * partly merged. Errors: VALUE_TOO_LARGE if all matching documents are too large.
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
    const limit = LIMITS[round] ?? Number.POSITIVE_INFINITY;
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
        vainSearches.note(collection, query, found.length);
        return candidates;
      }
      // Skip the unlimited search if it has recently read the whole queue without success.
      if (limit === MAX_REQUESTABLE && vainSearches.isRecent(collection, query)) return candidates;
    } finally {
      dropped.end();
    }
  }
}

/**
 * Reduces `found` to a list that `chooseToTake` can process in one step. The list ends with the first document that the
 * caller may take here. Of the documents before it, the list keeps the first MAX_REQUESTABLE with a reachable home, and
 * one document for each other home, so that a refusal can name all homes.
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
    // Wait until large frames are merged, because an unmerged write may pass a document on to another home.
    while (replica.overlay !== undefined) yield LATER;
    const homeOf = homes.finder();
    for (; next < Math.min(end, found.length) && best !== 'here'; next++) {
      const document = found[next] as number;
      if (dropped.has(document)) continue;
      const key = replica.cells.name(document);
      // `home` is undefined if the caller may take the document here.
      const home = atLeastOnce || homes.isHere(key) ? undefined : homeOf(key);
      const isNeeded =
        home === undefined || !otherHomes.has(home.node) || (home.isReachable && requestable < MAX_REQUESTABLE);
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
 * their homes elsewhere, requests one of them for a retry or a later call.
 *
 * Errors: INSUFFICIENT_RIGHTS if no candidate has its home here, or if the caller must wait for an earlier candidate.
 */
export function chooseToTake(access: Access, taking: TakeCall, candidates: readonly number[]): number {
  const { collection, query, atLeastOnce, waiter } = taking;
  const { cells } = access.replica;
  const { homes } = catalogOf(access);
  const { waiters } = homes;
  const hasTime = waiters.hasTime(waiter);
  const homeOf = homes.finder();
  const otherHomes = new Set<string>();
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
    if (requestable.size === MAX_REQUESTABLE) break;
    // To keep the order of the queue, the caller waits for the first document that it can request, unless it competes
    // with other callers.
    const isFirstInOrder = requestable.size === 1 && query.order !== undefined;
    if (!isFirstInOrder) continue;
    const isWaiting = waiters.waitFor(waiter, collection, key);
    if (!isWaiting) continue;
    // On the first attempt, send the request without the usual delay.
    if (waiters.waitedMs(waiter) === 0) homes.hurry();
    break;
  }
  // A caller needs one document, so it requests the first one that is not requested yet.
  const keys = [...requestable];
  for (const key of keys) if (homes.request(key)) break;
  if (chosen !== NO_CELL || otherHomes.size === 0) {
    if (waiter !== undefined) waiters.noteServed(waiter);
    return chosen;
  }
  if (waiter !== undefined) {
    waiters.noteRefused(waiter);
    // Callers at the home may always take the head of the queue before the request arrives. So also request a document
    // further down, which they reach later: the longer the wait, the further down.
    const position = 2 ** Math.floor(waiters.waitedMs(waiter) / DOUBLING_MS);
    const later = keys[Math.min(keys.length, position) - 1];
    if (later !== undefined) homes.request(later);
  }
  throw refusal(access, collection, otherHomes);
}

/**
 * Creates the error for candidates that this node may not hand out.
 * @param homes the names of their homes; the empty name stands for a document without a home
 */
function refusal(access: Access, collection: string, homes: ReadonlySet<string>): MerganserError {
  const { cluster } = access.replica;
  // The remedy if members that are still joining cause the refusal; otherwise undefined.
  const waitForJoin = access.rights.noteWaitForJoin();
  // `homes` can name this node if its claim to a part of the keys is not confirmed yet. Leave it out of the message.
  const nodes = [...homes].filter((node) => node !== '' && node !== access.replica.node);
  const unreachable = cluster.unreachable().filter((node) => nodes.includes(node));
  const where = nodes.length === 0 ? 'no node may hand them out yet' : `only ${nodes.join(', ')} can hand them out now`;
  let message = `documents of ${collection} fulfil the query, but ${where}`;
  if (!cluster.knowsAllNodes()) message += `. ${MEET_OR_BOOTSTRAP}`;
  else if (unreachable.length > 0) message += `. ${startOrEvict(unreachable)}, or use atLeastOnce`;
  else if (waitForJoin !== undefined) message += `: ${waitForJoin}`;
  return new MerganserError('INSUFFICIENT_RIGHTS', message);
}
