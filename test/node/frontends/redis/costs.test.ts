/** Commands that are fast in Redis for a key of any size must not read all of a large key. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { EncodedValue } from '../../../../src/base/encoded-value.js';
import { scoreOf } from '../../../../src/node/frontends/redis/containers/geography.js';
import { Cells } from '../../../../src/store/replica/cells/cells.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient } from './raw-client.js';
import { Elements } from '../../../../src/store/writes/elements/elements.js';

const SIZE = 2000;

it('short results cost few reads of a large key', async () => {
  const node = await aNode();
  const { store } = node;
  for (let i = 0; i < SIZE; i++) {
    store.set('set').add(`${i}`);
    store.sorted('sorted').set(`${i}`, i);
    store.sorted('places').set(`${i}`, scoreOf({ longitude: i % 50, latitude: Math.floor(i / 50) }));
    store.list('list').append(`${i}`);
    store.stream('stream').add({ i }, { id: `1-${i}` });
  }
  const client = await RawClient.open(urlOf(node));
  const call = (command: string) => client.call(...command.split(' '));
  await call('SADD few 7 x');
  await call('XGROUP CREATE stream g 0');
  await call('XREADGROUP GROUP g ann STREAMS stream >');
  const names = vi.spyOn(Cells.prototype, 'nameSpan');
  const visits = vi.spyOn(Elements.prototype, 'next');
  onTestFinished(() => visits.mockRestore());
  onTestFinished(() => names.mockRestore());
  for (const [command, reply] of [
    ['SINTER set few', ['7']],
    ['SINTER set none', []],
    ['SDIFF few set', ['x']],
    ['SINTERCARD 1 set LIMIT 3', 3],
    ['SINTERSTORE result set few', 1],
    ['ZINTER 2 sorted few WEIGHTS 2 3 WITHSCORES', ['7', '17']],
    ['ZDIFF 2 few sorted', ['x']],
    ['ZINTERCARD 2 sorted set LIMIT 2', 2],
    ['LPOS list 3', 3],
    ['LPOS list 1997 RANK -1', 1997],
    ['LINSERT list AFTER 3 x', SIZE + 1],
    ['SORT sorted BY nosort DESC LIMIT 1 2', ['1998', '1997']],
    ['GEOSEARCH places FROMLONLAT 10.4 20 BYRADIUS 80 km ASC', ['1010', '1011']],
    ['GEOSEARCH places FROMMEMBER 1010 BYBOX 10 250 km', ['960', '1010', '1060']],
    ['GEOSEARCH places FROMLONLAT 0 0 BYRADIUS 9000 km COUNT 1 ANY', [expect.any(String)]],
    ['XPENDING stream g', [SIZE, '1-0', `1-${SIZE - 1}`, [['ann', `${SIZE}`]]]],
    ['XINFO CONSUMERS stream g', [expect.arrayContaining(['pending', SIZE])]],
    ['XINFO GROUPS stream', [expect.arrayContaining(['pending', SIZE])]],
  ] as const) {
    names.mockClear();
    visits.mockClear();
    expect.soft(await call(command), command).toEqual(reply);
    expect.soft(names.mock.calls.length + visits.mock.calls.length, command).toBeLessThan(SIZE / 10);
  }
});

it('commands for a part of a long string do not decode it, and edits leave other strings alone', async () => {
  const node = await aNode();
  const client = await RawClient.open(urlOf(node));
  const decode = vi.spyOn(EncodedValue.prototype, 'decode');
  onTestFinished(() => decode.mockRestore());
  for (const [command, reply] of [
    ['SETBIT bytes 800000 1', 0],
    ['SETBIT bytes 9 1', 0],
    ['SETRANGE text 2000 a', 2001],
    ['APPEND text b', 2002],
    ['BITFIELD bytes INCRBY u8 8 1 GET u8 800000', [65, 128]],
    ['GETBIT bytes 800000', 1],
    ['BITCOUNT bytes', 3],
    ['STRLEN bytes', 100_001],
    ['GETRANGE text -2 -1', 'ab'],
  ] as const)
    expect.soft(await client.call(...command.split(' ')), command).toEqual(reply);
  expect(decode).not.toHaveBeenCalled();
  expect(node.store.register('text').get()).toBe(`${'\0'.repeat(2000)}ab`);
  expect(node.store.register('bytes').get()).toBeInstanceOf(Uint8Array);
});
