/** A command that holds much memory is refused before the memory runs out, and then has changed nothing. */
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../../src/base/error.js';
import { ConnectionMemory } from '../../../src/node/memory/connection-memory.js';
import { crc64 } from '../../../src/node/redis/dump/crc64.js';
import { lengthBytes } from '../../../src/node/redis/dump/payload-reader.js';
import { ReplyWriter } from '../../../src/node/redis/reply-writer.js';
import { type Engine, engineOf } from '../../../src/store/engine.js';
import { aNode, urlOf } from '../nodes.js';
import { RawClient, type Reply } from './raw-client.js';

const NO_ROOM = new Error('OOM no room');
const TEXT = 'x'.repeat(100_000);
const [LIST, LIBRARY] = [1, 0xf5];

let url: string;
let client: RawClient;
let engine: Engine;

const call = (command: string): Promise<Reply> => client.call(...command.split(' '));
const times = <T>(count: number, item: T): T[] => Array.from({ length: count }, () => item);

/** Refuses commands for which `isRefused` holds. Returns the most that a command has held. */
function refuseIf(isRefused: (heldBytes: number) => boolean): () => number {
  let mostBytes = 0;
  engine.replica.checkRoomForCommand = (heldBytes) => {
    mostBytes = Math.max(mostBytes, heldBytes);
    if (isRefused(heldBytes)) throw new MerganserError('OUT_OF_MEMORY', 'no room');
  };
  return () => mostBytes;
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

it('a payload is refused while it is decoded', async () => {
  const compressed = payloadWith(Buffer.of(LIST), lengthBytes(40), ...times(40, compressedText()));
  const manyItems = payloadWith(Buffer.of(LIST), lengthBytes(100_000), Buffer.alloc(100_000));
  const libraries = payloadWith(...times(40, Buffer.concat([Buffer.of(LIBRARY), compressedText()])));
  const mostBytes = refuseIf((bytes) => bytes > 500_000);
  for (const payload of [compressed, manyItems])
    expect(await client.call('RESTORE', 'target', '0', payload, 'REPLACE')).toEqual(NO_ROOM);
  expect(await client.call('FUNCTION', 'RESTORE', libraries)).toEqual(NO_ROOM);
  expect(mostBytes()).toBeLessThan(1_000_000);
  expect(await call('LRANGE target 0 -1')).toEqual(['old']);
});

it.each(['RENAME numbers target', 'SORT numbers STORE target', 'LPOP numbers 1500'])(
  '%s is completed once it has begun to write',
  async (command) => {
    for (let i = 0; i < 1500; i++) engine.list('numbers').append(`${i}`);
    const { dot, replica } = engine;
    refuseIf(() => engine.dot !== dot || replica.replacements.size > 0);
    expect(await call(command)).not.toBeInstanceOf(Error);
  },
);

it('a transaction whose replies exhaust the memory refuses its remaining reads, and completes its writes', async () => {
  refuseIf((bytes) => bytes > 1_000_000);
  for (const command of ['MULTI', ...times(15, 'GET text'), 'INCR count']) await call(command);
  const replies = (await call('EXEC')) as Reply[];
  expect([replies.length, replies[0], ...replies.slice(-2)]).toEqual([16, TEXT, NO_ROOM, 1]);
});

it('large MGET of several clients are complete, although they wait for each other', async () => {
  vi.spyOn(ConnectionMemory.prototype, 'budgetBytes', 'get').mockReturnValue(8 << 20);
  const clients = await Promise.all(times(3, url).map((address) => RawClient.open(address)));
  const replies = await Promise.all(clients.map((each) => each.call('MGET', 'absent', ...times(12, 'text'))));
  expect(replies).toEqual(times(3, [null, ...times(12, TEXT)]));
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
