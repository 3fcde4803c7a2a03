/** A command that holds much memory is refused before the memory runs out, and then has changed nothing. */
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../../../src/base/error.js';
import { crc64 } from '../../../../src/node/frontends/redis/dump/crc64.js';
import { lengthBytes } from '../../../../src/node/frontends/redis/dump/payload-reader.js';
import { LongReplyError } from '../../../../src/node/frontends/redis/resp/redis-error.js';
import { ReplyWriter } from '../../../../src/node/frontends/redis/resp/reply-writer.js';
import { type Engine, engineOf } from '../../../../src/store/engine.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';
import { twoRegions } from './regions.js';

const NO_ROOM = new Error('OOM no room');
const TEXT = 'x'.repeat(100_000);
const [LIST, LIBRARY] = [1, 0xf5];

let url: string;
let client: RawClient;
let engine: Engine;

const call = (command: string): Promise<Reply> => client.call(...command.split(' '));
const times = <T>(count: number, item: T): T[] => Array.from({ length: count }, () => item);

/** Refuses commands for which `isRefused` holds. Returns the most that a command has held. */
function refuseIf(
  isRefused: (heldBytes: number) => boolean,
  check: 'checkRoomForCommand' | 'checkLastRoomForCommand' = 'checkRoomForCommand',
): () => number {
  let mostBytes = 0;
  engine.host.memory[check] = (heldBytes) => {
    mostBytes = Math.max(mostBytes, heldBytes);
    if (isRefused(heldBytes)) throw new MerganserError('OUT_OF_MEMORY', 'no room');
  };
  return () => mostBytes;
}

async function transaction(...commands: readonly string[]): Promise<Reply[]> {
  for (const command of ['MULTI', ...commands]) await call(command);
  return (await call('EXEC')) as Reply[];
}

function payloadWith(...parts: readonly Buffer[]): Buffer {
  const bytes = Buffer.concat([...parts, Buffer.of(8, 0)]);
  return Buffer.concat([bytes, crc64(bytes)]);
}

/** A string of 264,001 bytes, compressed to 3,000. */
function compressedText(): Buffer {
  const packed = Buffer.concat([Buffer.of(0, 120), ...times(1000, Buffer.of(0xe0, 255, 0))]);
  return Buffer.concat([Buffer.of(0xc3), lengthBytes(packed.length), lengthBytes(264_001), packed]);
}

beforeEach(async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  const node = await aNode();
  url = urlOf(node);
  client = await RawClient.open(url);
  engine = engineOf(node.store);
  engine.register('text').set(TEXT);
  engine.list('target').append('old');
  for (let i = 0; i < 12; i++) engine.list('list').append(TEXT);
});

it('a command for which there is no room changes nothing, and leaves nothing locked', async () => {
  for (let i = 0; i < 200; i++) engine.set('set').add(`${i}`.padEnd(4000, 'x'));
  for (let i = 0; i < 12; i++) await client.call('XADD', 'stream', '*', 'field', TEXT);
  const content = (): string[] => ['list', 'set', 'target'].map((key) => engine.version(key));
  const before = content();
  refuseIf((bytes) => bytes > 500_000);
  for (const command of [
    'LRANGE list 0 -1',
    'LPOP list 12',
    'BLMPOP 0 1 list LEFT COUNT 12',
    'XREAD BLOCK 0 STREAMS stream 0',
    'DUMP list',
    'COPY list target REPLACE',
    'RENAME list target',
    'SORT list ALPHA STORE target',
    `SORT target ALPHA${' GET #'.repeat(9000)} STORE target`,
    'SUNIONSTORE target set',
    'ZUNIONSTORE target 1 set',
    `MGET${' text'.repeat(12)}`,
  ]) {
    expect.soft(await call(command), command.slice(0, 40)).toEqual(NO_ROOM);
    expect.soft(content(), command.slice(0, 40)).toEqual(before);
  }
  expect(await call('LRANGE list 0 1')).toEqual([TEXT, TEXT]);
  expect(await (await RawClient.open(url)).call('RPUSH', 'target', 'new')).toBe(2);
});

it('XREAD is refused while it reads long entries, and otherwise returns all of them', async () => {
  for (let i = 0; i < 30; i++) await client.call('XADD', 'stream', '*', 'field', TEXT);
  const mostBytes = refuseIf((bytes) => bytes > 500_000);
  const beginArray = vi.spyOn(ReplyWriter.prototype, 'array');
  expect(await call('XREAD STREAMS stream 0')).toEqual(NO_ROOM);
  expect([mostBytes() < 1_500_000, beginArray.mock.calls.length]).toEqual([true, 0]);
  refuseIf(() => false);
  expect(await call('XREAD STREAMS stream 0')).toEqual([['stream', await call('XRANGE stream - +')]]);
});

it('a script or a transaction that deletes the source of a copy does not lose it', async () => {
  refuseIf((bytes) => bytes > 500_000);
  const script =
    "redis.call('SET','k',1) local d=redis.call('DUMP','list') redis.call('DEL','list') return redis.call('RESTORE','second',0,d)";
  expect(await client.call('EVAL', script, '0')).toBe('OK');
  Object.assign(engine.snapshotCopies, {
    harmlessBytes: 0,
    missingBytes: () => 1e9,
    missingBytesWithGarbage: () => 1e9,
  });
  expect(await transaction('COPY second third', 'DEL second', 'LLEN third')).toEqual([1, 1, 12]);
});

it('a payload is refused while it is decoded', async () => {
  const compressed = payloadWith(Buffer.of(LIST), lengthBytes(40), ...times(40, compressedText()));
  const manyItems = payloadWith(Buffer.of(LIST), lengthBytes(100_000), Buffer.alloc(100_000));
  const libraries = payloadWith(...times(40, Buffer.concat([Buffer.of(LIBRARY), compressedText()])));
  const mostBytes = refuseIf((bytes) => bytes > 500_000);
  for (const payload of [compressed, manyItems])
    expect(await client.call('RESTORE', 'target', '0', payload, 'REPLACE')).toEqual(NO_ROOM);
  expect(await client.call('FUNCTION', 'RESTORE', libraries)).toEqual(NO_ROOM);
  refuseIf((bytes) => bytes > 500_000, 'checkLastRoomForCommand');
  await call('MULTI');
  await client.call('RESTORE', 'target', '0', compressed, 'REPLACE');
  expect(await call('EXEC')).toEqual([NO_ROOM]);
  expect(mostBytes()).toBeLessThan(1_000_000);
  expect(await call('LRANGE target 0 -1')).toEqual(['old']);
});

it.each([
  ['RENAME numbers target', 0, 1500],
  ['SORT numbers STORE target', 1500, 1500],
  ['LPOP numbers 1500', 0, 1],
])('%s is completed once it has begun to write', async (command, ...sizes) => {
  for (let i = 0; i < 1500; i++) engine.list('numbers').append(`${i}`);
  const { dot } = engine;
  refuseIf(() => engine.dot !== dot);
  expect(await call(command)).not.toBeInstanceOf(Error);
  expect([engine.list('numbers').size(), engine.list('target').size()]).toEqual(sizes);
});

it('a transaction that only reads refuses its remaining reads once its replies exhaust the memory', async () => {
  refuseIf((bytes) => bytes > 1_000_000);
  const replies = await transaction(...times(15, 'GET text'));
  expect([replies.length, replies[0], replies.at(-1)]).toEqual([15, TEXT, NO_ROOM]);
});

it.each([
  ['LRANGE', ['LRANGE list 0 -1'], [times(12, TEXT)]],
  ['many GET', times(15, 'GET text'), times(15, TEXT)],
  ['COPY', ['COPY list copy'], [1]],
  ['SORT', [`SORT target ALPHA${' GET #'.repeat(9000)} STORE copy`], [9000]],
  ['BLMPOP', ['BLMPOP 0 1 list LEFT COUNT 11'], [['list', times(11, TEXT)]]],
])('a transaction that removes data does not refuse %s before the removal', async (_, commands, replies) => {
  refuseIf((bytes) => bytes > 500_000);
  expect(await transaction(...commands, 'DEL list text')).toEqual([...replies, 2]);
  expect(await call(`SORT target ALPHA${' GET #'.repeat(9000)}`)).toEqual(NO_ROOM);
});

it('the read of a script is refused only until the script has written', async () => {
  refuseIf((bytes) => bytes > 500_000);
  const read = "return #redis.call('LRANGE', 'list', 0, -1)";
  expect(String(await client.call('EVAL', read, '0'))).toContain('no room');
  expect(await client.call('EVAL', `redis.call('LPOP', 'target') ${read}`, '0')).toBe(12);
});

it('a script that has written is undone once the last room is used', async () => {
  const payload = payloadWith(Buffer.of(LIST), lengthBytes(40), ...times(40, compressedText()));
  const mostBytes = refuseIf((bytes) => bytes > 500_000, 'checkLastRoomForCommand');
  for (const command of ["'RESTORE', 'copy', 0, ARGV[1]", "'LRANGE', 'list', 0, -1"]) {
    const script = `redis.call('INCR', 'runs') redis.call(${command}) redis.call('DEL', 'list')`;
    expect(String(await client.call('EVAL', script, '0', payload))).toContain('no room');
  }
  expect([await call('GET runs'), await call('EXISTS copy list'), mostBytes() < 1_500_000]).toEqual([null, 1, true]);
});

it.each([
  ['LRANGE', ['LRANGE list 0 -1']],
  ['many GET', times(15, 'GET text')],
  ['COPY', ['COPY numbers copy']],
  ['SORT', ['SORT list ALPHA STORE copy']],
])('a transaction does not delete the keys of %s once the last room is used', async (_, commands) => {
  for (let i = 0; i < 600; i++) engine.list('numbers').append(`${i}`.padEnd(1000));
  refuseIf((bytes) => bytes > 500_000, 'checkLastRoomForCommand');
  const replies = await transaction('INCR runs', ...commands, 'DEL list text numbers');
  expect(String(replies)).toMatch(/^Error: EXECABORT .*OOM/);
  expect(await call('EXISTS list text numbers copy')).toBe(3);
  expect(await transaction('INCR runs', 'DEL text')).toEqual([1, 1]);
});

it('a transaction is completed although its first write fills the memory', async () => {
  // The node becomes full with the first write of the transaction.
  engine.admitWrites = () => {
    if (engine.type('new') === undefined) return 0;
    throw new MerganserError('OUT_OF_MEMORY', 'no room');
  };
  const replies = await transaction('SADD new a', 'SADD new b', 'SREM new a', 'EXPIRE new 60');
  expect(replies).toEqual([1, 1, 1, 1]);
  expect(engine.ttl('new')).toBeLessThanOrEqual(60_000);
});

it.each(['LRANGE list 0 -1', 'LPOP list 1000', 'COPY numbers copy'])(
  'no key expires after a refused %s',
  async (command) => {
    for (let i = 0; i < 600; i++) engine.list('numbers').append(`${i}`.padEnd(1000));
    refuseIf((bytes) => bytes > 500_000, 'checkLastRoomForCommand');
    await transaction(command, `EXPIRE ${command.split(' ')[1]} 0`);
    expect(await call('EXISTS list numbers')).toBe(2);
  },
);

it('no key expires after a refused write that would have returned its value', async () => {
  const commands = ['SET text new GET', 'SET text new XX get KEEPTTL', 'BITFIELD text SET u8 0 1 GET u8 8'];
  engine.host.transfers.checkMemoryForFrame = () => {
    throw new MerganserError('OUT_OF_MEMORY', 'no headroom');
  };
  for (const [i, command] of commands.entries()) {
    // The node becomes full with the first write of the transaction.
    engine.admitWrites = () => {
      if (engine.type(`first${i}`) === undefined) return 0;
      throw new MerganserError('OUT_OF_MEMORY', 'no room');
    };
    const replies = await transaction(`SADD first${i} a`, command, 'EXPIRE text 0');
    expect(String(replies)).toMatch(/^Error: EXECABORT .*OOM/);
    expect([await call('EXISTS text'), await call(`EXISTS first${i}`)]).toEqual([1, 0]);
  }
});

it('a write for whose reply a transaction has no room either changes nothing or returns its result', async () => {
  for (const command of ['ZADD scores 1 a 2 b', 'SADD set a b']) await call(command);
  vi.spyOn(ReplyWriter.prototype, 'checkRoom').mockImplementation(() => {
    throw new LongReplyError('ERR too long');
  });
  const changedInVain: string[] = [];
  for (const command of [
    'SET text new GET',
    'GETSET text new',
    'GETDEL text',
    'INCRBYFLOAT number 1.5',
    'HINCRBYFLOAT hash field 1.5',
    'ZINCRBY scores 1 a',
    'ZADD scores INCR 1 a',
    'ZPOPMIN scores',
    'BZPOPMAX scores 1',
    'ZMPOP 1 scores MIN',
    'SPOP set',
    'SPOP set 2',
    'LPOP list',
    'RPOP list 2',
    'BLPOP list 1',
    'LMOVE list target LEFT LEFT',
    'XADD stream * f v',
    'GETEX text EX 100',
    'GETEX text PXAT 1',
  ]) {
    const before = engine.replica.changes.seal();
    const [reply] = await transaction(command);
    if (reply instanceof Error && engine.replica.changes.countAfter(before) > 0) changedInVain.push(command);
  }
  expect(changedInVain).toEqual([]);
});

it('a transaction does not delete a list whose reply was too long', async () => {
  for (let i = 0; i < 70; i++) engine.list('list').append(TEXT.repeat(10));
  const replies = await transaction(
    'LRANGE list 0 -1',
    'LMOVE target list LEFT LEFT',
    'DEL target',
    'DEL text',
    'DEL list',
  );
  expect(replies.map((reply) => (reply instanceof Error ? reply.message.slice(0, 3) : reply))).toEqual([
    'ERR',
    'OOM',
    'OOM',
    'OOM',
    'OOM',
  ]);
  expect([await call('LLEN list'), await call('LLEN target')]).toEqual([82, 1]);
});

it('removals are not refused for the number of elements that they examine', async () => {
  for (let i = 0; i < 3000; i++) engine.sorted('sorted').set(`${i}`.padStart(4, '0'), i);
  for (let i = 0; i < 1000; i++) engine.list('list').append(i % 2 === 0 ? 'even' : `${i}`);
  for (let i = 1; i <= 1000; i++) engine.stream('stream').add('entry', { id: `${i}-0` });
  await call('XGROUP CREATE stream group 0');
  await call('XREADGROUP GROUP group ann STREAMS stream >');
  refuseIf((bytes) => bytes > 20_000);
  for (const [command, count] of [
    ['ZREMRANGEBYSCORE sorted -inf 999', 1000],
    ['ZREMRANGEBYLEX sorted - (2000', 1000],
    ['ZREMRANGEBYRANK sorted 0 -2', 999],
    ['LREM list -100 even', 100],
    ['LREM list 100 even', 100],
    ['XGROUP DELCONSUMER stream group ann', 1000],
  ] as const)
    expect.soft(await call(command), command).toBe(count);
  expect([await call('LRANGE list 12 13'), await call('LRANGE list -2 -1')]).toEqual([
    ['1', '3'],
    ['997', '999'],
  ]);
  expect([await call('LREM list 0 even'), await call('ZRANGE sorted 0 -1')]).toEqual([300, ['2999']]);
});

it('LPOP checks the memory while it writes its reply', async () => {
  refuseIf((bytes) => bytes > 500_000);
  expect([await call('LPOP list 12'), engine.list('list').size()]).toEqual([NO_ROOM, 12]);
});

it.each([
  ['XREAD', 'read'],
  ['XREAD', 'written'],
  ['XREAD BLOCK 0', 'read'],
  ['XREAD BLOCK 0', 'written'],
])('%s returns a late entry after it was refused while its entries were %s', async (xread, phase) => {
  const { us, eu, link, synchronised } = await twoRegions();
  [client, engine] = [await RawClient.open(urlOf(us)), engineOf(us.store)];
  link.cut();
  eu.store.stream('stream').add('late', { id: '7-0' });
  engine.stream('stream').add('first', { id: '9-0' });
  await call('XREAD STREAMS stream 0');
  for (let i = 10; i < 22; i++) engine.stream('stream').add(TEXT, { id: `${i}-0` });
  link.heal();
  await synchronised();
  const beginArray = vi.spyOn(ReplyWriter.prototype, 'array');
  refuseIf((bytes) => bytes > 500_000 && (phase === 'read' || beginArray.mock.calls.length > 0));
  expect(await call(`${xread} STREAMS stream 9-0`)).toEqual(NO_ROOM);
  expect(await call('XREAD COUNT 1 STREAMS stream 9-0')).toEqual([['stream', [['7-0', expect.anything()]]]]);
  expect(await call('XREAD COUNT 1 STREAMS stream 7-0')).toEqual([['stream', [['10-0', expect.anything()]]]]);
});

it('XREADGROUP is refused while it writes long pending entries, and has then not delivered them again', async () => {
  for (let i = 0; i < 12; i++) await client.call('XADD', 'stream', '*', 'field', TEXT);
  await call('XGROUP CREATE stream group 0');
  await call('XREADGROUP GROUP group ann STREAMS stream >');
  const group = engine.stream('stream').group('group');
  const before = group.pending();
  refuseIf((bytes) => bytes > 500_000);
  expect(String(await call('XREADGROUP GROUP group ann STREAMS stream 0')).slice(0, 40)).toBe(String(NO_ROOM));
  expect(group.pending()).toEqual(before);
});

it('the writer releases the buffer of a very long reply, and does not overwrite that reply', () => {
  const writer = new ReplyWriter();
  const long = Buffer.alloc(9 << 20, 'x');
  writer.ok();
  writer.append(long);
  const cut = writer.cut(5);
  writer.append(Buffer.alloc(long.length, 'y'));
  const taken = writer.take();
  writer.reuse(taken.length);
  writer.integer(1);
  const next = writer.take();
  expect([cut.equals(long), taken.toString('latin1', 0, 6), String(next)]).toEqual([true, '+OK\r\ny', ':1\r\n']);
  expect(next.buffer.byteLength).toBeLessThan(1 << 20);
});
