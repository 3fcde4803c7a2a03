/**
 * Reads bodies with the encoding `aws-chunked`. Clients use it to send checksums after the body, so that they need to
 * read their data only once. Each chunk begins with its length, and can have a signature that depends on that of the
 * previous one:
 *
 *   400;chunk-signature=SIGNATURE      the length in hexadecimal digits
 *   ...                                so many bytes
 *   0;chunk-signature=SIGNATURE        the end of the body
 *   x-amz-checksum-crc32:AAAAAA==      trailing headers
 *   x-amz-trailer-signature:SIGNATURE
 *
 * A wrong signature is found only after its chunk was passed on, so the receiver must keep nothing of a body that
 * throws.
 * Memory: one read of the connection.
 */
import { createHash, createHmac, type Hash } from 'node:crypto';
import { constantTimeEqual } from '../../access/secret.js';
import { S3Error } from './s3-error.js';
import type { Signature } from './signature.js';
import { signingKey } from './signing.js';

/** The longest line before a chunk, or in the trailing headers. */
const MAX_LINE_BYTES = 4096;
const MAX_TRAILER_LINES = 20;
/** The line before a chunk: its length, and an optional signature. */
const CHUNK_HEAD = /^([\da-f]{1,12})(?:;chunk-signature=([\da-f]{64}))?$/i;
const CHUNK_ALGORITHM = 'AWS4-HMAC-SHA256-PAYLOAD';
const TRAILER_ALGORITHM = 'AWS4-HMAC-SHA256-TRAILER';
const TRAILER_SIGNATURE = 'x-amz-trailer-signature';
const EMPTY_HASH = createHash('sha256').digest('hex');

/**
 * Verifies the chunk signatures of a body. They form a chain: each covers the previous signature, starting with the
 * signature of the request. Call `add` and `checkChunk` for each chunk, and `checkTrailers` at the end.
 */
export class ChunkSignatures {
  readonly #key: Buffer;
  readonly #signature: Signature;
  /** The last signature in the chain. */
  #previous: string;
  /** Hashes the bytes that the next signature covers. */
  #hash: Hash = createHash('sha256');

  constructor(secretKey: string, signature: Signature) {
    this.#key = signingKey(secretKey, signature.scope);
    this.#signature = signature;
    this.#previous = signature.value;
  }

  add(bytes: Uint8Array): void {
    this.#hash.update(bytes);
  }

  /** Verifies the signature of the bytes added since the previous chunk. Errors: SignatureDoesNotMatch. */
  checkChunk(given: string): void {
    this.#check(given, CHUNK_ALGORITHM, [EMPTY_HASH, this.#hash.digest('hex')]);
  }

  /** Errors: SignatureDoesNotMatch. */
  checkTrailers(given: string, trailers: ReadonlyMap<string, string>): void {
    for (const [name, value] of trailers) this.#hash.update(`${name}:${value}\n`);
    this.#check(given, TRAILER_ALGORITHM, [this.#hash.digest('hex')]);
  }

  /** Verifies the next signature in the chain. @param hashes the last lines of the signed text, as AWS defines them */
  #check(given: string, algorithm: string, hashes: readonly string[]): void {
    const { time, scope } = this.#signature;
    const lines = [algorithm, time, scope, this.#previous, ...hashes];
    const expected = createHmac('sha256', this.#key).update(lines.join('\n')).digest('hex');
    if (!constantTimeEqual(given, expected))
      throw new S3Error('SignatureDoesNotMatch', 'a part of the body has a wrong signature');
    this.#previous = expected;
    this.#hash = createHash('sha256');
  }
}

/**
 * Returns the bytes of the chunks. Errors: IncompleteBody, SignatureDoesNotMatch.
 * @param signatures undefined if the chunks have none
 * @param trailers receives the trailing headers at the end
 */
export async function* readChunks(
  source: AsyncIterable<Buffer>,
  signatures: ChunkSignatures | undefined,
  trailers: Map<string, string>,
): AsyncGenerator<Buffer, void, undefined> {
  const input = new Input(source[Symbol.asyncIterator]());
  for (;;) {
    const head = (await input.line()) ?? throwIncomplete();
    const [, hexLength = '', signature = ''] = CHUNK_HEAD.exec(head) ?? [];
    if (hexLength === '') throw new S3Error('IncompleteBody', 'the body is not encoded as aws-chunked');
    const length = Number.parseInt(hexLength, 16);
    for (let left = length; left > 0;) {
      const bytes = await input.read(left);
      left -= bytes.length;
      signatures?.add(bytes);
      yield bytes;
    }
    signatures?.checkChunk(signature);
    if (length === 0) break;
    // Skips the line break after the bytes.
    if ((await input.line()) === undefined) throwIncomplete();
  }
  await readTrailers(input, trailers);
  const signature = trailers.get(TRAILER_SIGNATURE);
  trailers.delete(TRAILER_SIGNATURE);
  if (signatures !== undefined && trailers.size > 0) signatures.checkTrailers(signature ?? '', trailers);
}

/** Reads the trailing headers. Skips empty lines, because some clients send one before the trailer signature. */
async function readTrailers(input: Input, trailers: Map<string, string>): Promise<void> {
  for (let count = 0; count <= MAX_TRAILER_LINES; count++) {
    const line = await input.line();
    if (line === undefined) return;
    const colon = line.indexOf(':');
    if (colon > 0) trailers.set(line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim());
    else if (line !== '') break;
  }
  throw new S3Error('InvalidRequest', 'the trailing headers are invalid');
}

/** A buffered reader that returns a stream as lines or as raw bytes. */
class Input {
  readonly #source: AsyncIterator<Buffer>;
  /** Bytes received from `#source` but not yet consumed. */
  #rest: Buffer = Buffer.alloc(0);

  constructor(source: AsyncIterator<Buffer>) {
    this.#source = source;
  }

  /** Returns a line without its line break; undefined if the body has ended before the line begins. */
  async line(): Promise<string | undefined> {
    let end = this.#rest.indexOf('\n');
    while (end === -1) {
      if (this.#rest.length > MAX_LINE_BYTES)
        throw new S3Error('IncompleteBody', 'the body is not encoded as aws-chunked');
      const more = await this.#next();
      if (more === undefined && this.#rest.length === 0) return undefined;
      this.#rest = Buffer.concat([this.#rest, more ?? throwIncomplete()]);
      end = this.#rest.indexOf('\n');
    }
    const line = this.#rest.toString('latin1', 0, end);
    this.#rest = this.#rest.subarray(end + 1);
    return line.endsWith('\r') ? line.slice(0, -1) : line;
  }

  /** Returns at least one byte, and at most `limit`. */
  async read(limit: number): Promise<Buffer> {
    const bytes = this.#rest.length > 0 ? this.#rest : ((await this.#next()) ?? throwIncomplete());
    this.#rest = bytes.subarray(limit);
    return bytes.subarray(0, limit);
  }

  /** The next bytes, at least one; undefined at the end. */
  async #next(): Promise<Buffer | undefined> {
    const { done = false, value } = await this.#source.next();
    if (done) return undefined;
    return (value as Buffer).length > 0 ? (value as Buffer) : this.#next();
  }
}

function throwIncomplete(): never {
  throw new S3Error('IncompleteBody', 'the body ends within a chunk');
}
