import { Redis } from 'ioredis';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.js';
import { type Activity, CONSOLE_SESSION } from '../../src/node/service/activity.js';
import { aClosedNode, aToken } from '../node/access/credentials.js';
import { aNode, urlOf } from '../node/nodes.js';

it.each([{}, { partitions: 2, copies: 1 }])(
  'reports the load of clients, without the reads of the console: %j',
  async (options) => {
    const url = new URL(urlOf(await aNode({ region: 'us', ...options })));
    const activity = async (): Promise<Activity> =>
      (await fetch(`http://${url.host}/console/activity`)).json() as never;
    const db = await connect(url.href, { session: `${CONSOLE_SESSION}1` });
    onTestFinished(() => db.close());
    await activity();
    await db.register('a').get();
    expect(await activity()).toEqual({
      at: expect.any(Number),
      operations: 0,
      hits: 0,
      misses: 0,
      clients: 1,
      hasDisk: false,
    });
    const redis = new Redis(Number(url.port), url.hostname);
    onTestFinished(() => redis.disconnect());
    await fetch(`http://${url.host}/v1/registers/a`);
    await redis.ping();
    const { operations } = await activity();
    await redis.set('a', '1');
    await redis.get('a');
    expect(await activity()).toMatchObject({
      operations: operations + 2,
      hits: 1,
      misses: 1,
      clients: 2,
      latency: { p99Ms: expect.any(Number) },
    });
  },
);

it('shows objects and the load only with their permissions', async () => {
  const node = await aClosedNode({ region: 'us' });
  const base = urlOf(node).replace(/^ws/, 'http');
  const bearer = async (name: string, rule: string) => ({
    authorization: `Bearer ${await aToken(node, name, [rule])}`,
  });
  const [owner, other] = [await bearer('owner', 'read,write:objects/blobs/*'), await bearer('other', 'read:cart/*')];
  const { id } = (await (await fetch(`${base}/v1/blobs`, { method: 'POST', body: 'hi', headers: owner })).json()) as {
    id: string;
  };
  const paths = ['permissions', 'buckets', 'objects?bucket=blobs', `object?bucket=blobs&key=${id}`, 'activity'];
  const answers = (headers: Record<string, string>): Promise<unknown[]> =>
    Promise.all(
      paths.map((path) =>
        fetch(`${base}/console/${path}`, { headers }).then<unknown>((answer) =>
          answer.ok ? answer.text() : answer.status,
        ),
      ),
    );
  expect(await answers(owner)).toEqual([
    '["read,write:objects/blobs/*"]',
    '["blobs"]',
    expect.stringContaining(id),
    'hi',
    403,
  ]);
  expect(await answers(other)).toEqual(['["read:cart/*"]', '[]', 403, 403, 403]);
  expect(await answers({})).toEqual(paths.map(() => 401));
});
