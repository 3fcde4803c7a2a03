import { createHash, createHmac } from 'node:crypto';
import { once } from 'node:events';
import { get as httpGet, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import {
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  DeleteObjectsCommand,
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import { getSignedUrl } from '@aws-sdk/s3-request-presigner';
import { describe, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { aClosedNode, administer, aToken } from '../../access/credentials.js';
import { aNode, urlOf } from '../../nodes.js';
import { anS3Client, keysOf } from './clients.js';

const Bucket = 'artefacts';
const HOUR_MS = 3_600_000;

/** The signer of the SDK, which can sign any request. */
interface Presigner {
  presign(request: object): Promise<{ readonly query: Record<string, string> }>;
}

/** A node that requires credentials, with a bucket and a token that may do everything with its objects. */
async function aClosedBucket(): Promise<{ node: MerganserNode; credentials: Awaited<ReturnType<typeof keysOf>> }> {
  const node = await aClosedNode();
  await aToken(node, 'ci', ['read,write,delete:objects/*']);
  const credentials = await keysOf(node, 'ci');
  await anS3Client(node, { credentials }).send(new CreateBucketCommand({ Bucket }));
  return { node, credentials };
}

describe('a signed request', () => {
  it('can name its bucket in the host', async () => {
    const node = await aClosedNode({ allowHosts: ['s3.example.com'] });
    await aToken(node, 'ci', ['admin']);
    const credentials = await keysOf(node, 'ci');
    const s3 = anS3Client(node, { credentials });
    await s3.send(new CreateBucketCommand({ Bucket }));
    await s3.send(new PutObjectCommand({ Bucket, Key: 'web/page', Body: 'page' }));
    const signer = anS3Client(node, { credentials, endpoint: 'http://s3.example.com', forcePathStyle: false });
    const url = new URL(await getSignedUrl(signer, new GetObjectCommand({ Bucket, Key: 'web/page' })));
    expect(url.host).toBe(`${Bucket}.s3.example.com`);
    const textAt = async (path: string): Promise<string> => {
      const [answer] = await once(httpGet(urlOf(node) + path, { headers: { host: url.host } }), 'response');
      return text(answer as IncomingMessage);
    };
    // Another request to the same host must not change what the host means.
    expect(await textAt('/livez')).toBe('ok\n');
    expect(await textAt(url.pathname + url.search)).toBe('page');
  });

  it('has the permissions of its access token', async () => {
    const { node } = await aClosedBucket();
    await aToken(node, 'web', [`read,write:objects/${Bucket}/web/*`]);
    const s3 = anS3Client(node, { credentials: await keysOf(node, 'web') });
    await s3.send(new PutObjectCommand({ Bucket, Key: 'web/page', Body: 'page' }));
    expect((await s3.send(new ListObjectsV2Command({ Bucket, Prefix: 'web/' }))).KeyCount).toBe(1);
    for (const command of [
      new PutObjectCommand({ Bucket, Key: 'app/page', Body: 'page' }),
      new PutObjectCommand({ Bucket, Key: 'web', Body: 'page' }),
    ])
      await expect(s3.send(command)).rejects.toMatchObject({ name: 'AccessDenied' });
    // Has too many objects, so that the answer shows which check comes first.
    const Delete = { Objects: Array.from({ length: 1001 }, () => ({ Key: 'web/page' })) };
    const deletion = s3.send(new DeleteObjectsCommand({ Bucket, Delete }));
    await expect(deletion).rejects.toMatchObject({ name: 'AccessDenied' });
    await expect(s3.send(new ListObjectsV2Command({ Bucket }))).rejects.toMatchObject({ name: 'AccessDenied' });
  });

  it('needs the permission to read for a condition that names an ETag', async () => {
    const { node } = await aClosedBucket();
    await aToken(node, 'drop', ['write,delete:objects/*']);
    const s3 = anS3Client(node, { credentials: await keysOf(node, 'drop') });
    const put = (condition: object) => s3.send(new PutObjectCommand({ Bucket, Key: 'pin', Body: '1', ...condition }));
    const { ETag } = await put({ IfNoneMatch: '*' });
    for (const condition of [{ IfMatch: ETag }, { IfNoneMatch: ETag }])
      await expect(put(condition)).rejects.toMatchObject({ name: 'AccessDenied' });
    const deletion = new DeleteObjectCommand({ Bucket, Key: 'pin', IfMatch: ETag });
    await expect(s3.send(deletion)).rejects.toMatchObject({ name: 'AccessDenied' });
  });

  it('needs the permission to read to learn whether an object consists of certain parts', async () => {
    const { node, credentials } = await aClosedBucket();
    await aToken(node, 'drop', ['write:objects/*']);
    const writer = anS3Client(node, { credentials: await keysOf(node, 'drop') });
    const { UploadId } = await writer.send(new CreateMultipartUploadCommand({ Bucket, Key: 'pin' }));
    const upload = { Bucket, Key: 'pin', UploadId };
    const { ETag } = await writer.send(new UploadPartCommand({ ...upload, PartNumber: 1, Body: '1234' }));
    const completion = { ...upload, MultipartUpload: { Parts: [{ PartNumber: 1, ETag }] } };
    await writer.send(new CompleteMultipartUploadCommand(completion));
    const guess = new CompleteMultipartUploadCommand({ ...completion, UploadId: 'unknown' });
    await expect(writer.send(guess)).rejects.toMatchObject({ name: 'NoSuchUpload' });
    await anS3Client(node, { credentials }).send(new CompleteMultipartUploadCommand(completion));
  });

  it('is refused if its region is too long to be remembered', async () => {
    const { node, credentials } = await aClosedBucket();
    const get = new GetObjectCommand({ Bucket, Key: 'page' });
    const url = await getSignedUrl(anS3Client(node, { credentials }), get, { signingRegion: 'r'.repeat(1000) });
    expect(await codeOf(url)).toBe('AuthorizationQueryParametersError');
  });

  it('is refused with a wrong key, an hour late, and after its token was revoked', async () => {
    const { node, credentials } = await aClosedBucket();
    const list = (config: object) =>
      anS3Client(node, { credentials, ...config }).send(new ListObjectsV2Command({ Bucket }));
    await list({});
    const wrong = { ...credentials, secretAccessKey: 'wrong' };
    await expect(list({ credentials: wrong })).rejects.toMatchObject({ name: 'SignatureDoesNotMatch' });
    for (const systemClockOffset of [HOUR_MS, -HOUR_MS])
      await expect(list({ systemClockOffset })).rejects.toMatchObject({ name: 'RequestTimeTooSkewed' });
    await administer(node, '/v1/admin/tokens/revoke', { name: 'ci' });
    await expect(list({})).rejects.toMatchObject({ name: 'SignatureDoesNotMatch' });
  });

  it('can be a URL, which is valid only for its object, its method and its time', async () => {
    const { node, credentials } = await aClosedBucket();
    const s3 = anS3Client(node, { credentials });
    await s3.send(new PutObjectCommand({ Bucket, Key: 'page', Body: '<script>', ContentType: 'text/html' }));
    await s3.send(new PutObjectCommand({ Bucket, Key: 'other', Body: 'secret' }));
    const get = new GetObjectCommand({ Bucket, Key: 'page' });
    const url = await getSignedUrl(s3, get, { expiresIn: 60 });
    const answer = await fetch(url);
    expect(await answer.text()).toBe('<script>');
    // The page must not run with the rights of the console.
    expect(answer.headers.get('content-security-policy')).toBe('sandbox');
    const codes = await Promise.all([
      codeOf(url.replace('/page', '/other')),
      codeOf(url, { method: 'DELETE' }),
      codeOf(url, { headers: { 'x-amz-copy-source': `/${Bucket}/other` } }),
      codeOf(`${urlOf(node)}/${Bucket}/page?X-Amz-Signature=`),
      codeOf(await getSignedUrl(s3, get, { expiresIn: 60, signingDate: new Date(Date.now() - HOUR_MS) })),
    ]);
    expect(codes).toEqual([
      'SignatureDoesNotMatch',
      'SignatureDoesNotMatch',
      'AccessDenied',
      'AccessDenied',
      'AccessDenied',
    ]);
  });

  it('is a URL for one body if it covers a checksum', async () => {
    const { node, credentials } = await aClosedBucket();
    const s3 = anS3Client(node, { credentials });
    const signer = await s3.config.signer();
    const { host } = new URL(urlOf(node));
    /** The signer moves the headers that begin with `X-Amz-` to the query. */
    const presign = async (method: string, path: string, query: object, headers: object): Promise<string> => {
      const signed = await (signer as unknown as Presigner).presign({
        method,
        path,
        query,
        headers: { ...headers, host },
      });
      return `${urlOf(node)}${path}?${new URLSearchParams(signed.query).toString()}`;
    };
    const body = '<Delete><Object><Key>other</Key></Object></Delete>';
    const headers = { 'content-md5': createHash('md5').digest('base64') };
    const unsigned = { ...headers, 'X-Amz-Content-Sha256': 'UNSIGNED-PAYLOAD' };
    const deletion = await presign('POST', `/${Bucket}`, { delete: '' }, unsigned);
    // No signature covers a parameter with this name.
    expect(await codeOf(`${deletion}&x-amz-signature=uploadId=`, { method: 'POST', headers, body })).toBe('BadDigest');
    const upload = await presign(
      'PUT',
      `/${Bucket}/a`,
      {},
      { 'X-Amz-Content-Sha256': createHash('sha256').digest('hex') },
    );
    expect(await codeOf(upload, { method: 'PUT', body })).toBe('XAmzContentSHA256Mismatch');
  });

  it('does not tell a stranger whether a token has a name, and is logged if it has expired', async () => {
    const warn = vi.fn();
    const node = await aClosedNode({ log: { ...silentLog, warn } });
    await aToken(node, 'ci', ['read:*']);
    const urlFor = (accessKeyId: string, signingDate = new Date()): Promise<string> => {
      const s3 = anS3Client(node, { credentials: { accessKeyId, secretAccessKey: 'wrong' } });
      return getSignedUrl(s3, new GetObjectCommand({ Bucket, Key: 'a' }), { signingDate });
    };
    expect(await codeOf(await urlFor('ci', new Date(Date.now() - HOUR_MS)))).toBe('AccessDenied');
    expect(warn).toHaveBeenCalledWith(expect.objectContaining({ code: 'NOT_AUTHENTICATED' }), expect.anything());
    for (const name of ['ci', 'unknown'])
      expect(await codeOf(await urlFor(name), { headers: { 'x-amz-other': '1' } })).toBe('AccessDenied');
  });

  it('causes no internal error with strange parameters, headers and documents', async () => {
    const node = await aNode();
    const s3 = anS3Client(node);
    await s3.send(new CreateBucketCommand({ Bucket }));
    await s3.send(new PutObjectCommand({ Bucket, Key: 'a', Body: 'a' }));
    const { UploadId } = await s3.send(new CreateMultipartUploadCommand({ Bucket, Key: 'a' }));
    const url = `${urlOf(node)}/${Bucket}/a?X-Amz-Signature=`;
    const body =
      '<CompleteMultipartUpload><Part><ETag>z</ETag><PartNumber><a/></PartNumber></Part></CompleteMultipartUpload>';
    expect([
      await codeOf(`${url}&response-content-type=a%0D%0Ab:c`),
      await codeOf(`${url}&response-content-disposition=日本`),
      await codeOf(url, { method: 'PUT', headers: { 'x-amz-checksum-constructor': 'a' } }),
      await codeOf(`${url}&x-amz-server-side-encryption=AES256`, { method: 'PUT' }),
      await codeOf(`${url}&uploadId=${UploadId}`, { method: 'POST', body }),
      await codeOf(`${url}&uploadId=unknown`, { method: 'POST', body }),
    ]).toEqual(['InvalidArgument', undefined, 'InvalidRequest', 'NotImplemented', 'InvalidPart', 'NoSuchUpload']);
  });

  it('cannot make a browser execute an object, whatever type it requests', async () => {
    const node = await aNode();
    const s3 = anS3Client(node);
    await s3.send(new CreateBucketCommand({ Bucket }));
    await s3.send(new PutObjectCommand({ Bucket, Key: 'picture', Body: '<script>', ContentType: 'image/png' }));
    const headersFor = async (query: string): Promise<(string | null)[]> => {
      const { headers } = await fetch(`${urlOf(node)}/${Bucket}/picture?AWSAccessKeyId=${query}`);
      return [headers.get('content-type'), headers.get('content-security-policy')];
    };
    expect(await headersFor('')).toEqual(['image/png', null]);
    expect(await headersFor('&response-content-Type=text/html')).toEqual(['image/png', null]);
    for (const type of ['text/html', 'text/xsl', 'image/svg+xml', 'video/a+xml', 'image/png,text/html', 'unknown'])
      expect(await headersFor(`&response-content-type=${encodeURIComponent(type)}`)).toEqual([type, 'sandbox']);
  });

  it('stores nothing if the connection ends before the announced length', async () => {
    const node = await aNode();
    const s3 = anS3Client(node);
    await s3.send(new CreateBucketCommand({ Bucket }));
    const { hostname, port } = new URL(urlOf(node));
    const socket = connect(Number(port), hostname);
    const head = `PUT /${Bucket}/cut?X-Amz-Signature= HTTP/1.1\r\nHost: ${hostname}\r\nContent-Length: 100\r\n\r\n`;
    socket.end(`${head}only these`);
    await once(socket.resume(), 'close');
    expect((await s3.send(new ListObjectsV2Command({ Bucket }))).KeyCount).toBe(0);
  });

  it('is asked for its body only if it is accepted', async () => {
    const { node } = await aClosedBucket();
    const { hostname, port } = new URL(urlOf(node));
    const socket = connect(Number(port), hostname);
    const head = `PUT /${Bucket}/large HTTP/1.1\r\nHost: ${hostname}\r\nAuthorization: AWS4-HMAC-SHA256 none\r\n`;
    socket.write(`${head}Content-Length: 1000000000\r\nExpect: 100-continue\r\n\r\n`);
    const [answer] = (await once(socket, 'data')) as [Buffer];
    expect(answer.toString()).toMatch(/^HTTP\/1.1 400 /);
    await once(socket, 'close');
  });

  it('does not come from a web page of another origin', async () => {
    const url = `${urlOf(await aNode())}/?X-Amz-Signature=`;
    expect(await codeOf(url, { headers: { origin: 'https://evil.example' } })).toBe('AccessDenied');
    expect((await fetch(url, { headers: { origin: 'http://localhost:3000' } })).status).toBe(200);
  });
});

async function codeOf(url: string, init?: RequestInit): Promise<string | undefined> {
  return /<Code>(\w+)</.exec(await (await fetch(url, init)).text())?.[1];
}

it('a link of version 2 works in any page, but only as it was signed', async () => {
  const { node, credentials } = await aClosedBucket();
  const send = async (method: string, more = '', Expires = '9999999999'): Promise<number> => {
    const Signature = createHmac('sha1', credentials.secretAccessKey)
      .update(`${method}\n\n\n${Expires}\n/${Bucket}/linked`)
      .digest('base64');
    const query = new URLSearchParams({ AWSAccessKeyId: credentials.accessKeyId, Expires, Signature }).toString();
    const answer = await fetch(`${urlOf(node)}/${Bucket}/linked?${query}${more}`, {
      method,
      headers: { origin: 'https://app.example.com' },
    });
    expect(answer.headers.get('access-control-allow-origin')).toBe('https://app.example.com');
    return answer.status;
  };
  expect([await send('PUT'), await send('GET'), await send('DELETE')]).toEqual([200, 200, 204]);
  expect(
    await Promise.all([send('GET', '', '1'), send('GET', '&tagging'), send('PUT', `&x-amz-copy-source=${Bucket}/a`)]),
  ).toEqual([403, 403, 403]);
});
