/**
 * Chooses the document that `Collection.take` returns. Each document has one *home*, the only node that may hand it out
 * (homes.ts), so two regions never take the same document. The *candidates* are the documents that match the query.
 *
 * Example: the calls 17 and 18 are queued, and an agent in `eu` calls `take`. `us` is the home of 17, so `eu` requests 17
 * from `us`, and `take` fails with INSUFFICIENT_RIGHTS. The agent's client retries until `eu` has become the home of 17.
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
export interface Taking {
  readonly collection: string;
  readonly query: CheckedQuery;
  /** Whether the caller ignores homes. */
  readonly atLeastOnce: boolean;
  /** Undefined if the caller cannot wait. */
  readonly waiter: Waiter | undefined;
  /** A client passes over documents that are too large for it, so that they do not block the queue. */
  readonly isClient?: boolean;
}

interface Shortlist {
  readonly candidates: number[];
  /** Where the home of the most available candidate is. */
  readonly best: 'here' | 'reachable' | 'unreachable';
  /** The key of the first document that was passed over for its size. */
  readonly tooLarge: string | undefined;
}

/** A caller that has time to wait looks no further than this many documents that it can request. */
const MAX_REQUESTABLE = 256;
/** The position of the later document that a competing caller requests doubles in this time. */
const DOUBLING_MS = 100;
/** The result limits of successive searches. The first is small, because an early candidate is usually available. */
const LIMITS = [4, MAX_REQUESTABLE, Number.POSITIVE_INFINITY];

/**
 * Returns the candidates that `chooseToTake` needs, in the query's order, and pauses for other work. They match the query
 * during the last step, in which no large frame is partly merged. Errors: VALUE_TOO_LARGE if all are too large.
 * @param search returns `limit` documents, or fewer if no others match. They may have changed during its last pauses
 */
export function* candidatesInSteps(
  access: Access,
  taking: Taking,
  search: (limit: number) => Steps<number[]> | number[],
): Steps<number[]> {
  const { collection, query, waiter } = taking;
  const { waiters, vainSearches } = catalogOf(access).homes;
  for (let round = 0; ; round++) {
    const limit = LIMITS[round] ?? Number.POSITIVE_INFINITY;
    const dropped = access.replica.watchDrops();
    try {
      const result = search(limit);
      const found = Array.isArray(result) ? result : yield* result;
      const { candidates, best, tooLarge } = yield* shortlistOf(access, taking, found, dropped.cells);
      if (best === 'here' || found.length === 0) return candidates;
      if (candidates.length === 0 && tooLarge !== undefined && found.length < limit) throw tooLargeToTake(tooLarge);
      // Other callers can take all candidates during a pause.
      if (candidates.length === 0) continue;
      if (limit >= MAX_REQUESTABLE && best === 'reachable' && waiters.hasTime(waiter)) return candidates;
      if (found.length < limit) {
        vainSearches.note(collection, query, found.length);
        return candidates;
      }
      if (limit === MAX_REQUESTABLE && vainSearches.isRecent(collection, query)) return candidates;
    } finally {
      dropped.end();
    }
  }
}

/**
 * Selects so few of the found documents that one step can choose among them: the first that the caller may take here,
 * and before it MAX_REQUESTABLE of reachable homes and one of each further home.
 */
function* shortlistOf(
  access: Access,
  { query: { filters }, atLeastOnce, isClient }: Taking,
  found: readonly number[],
  dropped: ReadonlySet<number>,
): Steps<Shortlist> {
  const { replica } = access;
  const { documents, homes } = catalogOf(access);
  const isLeft = (document: number): boolean => !dropped.has(document) && documents.matches(document, filters);
  const candidates: number[] = [];
  const otherHomes = new Set<string>();
  let requestable = 0;
  let tooLarge: string | undefined;
  let best: Shortlist['best'] = 'unreachable';
  // The first step is longer, so that other callers cannot take the candidates of a limited search meanwhile.
  for (let next = 0, end = MAX_REQUESTABLE; ; end += ITEMS_PER_STEP) {
    // The unmerged part of a large frame may pass a document on to another home.
    while (replica.overlay !== undefined) yield LATER;
    const homeOf = homes.finder();
    for (; next < Math.min(end, found.length) && best !== 'here'; next++) {
      const document = found[next] as number;
      if (dropped.has(document)) continue;
      const key = replica.cells.name(document);
      const home = atLeastOnce || homes.isHere(key) ? undefined : homeOf(key);
      const isNeeded =
        home === undefined || !otherHomes.has(home.node) || (home.isReachable && requestable < MAX_REQUESTABLE);
      if (!isNeeded || !isLeft(document)) continue;
      if (isClient === true && isTooLargeToTake(access, document)) {
        tooLarge ??= key;
        continue;
      }
      candidates.push(document);
      if (home === undefined) best = 'here';
      else otherHomes.add(home.node);
      if (home?.isReachable === true && ++requestable === 1) best = 'reachable';
    }
    if (best === 'here' || next === found.length)
      return { candidates: end === MAX_REQUESTABLE ? candidates : candidates.filter(isLeft), best, tooLarge };
    yield;
  }
}

/**
 * Returns the first candidate whose home is this node, or NO_CELL if there are no candidates. Errors:
 * INSUFFICIENT_RIGHTS if other nodes are the homes of all candidates, or if the caller must wait for an earlier one.
 */
export function chooseToTake(access: Access, taking: Taking, candidates: readonly number[]): number {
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
    if (!hasTime) continue;
    if (requestable.size === MAX_REQUESTABLE) break;
    if (requestable.size > 1 || query.order === undefined || !waiters.waitFor(waiter, collection, key)) continue;
    if (waiters.waitedMs(waiter) === 0) homes.hurry();
    break;
  }
  // A caller needs one document, so it requests the first one that is not requested yet.
  const keys = [...requestable];
  keys.some((key) => homes.request(key));
  if (chosen !== NO_CELL || otherHomes.size === 0) {
    if (waiter !== undefined) waiters.noteServed(waiter);
    return chosen;
  }
  if (waiter !== undefined) {
    waiters.noteRefused(waiter);
    // Callers at the home may take the first documents faster than a request travels, but they reach later ones later.
    const later = keys[Math.min(keys.length, 2 ** Math.floor(waiters.waitedMs(waiter) / DOUBLING_MS)) - 1];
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
  const waitForJoin = access.rights.noteWaitForJoin();
  // This node is listed if it has only applied to be the home.
  const nodes = [...homes].filter((node) => node !== '' && node !== access.replica.node);
  const unreachable = cluster.unreachable().filter((node) => nodes.includes(node));
  const where = nodes.length === 0 ? 'no node may hand them out yet' : `only ${nodes.join(', ')} can hand them out now`;
  let message = `documents of ${collection} fulfil the query, but ${where}`;
  if (!cluster.knowsAllNodes()) message += `. ${MEET_OR_BOOTSTRAP}`;
  else if (unreachable.length > 0) message += `. ${startOrEvict(unreachable)}, or use atLeastOnce`;
  else if (waitForJoin !== undefined) message += `: ${waitForJoin}`;
  return new MerganserError('INSUFFICIENT_RIGHTS', message);
}
