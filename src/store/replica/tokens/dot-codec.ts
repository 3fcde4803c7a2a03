/**
 * Encodes a list of dots as a text that clients carry from node to node. A dot identifies a write: the n-th write of
 * one incarnation (run) of a node. session-token.ts and log-cursor.ts define what the texts mean.
 *
 *   base64url( version, nodes: [name, incarnations: [incarnation, n]], check )
 *
 * Names and incarnations are sorted, so equal dots give equal texts. The checksum rejects texts that were truncated,
 * modified, or created for another purpose (another `seed`).
 * Cost: about 15 bytes per node, 20 as text.
 */
import { fromBase64url, toBase64url } from '../../../base/base64url.js';
import { Reader, Writer } from '../../../base/bytes.js';
import { MerganserError } from '../../../base/error.js';
import { MAX_NAME_BYTES, MAX_TOKEN_CHARACTERS } from '../../../base/limits.js';
import { hashBytes } from '../indexes/key-index.js';

const VERSION = 1;
const CHECK_BYTES = 4;
const draft = new Writer();
/** The smallest encoded sizes. `Reader.count` uses them to reject a count that the remaining bytes cannot hold. */
const MIN_NODE_BYTES = 3;
const MIN_INCARNATION_BYTES = 2;

/** A dot that names its writer by node and incarnation, because actor numbers are local to one replica. */
export interface TokenDot {
  readonly node: string;
  readonly incarnation: number;
  readonly n: number;
}

export function writeDots(dots: readonly TokenDot[], seed: number): string {
  const sorted = dots.length < 2 ? dots : dots.toSorted(byNodeAndIncarnation);
  const nodes: TokenDot[][] = [];
  for (const dot of sorted) {
    const last = nodes.at(-1);
    if (last?.[0]?.node === dot.node) last.push(dot);
    else nodes.push([dot]);
  }
  const w = draft;
  w.restart();
  w.byte(VERSION);
  w.uint(nodes.length);
  for (const incarnations of nodes) {
    w.string((incarnations[0] as TokenDot).node);
    w.uint(incarnations.length);
    for (const { incarnation, n } of incarnations) {
      w.uint(incarnation);
      w.uint(n);
    }
  }
  // Append the checksum of the bytes so far, lowest byte first.
  const check = hashBytes(w.buffer, 0, w.length, seed);
  for (let shift = 0; shift < 32; shift += 8) w.byte((check >>> shift) & 0xff);
  return toBase64url(w.take());
}

function byNodeAndIncarnation(a: TokenDot, b: TokenDot): number {
  if (a.node === b.node) return a.incarnation - b.incarnation;
  return a.node < b.node ? -1 : 1;
}

/** Returns undefined for text that `writeDots` did not create with this seed. */
export function readDots(
  text: unknown,
  seed: number,
  maxLength: number = MAX_TOKEN_CHARACTERS,
): TokenDot[] | undefined {
  if (typeof text !== 'string' || text.length > maxLength) return undefined;
  const bytes = fromBase64url(text);
  if (bytes === undefined) return undefined;
  // A view would move the short array out of V8's heap, which is slower than a copy.
  const body = bytes.slice(0, -CHECK_BYTES);
  const check = hashBytes(body, 0, body.length, seed);
  for (let i = 0; i < CHECK_BYTES; i++) if (bytes[body.length + i] !== ((check >>> (i * 8)) & 0xff)) return undefined;
  try {
    return readBody(new Reader(body));
  } catch (error) {
    if (error instanceof MerganserError) return undefined;
    throw error;
  }
}

function readBody(r: Reader): TokenDot[] | undefined {
  if (r.byte() !== VERSION) return undefined;
  const dots: TokenDot[] = [];
  for (let nodes = r.count(MIN_NODE_BYTES); nodes > 0; nodes--) {
    const node = r.string(MAX_NAME_BYTES);
    for (let left = r.count(MIN_INCARNATION_BYTES); left > 0; left--)
      dots.push({ node, incarnation: r.uint(), n: r.uint() });
  }
  return r.done ? dots : undefined;
}
