/** While memory is full, no command, transaction or script removes data and then fails to write its replacement. */
import { beforeEach, expect, it } from 'vitest';
import { markOf } from '../../../../src/base/databases.js';
import { MerganserError } from '../../../../src/base/error.js';
import { REMOVALS } from '../../../../src/node/frontends/redis/execution/full-memory.js';
import { type Engine, engineOf } from '../../../../src/store/engine.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply } from './raw-client.js';

const DATA = [
  'SET text a',
  'HSET hash a 1 b 2',
  'HINCRBY hash calls 1',
  'INCR count',
  'RPUSH list 1 2 3',
  'RPUSH other 4',
  'SADD set a b',
  'SADD set2 c',
  'ZADD sorted 0 a 0 b',
  'GEOADD places 13 38 a',
  'XADD stream 1-1 a 1',
  'XGROUP CREATE stream group 0',
  'XREADGROUP GROUP group worker STREAMS stream >',
];

let client: RawClient;
let engine: Engine;

const call = (command: string): Promise<Reply> => client.call(...command.split(' '));
const content = (): string[] => DATA.map((command) => engine.version(command.split(' ')[1] as string));

const FULL = new MerganserError('OUT_OF_MEMORY', 'memory is full');

function refuse(): never {
  throw FULL;
}

beforeEach(async () => {
  const node = await aNode();
  client = await RawClient.open(urlOf(node));
  for (const command of DATA) await call(command);
  engine = engineOf(node.store);
  engine.admitWrites = refuse;
});

it('a command that moves or replaces data is refused before it removes anything', async () => {
  const before = content();
  for (const command of [
    'LMOVE list other LEFT LEFT',
    'BRPOPLPUSH list other 0',
    'SMOVE set set2 a',
    'RENAME list other',
    'COPY list other REPLACE',
    'MOVE list 1',
    'SWAPDB 0 1',
    'SET list a',
    'MSET list a set b',
    'GETSET text b',
    'SET count a',
    'HSET hash calls a',
    'HINCRBYFLOAT hash calls 0.5',
    'BITOP NOT list text',
    'SORT list STORE other',
    'SUNIONSTORE set set set2',
    'ZUNIONSTORE sorted 1 sorted',
    'ZRANGESTORE list sorted 0 -1',
    'GEOSEARCHSTORE sorted places FROMMEMBER a BYRADIUS 1 km',
    'XADD stream MAXLEN 0 * a 2',
  ]) {
    expect.soft(String(await call(command)), command).toMatch(/^Error: OOM/);
    expect.soft(content(), command).toEqual(before);
  }
});

it.each([1, 1200])('SWAPDB keeps two sets of %i if memory becomes full between its writes', async (size) => {
  engine.admitWrites = () => 0;
  const [first, second] = [engine.set(`${markOf(1)}k`), engine.set(`${markOf(2)}k`)];
  for (let i = 0; i < size; i++) {
    first.add(`a${i}`);
    second.add(`b${i}`);
  }
  const members = (): unknown => [new Set(first.values()), new Set(second.values())];
  const before = members();
  engine.admitWrites = () => (second.has('a0') ? refuse() : 0);
  expect(String(await call('SWAPDB 1 2'))).toMatch(/^Error: OOM/);
  expect(members()).toEqual(before);
});

it('a transaction that writes is refused as a whole', async () => {
  for (const write of ['RPUSH list 4', 'XGROUP CREATE list group 0 MKSTREAM', 'EVAL return(1) 0']) {
    for (const command of ['MULTI', 'DEL list', write]) await call(command);
    expect(String(await call('EXEC'))).toMatch(/^Error: EXECABORT .* OOM/);
    expect(await call('LLEN list')).toBe(3);
  }
});

it('a transaction that reads and removes is executed', async () => {
  const commands = ['GET text', 'HDEL hash a', 'LPOP list', 'ZREM sorted a', 'XACK stream group 1-1', 'DEL set'];
  for (const command of ['MULTI', ...commands]) await call(command);
  expect(await call('EXEC')).toEqual(['a', 1, '1', 1, 1, 1]);
  expect(await client.call('COMMAND', 'INFO', ...REMOVALS)).not.toContain(null);
});

it('a script that has removed something completes its writes, while there is any room', async () => {
  const move = (from: string): Promise<Reply> =>
    client.call('EVAL', `return redis.call('RPUSH', 'other', redis.call('LPOP', '${from}') or 'none')`, '0');
  expect(await move('list')).toBe(2);
  expect(String(await move('absent'))).toMatch(/^Error: OOM/);
  expect(String(await call('RPUSH other 5'))).toMatch(/^Error: OOM/);
  engine.host.transfers.checkMemoryForFrame = refuse;
  expect(String(await move('list'))).toMatch(/^Error: OOM/);
});

const ITEMS = Array.from({ length: 1200 }, (_, i) => i).join(' ');

it.each([
  ['MSET', '0', 'OK'],
  ['HSET new', 'new', 600],
  ['ZADD new', 'new', 600],
  ['SADD new', 'new', 1200],
  ['RPUSH new', 'new', 1200],
])('a long %s is refused before its first part, or completed', async (start, firstKey, reply) => {
  const command = `${start} ${ITEMS}`;
  expect(String(await call(command))).toMatch(/^Error: OOM/);
  // The node becomes full with the first item.
  engine.admitWrites = () => (engine.type(firstKey) === undefined ? 0 : refuse());
  engine.host.memory.checkRoomForCommand = (_, neededBytes = 0) => (neededBytes > ITEMS.length ? refuse() : undefined);
  expect([String(await call(command)), engine.type(firstKey)]).toEqual([expect.stringMatching('OOM'), undefined]);
  engine.host.memory.checkRoomForCommand = () => undefined;
  expect(await call(command)).toBe(reply);
});

it('a long command that was admitted is completed, and a long removal continues', async () => {
  engine.admitWrites = () => (engine.type('new') === undefined ? 0 : refuse());
  engine.host.transfers.checkMemoryForFrame = refuse;
  expect(await call(`SADD new ${ITEMS}`)).toBe(1200);
  expect(String(await call(`SADD new ${ITEMS}`))).toBe('Error: OOM memory is full');
  expect(await call(`SREM new ${ITEMS}`)).toBeGreaterThan(0);
});

it.each([
  ['SET large a', 'OK'],
  ['MSET large a', 'OK'],
  ['HSET large tags a', 0],
])('%s writes its value although memory becomes full while it removes the old one', async (command, reply) => {
  engine.admitWrites = () => 0;
  const map = engine.map('large');
  for (let i = 0; i < 600; i++) map.add(command.startsWith('HSET') ? 'tags' : `${i}`, `${i}`);
  engine.admitWrites = () => (engine.type('large') === undefined ? refuse() : 0);
  expect(await call(command)).toBe(reply);
});

it('a transaction that replaces a set does not end after its deletion because of an estimate', async () => {
  engine.admitWrites = () => 0;
  engine.host.memory.checkLastRoomForCommand = (_, neededBytes = 0) =>
    neededBytes > 0 && engine.type('new') === undefined ? refuse() : undefined;
  for (const command of ['SADD new a', 'MULTI', 'DEL new', `SADD new ${ITEMS}`]) await call(command);
  expect(await call('EXEC')).toEqual([1, 1200]);
});

it.each([
  ['SUNIONSTORE set set set2', 'set', 3],
  ['ZUNIONSTORE sorted 1 sorted WEIGHTS 0.5', 'sorted', 2],
  ['SORT list STORE list', 'list', 3],
])(
  '%s fills its target although memory becomes full after it has removed the old content',
  async (command, key, size) => {
    engine.admitWrites = () => (engine.type(key) === undefined ? refuse() : 0);
    expect(await call(command)).toBe(size);
  },
);
