import { createHash, createHmac } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { ChunkSignatures, readChunks } from '../../../../src/node/frontends/s3/chunked-body.js';
import { signingKey } from '../../../../src/node/frontends/s3/signing.js';

/** The example in Amazon's documentation: 65 kB of the letter a, in two chunks. */
const EXAMPLE = {
  secretKey: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY',
  signature: {
    accessKey: 'AKIAIOSFODNN7EXAMPLE',
    scope: '20130524/us-east-1/s3/aws4_request',
    time: '20130524T000000Z',
    signedHeaders: ['host'],
    value: '4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9',
    bodyHash: 'STREAMING-AWS4-HMAC-SHA256-PAYLOAD',
  },
  chunks: [
    [65_536, 'ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648'],
    [1024, '0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497'],
    [0, 'b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9'],
  ],
} as const;

const SIGNED = EXAMPLE.chunks
  .map(([length, signature]) => `${length.toString(16)};chunk-signature=${signature}\r\n${'a'.repeat(length)}\r\n`)
  .join('');

async function* inParts(text: string, length: number): AsyncGenerator<Buffer, void, undefined> {
  for (let at = 0; at < text.length; at += length) yield Buffer.from(text.slice(at, at + length));
}

async function read(
  text: string,
  signatures?: ChunkSignatures,
  trailers: Map<string, string> = new Map(),
  length = text.length,
): Promise<string> {
  const parts: Buffer[] = [];
  for await (const bytes of readChunks(inParts(text, length), signatures, trailers)) parts.push(bytes);
  return Buffer.concat(parts).toString();
}

function signatures(): ChunkSignatures {
  return new ChunkSignatures(EXAMPLE.secretKey, EXAMPLE.signature);
}

describe('a body in chunks', () => {
  it('is accepted with the signatures of the published example', async () => {
    expect(await read(SIGNED, signatures(), undefined, 1000)).toBe('a'.repeat(66_560));
  });

  it('is refused after any change', async () => {
    const changed = SIGNED.replace(/a\r\n400;/, 'b\r\n400;');
    await expect(read(changed, signatures())).rejects.toMatchObject({ code: 'SignatureDoesNotMatch' });
    const shortened = SIGNED.slice(SIGNED.indexOf('0;chunk-signature'));
    await expect(read(shortened, signatures())).rejects.toMatchObject({ code: 'SignatureDoesNotMatch' });
    const unsigned = SIGNED.replaceAll(/;chunk-signature=[\da-f]+/g, '');
    await expect(read(unsigned, signatures())).rejects.toMatchObject({ code: 'SignatureDoesNotMatch' });
  });

  it('can arrive in parts of any length, and ends with headers', async () => {
    const text = '3\r\nabc\r\nA\r\n0123456789\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n';
    for (let length = 1; length <= text.length; length++) {
      const trailers = new Map<string, string>();
      expect(await read(text, undefined, trailers, length)).toBe('abc0123456789');
      expect([...trailers]).toEqual([['x-amz-checksum-crc32', 'AAAAAA==']]);
    }
  });

  it('can have an empty line before the signature of its headers, as minio-go sends it', async () => {
    const signature = { ...EXAMPLE.signature, value: '0'.repeat(64) };
    const sign = (lines: readonly string[]): string =>
      createHmac('sha256', signingKey(EXAMPLE.secretKey, signature.scope)).update(lines.join('\n')).digest('hex');
    const hash = (text: string): string => createHash('sha256').update(text).digest('hex');
    const { time, scope } = signature;
    const end = sign(['AWS4-HMAC-SHA256-PAYLOAD', time, scope, signature.value, hash(''), hash('')]);
    const trailer = 'x-amz-checksum-crc32:AAAAAA==\n';
    const last = sign(['AWS4-HMAC-SHA256-TRAILER', time, scope, end, hash(trailer)]);
    const body = `0;chunk-signature=${end}\r\n${trailer}\r\nx-amz-trailer-signature:${last}\r\n\r\n`;
    expect(await read(body, new ChunkSignatures(EXAMPLE.secretKey, signature))).toBe('');
    const changed = body.replace('AAAAAA', 'AAAAAB');
    await expect(read(changed, new ChunkSignatures(EXAMPLE.secretKey, signature))).rejects.toMatchObject({
      code: 'SignatureDoesNotMatch',
    });
  });

  it('is incomplete if it ends early or has no lengths', async () => {
    for (const text of ['', '3', '3\r\nab', '3\r\nabc\r\n', 'abc\r\n', '-1\r\n', '1'.repeat(9000)])
      await expect(read(text)).rejects.toMatchObject({ code: 'IncompleteBody' });
  });
});
