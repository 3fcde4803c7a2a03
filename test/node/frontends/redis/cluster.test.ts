/** A node with partitions is a node of a Redis Cluster. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../../../src/base/error.js';
import { hashSlotOfKey } from '../../../../src/base/hash-slot.js';
import type { MerganserNode } from '../../../../src/node/index.js';
import { nameOf } from '../../../../src/node/frontends/redis/keys/names.js';
import { place } from '../../../../src/sync/partitions/placement.js';
import { aFolder, aNode, holdMessages, urlOf, withoutFailureDetection } from '../../nodes.js';
import { aHolder, aKeyAt, aRegion, PARTITIONS, partitionsOf, settled } from '../../partitions/region.js';
import { RawClient, type Reply, requestOf } from './raw-client.js';

const KEYS = Array.from({ length: 60 }, (_, i) => `key${i}`).sort();
const clientOf = (node: MerganserNode): Promise<RawClient> => RawClient.open(urlOf(node));
const moved = (key: string, to: MerganserNode): Error =>
  new Error(`MOVED ${hashSlotOfKey(key)} ${new URL(urlOf(to)).host}`);
const errorOf = async (reply: Promise<Reply>): Promise<string> => ((await reply) as Error).message;

/** Sends a pipeline of commands, whose words are separated by spaces. */
async function send(client: RawClient, ...lines: string[]): Promise<Reply[]> {
  client.send(Buffer.concat(lines.map((line) => requestOf(line.split(' ')))));
  const replies: Reply[] = [];
  for (const _ of lines) replies.push(await client.reply());
  return replies;
}

/** Two nodes. `a` has all partitions, until `move` gives that of `key` to `b`. */
async function beforeMove() {
  const a = await aHolder('a');
  const partitions = partitionsOf(a);
  partitions.pause(true);
  const b = await aHolder('b', a);
  await expect.poll(() => partitions.map.nodes.size).toBe(2);
  const key = KEYS.find((one) => partitions.map.placement[partitions.of(one)]?.[0] === 'b') as string;
  const move = (): Promise<void> => {
    partitions.pause(false);
    return settled([a, b]);
  };
  return { a, b, key, move, client: await clientOf(a) };
}

async function twoCopiesAtThreeNodes() {
  withoutFailureDetection();
  const [a, b] = await aRegion(['a', 'b', 'c'], { copies: 2 });
  const key = KEYS.find((one) => !partitionsOf(a).map.placement[partitionsOf(a).of(one)]!.includes('c'))!;
  const partition = partitionsOf(a).of(key);
  const [master, next] = partitionsOf(a).map.placement[partition]![0] === 'a' ? [a, b] : [b, a];
  return { key, master, next };
}

function withoutKeptShares(node: MerganserNode): void {
  vi.spyOn(partitionsOf(node).owners, 'add').mockImplementation(() => {
    throw new MerganserError('TOO_MANY_KEYS', 'the store is full');
  });
}

describe('a node with partitions', () => {
  it('executes the commands for its keys, and redirects the others', async () => {
    const [a, b] = await aRegion(['a', 'b']);
    const [client, here, there] = [await clientOf(a), aKeyAt(a), aKeyAt(b)];
    expect(await send(client, `INCR ${here}`, `SET ${there} 1`, `GET ${here}`)).toEqual([1, moved(there, b), '1']);
    expect(a.storeOf(here).counter(here).value()).toBe(1);
    expect(await send(client, 'MULTI', `INCR ${here}`, `SET {${here}}x 1`, 'EXEC')).toContainEqual([2, 'OK']);
    expect(await client.call('HELLO')).toContain('cluster');
    expect(await client.call('INFO')).toMatch(/redis_mode:cluster.*cluster_enabled:1.*db0:keys=2/s);
    expect(await client.call('CLUSTER', 'COUNTKEYSINSLOT', `${hashSlotOfKey(here)}`)).toBe(2);
    expect(await client.call('CLUSTER', 'GETKEYSINSLOT', `${hashSlotOfKey(here)}`, '1')).toEqual([here]);
    expect(await client.call('CLUSTER', 'SHARDS')).toHaveLength(2);
    expect(partitionsOf(a).host.engine.size).toBe(0);
  });

  it('refuses keys of several hash slots, declared or not, and other databases', async () => {
    const node = await aHolder('a');
    const client = await clientOf(node);
    await send(client, 'RPUSH a 1', 'GEOADD {a}places 1 1 x');
    // `b` and `f` have different hash slots in one partition.
    expect(await errorOf(client.call('BRPOP', 'b', 'f', '0'))).toMatch(/^CROSSSLOT the keys "b" and "f"/);
    const script = "EVAL return(redis.call('set',ARGV[1],1))";
    const sorts = ['SORT a STORE b', 'SORT a BY {b}*', 'SORT a GET {b}*', 'GEORADIUS {a}places 1 1 9 km STORE b'];
    for (const reply of await send(client, ...sorts, 'ZUNIONSTORE b 1 a', `${script} 0 b`, `${script} 1 a b`))
      expect((reply as Error).message).toMatch(/CROSSSLOT/);
    expect(await send(client, `${script} 1 a {a}1`, 'SORT a GET {a}*', 'SELECT 0')).toEqual(['OK', ['1'], 'OK']);
    const [, , second, exec] = await send(client, 'MULTI', 'DEL a', 'DEL b', 'EXEC');
    expect([second, exec].map((reply) => (reply as Error).message.split(' ')[0])).toEqual(['CROSSSLOT', 'EXECABORT']);
    for (const reply of await send(client, 'SELECT 1', 'MOVE a 1', 'SWAPDB 0 1', 'COPY a {a}2 DB 1'))
      expect((reply as Error).message).toMatch(/not allowed in cluster mode/);
    expect([await client.call('DBSIZE'), partitionsOf(node).host.engine.size]).toEqual([3, 0]);
  });

  it('lets a command explain its invalid number of keys', async () => {
    const node = await aHolder('a');
    const replies = await send(
      await clientOf(node),
      'EVAL return -1',
      'SINTERCARD 2 a',
      'ZUNIONSTORE a 0 b',
      'LMPOP 3 a LEFT',
    );
    expect(replies.map((reply) => (reply as Error).message)).toEqual([
      "ERR Number of keys can't be negative",
      "ERR Number of keys can't be greater than number of args",
      'ERR numkeys should be greater than 0',
      'ERR syntax error',
    ]);
    expect(partitionsOf(node).host.engine.size).toBe(0);
  });

  it('stores a binary key in the partition in which other clients look for it', async () => {
    const node = await aHolder('a');
    const client = await clientOf(node);
    for (const text of ['', '\0a', '__proto__', 'a\xff', '{\xfe}x', '\xf4\x8f\xb8\x80', '\xf4\x8f\xbc\x83a']) {
      const bytes = Buffer.from(text, 'latin1');
      const name = nameOf(bytes, 0, bytes.length);
      await client.call('SET', bytes, 'x');
      expect(await client.call('CLUSTER', 'KEYSLOT', bytes)).toBe(hashSlotOfKey(name));
      expect(node.storeOf(name).register(name).get()).toBe('x');
    }
  });

  it('grants and lists each key at one master, although both nodes have all keys', async () => {
    const clients = await Promise.all((await aRegion(['a', 'b'], { copies: 2 })).map(clientOf));
    const atAll = async (line: string) => (await Promise.all(clients.map((one) => send(one, line)))).flat(2);
    for (const key of KEYS)
      expect(await atAll(`SET ${key} 1 NX`)).toEqual(expect.arrayContaining(['OK', expect.any(Error)]));
    await expect.poll(async () => ((await atAll('KEYS *')) as string[]).sort()).toEqual(KEYS);
    for (const client of clients) {
      const scanned: string[] = [];
      let cursor = '0';
      do {
        const [next, keys] = (await client.call('SCAN', cursor, 'COUNT', '3')) as [string, string[]];
        scanned.push(...keys);
        cursor = next;
      } while (cursor !== '0');
      expect(scanned.sort()).toEqual(((await client.call('KEYS', '*')) as string[]).sort());
      expect(await client.call('DBSIZE')).toBe(scanned.length);
      expect(scanned).toContain(await client.call('RANDOMKEY'));
    }
    await atAll('FLUSHALL');
    expect(await atAll('DBSIZE')).toEqual([0, 0]);
  });

  it('refuses a partition that is down, and serves the others', async () => {
    const a = await aHolder('a');
    const b = await aHolder('b', a, { data: await aFolder() });
    await settled([a, b]);
    const [client, key] = [await clientOf(a), aKeyAt(b)];
    await b.close();
    await expect.poll(() => errorOf(client.call('GET', key))).toMatch(/^CLUSTERDOWN .* only at b/);
    expect(await errorOf(client.call('KEYS', '*'))).toMatch(/^CLUSTERDOWN/);
    expect(await client.call('INCR', aKeyAt(a))).toBe(1);
    // Clients fail on a gap in the hash slots (redis/redis-py#2988).
    expect(await client.call('CLUSTER', 'SLOTS')).toEqual([[0, 16_383, expect.anything()]]);
    expect(await client.call('CLUSTER', 'INFO')).toMatch(/cluster_slots_fail:[1-9]/);
  });

  it('redirects the clients that still come after a drain (Nordix/hiredis-cluster#85)', async () => {
    const [a, b] = await aRegion(['a', 'b']);
    const key = aKeyAt(b);
    await b.drain();
    const client = await clientOf(b);
    const [get, multi, queued, exec, ping] = await send(client, `GET ${key}`, 'MULTI', `INCR ${key}`, 'EXEC', 'PING');
    expect([get, multi, queued]).toEqual([moved(key, a), 'OK', moved(key, a)]);
    expect([exec, ping].map((reply) => (reply as Error).message.split(' ')[0])).toEqual(['EXECABORT', 'LOADING']);
    expect(await client.call('INFO')).toContain('\nloading:0');
    expect(await client.call('CLUSTER', 'SLOTS')).toHaveLength(1);
  });

  it('executes commands only at the master, even if the next master learns late of its role', async () => {
    const { key, master, next } = await twoCopiesAtThreeNodes();
    const [atMaster, atNext] = [await clientOf(master), await clientOf(next)];
    expect(await atMaster.call('INCR', key)).toBe(1);
    await next.fresh();
    expect(await atNext.call('INCR', key)).toEqual(moved(key, master));
    const popped = (await clientOf(master)).call('BLPOP', `{${key}}list`, '0');
    await expect.poll(() => atMaster.call('INFO')).toContain('blocked_clients:1');
    const steps = vi.spyOn(partitionsOf(next), 'step').mockReturnValue();
    partitionsOf(master).announce('stopping');
    expect(await popped).toEqual(moved(key, next));
    await next.fresh();
    // Both nodes wait, because clients give up after a few redirections back and forth.
    const replies = [atMaster.call('INCR', key), atNext.call('INCR', key)];
    const pings = Promise.all([master, next].map(async (node) => (await clientOf(node)).call('PING')));
    expect(await Promise.race([...replies, pings])).toEqual(['PONG', 'PONG']);
    steps.mockRestore();
    expect(await Promise.all(replies)).toEqual([moved(key, next), 2]);
  });

  it('stands in for a missing master only until a node takes the role', async () => {
    const { key, master, next } = await twoCopiesAtThreeNodes();
    const early = await clientOf(master);
    const interrupted = early.call('BLPOP', `{${key}}list`, '0');
    const observer = await clientOf(master);
    await expect.poll(() => observer.call('INFO')).toContain('blocked_clients:1');
    const steps = vi.spyOn(partitionsOf(next), 'step').mockReturnValue();
    partitionsOf(master).announce('stopping');
    await interrupted;
    const now = performance.now.bind(performance);
    const clock = vi.spyOn(performance, 'now').mockImplementation(() => now() + 3000);
    onTestFinished(() => clock.mockRestore());
    const late = await clientOf(master);
    const popped = (await clientOf(master)).call('BLPOP', `{${key}}list`, '0');
    await expect.poll(() => observer.call('INFO')).toContain('blocked_clients:1');
    steps.mockRestore();
    const atNext = await clientOf(next);
    await expect.poll(() => atNext.call('GET', key)).toBeNull();
    await master.fresh();
    await atNext.call('RPUSH', `{${key}}list`, 'job');
    expect([await popped, await late.call('INCR', key)]).toEqual([moved(key, next), moved(key, next)]);
  });

  it('shares messages, notifications and functions with the other nodes', async () => {
    const [a, b] = await aRegion(['a', 'b']);
    const [listener, writer, key] = [await clientOf(a), await clientOf(b), aKeyAt(b)];
    const library = "#!lua name=l\nredis.register_function('f', function(k) redis.call('psetex', k[1], 50, 1) end)";
    await listener.call('FUNCTION', 'LOAD', library);
    await send(listener, `SUBSCRIBE __keyspace@0__:${key}`, 'SSUBSCRIBE s');
    await send(await clientOf(a), 'CONFIG SET notify-keyspace-events K$x');
    await expect.poll(() => writer.call('CONFIG', 'GET', 'notify-*')).toContain('$xK');
    expect(await send(writer, 'SPUBLISH s hello', `FCALL f 1 ${key}`)).toEqual([0, null]);
    for (const text of ['hello', 'set', 'expired']) expect(await listener.reply()).toContain(text);
  });

  it('publishes while another node is full', async () => {
    const [a, b] = await aRegion(['a', 'b']);
    const [writer, listener, { host }] = [await clientOf(a), await clientOf(b), partitionsOf(a)];
    await listener.call('SUBSCRIBE', 'news');
    await a.fresh();
    vi.spyOn(host.replicator, 'fullMember', 'get').mockReturnValue({ node: 'b', region: 'us', share: 0.8 });
    host.memory.limit.check();
    expect(await writer.call('PUBLISH', 'news', 'hello')).toBe(0);
    expect(await listener.reply()).toContain('hello');
  });

  it('neither restores the claims of masters, nor writes them again', async () => {
    const [[old], a] = [await aRegion(['a', 'b']), await aHolder('a')];
    const { host, onChange } = partitionsOf(a);
    await a.restore(old.backup());
    const claims = host.engine.reservedPresence('redis/claims');
    // The node declares the unknown nodes of a backup as ended in a later step.
    await expect.poll(() => claims.members()).toEqual([{ member: 'a', node: 'a', meta: '1'.repeat(PARTITIONS) }]);
    const { dot } = host.engine;
    for (const listener of onChange) listener();
    expect(host.engine.dot).toBe(dot);
  });

  it('answers WAIT once another region has the writes of all used partitions', async () => {
    const a = await aHolder('a');
    const b = await aHolder('b', a, { region: 'eu' });
    expect(await send(await clientOf(a), 'INCR a', 'INCR b', 'GET c', 'WAIT 1 0')).toEqual([1, 1, null, 1]);
    expect(['a', 'b'].map((key) => b.storeOf(key).counter(key).value())).toEqual([1, 1]);
  });
});

describe('the move of a partition', () => {
  it('redirects a blocked client once, and a queued transaction', async () => {
    const { a, b, key, move, client } = await beforeMove();
    const blocked = send(await clientOf(a), `BLPOP ${key} 0`, 'PING');
    await expect.poll(() => client.call('INFO')).toContain('blocked_clients:1');
    await send(client, 'MULTI', `INCR ${key}`);
    await move();
    expect(await blocked).toEqual([moved(key, b), 'PONG']);
    expect(await send(client, 'EXEC', 'PING')).toEqual([moved(key, b), 'PONG']);
  });

  it('aborts a transaction that watches it, a scan, and a WAIT that it cannot confirm', async () => {
    const { key, move, client } = await beforeMove();
    await send(client, ...KEYS.map((one) => `SET ${one} 1`), `WATCH ${key}`);
    const [cursor] = (await client.call('SCAN', '0')) as [string];
    const waited = errorOf(client.call('WAIT', '1', '0'));
    await move();
    expect(await waited).toMatch(/^ERR WRONG_NODE/);
    expect(await send(client, 'MULTI', `INCR ${key}`, 'EXEC')).toEqual(['OK', 'QUEUED', null]);
    expect(await errorOf(client.call('SCAN', cursor))).toMatch(/partitions have moved/);
  });

  it.each([1, 2])('never lets the old and the new master count at once, with %i copies', async (copies) => {
    const a = await aHolder('a', undefined, { copies });
    const placement = place(
      ['a', 'b'].map((node) => ({ node, machine: node, weight: 1 })),
      PARTITIONS,
      copies,
    );
    const key = KEYS.find((one) => placement[partitionsOf(a).of(one)]?.[0] === 'b') as string;
    const client = await clientOf(a);
    await client.call('PING');
    const counts: Reply[] = [];
    const count = async (at: RawClient): Promise<boolean> => {
      const reply = await at.call('INCR', key);
      return typeof reply === 'number' && counts.push(reply) > 0;
    };
    const countAtB = async (): Promise<void> => {
      const atB = await clientOf(await aHolder('b', a, { copies }));
      while (!(await count(atB)));
    };
    const counted = countAtB();
    while (await count(client));
    await counted;
    expect(new Set(counts).size).toBe(counts.length);
    expect(await count(await clientOf(a))).toBe(false);
  });

  it('leaves the role with the previous master for as long as the next one lacks its writes', async () => {
    withoutFailureDetection();
    const [a, b] = await aRegion(['a', 'b'], { copies: 2 });
    const partitions = partitionsOf(a);
    const key = KEYS.find((one) => partitions.map.placement[partitions.of(one)]?.[0] === 'a') as string;
    const [atA, atB, partition] = [await clientOf(a), await clientOf(b), partitions.of(key)];
    expect(await atA.call('INCR', key)).toBe(1);
    const popped = (await clientOf(a)).call('BLPOP', `{${key}}list`, '0');
    await expect.poll(() => atA.call('INFO')).toContain('blocked_clients:1');
    const release = holdMessages(partitionsOf(b).local(partition)!.parts.driver);
    expect(await atA.call('INCR', key)).toBe(2);
    partitions.announce('stopping');
    await vi.waitUntil(() => partitionsOf(b).map.servers(partition)[0]?.node === 'b');
    const replies = await Promise.all([atA.call('INCR', key), atB.call('INCR', key)]);
    release();
    expect(replies).toEqual([3, moved(key, a)]);
    expect(await popped).toEqual(moved(key, b));
    await expect.poll(() => atB.call('INCR', key)).toBe(4);
  });

  it('ends shares together with their connection if they cannot be kept', async () => {
    const { a, b, key, move, client } = await beforeMove();
    withoutKeptShares(a);
    expect(await client.call('MG.GAUGE.INCR', key)).toBe(1);
    await move();
    await expect(client.reply()).rejects.toThrow(/closed/);
    expect(b.storeOf(key).gauge(key).value()).toBe(0);
  });

  it('redirects without waiting for a disk', async () => {
    const { a, b, key, move, client } = await beforeMove();
    const partition = partitionsOf(a).of(key);
    const { service } = partitionsOf(a).local(partition)!;
    const { peers } = partitionsOf(a);
    const requestSave = peers.requestSave.bind(peers);
    let isRedirected = false;
    vi.spyOn(peers, 'requestSave').mockImplementation(async (nodes, saved, token, signal) => {
      if (saved === partition) await vi.waitUntil(() => isRedirected || signal.aborted);
      return requestSave(nodes, saved, token, signal);
    });
    await client.call('SET', key, '1');
    const moving = move();
    await vi.waitUntil(() => !service.isServing);
    expect(await client.call('GET', key)).toEqual(moved(key, b));
    isRedirected = true;
    await moving;
  });

  it('redirects only when the new copy has its writes', async () => {
    const { a, b, key, move, client } = await beforeMove();
    await client.call('SET', key, '1');
    await client.call('RENAME', key, `{${key}}new`);
    const [reader, moving] = [await clientOf(a), move()];
    const listAtB = async (atB: RawClient): Promise<Reply> => {
      while ((await atB.call('DBSIZE')) === 0);
      return atB.call('KEYS', '*');
    };
    const listed = clientOf(b).then(listAtB);
    while ((await reader.call('GET', key)) === null);
    expect(b.storeOf(key).keys()).toEqual([`{${key}}new`]);
    expect(await listed).toEqual([`{${key}}new`]);
    await moving;
  });
});

it('a node without partitions says that it is no cluster', async () => {
  expect(await errorOf((await clientOf(await aNode())).call('CLUSTER', 'SLOTS'))).toMatch(/cluster support disabled/);
});
