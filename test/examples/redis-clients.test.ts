/** The examples for Redis clients in several languages, in two regions whose link is cut while they write. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import type { MerganserNode } from '../../src/node/index.js';
import { twoRegions } from '../node/frontends/redis/regions.js';
import { root } from '../example-code.js';
import { atTheEnd, urlOf } from '../node/nodes.js';

const execute = promisify(execFile);
const FOLDER = join(root, 'examples', 'redis-clients');

it('clients in all languages count calls in two regions', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'redis-clients-'));
  atTheEnd(() => rm(folder, { recursive: true }));
  const hiredis = join(folder, 'hiredis');
  await execute('cc', [join(FOLDER, 'hiredis.c'), '-lhiredis', '-o', hiredis]);
  const programs: readonly (readonly [program: string, file?: string])[] = [
    [process.execPath, 'ioredis.mjs'],
    [process.execPath, 'node-redis.mjs'],
    ['/usr/bin/python3', 'redis-py.py'],
    [hiredis],
    ['php', 'predis.php'],
    ['php', 'phpredis.php'],
    ['ruby', 'redis-rb.rb'],
    ['perl', 'redis-perl.pl'],
  ];
  const { us, eu, link, synchronised } = await twoRegions();
  const callIn = async (node: MerganserNode, program: string, file?: string): Promise<number> => {
    const parameters = file === undefined ? [] : [join(FOLDER, file)];
    const { stdout } = await execute(program, [...parameters, new URL(urlOf(node)).port]);
    return Number(stdout);
  };
  for (const [i, [program, file]] of programs.entries()) {
    expect([file, await callIn(us, program, file)]).toEqual([file, i + 1]);
    if (i === 0) {
      await synchronised();
      link.cut();
    }
    expect([file, await callIn(eu, program, file)]).toEqual([file, i + 2]);
  }
  link.heal();
  await synchronised();
  for (const { store } of [us, eu]) {
    expect(store.counter('calls').value()).toBe(2 * programs.length);
    expect(store.list('recent').values()).toEqual(us.store.list('recent').values());
    expect(store.list('recent').size()).toBe(2 * programs.length);
    expect(store.map('clients').fields()).toHaveLength(programs.length);
  }
});
