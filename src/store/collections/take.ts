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
import type { Steps } from '../../base/steps.js';
import type { Access } from '../access.js';
import { NO_CELL } from '../cells.js';
import { type ClusterView, MEET_OR_BOOTSTRAP, startOrEvict } from '../cluster-view.js';
import { type Catalog, catalogOf } from './catalog.js';
import type { CheckedQuery } from './query.js';
import type { Waiter } from './waiters.js';

/** A call of `take`. */
export interface Taking {
  readonly collection: string;
  readonly query: CheckedQuery;
  /** Whether the caller ignores homes. */
  readonly atLeastOnce: boolean;
  /** Undefined if the caller cannot wait. */
  readonly waiter: Waiter | undefined;
}

/** A caller that has time to wait looks no further than this many documents that it can request. */
const MAX_REQUESTABLE = 256;
/** The position of the later document that a competing caller requests doubles in this time. */
const DOUBLING_MS = 100;
/** The result limits of successive searches. The first is small, because an early candidate is usually available. */
const LIMITS = [4, MAX_REQUESTABLE, Number.POSITIVE_INFINITY];

/** Yields the candidates in the query's order. Each search starts from the beginning, so candidates can repeat. */
export function* candidatesFor(catalog: Catalog, collection: string, query: CheckedQuery): Generator<number> {
  for (const limit of LIMITS) {
    const found = catalog.search(collection, { ...query, limit }).find();
    yield* found;
    if (found.length < limit) return;
  }
}

/**
 * Like `candidatesFor`, but pauses for other work. The returned candidates match the query during the last step.
 * @param search returns `limit` documents, or fewer if no others match. They may have changed during its last pauses
 */
export function* candidatesInSteps(
  access: Access,
  { query: { filters }, atLeastOnce, waiter }: Taking,
  search: (limit: number) => Steps<number[]>,
): Steps<number[]> {
  const { replica } = access;
  const { documents, homes } = catalogOf(access);
  const mayTake = (document: number): boolean => atLeastOnce || homes.isHere(replica.cells.name(document));
  for (let round = 0; ; round++) {
    const limit = LIMITS[round] ?? Number.POSITIVE_INFINITY;
    const dropped = replica.watchDrops();
    try {
      const found = yield* search(limit);
      // Other callers can take candidates during a pause. If no candidate is left, the loop searches again.
      const left = found.filter((document) => !dropped.cells.has(document) && documents.matches(document, filters));
      const isComplete = found.length < limit && (left.length > 0 || found.length === 0);
      if (isComplete || left.some(mayTake)) return left;
      if (limit < MAX_REQUESTABLE || !homes.waiters.hasTime(waiter)) continue;
      const homeOf = homes.finder();
      if (left.some((document) => homeOf(replica.cells.name(document)).isReachable)) return left;
    } finally {
      dropped.end();
    }
  }
}

/**
 * Returns the first candidate whose home is this node, or NO_CELL if there are no candidates. Errors:
 * INSUFFICIENT_RIGHTS if other nodes are the homes of all candidates, or if the caller must wait for an earlier one.
 */
export function chooseToTake(access: Access, taking: Taking, candidates: Iterable<number>): number {
  const { collection, query, atLeastOnce, waiter } = taking;
  const { cells, cluster } = access.replica;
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
  throw refusal(cluster, collection, otherHomes);
}

/**
 * Creates the error for candidates that this node may not hand out.
 * @param homes the names of their homes; the empty name stands for a document without a home
 */
function refusal(cluster: ClusterView, collection: string, homes: ReadonlySet<string>): MerganserError {
  const nodes = [...homes].filter((node) => node !== '');
  const unreachable = cluster.unreachable().filter((node) => nodes.includes(node));
  const where = nodes.length === 0 ? 'no node may hand them out yet' : `only ${nodes.join(', ')} can hand them out now`;
  let message = `documents of ${collection} fulfil the query, but ${where}`;
  if (!cluster.knowsAllNodes()) message += `. ${MEET_OR_BOOTSTRAP}`;
  else if (unreachable.length > 0) message += `. ${startOrEvict(unreachable)}, or use atLeastOnce`;
  return new MerganserError('INSUFFICIENT_RIGHTS', message);
}
