/**
 * Session tokens: a short text (dot-codec.ts) that records what a client has seen, to be presented to the next node
 * that the client uses. A token is a version vector by actor names. A node that covers it shows everything that the
 * client has written or read (read-your-writes and monotonic reads, Terry et al. 1994; tokens as in SwiftCloud,
 * Zawirski et al. 2015).
 *
 * Example: a client writes at `us`, with the dot us:7, and then moves to `eu`. Its token contains us:7, so `eu` can
 * wait until it has this write before it answers.
 *
 * Successive incarnations (runs) of a node can write as one actor; they are its *issuers* (base/issuers.ts). For each
 * actor, the token names the incarnation that issued the last dot.
 */
import type { ActorTable } from '../../../base/actor.js';
import { MerganserError } from '../../../base/error.js';
import { issuerOf } from '../../../base/issuers.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import { type TokenDot, readDots, writeDots } from './dot-codec.js';

/** The seed of the checksum, so that a log cursor is not accepted as a token. */
export const SEED = 0x746f6b65;

/** The last dots of ended actors, and a write that causally follows them (past-writers.ts). */
export interface Past {
  readonly witness: VersionVector;
  readonly dots: VersionVector;
}

/** Encodes a version vector as a token. `actors` translates the local actor numbers into names. */
export function writeToken(vv: VersionVector, actors: ActorTable, past?: Past): string {
  const dots: TokenDot[] = [];
  const implied = past !== undefined && vv.covers(past.witness) ? past.dots : undefined;
  vv.dots.forEach((n, actor) => {
    if (n <= (implied?.get(actor) ?? 0)) return;
    const { node } = actors.get(actor);
    const issuers = actors.issuers(actor);
    // The list of issuers has a limited length. If the issuer of dot `n` is no longer in it, name the oldest known one.
    const { incarnation } = issuerOf(issuers, n) ?? issuers[0] ?? actors.get(actor);
    dots.push({ node, incarnation, n });
  });
  return writeDots(dots, SEED);
}

/** Errors: BAD_TOKEN. */
export function readToken(token: string): TokenDot[] {
  const dots = readDots(token, SEED);
  if (dots !== undefined) return dots;
  throw new MerganserError('BAD_TOKEN', 'that is not a session token, or not all of one');
}

/** Reverses `writeToken` for a token that is known to be valid, and omits the actors that are unknown here. */
export function vectorOf(token: string, actors: ActorTable, past?: Past): VersionVector {
  const vv = new VersionVector();
  for (const { node, incarnation, n } of readDots(token, SEED, Number.POSITIVE_INFINITY) ?? []) {
    const actor = actors.actorOfIncarnation(node, incarnation);
    if (actor !== undefined) vv.raise(actor, n);
  }
  if (past !== undefined && vv.covers(past.witness)) vv.join(past.dots);
  return vv;
}

/** A version vector by the names of its actors. */
export function namedVector(vv: VersionVector, actors: ActorTable): Record<string, number> {
  const named: Record<string, number> = {};
  vv.dots.forEach((n, i) => {
    if (n > 0) named[`${actors.get(i).node}@${actors.get(i).incarnation}`] = n;
  });
  return named;
}
