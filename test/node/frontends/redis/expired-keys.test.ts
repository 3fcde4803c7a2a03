/** Writes to a key that has expired but is not removed yet, because another region may have extended it. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { map } from '../../../../src/crdt/containers/map.js';
import { type Engine, engineOf } from '../../../../src/store/engine.js';
import { aClient, aNode, urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';

interface Hidden {
  readonly url: string;
  readonly store: Engine;
  /** Runs the requests, each against a hidden map `k`. Returns the names of those that have removed its fields. */
  writers(this: void, requests: readonly (readonly [string, () => Promise<unknown>])[]): Promise<string[]>;
}

async function withHiddenMap(fields: number): Promise<Hidden> {
  const node = await aNode();
  const store = engineOf(node.store);
  // The key stays hidden, as while the node waits for other members.
  const background = vi.spyOn(store, 'runBackgroundWork').mockReturnValue();
  onTestFinished(() => background.mockRestore());
  const stored = (): number => store.replica.containers.live(store.replica.cells.findKey(map.tag, 'k'));
  const writers: Hidden['writers'] = async (requests) => {
    const names: string[] = [];
    for (const [name, send] of requests) {
      if (stored() !== fields) for (let i = 0; i < fields; i++) store.map('k').set(`${i}`, i);
      store.expireAt('k', Date.now() - 1000);
      await send().catch(() => undefined);
      if (stored() !== fields) names.push(name);
    }
    return names;
  };
  return { url: urlOf(node), store, writers };
}

const CREATE_NOTHING = [
  'EXPIRE k 100; PERSIST k; GETEX k EX 100; DEL k; HDEL k a; SREM k a; ZREM k a; LPOP k; SPOP k; ZPOPMIN k; XDEL k 1-1',
  'SET k a XX; ZADD k CH XX 1 a; GEOADD k XX 1 1 a; XADD k NOMKSTREAM * a 1; LPUSHX k a; LSET k 0 a; LINSERT k BEFORE a b',
  'SORT k; GEORADIUS k 1 1 1 km; MOVE k 1; BITFIELD k GET u8 0; XGROUP CREATE k g $; XGROUP DESTROY k g; PFMERGE k none',
  'SMOVE none k a; SMOVE set k b; LMOVE none k LEFT LEFT; RPOPLPUSH none k; BLMOVE none k LEFT LEFT 0.001; MSETNX k a set b',
].flatMap((line) => line.split('; '));

it.each([2, 1000])('a Redis command that creates no key leaves the %i fields of an expired one', async (fields) => {
  const { url, store, writers } = await withHiddenMap(fields);
  const client = await RawClient.open(url);
  store.set('set').add('a');
  const invalid = fields === 2 ? ['HSET k a 1 b', 'INCRBY k text'] : [];
  const commands = [...CREATE_NOTHING, ...invalid, 'HSET k a 1'];
  expect(await writers(commands.map((text) => [text, () => client.call(...text.split(' '))]))).toEqual(['HSET k a 1']);
  expect([store.map('k').value(), store.ttl('k')]).toEqual([{ a: '1' }, Infinity]);
});

it.each([2, 1000])('a write of the SDK that creates no key leaves the %i fields of an expired one', async (fields) => {
  const { url, writers } = await withHiddenMap(fields);
  const db = await aClient(url);
  const requests = {
    delete: () => db.map('k').delete('a'),
    clear: () => db.map('k').clear(),
    reset: () => db.counter('k').reset(),
    'expire in a transaction': () => db.transaction((tx) => tx.expire('k', 1000)),
    'failed condition': () => db.transaction((tx) => tx.map('k').set('a', 1), { if: { k: '0123456789abcdef' } }),
    set: () => db.map('k').set('a', 1),
  };
  expect(await writers(Object.entries(requests))).toEqual(['set']);
});

it('a copy that is refused, or a RESTORE that creates no key, leaves the fields of an expired one', async () => {
  const { url, store, writers } = await withHiddenMap(2);
  const client = await RawClient.open(url);
  // The scale of a counter outlives its deletion.
  store.counter('k', { scale: 2 }).increment(1);
  store.delete('k');
  store.counter('price', { scale: 3 }).increment(1);
  await client.call('SET', 'text', 'a');
  const restore = "return redis.call('RESTORE', 'k', 1, redis.call('DUMP', 'text'), 'ABSTTL')";
  const requests = {
    'refused COPY': () => client.call('COPY', 'price', 'k'),
    'refused RENAME': () => client.call('RENAME', 'price', 'k'),
    'RESTORE of an expired key': async () => expect.soft(await client.call('EVAL', restore, '0')).toBe('OK'),
    COPY: () => client.call('COPY', 'text', 'k'),
  };
  expect(await writers(Object.entries(requests))).toEqual(['COPY']);
  expect([await client.call('GET', 'k'), store.ttl('k')]).toEqual(['a', Infinity]);
});
