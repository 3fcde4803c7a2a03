/** The HTTP routes that are no methods of a data type, and the operations of S3. */
import { type Cost, filledIn, fixturesIn, type Row } from './row.js';
import type { World } from './world.js';

type Entry = readonly [route: string, cost: Cost, path: string, body?: unknown];

const CALL = { state: 'up', at: 1 };
const ROUTES: readonly Entry[] = [
  ['GET /v1/keys', 'log n + k', '/v1/keys?prefix=@key:&limit=10'],
  ['DELETE /v1/keys', 'log n + k', '/v1/keys?prefix=gone/'],
  ['GET /v1/keys/{key}', '1', '/v1/keys/@map'],
  ['POST /v1/keys/{key}', '1', '/v1/keys/@map', { expire: 60_000 }],
  ['DELETE /v1/keys/{key}', 'n', '/v1/keys/@map'],
  ['POST /v1/transaction', 'k', '/v1/transaction', [{ method: 'PUT', path: '/v1/maps/@map/m0', body: 1 }]],
  ['GET /v1/totals', 'n', '/v1/totals?prefix=@key:'],
  ['GET /v1/totals/{name}', 'n', '/v1/totals/@calls?sum=at'],
  ['GET /v1/collections/{name}', 'log n + k', '/v1/collections/@calls?state=up&order=at&limit=10'],
  ['POST /v1/collections/{name}', 'log n + k', '/v1/collections/@calls', CALL],
  ['GET /v1/collections/{name}/{id}', 'k', '/v1/collections/@calls/m$i'],
  ['PUT /v1/collections/{name}/{id}', 'log n + k', '/v1/collections/@calls/m$i', CALL],
  ['PATCH /v1/collections/{name}/{id}', 'log n + k', '/v1/collections/@calls/m$i', CALL],
  ['DELETE /v1/collections/{name}/{id}', 'log n + k', '/v1/collections/@calls/m$i'],
  ['PUT /v1/leases/{key}', '1', '/v1/leases/pbx?ttl=1h'],
  ['PUT /v1/presences/{key}/{element}', 'log n', '/v1/presences/@presence/leased$i?lease=pbx', {}],
  ['DELETE /v1/presences/{key}/{element}', 'log n', '/v1/presences/@presence/leased$i'],
  ['GET /v1/leases', 'k', '/v1/leases'],
  ['DELETE /v1/leases/{key}', 'k', '/v1/leases/other$i'],
];
const ROUTES_NOT_TIMED: readonly (readonly [route: string, cost: Cost, reason: string])[] = [
  ['GET /v1/changes', 'k', 'its pages have a fixed size'],
  ['PUT /v1/collections/{name}', 'n log n', 'it builds its indexes in the background'],
  ['POST /v1/backing/{name}', 'n', 'it needs a backing store'],
  ['GET /v1/backing/{name}/{id}', 'k', 'it needs a backing store'],
  ['POST /v1/backing/{name}/{id}', 'k', 'it needs a backing store'],
];

const httpRow = (name: string, cost: Cost) => ({ via: 'http', group: 'HTTP', name, cost, covers: [name] }) as const;

export const HTTP_ROWS: readonly Row[] = [
  ...ROUTES.map(([route, cost, path, value]): Row => {
    const body = JSON.stringify(value);
    return {
      ...httpRow(route, cost),
      uses: fixturesIn(`${path} ${body}`),
      run: (world, i) => world.http(route.split(' ')[0], filledIn(path, i), body && filledIn(body, i)),
    };
  }),
  ...ROUTES_NOT_TIMED.map(([route, cost, run]) => ({ ...httpRow(route, cost), uses: [], run })),
];

const OBJECT = '/bucket/0/0';
const COPIED = { 'x-amz-copy-source': OBJECT };
const TAGS = '<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>';
const CONFIGURATIONS = 'location versioning acl cors encryption lifecycle object-lock policy tagging'.split(' ');

async function createUpload(world: World): Promise<string> {
  const answer = await (await world.s3('POST', '/bucket/large?uploads')).text();
  return `/bucket/large?uploadId=${/<UploadId>(.*?)</.exec(answer)?.[1]}`;
}

async function upload(world: World): Promise<void> {
  const path = await createUpload(world);
  const { headers } = await world.s3('PUT', `${path}&partNumber=1`, 'x');
  await world.s3('GET', path);
  const part = `<Part><PartNumber>1</PartNumber><ETag>${headers.get('etag')}</ETag></Part>`;
  await world.s3('POST', path, `<CompleteMultipartUpload>${part}</CompleteMultipartUpload>`);
}

async function abortedUpload(world: World): Promise<void> {
  const path = await createUpload(world);
  await world.s3('PUT', `${path}&partNumber=1`, undefined, COPIED);
  await world.s3('DELETE', path);
}

/** The keys are those of the front end's table. Here, n is the number of objects, and k includes their bytes. */
const S3: readonly (readonly [name: string, cost: Cost, operations: string, run: (world: World) => unknown])[] = [
  ['ListBuckets', 'k', 'GET all', (w) => w.s3('GET', '/')],
  ['HeadBucket', '1', 'HEAD bucket', (w) => w.s3('HEAD', '/bucket')],
  [
    'CreateBucket, DeleteBucket',
    '1',
    'PUT bucket, DELETE bucket',
    async (w) => [await w.s3('PUT', '/other'), await w.s3('DELETE', '/other')],
  ],
  [
    'the configurations of a bucket',
    '1',
    CONFIGURATIONS.map((one) => `GET bucket ${one}`).join(', '),
    (w) => Promise.all(CONFIGURATIONS.map((one) => w.s3('GET', `/bucket?${one}`, undefined, {}, 404))),
  ],
  ['PutBucketAcl', '1', 'PUT bucket acl', (w) => w.s3('PUT', '/bucket?acl', undefined, { 'x-amz-acl': 'private' })],
  ['ListObjects', 'log n + k', 'GET bucket', (w) => w.s3('GET', '/bucket?max-keys=3')],
  ['ListObjectsV2', 'k log n', 'GET bucket list-type', (w) => w.s3('GET', '/bucket?list-type=2&delimiter=/')],
  ['ListObjectVersions', 'log n + k', 'GET bucket versions', (w) => w.s3('GET', '/bucket?versions&max-keys=3')],
  ['ListMultipartUploads', 'k', 'GET bucket uploads', (w) => w.s3('GET', '/bucket?uploads')],
  ['GetObject', 'k', 'GET object', (w) => w.s3('GET', OBJECT)],
  ['HeadObject', '1', 'HEAD object', (w) => w.s3('HEAD', OBJECT)],
  [
    'GetObjectAttributes',
    '1',
    'GET object attributes',
    (w) => w.s3('GET', `${OBJECT}?attributes`, undefined, { 'x-amz-object-attributes': 'ETag' }),
  ],
  ['GetObjectAcl', '1', 'GET object acl', (w) => w.s3('GET', `${OBJECT}?acl`)],
  ['PutObjectAcl', '1', 'PUT object acl', (w) => w.s3('PUT', `${OBJECT}?acl`, undefined, { 'x-amz-acl': 'private' })],
  ['PutObjectTagging', '1', 'PUT object tagging', (w) => w.s3('PUT', `${OBJECT}?tagging`, TAGS)],
  ['GetObjectTagging', '1', 'GET object tagging', (w) => w.s3('GET', `${OBJECT}?tagging`)],
  ['DeleteObjectTagging', '1', 'DELETE object tagging', (w) => w.s3('DELETE', `${OBJECT}?tagging`)],
  [
    'PutObject, DeleteObject',
    'log n + k',
    'PUT object, DELETE object',
    async (w) => [await w.s3('PUT', '/bucket/new', 'x'), await w.s3('DELETE', '/bucket/new')],
  ],
  ['CopyObject', 'log n + k', 'PUT object copy', (w) => w.s3('PUT', '/bucket/copy', undefined, COPIED)],
  [
    'DeleteObjects',
    'k log n',
    'POST bucket delete',
    (w) => w.s3('POST', '/bucket?delete', '<Delete><Object><Key>copy</Key></Object></Delete>'),
  ],
  [
    'a multipart upload',
    'log n + k',
    'POST object uploads, PUT object uploadId, GET object uploadId, POST object uploadId',
    upload,
  ],
  [
    'UploadPartCopy, AbortMultipartUpload',
    'log n + k',
    'PUT object uploadId copy, DELETE object uploadId',
    abortedUpload,
  ],
];

export const S3_ROWS: readonly Row[] = S3.map(([name, cost, operations, run]) => ({
  via: 's3',
  group: 'S3',
  name,
  cost,
  covers: operations.split(', '),
  uses: ['bucket'],
  run,
}));
