import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { WriteRequest } from '../../../../src/node/frontends/rest/write-request.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { Collection } from '../../../../src/store/features/collections/collection.js';
import { itAtSize } from '../../../at-size.js';
import { aClosedNode, aToken } from '../../access/credentials.js';
import { aNode, urlOf } from '../../nodes.js';
import { eventsAt, type Http, httpTo, nextOf } from './http.js';

interface Entry {
  readonly id: string;
  readonly doc: Readonly<Record<string, unknown>>;
}

async function aServer(): Promise<{ readonly node: MerganserNode; readonly http: Http }> {
  const node = await aNode({ region: 'us' });
  return { node, http: httpTo(urlOf(node)) };
}

describe('collections over HTTP', () => {
  it('finds one of several texts that contain commas', async () => {
    const { node, http } = await aServer();
    for (const city of ['Rome,Italy', 'Rome', 'Oslo']) node.store.collection('calls').set(city, { city });
    const { json } = await http('GET /v1/collections/calls?city:in="Rome,Italy",Oslo&order=city');
    expect((json as Entry[]).map(({ id }) => id)).toEqual(['Oslo', 'Rome,Italy']);
  });

  it('changes and removes a field with a long name, also in a transaction', async () => {
    const { node, http } = await aServer();
    const name = 'n'.repeat(2000);
    const request = { method: 'PUT', path: `/v1/maps/calls:c1/${name}`, body: 1 };
    expect((await http('POST /v1/transaction', JSON.stringify([request]))).status).toBe(204);
    await http('PATCH /v1/collections/calls/c1', JSON.stringify({ at: 1, [name]: null }));
    expect(node.store.collection('calls').get('c1')).toEqual({ at: 1 });
  });

  it('creates, reads, changes and deletes a document', async () => {
    const { http } = await aServer();
    const path = '/v1/collections/calls/c%2F1';
    expect((await http(`GET ${path}`)).status).toBe(404);
    expect((await http(`PATCH ${path}`, '{"state": "up"}')).status).toBe(404);
    expect((await http(`PUT ${path}`, '{"state": "queued", "agent": "ann"}')).status).toBe(204);
    expect((await http(`PATCH ${path}`, '{"state": "up", "agent": null}')).status).toBe(204);
    expect((await http(`GET ${path}`)).json).toEqual({ state: 'up' });
    expect((await http(`PUT ${path}`, '{"at": 5}')).status).toBe(204);
    expect((await http(`GET ${path}`)).json).toEqual({ at: 5 });
    expect((await http(`DELETE ${path}`)).status).toBe(204);
    expect((await http(`GET ${path}`)).status).toBe(404);
  });

  it('accepts infinite limits, as the store does', async () => {
    const { node, http } = await aServer();
    node.store.collection('calls').set('c1', { at: 1 });
    node.store.sorted('scores').set('ann', 1);
    const answers = await Promise.all([
      http('GET /v1/collections/calls?count&at:gt=-Infinity&at:lt=Infinity&limit=Infinity'),
      http('GET /v1/collections/calls?keys=&limit=Infinity'),
      http('GET /v1/sorted/scores?count=-Infinity&to=Infinity'),
      http('POST /v1/collections/calls?take&atLeastOnce&scan&at:lt=Infinity'),
    ]);
    expect(answers.map(({ json }) => json)).toEqual([1, ['c1'], 1, { id: 'c1', doc: { at: 1 } }]);
  });

  it('refuses comparisons as other databases write them, and finds fields with unusual names through in', async () => {
    const { http } = await aServer();
    const statusFor = async (condition: string): Promise<number> =>
      (await http(`GET /v1/collections/calls?${condition}`)).status;
    const foreign = ['at:neq=1', 'at:GTE=1', 'state:startswith=q', 'at[gte]=2', 'at[$lt]=2', 'at%3E=2', 'state!=up'];
    foreign.push('at:between=1,2', 'from:regex=a', 'at[after]=1', 'from~=a', 'at.$gt=1', 'state+=+up', '$limit=1');
    expect(await Promise.all(foreign.map(statusFor))).toEqual(foreign.map(() => 400));
    const valid = ['og:title:in=a', 'at:ne:in=1', 'skills[]=a', 'v%C3%A1ros.zip_code-2=1', '@type=a'];
    expect(await Promise.all(valid.map(statusFor))).toEqual(valid.map(() => 200));
  });

  it('refuses take with GET, a path in PATCH, and an order as SQL writes it', async () => {
    const { http } = await aServer();
    const taken = await http('GET /v1/collections/calls?take&state=queued');
    expect([taken.status, taken.headers.allow]).toEqual([405, expect.stringContaining('POST')]);
    expect((await http('GET /v1/collections/calls?take=2')).json).toEqual([]);
    expect((await http('PATCH /v1/collections/calls/c1', '{"meta.team": "y"}')).status).toBe(400);
    expect((await http('GET /v1/collections/calls?order=at+desc')).status).toBe(400);
  });

  it('shows every change of a document at once', async () => {
    const { node, http } = await aServer();
    const calls = node.store.collection('calls');
    const shown = async (): Promise<readonly unknown[]> => {
      const { status, json, headers } = await http('GET /v1/collections/calls/c1');
      return [
        status,
        status === 200 && json,
        headers.etag === (await http('GET /v1/collections/calls/c1')).headers.etag,
      ];
    };
    calls.set('c1', { state: 'queued', tries: 1 });
    expect(await shown()).toEqual([200, { state: 'queued', tries: 1 }, true]);
    calls.update('c1', { state: 'up' });
    expect(await shown()).toEqual([200, { state: 'up', tries: 1 }, true]);
    node.store.map('calls:c1').increment('rings', 2);
    expect(await shown()).toEqual([200, { state: 'up', tries: 1, rings: 2 }, true]);
    node.store.map('calls:c1').increment('rings', 1);
    expect(await shown()).toEqual([200, { state: 'up', tries: 1, rings: 3 }, true]);
    calls.delete('c1');
    expect(await shown()).toEqual([404, false, true]);
  });

  it('adds a document under a new id, and returns its address', async () => {
    const { http } = await aServer();
    const added = await http('POST /v1/collections/calls', '{"state": "queued"}');
    expect([added.status, added.headers.location]).toEqual([201, `/v1/collections/calls/${(added.json as Entry).id}`]);
    expect((await http(`GET ${added.headers.location}`)).json).toEqual({ state: 'queued' });
  });

  it('finds documents by conditions, in order', async () => {
    const { node, http } = await aServer();
    const calls = node.store.collection('calls', { indexes: [['state', 'at']] });
    calls.set('c1', { state: 'queued', at: 3, from: '+3612345678', vip: true });
    calls.set('c2', { state: 'queued', at: 1, from: '+4930123456', account: '7' });
    calls.set('c3', { state: 'up', at: 2, skills: ['french'], account: 7, order: 8 });
    const queries: readonly (readonly [query: string, ids: readonly string[]])[] = [
      ['state=queued&order=at&limit=10', ['c2', 'c1']],
      ['state=queued&order=-at&limit=1', ['c1']],
      ['order=at&at:gte=2&at:lt=3', ['c3']],
      ['order=at&state:in=up,queued', ['c2', 'c3', 'c1']],
      ['from:startsWith=%2B36', ['c1']],
      ['vip=true', ['c1']],
      ['order=at&vip=null', ['c2', 'c3']],
      ['skills[]=french', ['c3']],
      ['order=at&account=7', ['c2', 'c3']],
      ['account="7"', ['c2']],
      ['order:in=8', ['c3']],
      ['state:in="none,up,none",none', []],
      ['state=none', []],
    ];
    for (const [query, ids] of queries) {
      const { json } = await http(`GET /v1/collections/calls?${query}`);
      expect([query, (json as readonly Entry[]).map(({ id }) => id)]).toEqual([query, ids]);
    }
    for (const refused of ['__proto__=none', '__proto__:gt=5'])
      expect((await http(`GET /v1/collections/calls?scan&${refused}`)).status).toBe(400);
    const [call] = (await http('GET /v1/collections/calls?state=up')).json as readonly Entry[];
    expect(call).toEqual({ id: 'c3', doc: { state: 'up', at: 2, skills: ['french'], account: 7, order: 8 } });
    expect((await http('GET /v1/collections/calls?count&state=queued')).json).toBe(2);
    expect((await http('GET /v1/collections/calls?explain&state=queued')).json).toMatchObject({ skipped: 0 });
    expect((await http('GET /v1/collections/calls?keys=c&after=c1&limit=1')).json).toEqual(['c2']);
  });

  it('returns a query in pages, with the address of the next one', async () => {
    const { node, http } = await aServer();
    const calls = node.store.collection('calls', { indexes: ['customer.city'] });
    for (const [i, city] of ['Pécs', 'Győr', 'Pécs', 'Eger', 'Pécs'].entries())
      calls.set(`c${i}`, { customer: { city } });
    const found: string[] = [];
    let next: string | undefined = '/v1/collections/calls?after&order=customer.city&limit=2';
    for (; next !== undefined;) {
      const { json, headers } = await http(`GET ${next}`);
      found.push(...(json as readonly Entry[]).map(({ id }) => id));
      next = /^<(.*)>; rel="next"$/.exec(String(headers['link'] ?? ''))?.[1];
    }
    expect(found).toEqual(['c3', 'c1', 'c0', 'c2', 'c4']);
    expect((await http('GET /v1/collections/calls?order=at&after=c1')).status).toBe(400);
  });

  it('refuses the place of a page that had another order', async () => {
    const { node, http } = await aServer();
    node.store.collection('calls').set('c1', { at: 1, rank: 2 });
    const { headers } = await http('GET /v1/collections/calls?order=at&limit=1&after');
    const next = `GET ${/^<(.*)>/.exec(String(headers['link']))?.[1]}`;
    for (const order of ['rank', '-at'])
      expect((await http(next.replace('order=at', `order=${order}`))).status).toBe(400);
  });

  it.each(['', 'x'.repeat(5000)])('refuses a merge patch that would lose nested fields (%#)', async (text) => {
    const { node, http } = await aServer();
    const books = node.store.collection('books');
    const author = { given: 'Ann', family: 'Lee' };
    books.set('b1', { author, state: 'new' });
    const type = { 'content-type': 'application/merge-patch+json; charset=utf-8' };
    for (const line of ['PATCH /v1/collections/books/b1', 'POST /v1/collections/books?take&state=new']) {
      const { json } = await http(line, JSON.stringify({ state: 'sold', author: { family: text } }), type);
      expect(json).toMatchObject({ status: 400, detail: expect.stringContaining('"author"') });
    }
    const flat = { state: null, tags: [{ text }], cover: { $bytes: 'AQ' } };
    expect((await http('PATCH /v1/collections/books/b1', JSON.stringify(flat), type)).status).toBe(204);
    expect(books.get('b1')).toEqual({ author, tags: [{ text }], cover: Uint8Array.of(1) });
  });

  it('links to the next page with only the beginning of a long string', async () => {
    const { node, http } = await aServer();
    for (const id of ['a', 'b']) node.store.collection('pages').set(id, { url: id.repeat(50_000) });
    const { headers } = await http('GET /v1/collections/pages?order=url&limit=1&after');
    const { json } = await http(`GET ${/^<(.*)>/.exec(String(headers['link']))?.[1]}`);
    expect((json as readonly Entry[]).map(({ id }) => id)).toEqual(['b']);
  });

  itAtSize('waits with a take until its index is built', async () => {
    const { node, http } = await aServer();
    const calls = node.store.collection('calls');
    for (let at = 0; at < 20_000; at++) calls.set(`${at}`, { at });
    calls.buildIndexes();
    const begin = vi.spyOn(WriteRequest.prototype, 'execute').mockImplementationOnce(function (this: WriteRequest) {
      calls.configure({ indexes: ['at'] });
      return this.execute();
    });
    onTestFinished(() => begin.mockRestore());
    const { json } = await http('POST /v1/collections/calls?take&order=-at&atLeastOnce');
    expect(json).toEqual({ id: '19999', doc: { at: 19_999 } });
  });

  it('shows and replaces the policy', async () => {
    const { http } = await aServer();
    expect((await http('PUT /v1/collections/calls?policy', '{"indexes": ["state"], "ttl": 60000}')).status).toBe(204);
    expect((await http('GET /v1/collections/calls?policy')).json).toEqual({ indexes: [['state']], ttl: 60_000 });
    await http('PUT /v1/collections/calls/c1', '{"state": "up"}');
    const { ttl } = (await http('GET /v1/keys/calls:c1')).json as { readonly ttl: number };
    expect([ttl > 0, ttl <= 60_000]).toEqual([true, true]);
    const indexes = Array.from({ length: 20 }, (_, i) => [`${'x'.repeat(100)}${i}`]);
    expect((await http('PUT /v1/collections/calls?policy', JSON.stringify({ indexes }))).status).toBe(204);
    expect((await http('GET /v1/collections/calls?policy')).json).toEqual({ indexes });
  });

  it('writes a document only on condition', async () => {
    const { http } = await aServer();
    const path = '/v1/collections/calls/c1';
    const create = (): ReturnType<Http> => http(`PUT ${path}`, '{"state": "queued"}', { 'if-none-match': '*' });
    expect([(await create()).status, (await create()).status]).toEqual([204, 412]);
    const { etag = '' } = (await http(`GET ${path}`)).headers;
    expect((await http(`GET ${path}`, undefined, { 'if-none-match': etag })).status).toBe(304);
    const claim = (): ReturnType<Http> => http(`PATCH ${path}`, '{"state": "up"}', { 'if-match': etag });
    expect([(await claim()).status, (await claim()).status]).toEqual([204, 412]);
  });

  it('changes documents in a transaction with other keys', async () => {
    const { http } = await aServer();
    const requests = [
      { method: 'PUT', path: '/v1/collections/jobs/web', body: { state: 'pending' }, ifNoneMatch: '*' },
      { method: 'PATCH', path: '/v1/collections/jobs/web', body: { tries: 1 } },
      { method: 'POST', path: '/v1/counters/jobs', body: { increment: 1 } },
    ];
    expect((await http('POST /v1/transaction', JSON.stringify(requests))).status).toBe(204);
    expect((await http('POST /v1/transaction', JSON.stringify(requests))).status).toBe(412);
    expect((await http('GET /v1/collections/jobs/web')).json).toEqual({ state: 'pending', tries: 1 });
    expect((await http('GET /v1/counters/jobs')).json).toBe(1);
  });

  it('streams the result of a query, now and after every change', async () => {
    const { node, http } = await aServer();
    const url = `${urlOf(node)}/v1/collections/calls?state=queued&order=at&watch=1`;
    const events = eventsAt(url);
    expect((await nextOf(events))?.['data']).toBe('[]');
    await http('PUT /v1/collections/calls/c1', '{"state": "queued", "at": 1}');
    const event = await nextOf(events);
    const entries = [{ id: 'c1', doc: { at: 1, state: 'queued' } }];
    expect(JSON.parse(event?.['data'] ?? '')).toEqual(entries);
    await events.return(undefined);

    // A client that connects again receives the result only after another change.
    const resumed = eventsAt(url, { 'last-event-id': event?.['id'] ?? '' });
    const next = nextOf(resumed);
    await http('PATCH /v1/collections/calls/c1', '{"state": "up"}');
    expect((await next)?.['data']).toBe('[]');
    await resumed.return(undefined);
  });

  it('requires a permission for all documents to query them, and for one to read it', async () => {
    const node = await aClosedNode();
    const http = httpTo(urlOf(node));
    node.store.collection('calls').set('ann/1', { state: 'up' });
    const token = await aToken(node, 'ann', ['read:calls:ann/*']);
    const as = (line: string, body?: string): Promise<number> =>
      http(line, body, { authorization: `Bearer ${token}` }).then(({ status }) => status);
    expect(await as('GET /v1/collections/calls/ann%2F1')).toBe(200);
    expect(await as('GET /v1/collections/calls/bea%2F1')).toBe(403);
    expect(await as('GET /v1/collections/calls?state=up')).toBe(403);
    expect(await as('PUT /v1/collections/calls/ann%2F1', '{"state": "up"}')).toBe(403);
    expect(await as('PUT /v1/collections/calls?policy', '{}')).toBe(403);
  });

  it('names the cause and the remedy of every mistake', async () => {
    const { http } = await aServer();
    const mistakes: readonly (readonly [line: string, body: string | undefined, status: number, text: string])[] = [
      ['GET /v1/collection/calls', undefined, 404, 'did you mean /v1/collections?'],
      ['GET /v1/collections', undefined, 400, 'a collection needs a name'],
      ['GET /v1/collections/a:b', undefined, 400, 'a collection needs a name without ":"'],
      ['GET /v1/collections/calls/', undefined, 400, 'the id of a document must be a non-empty string'],
      ['GET /v1/collections/calls/c1?fields=at', undefined, 400, 'there is no parameter "fields"'],
      ['GET /v1/collections/calls?limit=many', undefined, 400, 'limit must be a whole number'],
      ['GET /v1/collections/calls?at:gte=1&at:lt=x', undefined, 400, 'limits that are all numbers or all strings'],
      ['GET /v1/collections/calls?policy&watch', undefined, 400, 'no live values'],
      ['PUT /v1/collections/calls/c1', '5', 400, 'the body must be an object, not 5'],
      ['PUT /v1/collections/calls/c1', '{}', 400, 'a document needs at least one field'],
      ['PUT /v1/collections/calls?policy', '{"index": []}', 400, 'did you mean indexes?'],
      ['PUT /v1/collections/calls', '{}', 405, 'send a document with POST'],
      ['POST /v1/collections/calls/c1', '{}', 405, 'change fields with PATCH'],
    ];
    for (const [line, body, status, text] of mistakes) {
      const answer = await http(line, body);
      expect([line, answer.status, answer.headers['content-type']]).toEqual([line, status, 'application/problem+json']);
      expect((answer.json as { readonly detail: string }).detail).toContain(text);
    }
  });
});

describe('a request with a part that could not have its effect', () => {
  const PUT = { method: 'PUT', path: '/v1/registers/a', body: 1 };
  const LONG = ' '.repeat(2000);

  it('is refused, and changes nothing', async () => {
    const { node, http } = await aServer();
    node.store.collection('c').set('1', { at: 1 });
    const requests: Parameters<Http>[] = [
      ['GET /v1/collections/c?at:gte=4&at=1'],
      ['GET /v1/collections/c?at=1&at:in=2'],
      ['GET /v1/collections/c?count=1'],
      ['GET /v1/collections/c?count&explain'],
      ['GET /v1/collections/c?scan=no'],
      ['POST /v1/collections/c?take=3'],
      ['DELETE /v1/collections/c/1', '{"ifMatch": "x"}', { 'content-length': '16' }],
      ['GET /v1/sets/s?has=%FF'],
      ['GET /v1/export?prefix=a&prefix=b'],
      ['POST /v1/sets/s', `{"add": "\\ud800"}${LONG}`],
      ['PUT /v1/collections/c/1', `{"\\ud800": 1}${LONG}`],
      ['PUT /v1/registers/a', '{"\\uD800": 1}'],
      ['PUT /v1/registers/a', '1', { 'content-range': 'bytes 0-0/5' }],
      ['POST /v1/transaction', JSON.stringify([PUT]), { 'if-match': '"x"' }],
      ['POST /v1/transaction', JSON.stringify([{ ...PUT, path: '/v2/registers/a' }])],
      ['POST /v1/transaction', JSON.stringify([{ ...PUT, method: 'GET', ifNoneMatch: '*' }])],
      ['POST /v1/blobs', 'x', { 'content-encoding': 'gzip' }],
      ['DELETE /v1/blobs/1', undefined, { 'if-match': '"x"' }],
    ];
    for (const request of requests) expect([request[0], (await http(...request)).status]).toEqual([request[0], 400]);
    expect([node.store.keys(), node.store.collection('c').get('1')]).toEqual([['c:1'], { at: 1 }]);
    expect((await http('PUT /v1/registers/a', '"\\ud83d\\ude00"')).status).toBe(204);
  });

  it('has an option turned off by false', async () => {
    const { node, http } = await aServer();
    node.store.register('a').set(1);
    expect((await http('GET /v1/registers/a?watch=false')).json).toBe(1);
    const takes = vi.spyOn(Collection.prototype, 'takeInSteps');
    onTestFinished(() => takes.mockRestore());
    await http('POST /v1/collections/c?take&atLeastOnce=false');
    expect(takes.mock.calls[0]?.[1]).toEqual({ atLeastOnce: false });
  });
});
