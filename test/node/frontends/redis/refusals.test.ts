/** A command either replies with an error and has changed nothing, or its reply shows all that it has changed. */
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../../../src/base/error.js';
import { ReplyWriter } from '../../../../src/node/frontends/redis/resp/reply-writer.js';
import { type Engine, engineOf } from '../../../../src/store/engine.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';

const MAX_REPLY_BYTES = 65 << 20;
/** More than one step reads. */
const ENTRIES = 70;
const TEXT = 'x'.repeat(100);

let client: RawClient;
let engine: Engine;

const call = (command: string): Promise<Reply> => client.call(...command.split(' '));
const entriesIn = (reply: Reply): number => [reply].flat(5).filter((text) => text === TEXT).length;
const pendingOf = (key: string, consumer: string): string[] =>
  engine
    .stream(key)
    .group('g')
    .pending()
    .flatMap((entry) => (entry.consumer === consumer ? [entry.id] : []));

beforeEach(async () => {
  const node = await aNode();
  engine = engineOf(node.store);
  client = await RawClient.open(urlOf(node));
  onTestFinished(() => void vi.restoreAllMocks());
});

/** Two streams with the group `g`. Ann has received all entries of `old`, and nobody those of `new`. */
function fillStreams(): void {
  for (const key of ['old', 'new']) {
    engine.delete(key);
    const stream = engine.stream(key);
    for (let i = 1; i <= ENTRIES; i++) stream.add({ text: TEXT }, { id: `${i}-0` });
    stream.group('g').startAfter();
  }
  engine.stream('old').group('g').read('ann', ENTRIES);
}

/** Executes a command, and checks that it has not written if it fails. */
async function checked(command: string): Promise<Reply> {
  const { dot } = engine;
  const reply = await call(command);
  if (reply instanceof Error) expect(engine.dot - dot, `writes before ${reply.message}`).toBe(0);
  return reply;
}

/** Executes a command as if earlier replies of a transaction had left so many bytes. */
async function withRoom(room: number, command: string): Promise<Reply> {
  const checkRoom = Reflect.get(ReplyWriter.prototype, 'checkRoom');
  const spy = vi.spyOn(ReplyWriter.prototype, 'checkRoom').mockImplementation(function (this: ReplyWriter, bytes) {
    checkRoom.call(this, bytes + MAX_REPLY_BYTES - room);
  });
  return checked(command).finally(() => spy.mockRestore());
}

/** Executes a command while the memory becomes full after so many writes. */
async function withMemory(writes: number, command: string): Promise<Reply> {
  let left = writes;
  engine.admitWrites = () => {
    if (left-- > 0) return 0;
    throw new MerganserError('OUT_OF_MEMORY', 'memory is full');
  };
  return checked(command).finally(() => (engine.admitWrites = () => Infinity));
}

const ALL_IDS = Array.from({ length: ENTRIES }, (_, i) => `${i + 1}-0`).join(' ');

it.each([
  ['XREADGROUP', 'GROUP g bob STREAMS new >'],
  ['XREADGROUP', 'GROUP g bob BLOCK 1 STREAMS new >'],
  ['XREADGROUP', 'GROUP g bob STREAMS old new 0 >'],
  ['XCLAIM', `old g bob 0 ${ALL_IDS}`],
  ['XAUTOCLAIM', 'old g bob 0 0'],
])('%s (%#) returns exactly the entries that it gives to the consumer', async (name, rest) => {
  const failures: boolean[] = [];
  for (const [execute, limit] of [
    [withRoom, -1],
    [withRoom, 2000],
    [withMemory, 0],
    [withMemory, 5],
    [withMemory, 68],
  ] as const) {
    fillStreams();
    const reply = await execute(limit, `${name} ${rest}`);
    expect(entriesIn(reply)).toBe(pendingOf('old', 'bob').length + pendingOf('new', 'bob').length);
    failures.push(reply instanceof Error);
  }
  expect(failures).toEqual([true, name === 'XCLAIM', true, false, false]);
});

it('XREADGROUP delivers nothing if the pending entries that it repeats do not fit into the reply', async () => {
  fillStreams();
  for (const streams of ['old 0', 'new old > 0'])
    expect(await withRoom(2000, `XREADGROUP GROUP g ann STREAMS ${streams}`)).toBeInstanceOf(Error);
  expect(entriesIn(await withMemory(5, 'XREADGROUP GROUP g ann STREAMS old 0'))).toBe(ENTRIES);
});

it('XAUTOCLAIM names the next entry if its reply is full', async () => {
  fillStreams();
  const [next] = (await withRoom(2000, 'XAUTOCLAIM old g bob 0 0')) as Reply[];
  expect(next).toBe(pendingOf('old', 'ann')[0]);
});

it('a pop of many elements returns all that it removes, even if the last one is a long JSON text', async () => {
  const list = engine.list('list');
  for (let i = 0; i < 600; i++) list.append('a');
  list.append(['\u0001'.repeat(400_000)]);
  expect(await withRoom(6_000_000, 'LPOP list 601')).toHaveLength(601);
});

it.each([
  'RPUSH list a b c',
  'LPUSH absent a b c',
  'SADD set c d e',
  'HSET hash a 1 b 2 c 3',
  'HSET hash calls a',
  'ZADD sorted 1 c 2 d 3 e',
  'GEOADD places 13 38 a 14 39 b',
  'PFADD unique a b c',
  'MSET a 1 b 2 list 3',
  'MSETNX a 1 b 2',
  'SET list a EX 100',
  'LMOVE list other LEFT LEFT',
  'BLMOVE list other LEFT LEFT 0',
  'SMOVE set other a',
  'XADD stream MAXLEN 1 * a b',
  'XGROUP CREATE other g 0 MKSTREAM',
  'XGROUP DESTROY empty g',
])('%s is not refused halfway when the memory becomes full', async (command) => {
  const data = ['FLUSHALL', 'RPUSH list a b', 'SADD set a b', 'HINCRBY hash calls 1', 'XADD stream 1-0 a b'];
  for (const writes of [0, 1, 2]) {
    for (const each of [...data, 'XGROUP CREATE empty g 0 MKSTREAM']) await call(each);
    expect(String(await withMemory(writes, command))).not.toMatch(/^Error: (?!OOM)/);
  }
});
