/**
 * The session token of a cluster with partitions: one version vector for each partition that the session has used.
 * All partitions have nearly the same writers, so each writer is named once:
 *
 *   "p." base64url( nodes: [name, base incarnation], partitions: [number, dots: [node, incarnation − base, n]], check )
 *
 * Cost: about 8 characters per writer and partition.
 */
import { fromBase64url, toBase64url } from '../../base/base64url.js';
import { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_NAME_BYTES, MAX_TOKEN_CHARACTERS } from '../../base/limits.js';
import { hashBytes } from '../../store/replica/indexes/key-index.js';
import { writeDots } from '../../store/replica/tokens/dot-codec.js';
import { readToken, SEED } from '../../store/replica/tokens/session-token.js';

/** A plain token is base64url, so it contains no dot. */
const PREFIX = 'p.';
const CHECK_BYTES = 4;
const MAX_CHARACTERS = 4 * MAX_TOKEN_CHARACTERS;

/** Combines the tokens of partitions, given with their numbers. Errors: BAD_TOKEN. */
export function joinTokens(tokens: Iterable<readonly [partition: number, token: string]>): string {
  const vectors = Array.from(tokens, ([partition, token]) => ({ partition, dots: readToken(token) }))
    .filter(({ dots }) => dots.length > 0)
    .sort((a, b) => a.partition - b.partition);
  const bases = new Map<string, number>();
  for (const { node, incarnation } of vectors.flatMap(({ dots }) => dots))
    bases.set(node, Math.min(incarnation, bases.get(node) ?? incarnation));
  const names = [...bases.keys()];
  const w = new Writer();
  w.uint(bases.size);
  for (const [node, base] of bases) {
    w.string(node);
    w.uint(base);
  }
  w.uint(vectors.length);
  for (const { partition, dots } of vectors) {
    w.uint(partition);
    w.uint(dots.length);
    for (const { node, incarnation, n } of dots) {
      w.uint(names.indexOf(node));
      w.uint(incarnation - (bases.get(node) as number));
      w.uint(n);
    }
  }
  for (const byte of checksumOf(w.finish())) w.byte(byte);
  return PREFIX + toBase64url(w.finish());
}

/**
 * The token of each partition in a result of `joinTokens`. Errors: BAD_TOKEN.
 * @param count the number of partitions of the cluster
 */
export function splitToken(token: string, count: number): Map<number, string> {
  const hasForm = typeof token === 'string' && token.startsWith(PREFIX) && token.length <= MAX_CHARACTERS;
  const bytes = (hasForm ? fromBase64url(token.slice(PREFIX.length)) : undefined) ?? new Uint8Array();
  const body = bytes.subarray(0, -CHECK_BYTES);
  if (checksumOf(body).some((byte, i) => bytes[body.length + i] !== byte)) throw badToken();
  try {
    return readVectors(new Reader(body), count);
  } catch {
    throw badToken();
  }
}

function readVectors(r: Reader, count: number): Map<number, string> {
  const nodes = Array.from({ length: r.count(2) }, () => ({ node: r.string(MAX_NAME_BYTES), base: r.uint() }));
  const tokens = new Map<number, string>();
  for (let left = r.count(2); left > 0; left--) {
    const partition = r.uint();
    if (partition >= count || tokens.has(partition)) throw badToken();
    const dots = Array.from({ length: r.count(3) }, () => {
      const writer = nodes[r.uint()];
      if (writer === undefined) throw badToken();
      return { node: writer.node, incarnation: writer.base + r.uint(), n: r.uint() };
    });
    tokens.set(partition, writeDots(dots, SEED));
  }
  if (!r.done) throw badToken();
  return tokens;
}

function checksumOf(body: Uint8Array): number[] {
  const check = hashBytes(body, 0, body.length, SEED);
  return Array.from({ length: CHECK_BYTES }, (_, i) => (check >>> (8 * i)) & 0xff);
}

function badToken(): MerganserError {
  return new MerganserError(
    'BAD_TOKEN',
    'that is not a session token of a cluster with these partitions, or not all of one',
  );
}
