/**
 * Chooses the document that `Collection.take` returns. Each document has one *home*, the only node that may hand it out
 * (homes.ts), so two regions never take the same document. The *candidates* are the documents that match the query.
 *
 * Example: the calls 17 and 18 are queued, and an agent in `eu` calls `take`. If `eu` is the home of 18, the agent gets
 * 18 at once. If `us` is the home of both, `eu` requests 17 from `us`, and `take` fails with INSUFFICIENT_RIGHTS. The
 * agent's client retries until `eu` has become the home of 17.
 */
import { MerganserError } from '../../base/error.js';
import type { Steps } from '../../base/steps.js';
import type { Access } from '../access.js';
import { NO_CELL } from '../cells.js';
import { type ClusterView, MEET_OR_BOOTSTRAP, startOrEvict } from '../cluster-view.js';
import { type Catalog, catalogOf } from './catalog.js';
import type { CheckedQuery } from './query.js';

/** The result limits of successive searches. The first is small, because an early candidate is usually available. */
const LIMITS = [4, 256, Number.POSITIVE_INFINITY];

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
  { filters }: CheckedQuery,
  atLeastOnce: boolean,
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
    } finally {
      dropped.end();
    }
  }
}

/**
 * Returns the first candidate whose home is this node, or NO_CELL if there are no candidates. `atLeastOnce` ignores
 * homes. Errors: INSUFFICIENT_RIGHTS if other nodes are the homes of all candidates.
 */
export function chooseToTake(
  access: Access,
  collection: string,
  candidates: Iterable<number>,
  atLeastOnce: boolean,
): number {
  const { cells, cluster } = access.replica;
  const { homes } = catalogOf(access);
  let hasRequested = false;
  const otherHomes = new Set<string>();
  for (const document of candidates) {
    const key = cells.name(document);
    if (atLeastOnce || homes.isHere(key)) return document;
    const { node, isRunning } = homes.homeOf(key);
    otherHomes.add(node);
    // A caller needs one document, so each call requests at most one.
    if (isRunning && !hasRequested) hasRequested = homes.request(key);
  }
  if (otherHomes.size === 0) return NO_CELL;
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
