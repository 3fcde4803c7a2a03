/** Commands in steps, while another client changes their keys between two steps. */
import { Redis } from 'ioredis';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { markOf } from '../../../src/base/databases.js';
import { MerganserError } from '../../../src/base/error.js';
import { finish, type Steps } from '../../../src/base/steps.js';
import { TURN_MS, TurnQueue } from '../../../src/node/runtime/turn-queue.js';
import { TurnShare } from '../../../src/node/runtime/turn-share.js';
import { engineOf } from '../../../src/store/engine.js';
import { Log } from '../../../src/store/handles/log.js';
import type { Store } from '../../../src/store/store.js';
import { aNode, urlOf } from '../nodes.js';
import { RawClient, type Reply, requestOf } from './raw-client.js';

let store: Store;
let client: RawClient;
let url: string;

beforeEach(async () => {
  const node = await aNode();
  store = node.store;
  url = urlOf(node);
  client = await RawClient.open(url);
});

async function call(...commands: readonly string[]): Promise<Reply> {
  let reply: Reply = null;
  for (const command of commands) reply = await client.call(...command.split(' '));
  return reply;
}

/** Executes a command, and calls `change` after its first step. */
function interrupted(command: string, change: () => void): Promise<Reply> {
  const checks = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp');
  onTestFinished(() => checks.mockRestore());
  // The connection also checks the time before the first step.
  checks.mockReturnValueOnce(false).mockImplementationOnce(() => {
    change();
    return false;
  });
  return call(command);
}

function popFirst(key: string): void {
  const list = store.list(key);
  for (const { id } of list.range(0, 1)) list.delete(id);
}

it('LTRIM keeps an element that is pushed meanwhile', async () => {
  await call('RPUSH log a b c');
  await interrupted('LTRIM log -2 -1', () => store.list('log').append('d'));
  expect(await call('LRANGE log 0 -1')).toEqual(['b', 'c', 'd']);
});

it('LREM does not count an element that another client has removed, and removes the next match', async () => {
  await call('RPUSH one job', 'RPUSH two job job job');
  expect(await interrupted('LREM one 1 job', () => popFirst('one'))).toBe(0);
  expect(await interrupted('LREM two 1 job', () => popFirst('two'))).toBe(1);
  expect(await call('LLEN two')).toBe(1);
});

it('LINSERT finds no pivot that another client has removed', async () => {
  await call('RPUSH list a b');
  expect(await interrupted('LINSERT list AFTER a x', () => popFirst('list'))).toBe(-1);
});

it('ZPOPMIN with a large count returns no member that another client has popped', async () => {
  await call('ZADD jobs 1 a 2 b');
  expect(await interrupted('ZPOPMIN jobs 1000', () => store.sorted('jobs').delete('a'))).toEqual(['b', '2']);
});

it('ZREMRANGEBYSCORE does not count a member that another client has removed', async () => {
  await call('ZADD jobs 1 a 2 b');
  expect(await interrupted('ZREMRANGEBYSCORE jobs 0 5', () => store.sorted('jobs').delete('a'))).toBe(1);
});

it('XAUTOCLAIM claims no entry that was acknowledged or claimed meanwhile', async () => {
  await call('XADD jobs 1-0 f v', 'XADD jobs 2-0 f v', 'XADD jobs 3-0 f v', 'XGROUP CREATE jobs g 0');
  const group = store.stream('jobs').group('g');
  for (const id of ['1-0', '2-0', '3-0']) group.assign(id, 'ann', 0);
  const reply = await interrupted('XAUTOCLAIM jobs g bob 60000 0 JUSTID', () => {
    group.acknowledge('1-0');
    group.assign('2-0', 'eve');
  });
  expect(reply).toEqual(['0-0', ['3-0'], []]);
});

it.each(['XINFO GROUPS jobs', 'DUMP jobs'])('%s succeeds although a group is destroyed meanwhile', async (command) => {
  await call('XGROUP CREATE jobs a 0 MKSTREAM', 'XGROUP CREATE jobs b 0');
  const checks = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp');
  onTestFinished(() => checks.mockRestore());
  await call(command);
  const pauses = checks.mock.calls.length;
  for (let pause = 0; pause < pauses; pause++) {
    const group = store.stream('jobs').group('b');
    group.startAfter();
    let passed = 0;
    checks.mockImplementation(() => {
      if (passed++ === pause) group.clear();
      return false;
    });
    expect(await call(command)).not.toBeInstanceOf(Error);
  }
});

it.each([
  ['RENAMENX from to', 'to'],
  ['COPY from to', 'to'],
  ['MOVE from 1', `${markOf(1)}from`],
])('%s leaves a target that another client creates meanwhile', async (command, target) => {
  await call('RPUSH from a');
  expect(await interrupted(command, () => store.register(target).set('other'))).toBe(0);
  expect([store.register(target).get(), store.list('from').values()]).toEqual(['other', ['a']]);
});

it.each([
  ['RENAME from to', 'to'],
  ['MOVE from 1', `${markOf(1)}from`],
  ['SWAPDB 0 1', `${markOf(1)}from`],
])('%s neither loses nor doubles the writes of SDK clients', async (command, target) => {
  await call('HSET from kept 1 changed 1 number 100', 'HINCRBY from counter 100');
  const source = store.map('from');
  afterCopyTo(target, () => {
    source.set('changed', '2');
    for (const field of ['number', 'counter']) source.increment(field);
    source.set('added', '2', { ttl: 1_000_000 });
  });
  await call(command);
  expect([source.value(), store.ttl('from')]).toEqual([{ added: '2' }, expect.toSatisfy(Number.isFinite)]);
  expect(store.map(target).value()).toEqual({ kept: '1', changed: '2', number: '101', counter: 101 });
});

/** Calls `change` between two steps, as soon as the target of a copy exists. */
function afterCopyTo(target: string, change: () => void): void {
  const checks = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(() => {
    if (store.type(target) === undefined) return false;
    checks.mockRestore();
    change();
    return false;
  });
  onTestFinished(() => checks.mockRestore());
}

it('RENAME keeps the writes to a field under both names', async () => {
  await call('HSET from text a number 100 replaced 100', 'HINCRBY from counter 100', 'HINCRBY from reset 100');
  const [source, target] = [store.map('from'), store.map('to')];
  afterCopyTo('to', () => {
    for (const field of ['number', 'counter']) source.increment(field, 1);
    source.assign({ text: 'b', replaced: '7', reset: 7 });
    for (const field of ['number', 'counter', 'replaced', 'reset']) target.increment(field, 5);
    target.set('text', 'c');
  });
  await call('RENAME from to');
  expect(target.value()).toEqual({ text: 'c', number: '106', counter: 106, replaced: '105', reset: 105 });
  expect(source.value()).toEqual({ text: 'b', replaced: '7', reset: 7 });
});

const NOW = Date.now();

it.each<[string, (key: string) => void, (key: string) => unknown]>([
  ['sorted set', (key) => store.sorted(key).increment('a', 1), (key) => store.sorted(key).score('a')],
  ['counter', (key) => store.counter(key).increment(1), (key) => store.counter(key).value()],
  ['register', (key) => store.register(key).increment(1), (key) => store.register(key).get()],
  ['log', (key) => store.log(key).append('entry'), (key) => store.log(key).size()],
  ['window', (key) => store.window(key).add(1, NOW), (key) => store.window(key).sum(NOW - 3_600_000, NOW + 60_000)],
  ['sketch', (key) => store.quantiles(key).add(5), (key) => store.quantiles(key).summary()?.count],
])('a move of a %s counts each addition once, under both names and in every pause', async (_, add, read) => {
  let [added, names] = [0, ['from']];
  const checks = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(() => {
    if (store.type('from') === undefined) return false;
    for (const key of names.filter((name) => store.type(name) !== undefined)) {
      add(key);
      added++;
    }
    return false;
  });
  onTestFinished(() => checks.mockRestore());
  for (const command of ['RENAME from to', 'RENAMENX from to']) {
    store.delete('to');
    add('from');
    added = 1;
    await call(command);
    expect([store.type('from'), read('to')]).toEqual([undefined, added]);
    names = ['from', 'to'];
  }
});

it('RENAME keeps the writes to fields and members that it has not copied yet', async () => {
  for (let i = 1000; i < 2200; i++) {
    store.map('map').set(`${i}`, '100');
    store.sorted('sorted').set(`${i}`, 100);
  }
  const [map, sorted] = [store.map('new-map'), store.sorted('new-sorted')];
  afterCopyTo(map.key, () => {
    map.set('2198', 'mine');
    map.increment('2199', 5);
  });
  expect(await call('RENAMENX map new-map')).toBe(1);
  afterCopyTo(sorted.key, () => {
    sorted.set('2198', 7);
    sorted.increment('2199', 5);
  });
  expect(await call('RENAMENX sorted new-sorted')).toBe(1);
  expect([map.get('2198'), map.get('2199'), sorted.score('2198'), sorted.score('2199')]).toEqual(['mine', 105, 7, 105]);
});

it.each([1, 1500])('RENAME of a log writes each entry once, although %i are appended meanwhile', async (later) => {
  const [source, target] = [store.log('from', { cap: 10_000 }), store.log('to')];
  const entries = Array.from({ length: 2500 + later }, (_, i) => i);
  for (const entry of entries.slice(0, 2500)) source.append(entry);
  afterCopyTo('to', () => {
    for (const entry of entries.slice(2500)) source.append(entry);
    store.expireAt('from', NOW + 3_600_000);
    target.append(-1);
  });
  const append = vi.spyOn(Log.prototype, 'append');
  onTestFinished(() => append.mockRestore());
  await call('RENAME from to');
  expect(append.mock.contexts.filter((log) => (log as Log).key !== 'from').length).toBe(entries.length + 1);
  expect(target.last(10_000).map(({ value }) => value)).toEqual([...entries, -1]);
  expect([store.type('from'), engineOf(store).expiryTime('to')]).toEqual([undefined, NOW + 3_600_000]);
});

it('copies refuse a bounded counter and a gauge before they change anything', async () => {
  await call('SET a 1', 'MG.GAUGE.INCR gauge', 'SELECT 2', 'SET gauge 1', 'SELECT 0');
  expect(String(await call('SWAPDB 0 2'))).toMatch('cannot be copied');
  await call('MG.BOUNDED.INCR bounded 5 MIN 0 INITIAL 10');
  const before = store.keys();
  for (const command of ['RENAME bounded a', 'RENAME gauge b', 'MOVE bounded 1', 'COPY bounded b', 'SWAPDB 0 1'])
    expect.soft(String(await call(command)), command).toMatch('cannot be copied');
  expect(store.keys()).toEqual(before);
});

it('copies refuse a key that an import is writing, because other clients would wait for the upload', async () => {
  await call('SET a 1');
  const keyImport = engineOf(store).importKeys(false, false);
  finish(keyImport.add({ key: 'k', type: 'set', value: ['first'], more: true }));
  for (const command of ['RENAME a k', 'COPY a k REPLACE', 'RESTORE k 0 payload REPLACE', 'SWAPDB 0 1'])
    expect.soft(String(await call(command)), command).toMatch('KEY_IN_IMPORT');
  finish(keyImport.add({ key: 'k', type: 'set', value: ['last'] }));
  expect([await call('SCARD k'), await call('RENAME a k')]).toEqual([2, 'OK']);
});

it('copies refuse a source of which an import has written only a part', async () => {
  finish(
    engineOf(store)
      .importKeys(false, false)
      .add({ key: 'k', type: 'set', value: ['first'], more: true }),
  );
  for (const command of ['DUMP k', 'COPY k a', 'RENAME k b', 'MOVE k 1'])
    expect.soft(String(await call(command)), command).toMatch('KEY_IN_IMPORT');
  expect(store.keys()).toEqual(['k']);
});

it('SWAPDB waits for a source that an import begins to replace meanwhile', async () => {
  await call('SET a 1');
  for (let i = 0; i < 1200; i++) store.set('k').add(`${i}`);
  const steps = engineOf(store)
    .importKeys(true, false)
    .add({ key: 'k', type: 'set', value: ['new'] });
  afterCopyTo(`${markOf(1)}a`, () => {
    while (store.set('k').size() === 1200) steps.next();
    setImmediate(() => finish(steps));
  });
  await call('SWAPDB 0 1');
  expect(store.set(`${markOf(1)}k`).values()).toEqual(['new']);
});

it('SWAPDB keeps both values of a name if the second write fails', async () => {
  await call('SET a 0', 'SELECT 1', 'SET a 1');
  const engine = engineOf(store);
  const importKeys = engine.importKeys.bind(engine);
  vi.spyOn(engine, 'importKeys')
    .mockImplementationOnce(importKeys)
    .mockImplementationOnce(() => {
      throw new MerganserError('OUT_OF_MEMORY', 'the node is full');
    });
  expect(String(await call('SWAPDB 0 1'))).toMatch('the node is full');
  expect([await call('GET a'), await call('SELECT 0', 'GET a')]).toEqual(['1', '0']);
});

it('SWAPDB keeps two counters whose scales differ', async () => {
  store.counter('k', { scale: 2 }).increment(1.25);
  store.counter(`${markOf(1)}k`).increment(7);
  expect(String(await call('SWAPDB 0 1'))).toMatch('another scale');
  expect([store.counter('k', { scale: 2 }).value(), store.counter(`${markOf(1)}k`).value()]).toEqual([1.25, 7]);
});

/** Calls `work` between any two steps of a command. */
function atEachPause(work: () => void): void {
  const checks = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(() => (work(), false));
  onTestFinished(() => checks.mockRestore());
}

it.each([1, 1200])('SWAPDB loses no set of %i if the node stops after its first write', async (size) => {
  const engine = engineOf(store);
  const [first, second] = [store.set('k'), store.set(`${markOf(1)}k`)];
  for (let i = 0; i < size; i++) first.add(`a${i}`);
  second.add('b');
  atEachPause(() => {
    if (!second.has('b')) engine.fence(new MerganserError('SHUTTING_DOWN', 'refused'), { isTemporary: true });
  });
  await call('SWAPDB 0 1');
  engine.removeTemporaryFence();
  expect([first.values(), second.size()]).toEqual([['b'], size]);
});

it('SWAPDB lets no frame be encoded while a value is in neither database', async () => {
  fillSource();
  const keys = ['from', `${markOf(1)}from`] as const;
  store.register(keys[1]).set('b');
  const types = new Set<string>();
  atEachPause(() => {
    if (engineOf(store).replica.unmergedCells === 0) types.add(keys.map((key) => store.type(key)).join());
  });
  await call('SWAPDB 0 1');
  expect([...types]).toEqual(['list,register', 'register,list']);
});

it('SWAPDB keeps the increments of SDK clients under a name that both databases have', async () => {
  const [first, second] = [store.counter('k'), store.counter(`${markOf(1)}k`)];
  first.increment(1000);
  second.increment(1);
  let sum = 1001;
  atEachPause(() => {
    for (const counter of [first, second]) counter.increment();
    sum += 2;
  });
  await call('SWAPDB 0 1');
  expect([first.value() + second.value(), second.value() > 1000]).toEqual([sum, true]);
});

it('SWAPDB keeps a key that an SDK client creates in the other database meanwhile', async () => {
  await call('SADD k a');
  const snapshots = vi.spyOn(engineOf(store), 'snapshotView');
  const other = `${markOf(1)}k`;
  atEachPause(() => {
    if (snapshots.mock.calls.length > 0 && store.type(other) === undefined) store.set(other).add('b');
  });
  await call('SWAPDB 0 1');
  expect([store.set('k').values(), store.set(other).values()]).toEqual([['b'], ['a']]);
});

/** Begins a command, and pauses it when `isTime`. Returns a function that continues it, and returns its reply. */
async function pausedWhen(sender: RawClient, command: string, isTime: () => boolean): Promise<() => Promise<Reply>> {
  const paused = new Promise<() => void>((resolve) => {
    const checks = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(() => {
      if (!isTime()) return false;
      checks.mockReturnValue(false);
      vi.spyOn(TurnQueue.prototype, 'add').mockImplementationOnce(resolve);
      return true;
    });
  });
  onTestFinished(() => void vi.restoreAllMocks());
  const reply = sender.call(...command.split(' '));
  const resume = await paused;
  return () => (resume(), reply);
}

/** For `pausedWhen`. The connection also checks the time before the first step, when the command has read nothing. */
function afterFirstStep(): () => boolean {
  let checks = 0;
  return () => ++checks > 1;
}

/** Fills the list `from` with more elements than an import writes in one step. */
function fillSource(): number {
  const length = 1200;
  for (let i = 0; i < length; i++) store.list('from').append(`${i}`);
  return length;
}

const hasTarget = (): boolean => store.type('to') !== undefined;

it.each([
  { writes: ['FLUSHALL'], length: 0 },
  { writes: ['SWAPDB 0 1'], length: 0 },
  { writes: ['SELECT 1', 'MULTI', 'SELECT 0', 'RPOP to 200', 'EXEC'], length: 1000 },
  { writes: ['RPUSH short 1', 'SORT short STORE to'], length: 1 },
  { writes: ["EVAL redis.call('DEL','to') 0"], length: 0 },
])('$writes waits for a RENAME, although its keys do not show the conflict', async ({ writes, length }) => {
  fillSource();
  await call('EVAL return(1) 0');
  const other = await RawClient.open(url);
  for (const write of writes.slice(0, -1)) await other.call(...write.split(' '));
  const finishRename = await pausedWhen(client, 'RENAME from to', hasTarget);
  other.send(Buffer.concat([requestOf(['PING']), requestOf((writes.at(-1) as string).split(' '))]));
  await other.reply();
  expect(store.list('to').size()).toBe(1000);
  await finishRename();
  expect(await other.reply()).not.toBeInstanceOf(Error);
  expect([await call('LLEN from'), await call('LLEN to')]).toEqual([0, length]);
});

it.each(['RENAME z a', 'LMOVE z a LEFT LEFT'])('%s does not save data from a FLUSHALL', async (move) => {
  await call('SET a 1', 'SET b 1', 'RPUSH z 1');
  const other = await RawClient.open(url);
  const finishFlush = await pausedWhen(client, 'FLUSHALL', () => store.type('a') === undefined);
  other.send(Buffer.concat([requestOf(['PING']), requestOf(move.split(' '))]));
  await other.reply();
  await finishFlush();
  await other.reply();
  expect(store.keys()).toEqual([]);
});

it('a write of another key does not wait for a RENAME', async () => {
  fillSource();
  const other = await RawClient.open(url);
  const finishRename = await pausedWhen(client, 'RENAME from to', hasTarget);
  expect([await other.call('SET', 'k', '1'), await other.call('DEL', 'k')]).toEqual(['OK', 1]);
  expect(await finishRename()).toBe('OK');
});

it('an element that RENAME has copied is not popped by a command that has begun before', async () => {
  const length = fillSource();
  const popper = await RawClient.open(url);
  const finishPop = await pausedWhen(popper, `LPOP from ${length}`, () => store.list('from').size() < length);
  const finishRename = await pausedWhen(client, 'RENAME from to', hasTarget);
  const popped = finishPop();
  await finishRename();
  expect(((await popped) as Reply[]).length + store.list('to').size()).toBe(length);
});

/** Fills a set with more elements than a deletion removes in one step, and returns their number. */
function fillSet(key: string): number {
  const size = 200;
  for (let i = 0; i < size; i++) store.set(key).add(`${i}`);
  return size;
}

it.each([
  ['RENAME from to', 'no such key'],
  ['RENAMENX from to', 'no such key'],
  ['COPY from to', '0'],
  ['MOVE from 1', '0'],
  ['SWAPDB 0 1', 'OK'],
  ["EVAL return(redis.call('COPY','from','to')) 0", '0'],
])('%s copies no part of a key whose DEL has paused', async (command, expected) => {
  await call('EVAL return(1) 0');
  const size = fillSet('from');
  const finishDel = await pausedWhen(await RawClient.open(url), 'DEL from', () => store.set('from').size() < size);
  const reply = String(await call(command));
  expect([await finishDel(), store.keys(), reply]).toEqual([1, [], expect.stringContaining(expected)]);
});

it.each(['RENAME from to', 'COPY from to REPLACE', 'RESTORE', 'SWAPDB 0 1'])(
  'a DEL that has paused removes no part of the key that %s writes',
  async (command) => {
    const target = command.startsWith('SWAPDB') ? `${markOf(1)}from` : 'to';
    const size = fillSet('from');
    fillSet(target);
    const redis = new Redis({ port: Number(new URL(url).port) });
    onTestFinished(() => redis.disconnect());
    const payload = await redis.dumpBuffer('from');
    const deletion = engineOf(store).deleteInSteps(target);
    deletion.next();
    await (command === 'RESTORE' ? redis.restore('to', 0, payload, 'REPLACE') : call(command));
    finish(deletion);
    expect(store.set(target).size()).toBe(size);
  },
);

it('a deletion that a copy continues ends although its client gives up, and fails for both', () => {
  const engine = engineOf(store);
  const begin = (key: string): [deletion: Steps<void>, copy: Steps<void>] => {
    const both: [Steps<void>, Steps<void>] = [engine.deleteInSteps(key), engine.completeDeletions([key])];
    fillSet(key);
    for (const steps of both) steps.next();
    return both;
  };
  const [givenUp, completing] = begin('a');
  givenUp.return();
  finish(completing);
  expect(store.keys()).toEqual([]);
  const failing = begin('b');
  engine.fence(new MerganserError('SHUTTING_DOWN', 'refused'), { isTemporary: true });
  for (const steps of failing.toReversed()) expect(() => finish(steps)).toThrow('refused');
  engine.removeTemporaryFence();
});

it('a blocked pop waits until the target of RENAME is complete', async () => {
  const length = fillSource();
  const [popper, reader] = [await RawClient.open(url), await RawClient.open(url)];
  popper.send(Buffer.concat([requestOf(['PING']), requestOf(['BRPOP', 'to', '0'])]));
  await popper.reply();
  const seen = new Promise<void>((resolve) => onTestFinished(store.watch('list', 'to', () => resolve())));
  const finishRename = await pausedWhen(client, 'RENAME from to', hasTarget);
  await seen;
  for (const _ of [1, 2]) await reader.call('PING');
  await finishRename();
  expect(await popper.reply()).toEqual(['to', `${length - 1}`]);
});

it.each([
  { long: 'RENAME from to', writes: ['RPUSH from c'], from: ['c'], to: ['a', 'b'] },
  { long: 'RENAME from to', writes: ['MULTI', 'LPOP from', 'RPUSH from c', 'EXEC'], from: ['c'], to: ['a', 'b'] },
  { long: 'RENAME from to', writes: ["EVAL redis.call('RPUSH',KEYS[1],'c') 1 to"], from: [], to: ['a', 'b', 'c'] },
  { long: 'COPY from to', writes: ['RPUSH to c'], from: ['a', 'b'], to: ['a', 'b', 'c'] },
])('the writes of another Redis client follow $long (case %#)', async ({ long, writes, from, to }) => {
  await call('RPUSH from a b', 'EVAL return(1) 0');
  const [other, reader] = [await RawClient.open(url), await RawClient.open(url)];
  // The long command pauses after its first step, until the node has received the writes.
  vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockReturnValueOnce(false).mockReturnValueOnce(true);
  const paused = new Promise<() => void>((resolve) => {
    vi.spyOn(TurnQueue.prototype, 'add').mockImplementationOnce(resolve);
  });
  onTestFinished(() => void vi.restoreAllMocks());
  const reply = call(long);
  const resume = await paused;
  other.send(Buffer.concat(['PING', ...writes].map((write) => requestOf(write.split(' ')))));
  expect([await other.reply(), await reader.call('LLEN', 'from')]).toEqual(['PONG', 2]);
  resume();
  await reply;
  for (const _ of writes) expect(await other.reply()).not.toBeInstanceOf(Error);
  expect([await call('LRANGE from 0 -1'), await call('LRANGE to 0 -1')]).toEqual([from, to]);
});

it('PFMERGE keeps an element that is added to the target meanwhile, and its expiry', async () => {
  await call('PFADD all a', 'PFADD today b', 'EXPIRE all 1000');
  await interrupted('PFMERGE all today', () => store.unique('all').add('c'));
  expect(await call('PFCOUNT all')).toBe(3);
  expect(await call('TTL all')).toBeGreaterThan(0);
});

it('a short command is not interrupted, although its client has used up its time', async () => {
  await call('RPUSH queue a');
  // The clock stands still, except that the share is used up when RENAME begins.
  let now = performance.now();
  vi.spyOn(performance, 'now').mockImplementation(() => now);
  vi.spyOn(TurnShare.prototype, 'beginBatch').mockImplementationOnce(() => void (now += TURN_MS + 1));
  const seenInPauses: unknown[] = [];
  vi.spyOn(TurnQueue.prototype, 'add').mockImplementation((work) => {
    seenInPauses.push(store.type('queue'));
    setImmediate(work);
  });
  onTestFinished(() => void vi.restoreAllMocks());
  await call('RENAME queue taken');
  expect(seenInPauses).toEqual([undefined]);
});

it('XREADGROUP does not deliver an entry again that was acknowledged meanwhile', async () => {
  await call('XADD s 1-0 n 1', 'XGROUP CREATE s g 0', 'XREADGROUP GROUP g ann STREAMS s >');
  const group = store.stream('s').group('g');
  const reply = await interrupted('XREADGROUP GROUP g ann COUNT 5 STREAMS s 0', () => group.acknowledge('1-0'));
  expect([reply, group.size()]).toEqual([[['s', []]], 0]);
});

it.each([
  { fill: 'SADD k a', store: 'SUNIONSTORE k k', write: 'SADD k b', read: 'SCARD k' },
  { fill: 'ZADD k 1 a', store: 'ZUNIONSTORE k 1 k WEIGHTS 0.5', write: 'ZADD k 1 b', read: 'ZCARD k' },
  { fill: 'ZADD k 1 a', store: 'ZRANGESTORE k k 0 9', write: 'ZADD k 1 b', read: 'ZCARD k' },
  { fill: 'RPUSH k 1', store: 'SORT k STORE k', write: 'RPUSH k 2', read: 'LLEN k' },
  { fill: 'SETBIT k 0 1', store: 'BITOP OR k k', write: 'SETBIT k 1 1', read: 'BITCOUNT k' },
])('$store loses no write that arrives meanwhile', async (commands) => {
  await call(commands.fill);
  const other = await RawClient.open(url);
  const finishStore = await pausedWhen(client, commands.store, afterFirstStep());
  other.send(Buffer.concat([requestOf(['PING']), requestOf(commands.write.split(' '))]));
  await other.reply();
  await finishStore();
  await other.reply();
  expect(await call(commands.read)).toBe(2);
});

it.each(['SUNIONSTORE to b', 'ZUNIONSTORE to 9 b'])(
  '%s waits for another command that holds a key',
  async (command) => {
    await call('SADD a 1', 'SADD b 2');
    const other = await RawClient.open(url);
    const finishStore = await pausedWhen(client, 'SUNIONSTORE k a', afterFirstStep());
    other.send(Buffer.concat([requestOf(['PING']), requestOf(command.split(' '))]));
    await other.reply();
    expect(await finishStore()).toBe(1);
    expect(String(await other.reply())).toMatch(/^1$|syntax error/);
  },
);

it('a DEL that has paused removes no part of the result of SUNIONSTORE', async () => {
  const size = fillSet('from');
  fillSet('to');
  const finishDel = await pausedWhen(await RawClient.open(url), 'DEL to', () => store.set('to').size() < size);
  expect([await call('SUNIONSTORE to from'), await finishDel(), store.set('to').size()]).toEqual([size, 1, size]);
});

it('a command ends before the command that has waited for its hold, and the next one of its client follows', async () => {
  await call('SADD a 1', 'SADD b 2');
  const other = await RawClient.open(url);
  const finishStore = await pausedWhen(client, 'SUNIONSTORE k a', afterFirstStep());
  other.send(Buffer.concat([requestOf(['PING']), requestOf(['SUNIONSTORE', 'k', 'b'])]));
  await other.reply();
  // From now on, a connection that pauses continues only when the test resumes it.
  const paused: (() => void)[] = [];
  vi.spyOn(TurnQueue.prototype, 'add').mockImplementation((work) => void paused.push(work));
  expect(await finishStore()).toBe(1);
  const members = call('SMEMBERS k');
  expect(paused).toHaveLength(2);
  for (const resume of paused) resume();
  expect([await other.reply(), await members]).toEqual([1, ['2']]);
});

it.each(['LPOP list', 'ZPOPMIN sorted'])(
  '%s of many elements is not empty although others pop the same ones',
  async (pop) => {
    for (let i = 0; i < 5000; i++) {
      store.list('list').append(`${i}`);
      store.sorted('sorted').set(`${i}`, i);
    }
    const clients = await Promise.all(Array.from({ length: 6 }, () => RawClient.open(url)));
    await Promise.all(clients.map((each) => each.call('PING')));
    const checks = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockReturnValue(true);
    onTestFinished(() => checks.mockRestore());
    const replies = (await Promise.all(clients.map((each) => each.call(...pop.split(' '), '600')))) as string[][];
    expect(replies.filter(({ length }) => length === 0)).toEqual([]);
    const popped = replies.flatMap((reply) => [...new Set(reply)]);
    const removed = 10_000 - store.list('list').size() - store.sorted('sorted').size();
    expect([popped.length, new Set(popped).size]).toEqual([removed, removed]);
  },
);

it.each(['DUMP hash', 'DUMP stream', 'MEMORY USAGE hash', 'MEMORY USAGE stream'])(
  '%s reads the string that replaces the key meanwhile',
  async (command) => {
    store.map('hash').add('tags', 'a');
    await call('XADD stream * f v');
    const reply = await interrupted(command, () => {
      for (const key of ['hash', 'stream']) {
        store.delete(key);
        store.register(key).set('text');
      }
    });
    expect(reply).toEqual(await call(command));
  },
);

it('DUMP returns null for a key that is deleted meanwhile', async () => {
  store.map('hash').add('tags', 'a');
  expect(await interrupted('DUMP hash', () => store.delete('hash'))).toBe(null);
});

it.each<[string, Reply]>([
  ['LPOP list 600', null],
  ['RPOP list 600', null],
  ['LMPOP 1 list LEFT COUNT 600', null],
  ['LMPOP 2 list next LEFT COUNT 600', ['next', ['b']]],
  ['ZMPOP 1 sorted MIN COUNT 600', null],
  ['ZPOPMIN sorted 600', []],
  ['SPOP set 600', []],
])('%s treats a key that is drained meanwhile as absent', async (command, expected) => {
  await call('RPUSH list a', 'RPUSH next b', 'ZADD sorted 1 a');
  fillSet('set');
  const drain = (): void => ['list', 'sorted', 'set'].forEach((key) => store.delete(key));
  expect(await interrupted(command, drain)).toEqual(expected);
});

it.each([
  ['RPUSH', 'LPOP'],
  ['SADD', 'SPOP'],
])('after %s, %s returns the elements that it has removed before the key gets another type', async (add, pop) => {
  await call(`${add} key ${Array.from({ length: 1200 }, (_, i) => i).join(' ')}`);
  const handle = add === 'SADD' ? store.set('key') : store.list('key');
  let removed = 0;
  const checks = vi.spyOn(TurnShare.prototype, 'renewIfUsedUp').mockImplementation(() => {
    if (removed > 0 || handle.size() === 1200) return false;
    removed = 1200 - handle.size();
    store.delete('key');
    store.register('key').set('text');
    return false;
  });
  onTestFinished(() => checks.mockRestore());
  expect(await call(`${pop} key 1100`)).toHaveLength(removed);
  expect(removed).toBeLessThan(1100);
});
