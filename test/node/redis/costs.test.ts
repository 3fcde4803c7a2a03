/** Commands that are fast in Redis for a key of any size must not read all of a large key. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { scoreOf } from '../../../src/node/redis/geography.js';
import { Cells } from '../../../src/store/cells.js';
import { aNode, urlOf } from '../nodes.js';
import { RawClient } from './raw-client.js';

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
  const names = vi.spyOn(Cells.prototype, 'name');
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
    ['XINFO GROUPS stream', [expect.arrayContaining(['pending', SIZE])]],
  ] as const) {
    names.mockClear();
    expect.soft(await call(command), command).toEqual(reply);
    expect.soft(names.mock.calls.length, command).toBeLessThan(SIZE / 10);
  }
});
