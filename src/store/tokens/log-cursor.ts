/**
 * Cursors of logs: a short text that records which entries a reader has received and that every node understands
 * (dot-codec.ts). A cursor is a version vector over the writers of this log. A reader that received a dot has received
 * all earlier dots of that actor, because a replica sees the dots of an actor without gaps. Entries that the cursor
 * does not cover are new for the reader at any node, regardless of their timestamps.
 *
 * Example: a reader has received all entries up to us:5 and eu:2. Its cursor contains these two dots. At another node,
 * the entries us:6 and ap:1 are new for it.
 *
 * Successive incarnations (runs) of a node can write as one actor; they are its *issuers* (base/issuers.ts). A later
 * incarnation may reuse the dots of lost writes, so a dot identifies an entry only together with its incarnation. The
 * cursor therefore stores the last dot of each incarnation, and a node accepts it only up to the last dot which that
 * incarnation is known to have issued. Entries for unknown incarnations and lost writes are passed on unchanged.
 *
 * A reader that misses more than MAX_ISSUERS reuses of one actor may receive entries again; it never misses any.
 * Cost: about 20 characters per node that ever wrote to the log.
 */
import type { ActorTable } from '../../base/actor.js';
import { utf8 } from '../../base/text.js';
import { describeValue } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { lastDotOf } from '../../base/issuers.js';
import { VersionVector } from '../../crdt/version-vector.js';
import { hashBytes } from '../indexes/key-index.js';
import { type TokenDot, readDots, writeDots } from './dot-codec.js';

const SEED = 0x63757273;
/** `knownLoss` is written as a dot with this name, which no node has. Earlier releases pass it on as a foreign dot. */
const NO_NODE = '';

export interface LogCursor {
  /** The writes that the reader has received, by the local actor numbers. */
  readonly covered: VersionVector;
  /** Dots of incarnations that are unknown here, and of writes that count as lost. */
  readonly foreign: readonly TokenDot[];
  /** A hash of the losses beyond `covered` that the next page need not report (handles/log.ts). */
  readonly knownLoss?: number | undefined;
}

/** @param text undefined or empty for a new reader. Errors: BAD_CURSOR. */
export function readCursor(text: string | undefined, key: string, actors: ActorTable): LogCursor {
  const covered = new VersionVector();
  const foreign: TokenDot[] = [];
  if (text === undefined || text === '') return { covered, foreign };
  const dots = readDots(text, seedOf(key));
  if (dots === undefined)
    throw new MerganserError('BAD_CURSOR', `that is not a cursor of ${describeValue(key)}, or not all of one`);
  for (const dot of dots) {
    if (dot.node === NO_NODE) continue;
    const actor = actors.actorOfIncarnation(dot.node, dot.incarnation);
    const accepted =
      actor === undefined ? 0 : Math.min(dot.n, lastDotOf(actors.issuers(actor), dot.incarnation) ?? dot.n);
    if (actor !== undefined) covered.raise(actor, accepted);
    // A replaced process may still run and show its lost writes, and the reader may return to it.
    if (accepted < dot.n) foreign.push(dot);
  }
  return { covered, foreign, knownLoss: dots.find(({ node }) => node === NO_NODE)?.n };
}

export function writeCursor({ covered, foreign, knownLoss }: LogCursor, key: string, actors: ActorTable): string {
  const dots = [...foreign];
  if (knownLoss !== undefined) dots.push({ node: NO_NODE, incarnation: 0, n: knownLoss });
  covered.dots.forEach((n, actor) => {
    const { node } = actors.get(actor);
    const issuers = actors.issuers(actor);
    // An incarnation issued the dots after `since`, so it appears only if the reader has received one of them.
    for (const { incarnation, since } of issuers)
      if (since < n) dots.push({ node, incarnation, n: Math.min(n, lastDotOf(issuers, incarnation) ?? n) });
  });
  return writeDots(dots, seedOf(key));
}

/** Binds the cursor to its log, so that other logs reject it. */
function seedOf(key: string): number {
  const name = utf8(key);
  return hashBytes(name, 0, name.length, SEED);
}
