/** Calls every method of the SDK and of the HTTP interface without the permission for it, so that no new method can be forgotten. */
import { expect, it, vi } from 'vitest';
import { Collection } from '../../../src/client/collection.js';
import type { Database } from '../../../src/client/index.js';
import { RESOURCES } from '../../../src/node/frontends/rest/resources.js';
import { DATABASE, type Method, SUBJECTS } from '../../client/methods.js';
import { aClient, urlOf } from '../nodes.js';
import { aClosedNode, ask, aToken } from './credentials.js';

const REFUSED = { code: 'NOT_ALLOWED' };
/** Methods of the database that open a handle, or that reveal and change no data by themselves. */
const OPENING = [...Object.keys(SUBJECTS), 'open', 'collection', 'snapshot', 'transaction', 'on'];
const HARMLESS = ['reauthenticate', ...OPENING, 'token', 'waitFor', 'fresh', 'settled'];
const DOCUMENT = { a: 1 };
/** The arguments for the methods of a collection that do not begin with a query. */
const COLLECTION: Readonly<Record<string, readonly unknown[]>> = {
  save: ['1'],
  fresh: ['1'],
  load: [],
  set: ['c1', DOCUMENT],
  update: ['c1', DOCUMENT],
  delete: ['c1'],
  get: ['c1'],
  add: [DOCUMENT],
  keys: [],
  policy: [],
  configure: [{ indexes: ['a'] }],
  watch: [{}, () => undefined],
  subscribe: [() => undefined],
  subscribeDocument: [() => undefined, 'c1'],
};

async function aLimitedClient(
  allow: readonly string[],
): Promise<{ readonly db: Database; readonly errors: unknown[] }> {
  const node = await aClosedNode();
  const db = await aClient(urlOf(node), { token: await aToken(node, 'web', allow) });
  const errors: unknown[] = [];
  db.on('error', (error) => errors.push(error));
  return { db, errors };
}

/** Calls a method that the node must refuse, and returns the error. */
async function refusalOf(object: object, name: string, args: readonly unknown[], errors: unknown[]): Promise<unknown> {
  const before = errors.length;
  const returned = (object as Readonly<Record<string, (...given: readonly unknown[]) => unknown>>)[name]!(...args);
  if (name === 'totals') return refusalOf(returned as object, 'value', [], errors);
  const result = name === 'changes' ? (returned as AsyncIterator<unknown>).next() : returned;
  if (result instanceof Promise)
    return result.then(
      () => `${name} was permitted`,
      (error: unknown) => error,
    );
  return vi.waitUntil(() => errors[before]);
}

const goodArguments = (method: Method): readonly unknown[] => method.map(({ good }) => good);

it.each(Object.entries(SUBJECTS))(
  'each method of a %s needs a permission for its key',
  async (_, { open, methods }) => {
    const { db, errors } = await aLimitedClient(['read,write,delete:own/*']);
    const handle = open(db, 'other');
    for (const [name, method] of Object.entries(methods))
      expect(await refusalOf(handle, name, goodArguments(method), errors)).toMatchObject(REFUSED);
  },
);

it('each method of the database needs a permission for its keys', async () => {
  const { db, errors } = await aLimitedClient(['read,write,delete:own/*']);
  const others = Object.entries(DATABASE).filter(([name]) => !HARMLESS.includes(name));
  expect(others.length).toBeGreaterThan(5);
  for (const [name, method] of others)
    expect(await refusalOf(db, name, goodArguments(method), errors)).toMatchObject(REFUSED);
});

it('each method of a collection needs a permission for its documents', async () => {
  const { db, errors } = await aLimitedClient(['read,write,delete:own:*', 'read,write,delete:other']);
  const methods = [Collection.prototype, Object.getPrototypeOf(Collection.prototype) as object]
    .flatMap((prototype) => Object.getOwnPropertyNames(prototype))
    .filter((name) => !['constructor', 'promised', 'keyOf', 'document', 'dependentCalls', 'write'].includes(name));
  expect(methods).toEqual(expect.arrayContaining(Object.keys(COLLECTION)));
  for (const name of methods) {
    const args = COLLECTION[name] ?? [{}];
    expect(await refusalOf(db.collection('other'), name, args, errors)).toMatchObject(REFUSED);
  }
});

it('declaring that documents expire needs the permission to delete them', async () => {
  const { db } = await aLimitedClient(['read,write:calls:*']);
  await db.collection('calls', { indexes: ['state'] }).set('c1', { state: 'up' });
  await expect(db.collection('calls').configure({ ttl: 1 })).rejects.toMatchObject(REFUSED);
});

it('declaring a unique index needs the permission to read the documents', async () => {
  const { db } = await aLimitedClient(['write:calls:*']);
  await db.collection('calls', { unique: [] }).set('c1', { pin: 1 });
  await expect(db.collection('calls', { unique: ['pin'] }).set('c1', { pin: 1 })).rejects.toMatchObject(REFUSED);
});

it('each HTTP request for data needs a permission for its keys', async () => {
  const node = await aClosedNode();
  node.store.collection('docs').set('1', DOCUMENT);
  const token = await aToken(node, 'web', ['read,write,delete:own']);
  const collection = ['', '?count', '?unique&a=1', '?keys=', '?policy', '?explain', '?watch', '/1', '/1?watch'];
  const reads = [
    ...Object.values(RESOURCES).flatMap(({ path }) => [`/v1/${path}/other`, `/v1/${path}/other?watch`]),
    ...collection.map((rest) => `/v1/collections/docs${rest}`),
    '/v1/keys',
    '/v1/keys/other',
    '/v1/export?prefix=own',
  ];
  const writes: readonly (readonly [line: string, body?: unknown])[] = [
    ['PUT /v1/registers/other', 1],
    ['DELETE /v1/keys/other'],
    ['POST /v1/keys/other', { expire: 1 }],
    ['PUT /v1/collections/docs/1', DOCUMENT],
    ['PATCH /v1/collections/docs/1', DOCUMENT],
    ['DELETE /v1/collections/docs/1'],
    ['POST /v1/collections/docs', DOCUMENT],
    ['PUT /v1/collections/docs?policy', { indexes: ['a'] }],
    ['POST /v1/transaction', [{ method: 'PUT', path: '/v1/registers/other', body: 1 }]],
    ['POST /v1/transaction', [{ method: 'GET', path: '/v1/registers/other', ifNoneMatch: '*' }]],
  ];
  for (const [line, body] of [...reads.map((path): [string] => [`GET ${path}`]), ...writes]) {
    const [method = '', path] = line.split(' ');
    const init = {
      method,
      headers: { authorization: `Bearer ${token}` },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    };
    expect([line, (await ask(`${urlOf(node)}${path}`, init)).status]).toEqual([line, 403]);
  }
});

it('replacing the policy of a collection needs the permission to delete, because it can end the saving of documents', async () => {
  const { db } = await aLimitedClient(['read,write:calls:*']);
  await expect(db.collection('calls').configure({})).rejects.toMatchObject(REFUSED);
});
