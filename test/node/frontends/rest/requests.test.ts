import { connect } from 'node:net';
import { Readable } from 'node:stream';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { DelayedLink, type MerganserNode } from '../../../../src/node/index.js';
import { Waits } from '../../../../src/node/cluster/waits.js';
import { itAtSize } from '../../../at-size.js';
import { aClosedNode, aToken } from '../../access/credentials.js';
import { aCluster, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { type Answer, type Http, httpTo } from './http.js';
import { MAX_BODY_BYTES } from '../../../../src/node/frontends/rest/request-body.js';

async function aServer(): Promise<{ readonly node: MerganserNode; readonly http: Http }> {
  const node = await aNode({ region: 'us' });
  return { node, http: httpTo(urlOf(node)) };
}

/** The status, and the code and detail of a problem or the value. */
function shown({ status, json }: Answer): readonly unknown[] {
  const { code, detail } = (json ?? {}) as { readonly code?: string; readonly detail?: string };
  return code === undefined ? [status, json] : [status, code, detail];
}

describe('data over HTTP', () => {
  it('reads and changes a key of every type by the same scheme', async () => {
    const { http } = await aServer();
    const steps: readonly (readonly [line: string, body: unknown, status: number, json: unknown])[] = [
      ['GET /v1/counters/visits', undefined, 200, 0],
      ['POST /v1/counters/visits', { increment: 3 }, 204, undefined],
      ['GET /v1/counters/visits', undefined, 200, 3],
      ['DELETE /v1/counters/visits', undefined, 204, undefined],
      ['GET /v1/counters/visits', undefined, 200, 0],
      ['POST /v1/counters/revenue?scale=2', { increment: 0.1 }, 204, undefined],
      ['GET /v1/counters/revenue?scale=2', undefined, 200, 0.1],
      ['PUT /v1/registers/greeting', { text: 'hi' }, 204, undefined],
      ['GET /v1/registers/greeting', undefined, 200, { text: 'hi' }],
      ['PUT /v1/registers/nothing', null, 204, undefined],
      ['GET /v1/registers/nothing', undefined, 200, null],
      ['PUT /v1/sets/online/ann', undefined, 204, undefined],
      ['POST /v1/sets/online', { add: 'bea' }, 204, undefined],
      ['GET /v1/sets/online', undefined, 200, ['ann', 'bea']],
      ['GET /v1/sets/online?size', undefined, 200, 2],
      ['DELETE /v1/sets/online/ann', undefined, 204, undefined],
      ['GET /v1/sets/online/ann', undefined, 200, false],
      ['GET /v1/sets/online/bea', undefined, 200, true],
      ['POST /v1/logs/calls?cap=2', { append: { from: 'x' }, at: 1_700_000_000_000 }, 204, undefined],
      ['GET /v1/logs/calls', undefined, 200, [{ at: 1_700_000_000_000, value: { from: 'x' } }]],
      ['GET /v1/logs/calls?last=0', undefined, 200, []],
      ['POST /v1/windows/load', { add: 5 }, 204, undefined],
      ['GET /v1/windows/load?sum=0&to=9e12', undefined, 200, 5],
      ['GET /v1/windows/load?today=UTC', undefined, 200, 5],
      ['PUT /v1/flags/maintenance', true, 204, undefined],
      ['GET /v1/flags/maintenance', undefined, 200, true],
      ['PUT /v1/flags/maintenance', false, 204, undefined],
      ['GET /v1/flags/maintenance', undefined, 200, false],
      ['PUT /v1/maps/ann/city', 'Pécs', 204, undefined],
      ['POST /v1/maps/ann/logins', { increment: 2 }, 204, undefined],
      ['POST /v1/maps/ann/tags', { add: 'vip' }, 204, undefined],
      ['POST /v1/maps/ann', { assign: { age: 41 } }, 204, undefined],
      ['GET /v1/maps/ann', undefined, 200, { city: 'Pécs', logins: 2, tags: ['vip'], age: 41 }],
      ['GET /v1/maps/ann/city', undefined, 200, 'Pécs'],
      ['GET /v1/maps/ann/tags?type', undefined, 200, 'set'],
      ['PUT /v1/sorted/scores/ann', 12.5, 204, undefined],
      ['POST /v1/sorted/scores/ann', { increment: 2 }, 204, undefined],
      ['GET /v1/sorted/scores/ann', undefined, 200, 14.5],
      ['GET /v1/sorted/scores/ann?rank', undefined, 200, 0],
      ['POST /v1/bounded/seats?min=0&initial=5', { decrement: 2 }, 204, undefined],
      ['GET /v1/bounded/seats', undefined, 200, 3],
      ['GET /v1/docs/notes', undefined, 200, {}],
      ['PUT /v1/unique/visitors/ann', undefined, 204, undefined],
      ['GET /v1/unique/visitors', undefined, 200, 1],
      ['POST /v1/quantiles/latency', { add: 20 }, 204, undefined],
      ['POST /v1/top/callers', { add: 'ann', n: 3 }, 204, undefined],
      ['GET /v1/gauges/busy', undefined, 200, 0],
      ['GET /v1/presences/agents', undefined, 200, []],
    ];
    for (const [line, body, status, json] of steps) {
      const answer = await http(line, body === undefined ? undefined : JSON.stringify(body));
      expect([line, ...shown(answer)]).toEqual([line, status, json]);
    }
  });

  it('accepts every key and element, percent-encoded', async () => {
    const { node, http } = await aServer();
    for (const name of ['a/b', '100%', 'ő 🦆', '..', '.', '?#&=+', 'constructor', 'a\nb']) {
      const path = encodeURIComponent(name).replaceAll('.', '%2E');
      expect([name, ...shown(await http(`PUT /v1/maps/${path}/${path}`, '1'))]).toEqual([name, 204, undefined]);
      expect(node.store.map(name).get(name)).toBe(1);
      expect((await http(`GET /v1/maps/${path}`)).body).toBe(
        Buffer.from(`{${JSON.stringify(name)}:1}\n`).toString('latin1'),
      );
    }
    await http('PUT /v1/sets/online/');
    expect(node.store.set('online').values()).toEqual(['']);
  });

  it('returns bytes and large numbers as they were written, or refuses them', async () => {
    const { node, http } = await aServer();
    const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
    const binary = { 'content-type': 'application/octet-stream' };
    await http('PUT /v1/registers/image', bytes, binary);
    const image = await http('GET /v1/registers/image');
    expect(image.headers['content-type']).toBe('application/octet-stream');
    expect(Buffer.from(image.body, 'latin1')).toEqual(Buffer.from(bytes));
    const json = await http('GET /v1/registers/image', undefined, { accept: 'application/json' });
    await http('PUT /v1/registers/copy', json.body);
    expect(node.store.register('copy').get()).toEqual(bytes);

    const kept =
      '{"a":9007199254740991,"b":"12345678901234567890","c":0.1,"d":{"$bytes":"!","e":1},"f":{"$object":{"$bytes":"x"}}}';
    await http('PUT /v1/registers/kept', kept);
    expect((await http('GET /v1/registers/kept')).body).toBe(`${kept}\n`);
    expect(shown(await http('PUT /v1/registers/big', '{"text":"\\"","n":12345678901234567890}'))).toEqual([
      400,
      'BAD_VALUE',
      'the number 12345678901234567890 would be rounded to 12345678901234567000; send it as a text',
    ]);
  });

  it('reads long numbers and deep nesting without delay for others', async () => {
    const { http } = await aServer();
    // A search that begins again at each digit would take minutes.
    expect(await http('PUT /v1/registers/long', `${'1'.repeat(1_000_000)}e-999990`)).toMatchObject({ status: 204 });
    expect((await http('GET /v1/registers/long')).json).toBeCloseTo(1_111_111_111.111);
    for (const body of ['9'.repeat(1000), '['.repeat(1_000_000), `${'{"a":['.repeat(600)}1${']}'.repeat(600)}`])
      expect(shown(await http('PUT /v1/registers/a', body))).toEqual([400, 'BAD_VALUE', expect.any(String)]);
    const text = JSON.stringify('["\\'.repeat(2000));
    expect(await http('PUT /v1/registers/text', text)).toMatchObject({ status: 204 });
  });

  it('names the cause and the remedy of every mistake', async () => {
    const { http } = await aServer();
    await http('PUT /v1/registers/text', '"x"');
    const mistakes: readonly (readonly [line: string, body: string | undefined, status: number, text: string])[] = [
      ['GET /v1/counter/x', undefined, 404, 'did you mean /v1/counters?'],
      ['GET /v1/constructor/x', undefined, 404, 'there is no type at this path'],
      ['GET /v1/counters/calls/active', undefined, 404, 'a slash within a key is written as %2F'],
      ['GET /v1/sets/a/b/c', undefined, 400, 'a slash within a key is written as %2F'],
      ['GET /v1/counters/100%', undefined, 400, 'written as %25'],
      ['GET /v1/counters/%ff', undefined, 400, 'not percent-encoded UTF-8'],
      ['GET /v1/counters', undefined, 400, 'the key is empty'],
      ['GET /v1/counters/%00session', undefined, 400, 'reserved'],
      ['GET /v1/registers/missing', undefined, 404, 'nothing exists at /v1/registers/missing'],
      ['GET /v1/counters/text', undefined, 409, 'register'],
      ['GET /v1/counters/a?scael=2', undefined, 400, 'did you mean scale?'],
      ['GET /v1/logs/a?last=many', undefined, 400, 'n must be a whole number from 0 up, not "many"'],
      ['GET /v1/logs/a?last=1&last=2', undefined, 400, 'occurs twice'],
      ['POST /v1/counters/a', undefined, 400, 'with one of increment, reset, take, delete, not undefined'],
      ['POST /v1/counters/a', '{"increment": 1, "by": 2}', 400, 'there is no operand "by"'],
      ['POST /v1/counters/a', '{"__proto__": 1}', 400, 'with one of increment'],
      ['POST /v1/counters/a', '{"increment": "1"}', 400, 'must be a safe integer'],
      ['POST /v1/counters/a', '{"reset": 5}', 400, 'its value is true, not 5'],
      ['POST /v1/counters/a', '{"increment"', 400, 'the body is not JSON'],
      ['PUT /v1/registers/a', undefined, 400, 'PUT needs a body'],
      ['PUT /v1/registers/a', '{"__proto__": 1}', 400, '__proto__'],
      ['PUT /v1/registers/a', `${'['.repeat(100_000)}${']'.repeat(100_000)}`, 400, 'nested deeper than 64 levels'],
      ['PUT /v1/registers/a', '1e999', 400, 'not a finite number'],
      ['PUT /v1/sets/a/b', '5', 400, 'its value is true, not 5'],
      ['PUT /v1/registers/a?ttl=-1', '5', 400, 'ttl must be a positive number'],
      ['PUT /v1/registers/a?durable=3', '5', 400, 'this node knows no other region'],
      ['PUT /v1/registers/a?durable=all', '5', 400, 'durable is a number of other regions, replica or disk'],
      ['DELETE /v1/registers/a?ttl=5', undefined, 400, 'only a write that adds content'],
      ['PUT /v1/gauges/calls', '5', 405, 'PUT'],
      ['POST /v1/gauges/calls', '{"set":5}', 400, 'session'],
    ];
    for (const [line, body, status, text] of mistakes) {
      const answer = await http(line, body);
      expect([line, answer.status, answer.headers['content-type']]).toEqual([line, status, 'application/problem+json']);
      expect(shown(answer)[2]).toContain(text);
    }
  });

  it('refuses methods that an address does not have, and names the others', async () => {
    const { http } = await aServer();
    const answers = await Promise.all(
      ['PUT /v1/counters/a', 'PATCH /v1/maps/a/b', 'DELETE /v1/unique/a/b'].map((line) => http(line)),
    );
    expect(answers.map(({ status, headers }) => [status, headers['allow']])).toEqual([
      [405, 'GET, HEAD, DELETE, POST, OPTIONS'],
      [405, 'GET, HEAD, PUT, DELETE, POST, OPTIONS'],
      [405, 'PUT, POST, OPTIONS'],
    ]);
  });

  itAtSize('refuses a body that is too large, declared or not, and keeps serving', async () => {
    const { http } = await aServer();
    const large = Buffer.alloc(MAX_BODY_BYTES + 1, 0x20);
    expect((await http('PUT /v1/registers/a', large)).status).toBe(413);
    expect((await http('PUT /v1/registers/a', large, { 'transfer-encoding': 'chunked' })).status).toBe(413);
    expect((await http('PUT /v1/registers/a', '1')).status).toBe(204);
  });

  it('lists, shows, expires and deletes keys of any type', async () => {
    const { http } = await aServer();
    for (const key of ['a%2F1', 'a%2F2', 'b']) await http(`PUT /v1/registers/${key}`, '1');
    expect((await http('GET /v1/keys')).json).toEqual(['a/1', 'a/2', 'b']);
    expect((await http('GET /v1/keys?prefix=a/&limit=1')).json).toEqual(['a/1']);
    expect((await http('GET /v1/keys?prefix=a/&after=a/1')).json).toEqual(['a/2']);
    expect((await http('GET /v1/keys/b')).json).toEqual({ type: 'register' });
    expect((await http('POST /v1/keys/b', '{"expire": 60000}')).status).toBe(204);
    const { ttl } = (await http('GET /v1/keys/b')).json as { readonly ttl: number };
    expect([ttl > 0, ttl <= 60_000]).toEqual([true, true]);
    await http('POST /v1/keys/b', '{"persist": true}');
    expect((await http('GET /v1/keys/b')).json).toEqual({ type: 'register' });
    expect((await http('DELETE /v1/keys/b')).status).toBe(204);
    expect((await http('GET /v1/keys/b')).status).toBe(404);
    expect(shown(await http('POST /v1/keys/b', '{"expires": 5}'))[2]).toContain('did you mean expire?');
  });

  it('expires a key after its ttl', async () => {
    const { node, http } = await aServer();
    await http('PUT /v1/registers/a?ttl=60000', '1');
    await http('PUT /v1/registers/b', '1', { 'cache-control': 'max-age=60' });
    await http('PUT /v1/registers/c', '1', { 'cache-control': 'max-age=600, s-maxage=60' });
    for (const key of ['a', 'b', 'c']) expect(node.store.ttl(key)).toBeLessThanOrEqual(60_000);
  });

  it.each(['max-age=0', 'No-Store', 'private, max-age=60', 'max-age=60, s-maxage=0', 'max-age=-1', 'max-age="0"'])(
    'stores nothing with Cache-Control: %s',
    async (value) => {
      const { node, http } = await aServer();
      const headers = { 'cache-control': value };
      for (const write of ['PUT /v1/registers/a', 'PUT /v1/collections/c/1', 'POST /v1/counters/n', 'POST /v1/blobs'])
        expect(shown(await http(write, '{"increment": 1}', headers))).toEqual([
          400,
          'BAD_ARGUMENT',
          expect.stringContaining('forbids keeping'),
        ]);
      expect(node.store.keys()).toEqual([]);
      expect((await http('PUT /v1/registers/a?ttl=60000', '1', headers)).status).toBe(204);
      expect((await http('DELETE /v1/registers/a', undefined, headers)).status).toBe(204);
    },
  );

  it('explains a max-age that is no number, and how to ask for a fresh read', async () => {
    const { http } = await aServer();
    const refused = await http('PUT /v1/registers/a', '1', { 'cache-control': 'max-age=abc' });
    expect(shown(refused)).toEqual([400, 'BAD_ARGUMENT', expect.stringContaining('whole number of seconds')]);
    for (const path of ['registers/a?fresh', 'collections/c/1?fresh=true', 'collections/c?fresh'])
      expect(shown(await http(`GET /v1/${path}`))[2]).toContain('Cache-Control: no-cache');
    expect((await http('GET /v1/collections/c?fresh=true')).status).toBe(200);
  });

  it.each(['/v1/registers/a', '/v1/collections/c/1'])('obeys If-Match in a read of %s', async (path) => {
    const { http } = await aServer();
    await http(`PUT ${path}`, '{"n": 1}');
    const { etag = '' } = (await http(`GET ${path}`)).headers;
    const statusWith = async (tag: string): Promise<number> =>
      (await http(`GET ${path}`, undefined, { 'if-match': tag })).status;
    expect([await statusWith('"other"'), await statusWith(etag), await statusWith('*')]).toEqual([412, 200, 200]);
  });

  it('reads max-age in every spelling, and refuses it where it would have no effect', async () => {
    const { node, http } = await aServer();
    for (const value of ['Max-Age=60', 'max-age="60"', 'max-age=060', 'max-age=0,s-maxage=60']) {
      await http('PUT /v1/registers/a', '1', { 'cache-control': value });
      expect(node.store.ttl('a')).toBeLessThanOrEqual(60_000);
    }
    for (const write of ['POST /v1/blobs', 'POST /v1/transaction', 'POST /v1/collections/c?take'])
      expect(shown(await http(write, '[]', { 'cache-control': 'max-age=60' }))[2]).toContain('cannot set an expiry');
    expect(shown(await http('POST /v1/transaction?ttl=60000', '[]'))[2]).toContain('there is no parameter "ttl"');
  });

  it('names the parameters that a request can have', async () => {
    const { http } = await aServer();
    for (const [request, detail] of [
      ['GET /v1/counters/n?valeu', 'did you mean value?'],
      ['GET /v1/sets/s?valeus', 'did you mean values?'],
      ['GET /v1/sets/s?everything', 'the parameters are has, values, size, watch'],
      ['GET /v1/sets/s?size&values', 'a request has size or values, not both'],
      ['GET /v1/windows/w?sum=0&too=1', 'did you mean to?'],
      ['GET /v1/collections/c/1?wach', 'did you mean watch?'],
      ['PUT /v1/collections/c/1?lifetime=1', 'the parameters are ttl, expireAt, durable'],
      ['DELETE /v1/collections/c/1?ttl=1', 'the parameters are durable'],
      ['DELETE /v1/keys/k?durabel=1', 'did you mean durable?'],
    ] as const)
      expect(shown(await http(request))).toEqual([400, 'BAD_ARGUMENT', expect.stringContaining(detail)]);
  });

  it('answers HEAD as GET, without the value', async () => {
    const { http } = await aServer();
    await http('PUT /v1/registers/a', '"text"');
    const [get, head] = [await http('GET /v1/registers/a'), await http('HEAD /v1/registers/a')];
    expect([head.status, head.body, head.headers['content-length']]).toEqual([200, '', '7']);
    expect(head.headers['etag']).toBe(get.headers['etag']);
  });

  it('returns a value only if it has changed, and writes only on condition', async () => {
    const { http } = await aServer();
    expect((await http('PUT /v1/registers/a', '1', { 'if-none-match': '*' })).status).toBe(204);
    expect(shown(await http('PUT /v1/registers/a', '2', { 'if-none-match': '*' }))).toEqual([
      412,
      'VERSION_CHANGED',
      '"a" exists already; nothing was done',
    ]);
    const etag = String((await http('GET /v1/registers/a')).headers['etag']);
    expect((await http('GET /v1/registers/a', undefined, { 'if-none-match': `"x", ${etag}` })).status).toBe(304);
    expect((await http('PUT /v1/registers/a', '2', { 'if-match': etag })).status).toBe(204);
    expect((await http('PUT /v1/registers/a', '3', { 'if-match': etag })).status).toBe(412);
    expect((await http('PUT /v1/registers/b', '3', { 'if-match': '*' })).status).toBe(412);
    expect((await http('GET /v1/registers/a', undefined, { 'if-none-match': etag })).json).toBe(2);
  });

  it('gives bytes another entity tag than their JSON, so that caches keep them apart', async () => {
    const { http } = await aServer();
    await http('PUT /v1/registers/a', 'x', { 'content-type': 'application/octet-stream' });
    const forms = [{ accept: '*/*' }, { accept: 'application/json' }];
    const get = (headers: Record<string, string>): Promise<Answer> => http('GET /v1/registers/a', undefined, headers);
    const answers = await Promise.all(forms.map(get));
    const tags = answers.map(({ headers }) => String(headers.etag));
    expect(answers.map(({ headers }) => headers.vary)).toEqual(['accept, origin', 'accept, origin']);
    const again = await Promise.all(forms.flatMap((form) => tags.map((tag) => get({ ...form, 'if-none-match': tag }))));
    expect(again.map(({ status }) => status)).toEqual([304, 200, 200, 304]);
    expect(again.map(({ headers }) => headers.etag)).toEqual([tags[0], tags[0], tags[1], tags[1]]);
    const compressed = tags[1]!.replace(/"$/, '-gzip"');
    expect((await http('PUT /v1/registers/a', '1', { 'if-match': compressed })).status).toBe(204);
  });

  it('does all requests of a transaction, or none', async () => {
    const { http } = await aServer();
    const etag = (await http('PUT /v1/registers/a', '1')) && (await http('GET /v1/registers/a')).headers['etag'];
    const move = [
      { method: 'POST', path: '/v1/counters/moves', body: { increment: 1 } },
      { method: 'PUT', path: '/v1/registers/b', body: 1, ifNoneMatch: '*' },
      { method: 'DELETE', path: '/v1/registers/a', ifMatch: etag },
    ];
    expect((await http('POST /v1/transaction', JSON.stringify(move))).status).toBe(204);
    expect(shown(await http('POST /v1/transaction', JSON.stringify(move)))).toEqual([
      412,
      'VERSION_CHANGED',
      '"b" exists already; nothing was done',
    ]);
    expect((await http('GET /v1/counters/moves')).json).toBe(1);
    const wrong = [
      { method: 'PUT', path: '/v1/registers/c', body: 1 },
      { method: 'PUT', path: '/v1/sets/b/x' },
    ];
    expect((await http('POST /v1/transaction', JSON.stringify(wrong))).status).toBe(409);
    expect((await http('GET /v1/registers/c')).status).toBe(404);
    for (const body of ['{}', '[1]', '[{"method":"GET","path":"/v1/counters/a"}]', '[{"metod":"PUT"}]'])
      expect((await http('POST /v1/transaction', body)).status).toBe(400);
  });

  it('checks the conditions of a transaction on the documents that it names', async () => {
    const node = await aClosedNode();
    const authorization = `Bearer ${await aToken(node, 'cart', ['read,write:cart:*'])}`;
    const http = httpTo(urlOf(node));
    const together = (...items: readonly object[]): Promise<Answer> =>
      http('POST /v1/transaction', JSON.stringify(items), { authorization });
    const put = { method: 'PUT', path: '/v1/collections/cart/1', body: { item: 'tea' }, ifNoneMatch: '*' };
    expect((await together(put)).status).toBe(204);
    expect(shown(await together({ ...put, body: {} }))).toEqual([
      412,
      'VERSION_CHANGED',
      '"cart:1" exists already; nothing was done',
    ]);
    const { etag } = (await http('GET /v1/collections/cart/1', undefined, { authorization })).headers;
    const unchanged = { method: 'GET', path: '/v1/collections/cart/1', ifMatch: etag };
    expect((await together(unchanged, { ...put, path: '/v1/collections/cart/2' })).status).toBe(204);
    expect(node.store.collection('cart').get('1')).toEqual({ item: 'tea' });
    expect(shown(await together({ method: 'GET', path: '/v1/collections/cart', ifMatch: '*' }))).toEqual([
      400,
      'BAD_ARGUMENT',
      'request 1: only a key or a document has a version; use the condition with its address',
    ]);
  });

  it('limits the requests of a transaction, and the data that their conditions concern', async () => {
    const { node, http } = await aServer();
    const condition = (key: string | number): object => ({ method: 'GET', path: `/v1/registers/${key}`, ifMatch: '*' });
    for (let i = 0; i < 5; i++) node.store.register(`${i}`).set('x'.repeat(1_000_000));
    const answers = [
      Array.from({ length: 1000 }, () => condition(0)),
      Array.from({ length: 1001 }, () => condition(0)),
      Array.from({ length: 5 }, (_, i) => condition(i)),
    ].map((items) => http('POST /v1/transaction', JSON.stringify(items)));
    expect((await Promise.all(answers)).map(shown)).toEqual([
      [204, undefined],
      [400, 'BAD_ARGUMENT', 'a transaction has at most 1000 requests'],
      [400, 'BAD_ARGUMENT', 'the conditions up to "4" concern too much data; the limit is 4194304 bytes'],
    ]);
  });

  it('checks the permission before it asks other regions', async () => {
    const us = await aClosedNode();
    const link = new DelayedLink({ oneWayMs: 1 });
    atTheEnd(() => link.close());
    const port = await link.portTo(Number(new URL(urlOf(us)).port));
    await aClosedNode({ region: 'eu', join: [`ws://127.0.0.1:${port}`] });
    const authorization = `Bearer ${await aToken(us, 'cart', ['read:cart'])}`;
    link.cut();
    const read = (key: string): Promise<Answer> =>
      httpTo(urlOf(us))(`GET /v1/counters/${key}`, undefined, { authorization, 'cache-control': 'no-cache' });
    const answers = await Promise.all(['cart', 'other'].map(read));
    expect(answers.map(({ status, headers }) => [status, headers['merganser-unreachable']])).toEqual([
      [200, 'eu'],
      [403, undefined],
    ]);
  });

  it.each([
    ['catchUp', 'GET /v1/counters/a'],
    ['waitForCopies', 'DELETE /v1/counters/a?durable=1'],
  ] as const)('counts a wait (%s) as memory of its connection, and ends it with that', async (method, line) => {
    const [us] = (await aCluster('us', 'eu')) as [MerganserNode];
    const wait = vi.spyOn(Waits.prototype, method).mockReturnValue(new Promise<never>(() => undefined));
    onTestFinished(() => wait.mockRestore());
    const socket = connect(Number(new URL(urlOf(us)).port), '127.0.0.1');
    socket.write(`${line} HTTP/1.1\r\nhost: localhost\r\ncache-control: no-cache\r\n\r\n`);
    await vi.waitFor(() => expect(wait).toHaveBeenCalled());
    const options = wait.mock.lastCall?.at(-1);
    expect(options).toHaveProperty('signal.aborted', false);
    await vi.waitFor(() => expect(us.status().memory.parts.clients).toBeGreaterThan(9000));
    socket.destroy();
    await vi.waitFor(() => expect(options).toHaveProperty('signal.aborted', true));
  });

  it('confirms a write when another region or the disk has it', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const http = httpTo(urlOf(us as MerganserNode));
    expect((await http('POST /v1/counters/a?durable=1', '{"increment":1}')).status).toBe(204);
    expect(eu?.store.counter('a').value()).toBe(1);
    expect(shown(await http('POST /v1/counters/a?durable=disk', '{"increment":1}'))[1]).toBe('NO_DATA_FOLDER');
    expect((await http('GET /v1/counters/a')).json).toBe(1);
  });

  it.each([
    ['disk', 'NO_DATA_FOLDER'],
    ['1', 'TOO_FEW_REGIONS'],
  ])('says that a repeated write is done although durable=%s is impossible', async (durable, code) => {
    const http = httpTo(urlOf(await aNode()));
    const post = (level: string): ReturnType<typeof http> =>
      http(`POST /v1/counters/a?durable=${level}`, '{"increment":1}', { 'idempotency-key': 'k' });
    expect(shown(await post(durable))[1]).toBe(code);
    expect((await post('0')).status).toBe(204);
    expect(await post(durable)).toMatchObject({
      status: 504,
      json: { detail: expect.stringContaining('the write is done') as string },
    });
    expect((await http('GET /v1/counters/a')).json).toBe(1);
  });

  it('lets pages of allowed origins send requests', async () => {
    const node = await aNode({ allowOrigins: ['https://shop.example'] });
    const http = httpTo(urlOf(node));
    const page = { origin: 'https://shop.example' };
    const { status, headers } = await http('OPTIONS /v1/registers/a', undefined, page);
    expect([status, headers['access-control-allow-origin']]).toEqual([204, page.origin]);
    expect(headers['access-control-allow-headers']).toContain('if-match');
    expect((await http('PUT /v1/registers/a', '1', page)).headers['access-control-allow-origin']).toBe(page.origin);
    expect(shown(await http('PUT /v1/registers/a', '2', { origin: 'https://other.example' }))[1]).toBe(
      'ORIGIN_REFUSED',
    );
    expect((await http('GET /v1/registers/a', undefined, { host: 'attacker.example' })).status).toBe(403);
  });

  it('logs a refused origin, because browsers hide the answer from the page', async () => {
    const warn = vi.fn<(...line: unknown[]) => void>();
    const http = httpTo(urlOf(await aNode({ log: { ...silentLog, warn } })));
    await http('OPTIONS /v1/registers/a', undefined, { origin: 'https://other.example' });
    expect(JSON.stringify(warn.mock.calls)).toContain('--allow-origin https://other.example');
  });

  it('requires a token with the permission for the key', async () => {
    const node = await aClosedNode();
    const http = httpTo(urlOf(node));
    const bearer = (token: string): Record<string, string> => ({ authorization: `Bearer ${token}` });
    const cart = bearer(await aToken(node, 'cart', ['read,write:cart/*']));
    expect((await http('GET /v1/counters/cart%2F1')).headers['www-authenticate']).toBe('Bearer');
    expect((await http('GET /status')).headers['www-authenticate']).toBe('Bearer');
    expect((await http('GET /v1/counters/cart%2F1', undefined, bearer('mgt_a.b'))).status).toBe(401);
    expect((await http('POST /v1/counters/cart%2F1', '{"increment":1}', cart)).status).toBe(204);
    const refused: readonly (readonly [string, string?, Record<string, string>?])[] = [
      ['GET /v1/counters/other'],
      ['DELETE /v1/counters/cart%2F1'],
      ['GET /v1/keys'],
      ['GET /v1/keys/other'],
      ['POST /v1/keys/cart%2F1', '{"expire":5}'],
      ['PUT /v1/registers/cart%2F2?ttl=5', '1'],
      ['PUT /v1/registers/other', '1', { 'if-none-match': '*' }],
      ['POST /v1/transaction', '[{"method":"PUT","path":"/v1/registers/other","body":1}]'],
      ['POST /v1/transaction', '[{"method":"GET","path":"/v1/registers/other","ifMatch":"*"}]'],
    ];
    for (const [line, body, headers] of refused)
      expect([line, ...shown(await http(line, body, { ...cart, ...headers })).slice(0, 2)]).toEqual([
        line,
        403,
        'NOT_ALLOWED',
      ]);
  });
});

it('a number that JavaScript writes with other digits can be read and written again', async () => {
  const { node, http } = await aServer();
  node.store.register('total').set(287_742_791_944_149_824);
  const { body } = await http('GET /v1/registers/total');
  expect(body).toBe('287742791944149820\n');
  expect((await http('PUT /v1/registers/copy', body)).status).toBe(204);
  expect(node.store.register('copy').get()).toBe(287_742_791_944_149_824);
});

describe('a PATCH of a document that does not exist', () => {
  it('refuses its whole transaction', async () => {
    const { node, http } = await aServer();
    const count = { method: 'POST', path: '/v1/counters/paid', body: { increment: 1 } };
    const patch = { method: 'PATCH', path: '/v1/collections/orders/1', body: { state: 'paid' } };
    expect((await http('POST /v1/transaction', JSON.stringify([count, patch]))).status).toBe(404);
    expect(node.store.keys()).toEqual([]);
    const create = { ...patch, method: 'PUT' };
    expect((await http('POST /v1/transaction', JSON.stringify([create, patch]))).status).toBe(204);
  });

  it('is refused also if it has a condition', async () => {
    const { http } = await aServer();
    expect((await http('PATCH /v1/collections/orders/1', '{"a":1}', { 'if-none-match': '*' })).status).toBe(404);
  });
});

it('escapes a map that would look like bytes', async () => {
  const { node, http } = await aServer();
  node.store.map('m').set('$bytes', 'AAAA');
  expect((await http('GET /v1/maps/m')).json).toEqual({ $object: { $bytes: 'AAAA' } });
  node.store.map('m').set('$object', 1);
  expect((await http('GET /v1/maps/m')).json).toEqual({ $bytes: 'AAAA', $object: 1 });
});

it('survives repeated reads of a blob whose type is no valid header', async () => {
  const { node, http } = await aServer();
  const id = (await http('POST /v1/blobs', 'x')).headers.location?.split('/').at(-1) ?? '';
  const options = { headers: { 'content-type': 'text/plain; name=ő' }, signal: new AbortController().signal };
  await node.objects.put('blobs', id, Readable.from([Buffer.from('x')]), options);
  const read = async (): Promise<number> => (await http(`GET /v1/blobs/${id}`)).status;
  expect([await read(), await read()]).toEqual([500, 500]);
});
