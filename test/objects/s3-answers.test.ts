import { once } from 'node:events';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { toBackingError, UnreadableObjectError } from '../../src/objects/backing/failure.js';
import { S3Backing } from '../../src/objects/backing/s3.js';
import { etagOfParts } from '../../src/objects/blobs/etag.js';
import { inChunks, md5, never } from './an-object-store.js';
import { CREDENTIALS } from './minio.js';

type Answer = (response: ServerResponse) => unknown;

/** The ETag of an object that was uploaded in parts, so that no checksum reveals wrong bytes. */
const etag = '"abc-2"';

function answerWith(status: number, headers: OutgoingHttpHeaders, body = ''): Answer {
  return (response) => response.writeHead(status, { 'content-length': body.length, ...headers }).end(body);
}

const OBJECT = answerWith(200, { etag }, '0123456789');
const NO_SUCH_KEY = answerWith(404, {}, '<Error><Code>NoSuchKey</Code></Error>');
const MISSING = answerWith(404, { 'x-amz-request-id': '1' });
const PAGE = answerWith(200, { 'content-type': 'text/html' }, '<html><p>Down for maintenance</p></html>');

interface Server {
  readonly store: S3Backing;
  readonly requests: IncomingMessage[];
  /** The answers to the next requests. The last one is repeated. */
  answers: Answer[];
  read(this: void, start?: number): Promise<string | undefined>;
}

async function aServer(): Promise<Server> {
  Object.assign(process.env, CREDENTIALS);
  const http = createServer((request, response) => {
    server.requests.push(request.resume());
    (server.answers.length > 1 ? server.answers.shift() : server.answers[0])!(response);
  });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => http.close().closeAllConnections());
  const endpoint = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
  const store = new S3Backing({ bucket: 'box', endpoint, region: undefined });
  const read = async (start = 0): Promise<string | undefined> => {
    const content = await store.read('a', start, undefined, never);
    return content && text(content.body);
  };
  const server: Server = { store, requests: [], answers: [OBJECT], read };
  return server;
}

describe('a read', () => {
  it.each<[string, number, Answer]>([
    ['the page of a proxy', 0, PAGE],
    ['the error page of a proxy', 0, answerWith(404, {}, '<html><p>No such route</p></html>')],
    ['an empty error of a proxy', 0, answerWith(404, {})],
    ['a part that it has not requested', 0, answerWith(206, { etag, 'content-range': 'bytes 0-4/10' }, '01234')],
    ['a part that ends early', 2, answerWith(206, { etag, 'content-range': 'bytes 2-4/10' }, '234')],
    ['a part that is shorter than its range', 2, answerWith(206, { etag, 'content-range': 'bytes 2-9/10' }, '234')],
    ['the whole object in place of a part', 2, OBJECT],
    [
      'the whole object with the range of a part',
      2,
      answerWith(200, { etag, 'content-range': 'bytes 2-9/10' }, '0123456789'),
    ],
    ['an answer without content', 0, answerWith(204, { etag })],
    ['bytes that a proxy has compressed', 0, answerWith(200, { etag: `W/${etag}`, 'content-encoding': 'gzip' }, 'x')],
    ['a redirection', 0, answerWith(307, { etag, location: '/other/a' }, 'moved')],
    ['a body that is cut off', 0, answerWith(200, { etag, 'content-length': 10, connection: 'close' }, '01234')],
  ])('refuses %s', async (_, start, answer) => {
    const server = await aServer();

    server.answers = [answer];
    await expect(server.read(start)).rejects.toBeInstanceOf(Error);
    server.answers = [OBJECT];
    expect(await server.read()).toBe('0123456789');
  });
});

describe('a backing store in S3', () => {
  it('asks for the bytes as they are stored, and passes on an object that was stored compressed', async () => {
    const server = await aServer();
    server.answers = [answerWith(200, { etag, 'content-encoding': 'gzip' }, 'x')];
    expect([await server.read(), await server.read()]).toEqual(['x', 'x']);
    expect((await server.store.info('a', never))?.headers).toEqual({ 'content-encoding': 'gzip' });
    expect(server.requests.map(({ headers }) => headers['accept-encoding'])).toEqual(Array(3).fill('identity'));
  });

  it('takes the page of a proxy for no description, no listing and no confirmation of a write', async () => {
    const server = await aServer();
    server.answers = [PAGE];
    const bytes = Buffer.from('a');
    const part = { size: 1, md5: md5(bytes), read: () => inChunks(bytes) };
    await expect(server.store.write('a', [part], { headers: {}, signal: never })).rejects.toThrow('ETag');
    await expect(server.store.info('a', never)).rejects.toThrow('ETag');
    const listing = server.store.list({ prefix: '', delimiter: '', after: '', limit: 9 }, never);
    await expect(listing).rejects.toThrow('no listing');
  });

  it('takes NoSuchKey for a refused If-Match of a write, and for the success of a deletion', async () => {
    const server = await aServer();
    server.answers = [NO_SUCH_KEY];
    const bytes = Buffer.from('a');
    const part = { size: 1, md5: md5(bytes), read: () => inChunks(bytes) };
    const write = { headers: {}, signal: never };
    const results = await Promise.allSettled([
      server.store.write('a', [part], { ...write, ifMatch: ['old'] }),
      server.store.write('a', [part], write),
      server.store.delete('a', never, 'old'),
    ]);
    expect(results).toMatchObject([
      { reason: { code: 'VERSION_CHANGED' } },
      { reason: { name: 'NoSuchKey' } },
      { status: 'fulfilled' },
    ]);
  });

  it('signs the MD5 of a body, and does not hash the body again', async () => {
    const server = await aServer();
    const bytes = Buffer.from('a');
    const part = { size: 1, md5: md5(bytes), read: () => inChunks(bytes) };
    server.answers = [answerWith(200, { etag })];
    await server.store.write('a', [part], { headers: {}, signal: never });
    expect(server.requests[0]!.headers).toMatchObject({
      authorization: expect.stringContaining(';content-md5;'),
      'x-amz-content-sha256': 'UNSIGNED-PAYLOAD',
    });
  });

  it('takes the status 200 for a deletion only if the object is gone', async () => {
    const server = await aServer();
    for (const afterwards of [PAGE, OBJECT]) {
      server.answers = [PAGE, afterwards];
      await expect(server.store.delete('a', never)).rejects.toBeInstanceOf(Error);
    }
    server.answers = [PAGE, answerWith(404, {})];
    await expect(server.store.delete('a', never)).rejects.toBeInstanceOf(Error);
    server.answers = [answerWith(200, {}), MISSING];
    await server.store.delete('a', never);
    server.answers = [answerWith(204, {}), PAGE];
    await server.store.delete('a', never);
  });

  it('takes a 404 for HEAD as a missing object only if it comes from S3, or a read confirms it', async () => {
    const server = await aServer();
    const unknown = answerWith(404, {});
    // The first answer shows that the bucket exists.
    server.answers = [OBJECT, MISSING];
    await server.store.info('a', never);
    expect(await server.store.info('a', never)).toBeUndefined();
    expect(server.requests).toHaveLength(2);
    server.answers = [unknown];
    await expect(server.store.info('a', never)).rejects.toBeInstanceOf(Error);
    server.answers = [unknown, NO_SUCH_KEY];
    expect(await server.store.info('a', never)).toBeUndefined();
    server.answers = [unknown, OBJECT];
    expect(await server.store.info('a', never)).toMatchObject({ size: 10 });
  });

  it.each([
    [403, 'AccessDenied', true],
    [400, 'InvalidRequest', true],
    [400, 'InvalidArgument', true],
    [400, 'ExpiredToken', false],
    [403, 'InvalidAccessKeyId', false],
    [403, '', false],
  ])('tells from a read whether %i (%s) for HEAD means an unreadable object', async (status, code, isUnreadable) => {
    const server = await aServer();
    const body = code === '' ? '<html><p>Forbidden</p></html>' : `<Error><Code>${code}</Code></Error>`;
    server.answers = [answerWith(status, {}), answerWith(status, {}, body)];
    const [result] = await Promise.allSettled([server.store.info('a', never)]);
    expect(result.status === 'rejected' && result.reason instanceof UnreadableObjectError).toBe(isUnreadable);
    expect(result.status).toBe('rejected');
  });

  it('is reported with the status of its failure', async () => {
    const server = await aServer();
    server.answers = [answerWith(507, {})];
    expect(await server.store.info('a', never).catch(toBackingError)).toMatchObject({
      message: expect.stringContaining('HTTP status 507'),
    });
  });

  it('does not decode the keys in a listing that the server has not encoded', async () => {
    const server = await aServer();
    const content = '<IsTruncated>false</IsTruncated><Contents><Key>a+b%41</Key></Contents>';
    server.answers = [answerWith(200, {}, `<ListBucketResult>${content}</ListBucketResult>`)];
    const { objects } = await server.store.list({ prefix: '', delimiter: '', after: '', limit: 9 }, never);
    expect(objects).toMatchObject([{ key: 'a+b%41' }]);
  });

  it('does not request the bucket itself for an empty key', async () => {
    const server = await aServer();
    await server.read();
    await expect(server.store.read('', 0, undefined, never)).rejects.toMatchObject({ code: 'BAD_KEY' });
  });

  it('repeats a read whose connection the server has closed', async () => {
    const server = await aServer();
    const close: Answer = (response) => response.destroy();
    server.answers = [close, OBJECT];
    expect(await server.read()).toBe('0123456789');
  });

  it('signs reads with the session token, and with the time of the server', async () => {
    vi.stubEnv('AWS_SESSION_TOKEN', 'a+b/c=');
    onTestFinished(() => void vi.unstubAllEnvs());
    const server = await aServer();
    server.answers = [answerWith(200, { etag, date: 'Thu, 01 Jan 2099 12:00:00 GMT' })];
    await server.read();
    await server.read();
    const { headers } = server.requests[1]!;

    expect(headers['x-amz-security-token']).toBe('a+b/c=');
    expect(headers.authorization).toMatch(/\/20990101\/.*;x-amz-security-token[;,]/);
  });
});

it('a listing continues after a page without names, unless the server repeats that page', async () => {
  const server = await aServer();
  const page = (xml: string): Answer => answerWith(200, {}, `<ListBucketResult>${xml}</ListBucketResult>`);
  const empty = page('<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>');
  const options = { prefix: '', delimiter: '', after: '', limit: 1 };
  server.answers = [empty, page('<IsTruncated>false</IsTruncated><Contents><Key>a</Key></Contents>'), empty];
  expect(await server.store.list(options, never)).toMatchObject({ objects: [{ key: 'a' }] });
  expect(server.requests[1]!.url).toContain('continuation-token=t');
  await expect(server.store.list(options, never)).rejects.toThrow('does not advance');
});

describe('a completion of an upload in parts without an ETag', () => {
  const bytes = Buffer.from('part');
  const part = { size: bytes.length, md5: md5(bytes), read: () => inChunks(bytes) };
  const joined = etagOfParts([part.md5, part.md5]);
  const begun = '<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>';
  const completed = '<CompleteMultipartUploadResult><Key>a</Key><ETag></ETag></CompleteMultipartUploadResult>';

  it.each([
    ['counts if the server has these parts', answerWith(200, {}, completed), joined, joined],
    ['fails if the server has another object', answerWith(200, {}, completed), 'other-2', 'failed'],
    ['fails if it is the page of a proxy', PAGE, joined, 'failed'],
  ])('%s', async (_, completion, storedEtag, expected) => {
    const server = await aServer();
    const sent = answerWith(200, { etag: `"${part.md5}"` });
    server.answers = [answerWith(200, {}, begun), sent, sent, completion, answerWith(200, { etag: `"${storedEtag}"` })];
    const written = server.store.write('a', [part, part], { headers: {}, signal: never });
    expect(await written.catch(() => 'failed')).toBe(expected);
  });
});

it('only a refused part is sent again', async () => {
  const server = await aServer();
  const bytes = Buffer.alloc(5 << 20);
  const part = { size: bytes.length, md5: md5(bytes), read: () => inChunks(bytes) };
  const afterBody =
    (answer: Answer): Answer =>
    (response) =>
      response.req.on('end', () => answer(response));
  const stored = afterBody(answerWith(200, { etag }));
  server.answers = [
    answerWith(200, {}, '<R><UploadId>1</UploadId></R>'),
    afterBody(answerWith(503, {}, '<Error><Code>SlowDown</Code></Error>')),
    stored,
    stored,
    answerWith(200, {}, `<R><ETag>${etag}</ETag></R>`),
  ];
  await server.store.write('a', [part, part], { headers: {}, signal: never });
  expect(server.requests.map(({ method }) => method).join()).toBe('POST,PUT,PUT,PUT,POST');
});

it('an object that the server unpacks is read as it is stored', async () => {
  const server = await aServer();
  server.answers = [
    (response) =>
      response.req.headers['accept-encoding'] === 'gzip'
        ? answerWith(200, { etag, 'content-encoding': 'gzip' }, 'packed')(response)
        : response.writeHead(200, { etag: `W/${etag}` }).end('unpacked'),
  ];
  expect([await server.read(), (await server.store.info('a', never))?.size]).toEqual(['packed', 6]);
});

it.each([
  ['InvalidObjectState', 403, 403],
  ['NoSuchBucket', 404, 404],
  ['PermanentRedirect', 301, 400],
])('the refusal %s keeps its name', async (storeCode, sent, status) => {
  const server = await aServer();
  server.answers = [answerWith(sent, {}, `<Error><Code>${storeCode}</Code></Error>`)];
  expect(await server.read().catch(toBackingError)).toMatchObject({
    storeCode,
    status,
    message: expect.stringContaining(storeCode),
  });
});

it('requests go through HTTPS_PROXY', async () => {
  const targets = new Set<unknown>();
  const proxy = createServer().on('connect', ({ url }, socket) => {
    targets.add(url);
    socket.end('HTTP/1.1 407 No\r\ncontent-length: 0\r\n\r\n');
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void (proxy.close(), vi.unstubAllEnvs()));
  const host = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  for (const name of Object.keys(process.env)) if (/proxy$/i.test(name)) vi.stubEnv(name, '');
  vi.stubEnv('HTTPS_PROXY', `http://${host}`);
  const store = new S3Backing({
    bucket: 'box',
    endpoint: `https://${host}`,
    region: undefined,
    credentials: { accessKeyId: 'a', secretAccessKey: 'b' },
  });
  await expect(store.info('a', never)).rejects.toBeInstanceOf(Error);
  expect([...targets]).toEqual([host]);
});

describe('another store', () => {
  const part = { size: 1, md5: md5(Buffer.from('x')), read: () => inChunks(Buffer.from('x')) };
  const required = { headers: {}, signal: never, isConditionRequired: true };

  it('receives no write whose condition is false, because it may ignore that', async () => {
    const server = await aServer();
    for (const condition of [{ ifNoneMatch: ['*'] }, { ifMatch: ['other'] }])
      await expect(server.store.write('a', [part], { ...required, ...condition })).rejects.toMatchObject({
        code: 'VERSION_CHANGED',
      });
    await server.store.write('a', [part], { ...required, ifMatch: ['abc-2'] });
    expect(server.requests.map(({ method }) => method)).toEqual(['HEAD', 'HEAD', 'HEAD', 'PUT']);
  });

  it('refuses a conditional write if it is known to ignore conditions', async () => {
    const server = await aServer();
    server.answers = [answerWith(200, { etag, server: 'UploadServer' })];
    await expect(server.store.write('a', [part], { ...required, ifMatch: ['abc-2'] })).rejects.toMatchObject({
      storeCode: 'NotImplemented',
    });
  });

  it('must take unequal parts before they are confirmed', async () => {
    const server = await aServer();
    const mayRefuse = (...sizes: number[]) =>
      server.store.mayRefuse(
        'a',
        {},
        sizes.map((size) => size << 20),
      );
    expect([mayRefuse(5, 5, 1), mayRefuse(5, 6, 1), mayRefuse(6, 5, 1), mayRefuse(5, 6)]).toEqual([
      false,
      true,
      true,
      true,
    ]);
    server.answers = [answerWith(200, { etag, server: 'MinIO' })];
    await server.store.info('a', never);
    expect(mayRefuse(5, 6, 1)).toBe(false);
  });

  it('does not pass a missing bucket for a missing object', async () => {
    const server = await aServer();
    server.answers = [MISSING, answerWith(404, {}, '<Error><Code>NoSuchBucket</Code></Error>')];
    await expect(server.store.info('a', never)).rejects.toMatchObject({ name: 'NoSuchBucket' });
  });

  it.each([
    answerWith(301, { 'x-amz-bucket-region': 'eu-west-3' }, '<Error><Code>PermanentRedirect</Code></Error>'),
    answerWith(400, {}, '<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-3</Region></Error>'),
  ])('names the right region (%#)', async (answer) => {
    const server = await aServer();
    server.answers = [answer];
    expect(((await server.read().catch(toBackingError)) as Error).message).toContain(
      'set region=eu-west-3 in --objects',
    );
  });
});
