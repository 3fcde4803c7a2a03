import { expect, it, onTestFinished, vi } from 'vitest';
import { Output, Outputs } from '../../../../src/node/frontends/redis/connections/output.js';
import { Prefetcher } from '../../../../src/store/replica/cells/prefetcher.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply, requestOf } from './raw-client.js';

async function pipeline(client: RawClient, lines: readonly string[]): Promise<Reply[]> {
  client.send(Buffer.concat(lines.map((line) => requestOf(line.split(' ')))));
  const replies: Reply[] = [];
  while (replies.length < lines.length) replies.push(await client.reply());
  return replies;
}

it('prefetching among many keys changes no reply, also of wrong requests', async () => {
  const loadKeys = vi.spyOn(Prefetcher.prototype, 'loadKeys');
  onTestFinished(() => loadKeys.mockRestore());
  const lines = `SET a 1,GET,MGET a b  é,NOSUCH a,HSET h f 1,ZADD z 1 m,ZUNION,ZUNION 9 z,XREAD,MSET a,GET ${'k'.repeat(300)}`;
  const all = [0, 1, 0, 1].flatMap((database) => [`SELECT ${database}`, ...`${lines},${lines},DEL a h z`.split(',')]);
  const repliesAmong = async (keys: number) => {
    const node = await aNode();
    for (let i = 0; i < keys; i++) node.store.increment(`key ${i}`);
    return pipeline(await RawClient.open(urlOf(node)), all);
  };
  const expected = await repliesAmong(0);
  expect(loadKeys).not.toHaveBeenCalled();
  expect(await repliesAmong(40_000)).toEqual(expected);
  expect(loadKeys).toHaveBeenCalled();
});

it('HSET tells apart neighbouring fields that are similar, removed, expiring or of another key', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  await pipeline(client, ['HSET h field1 a field2 a field3 a', 'HDEL h field2', 'HEXPIRE h 99 FIELDS 1 field3']);
  expect(
    await pipeline(client, [
      'HSET h field1 b field2 b field3 b',
      'HTTL h FIELDS 1 field3',
      'HSET h field9 c',
      'HSET h yield1 d',
      'HMGET h field1 field2 field3 field9 yield1',
      'HSET g a 1',
      'HSET h b 1',
      'HSET g a 2 b 2',
      'HGET h b',
    ]),
  ).toEqual([1, [-1], 1, 1, ['b', 'b', 'b', 'c', 'd'], 1, 1, 1, '1']);
});

it('replies wait for a group only while other clients are served, and keep their order', async () => {
  const all = new Outputs();
  const [first, sameClient, later, atOnce] = [
    [1, 0],
    [1, 0],
    [2, 5],
    [3, 5],
  ].map(([client, time]) => all.shouldGroup(client!, 5, time!, time!));
  expect([first, sameClient, later, atOnce]).toEqual([false, false, false, true]);
  const sent: string[] = [];
  const [a, b] = [0, 1].map(() => new Output(all, (bytes) => sent.push(bytes.toString()) > 0));
  a!.sendInGroup(Buffer.from('a1'));
  b!.sendInGroup(Buffer.from('b1'));
  a!.send(Buffer.from('a2'));
  expect(sent).toEqual(['a1a2']);
  await expect.poll(() => sent).toEqual(['a1a2', 'b1']);
});
