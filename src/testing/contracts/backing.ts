/**
 * Conformance tests for implementations of `BackingStore`: the external storage, such as S3, that holds all objects of
 * a bucket. `backingContract` returns the tests as *clauses*, pairs of a requirement and a function that checks it.
 */
import { createCipheriv, createHash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { etagOfParts } from '../../objects/index.js';
import type { BackedContent, BackedPart, BackingStore } from '../../objects/published.js';
import { compareUtf8 } from '../../base/text-order.js';
import { must } from '../law-broken.js';
import type { Clause } from './contract.js';

const MIB = 1 << 20;
const CHUNK_BYTES = 1 << 16;
/** How far the clock of a store may be from that of the program. */
const MAX_CLOCK_SKEW_MS = 60_000;
/** The store's methods require an abort signal. This one never fires. */
const signal = new AbortController().signal;
/** The options for a write without headers or conditions. */
const PLAIN_WRITE = { headers: {}, signal };
/** Arguments of `store.read`: the offset of the first byte, and the ETag that the object must have. */
const FROM_START = 0;
const ANY_ETAG = undefined;

/** Returns the clauses. @param open called once per clause; must return an empty store */
export function backingContract(open: () => BackingStore | Promise<BackingStore>): Clause[] {
  return Object.entries({
    'the store returns the bytes, headers and ETag that were written': returnsWritten,
    'the store joins parts, and gives the object the ETag of S3': joinsParts,
    'an object can be empty': keepsEmpty,
    'the store writes and reads only if the condition holds': checksConditions,
    'a reader never receives the bytes of a later version': keepsVersion,
    'the store keeps nothing if the bytes are not those of the checksum, or end too early': refusesDamage,
    'the store lists keys in the order of their bytes, with common beginnings, on pages': listsKeys,
  }).map(([law, check]) => ({ law, check: async () => check(await open()) }));
}

async function returnsWritten(store: BackingStore): Promise<void> {
  const bytes = seededBytes(3 * MIB);
  const part = partOf(bytes);
  const headers = { 'content-type': 'text/plain', 'cache-control': 'no-cache', 'x-amz-meta-author': 'Ann' };
  for (const key of ['a', 'folder/b c+d%2F&', 'é\u{1f986}', 'x'.repeat(200)]) {
    mustEqual(await store.info(key, signal), undefined, 'the description of a missing object');
    mustEqual(await store.read(key, FROM_START, ANY_ETAG, signal), undefined, 'the content of a missing object');
    mustEqual(await store.write(key, [part], { headers, signal }), part.md5, 'the ETag');
    const info = await store.info(key, signal);
    must(info !== undefined, `${key} is missing after it was written`);
    const expected = { key, size: bytes.length, etag: part.md5, md5: part.md5, headers };
    // Mask `modified`, which can only be checked approximately.
    mustEqual({ ...info, modified: 0 }, { ...expected, modified: 0 }, 'the description');
    must(Math.abs(Date.now() - info.modified) < MAX_CLOCK_SKEW_MS, 'modified is not the time of the write');
    for (const start of [0, 12_345]) {
      const content = await store.read(key, start, start === 0 ? ANY_ETAG : info.etag, signal);
      mustEqual(content?.info, info, 'the description with the bytes');
      must((await readBody(content)).equals(bytes.subarray(start)), `the bytes from ${start} on differ`);
    }
    // Delete twice, because deletion must be idempotent.
    await store.delete(key, signal);
    await store.delete(key, signal);
    mustEqual(await store.info(key, signal), undefined, 'the description of a deleted object');
  }
}

async function joinsParts(store: BackingStore): Promise<void> {
  // S3 requires at least 5 MiB in each part but the last.
  const bytes = [seededBytes(5 * MIB, 1), seededBytes(5 * MIB, 2), seededBytes(7, 3)];
  const parts = bytes.map(partOf);
  const etag = etagOfParts(parts.map(({ md5 }) => md5));
  mustEqual(await store.write('a', parts, PLAIN_WRITE), etag, 'the ETag');
  must(
    (await readBody(await store.read('a', FROM_START, etag, signal))).equals(Buffer.concat(bytes)),
    'the bytes differ',
  );
}

async function keepsEmpty(store: BackingStore): Promise<void> {
  await store.write('a', [partOf(seededBytes(0))], PLAIN_WRITE);
  mustEqual((await store.info('a', signal))?.size, 0, 'the size');
  mustEqual((await readBody(await store.read('a', FROM_START, ANY_ETAG, signal))).length, 0, 'the number of bytes');
}

async function checksConditions(store: BackingStore): Promise<void> {
  const [first, second] = [partOf(seededBytes(10, 1)), partOf(seededBytes(10, 2))];
  const mustRefuse = async (request: Promise<unknown>, condition: string): Promise<void> =>
    mustEqual((await errorOf(request))?.code, 'VERSION_CHANGED', `the error if ${condition} does not hold`);
  await store.write('a', [first], { ...PLAIN_WRITE, ifNoneMatch: ['*'] });
  await mustRefuse(store.write('a', [second], { ...PLAIN_WRITE, ifNoneMatch: ['*'] }), 'ifNoneMatch');
  await mustRefuse(store.write('a', [second], { ...PLAIN_WRITE, ifMatch: [second.md5] }), 'ifMatch');
  await store.write('a', [second], { ...PLAIN_WRITE, ifMatch: [first.md5] });
  await mustRefuse(store.read('a', FROM_START, first.md5, signal), 'the ETag of a read');
}

async function keepsVersion(store: BackingStore): Promise<void> {
  await store.write('a', [partOf(seededBytes(10, 1))], PLAIN_WRITE);
  const content = await store.read('a', FROM_START, ANY_ETAG, signal);
  await store.write('a', [partOf(seededBytes(10, 2))], PLAIN_WRITE);
  // The object was overwritten during the read. The store may fail the read or return the old bytes, but no new bytes.
  const bytes = await readBody(content).catch(() => undefined);
  must(bytes === undefined || bytes.equals(seededBytes(10, 1)), 'the bytes are not those of their description');
}

async function refusesDamage(store: BackingStore): Promise<void> {
  // These parts declare the size and MD5 of one content, but deliver other bytes, or one byte too few.
  const wrong = { ...partOf(seededBytes(100, 1)), read: partOf(seededBytes(100, 2)).read };
  const short = [100, 5 * MIB].map((size) => ({
    ...partOf(seededBytes(size)),
    read: partOf(seededBytes(size - 1)).read,
  }));
  for (const part of [wrong, ...short])
    must((await errorOf(store.write('a', [part], PLAIN_WRITE))) instanceof Error, 'the store has accepted wrong bytes');
  mustEqual(await store.info('a', signal), undefined, 'the description of a refused object');
}

async function listsKeys(store: BackingStore): Promise<void> {
  const keys = ['a', 'a.1', 'b/x/y', 'b/z', 'c&<d>', 'd/1', 'd0', 'é'];
  // Collects the names of all pages. The check of `names.length` ends the loop if a faulty store pages for ever.
  const list = async (prefix: string, delimiter: string, limit: number): Promise<string[]> => {
    const names: string[] = [];
    for (let after: string | undefined = ''; after !== undefined && names.length <= keys.length;) {
      const page = await store.list({ prefix, delimiter, after, limit }, signal);
      const found = [...page.objects.map(({ key }) => key), ...page.prefixes];
      must(found.length <= limit, 'a page has more names than its limit');
      names.push(...found.sort(compareUtf8));
      after = page.next;
    }
    return names;
  };
  mustEqual(await list('', '', 1), [], 'the listing of an empty store');
  for (const key of keys.toReversed()) await store.write(key, [partOf(seededBytes(1))], PLAIN_WRITE);
  for (const limit of [1, 3, 100]) {
    mustEqual(await list('', '', limit), keys, 'the listing of all keys');
    mustEqual(await list('', '/', limit), ['a', 'a.1', 'b/', 'c&<d>', 'd/', 'd0', 'é'], 'the listing with a delimiter');
    mustEqual(await list('b/', '/', limit), ['b/x/', 'b/z'], 'the listing with a prefix');
  }
}

function mustEqual(actual: unknown, expected: unknown, what: string): void {
  must(isDeepStrictEqual(actual, expected), `${what} is ${JSON.stringify(actual)}, not ${JSON.stringify(expected)}`);
}

/** Resolves to the error with which `request` rejects, or to undefined if it succeeds. */
function errorOf(request: Promise<unknown>): Promise<{ readonly code?: string } | undefined> {
  return request.then(
    () => undefined,
    (error: object) => error,
  );
}

/** Returns deterministic pseudo-random bytes (an AES key stream), which differ for each seed. */
function seededBytes(length: number, seed = 0): Buffer {
  return createCipheriv('aes-128-ctr', Buffer.alloc(16, seed), Buffer.alloc(16)).update(Buffer.alloc(length));
}

/** Wraps bytes for `store.write`, which takes an object as a list of parts. The ETag of a single part is its MD5. */
function partOf(bytes: Buffer): BackedPart {
  return {
    size: bytes.length,
    md5: createHash('md5').update(bytes).digest('hex'),
    async *read() {
      for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.subarray(at, at + CHUNK_BYTES);
    },
  };
}

async function readBody(content: BackedContent | undefined): Promise<Buffer> {
  must(content !== undefined, 'an object is missing after it was written');
  const chunks: Uint8Array[] = [];
  for await (const chunk of content.body) chunks.push(chunk);
  return Buffer.concat(chunks);
}
