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
 * incarnation is known to have issued. Dots of unknown incarnations and of lost writes are passed on unchanged.
 *
 * Example: a reader has received us:7. `us` crashes, loses the dots 6 and 7, and issues them again for other entries.
 * The cursor now counts only up to us:5, so the reader receives the new 6 and 7.
 *
 * A reader that misses more than MAX_ISSUERS reuses of one actor may receive entries again; it never misses any.
 * Cost: about 20 characters per node that ever wrote to the log.
 */
import type { ActorTable } from '../../../base/actor.js';
import { describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { lastDotOf } from '../../../base/issuers.js';
import { VersionVector } from '../../../crdt/version-vector.js';
import { hashBytes } from '../indexes/key-index.js';
import { type TokenDot, readDots, writeDots } from './dot-codec.js';
import { hashText } from '../../../base/hash.js';
import { temporaryUtf8 } from '../../../base/temporary-utf8.js';

/** An arbitrary hash seed: "curs" in ASCII. */
const SEED = 0x63757273;
/**
 * `knownLoss` is encoded as a pseudo-dot with this node name, which no real node has. Earlier releases treat it as the
 * dot of an unknown node, and pass it on unchanged.
 */
const NO_NODE = '';
/** The incarnations of the pseudo-dots. */
const LOSS = 0;
const VANISHED = 1;

export interface LogCursor {
  /** The writes that the reader has received, by the local actor numbers. */
  readonly covered: VersionVector;
  /**
   * Dots that this node cannot put into `covered`: their incarnation is unknown here, or their writes were lost in a
   * restart. `writeCursor` passes them on unchanged.
   */
  readonly foreign: readonly TokenDot[];
  /**
   * A hash of the entries beyond `covered` that the log's cap had already dropped when the cursor was issued.
   * log-pages.ts uses it to avoid reporting the same missed entries on every page.
   */
  readonly knownLoss?: number | undefined;
  /** A hash of the writers whose disappearance a page has reported (`hashOfVanished`). */
  readonly knownVanished?: number | undefined;
}

/** Decodes a cursor of the log `key`. `text` is undefined or empty for a new reader. Errors: BAD_CURSOR. */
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
    // If a later incarnation has taken over the actor, `lastDotOf` is the dot at which it did so. Higher dots now
    // identify other writes, which the reader has not received.
    const accepted =
      actor === undefined ? 0 : Math.min(dot.n, lastDotOf(actors.issuers(actor), dot.incarnation) ?? dot.n);
    if (actor !== undefined) covered.raise(actor, accepted);
    // Keep a dot that was not fully accepted. The reader may return to a node that has these writes, such as a replaced
    // process that is still running.
    if (accepted < dot.n || actor === undefined) foreign.push(dot);
  }
  const pseudoDot = (kind: number): number | undefined =>
    dots.find(({ node, incarnation }) => node === NO_NODE && incarnation === kind)?.n;
  return { covered, foreign, knownLoss: pseudoDot(LOSS), knownVanished: pseudoDot(VANISHED) };
}

/**
 * A hash of the cursor's writers that have ended without a trace here, as after a restart without the data. Entries that
 * the reader had not received may have vanished with them. Undefined if there is no such writer.
 */
export function hashOfVanished({ foreign }: LogCursor, actors: ActorTable): number | undefined {
  let hash: number | undefined;
  for (const { node, incarnation } of foreign)
    if (actors.actorOfIncarnation(node, incarnation) === undefined && actors.nodes.running(node) !== incarnation)
      hash = ((hash ?? 0) + hashText(`${node}@${incarnation}`)) >>> 0;
  return hash;
}

/** @param witness stands in for the writers if the cursor has none that is known here, so that it too can notice a loss */
export function writeCursor(
  { covered, foreign, knownLoss, knownVanished }: LogCursor,
  key: string,
  actors: ActorTable,
  witness?: TokenDot,
): string {
  const dots = [...foreign];
  if (knownLoss !== undefined) dots.push({ node: NO_NODE, incarnation: LOSS, n: knownLoss });
  if (knownVanished !== undefined) dots.push({ node: NO_NODE, incarnation: VANISHED, n: knownVanished });
  covered.dots.forEach((n, actor) => {
    const { node } = actors.get(actor);
    const issuers = actors.issuers(actor);
    // An incarnation issued the dots after `since`, so it appears only if the reader has received one of them.
    for (const { incarnation, since } of issuers)
      if (since < n) dots.push({ node, incarnation, n: Math.min(n, lastDotOf(issuers, incarnation) ?? n) });
  });
  const hasNoWriter = covered.dots.every((n) => n === 0) && (foreign.length === 0 || knownVanished !== undefined);
  if (witness !== undefined && hasNoWriter) dots.push(witness);
  return writeDots(dots, seedOf(key));
}

/** The seed for the checksum of a cursor. It depends on the key, so that other logs reject the cursor. */
function seedOf(key: string): number {
  const name = temporaryUtf8(key);
  return hashBytes(name, 0, name.length, SEED);
}
