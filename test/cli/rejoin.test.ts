import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { ServerNode } from '../../src/cli/server-node.js';
import { readSettings } from '../../src/cli/settings/settings.js';
import { silentLog } from '../../src/node/runtime/log.js';
import { Folder } from '../../src/node/storage/disk.js';
import { MemberFile } from '../../src/node/storage/member-file.js';
import { RecordEncoder } from '../../src/node/storage/records.js';
import { aFolder, aNode, atTheEnd, urlOf } from '../node/nodes.js';

it.each([
  [true, 1],
  [false, 1],
  [true, 4],
  [false, 4],
])('an evicted server rejoins with its writes (folder: %s, partitions: %i)', async (hasFolder, partitions) => {
  const us = await aNode({ region: 'us', node: 'us', partitions });
  us.bootstrap();
  const { node: defaults, ...settings } = readSettings({ node: 'eu', listen: '127.0.0.1:0', stopTimeout: '1ms' }, {});
  const options = { region: 'eu', join: [urlOf(us)], partitions, ...(hasFolder && { data: await aFolder() }) };
  const server = new ServerNode({ ...settings, node: { ...defaults, ...options } }, silentLog);
  atTheEnd(() => server.stop());
  const eu = await server.start();
  await eu.ready();
  const keys = ['a', 'b', 'c', 'd'];
  const stores = await vi.waitFor(() => keys.map((key) => eu.storeOf(key)));
  us.evict('eu', { force: true });
  keys.forEach((key, i) => stores[i]!.increment(key));
  await vi.waitFor(() => expect(keys.map((key) => us.storeOf(key).counter(key).value())).toEqual([1, 1, 1, 1]));
  await server.node?.ready();
  expect(server.node?.parts.objectStorage.slices === eu.parts.objectStorage.slices).toBe(!hasFolder);
});

it.each([
  ['hands its writes over', true],
  ['reports their loss if no member is left', false],
])('a server without a folder that is stopped while it rejoins %s', async (_, hasMember) => {
  const us = await aNode({ node: 'us' });
  const settings = readSettings({ node: 'eu', listen: '127.0.0.1:0', stopTimeout: hasMember ? '30s' : '1ms' }, {});
  let stopped: Promise<unknown> | undefined;
  const warn = (_fields: object, message: string): void => {
    if (!message.startsWith('rejoining')) return;
    if (!hasMember) void us.close();
    queueMicrotask(() => void (stopped = server.stop().catch(({ code }: { code: string }) => code)));
  };
  const server = new ServerNode({ ...settings, node: { ...settings.node, join: [urlOf(us)] } }, { ...silentLog, warn });
  const eu = await server.start();
  await eu.ready();
  us.evict('eu', { force: true });
  eu.store.increment('calls');
  await vi.waitFor(() => expect(stopped).toBeDefined());
  expect((await stopped) ?? us.store.keys()).toEqual(hasMember ? ['calls'] : 'LOST_WRITES');
});

it('a server without a folder that learns of its eviction while it stops reports the loss of its writes', async () => {
  const us = await aNode({ node: 'us' });
  const { node, ...settings } = readSettings({ node: 'eu', listen: '127.0.0.1:0' }, {});
  const server = new ServerNode({ ...settings, node: { ...node, join: [urlOf(us)] } }, silentLog);
  const eu = await server.start();
  await eu.ready();
  us.evict('eu', { force: true });
  eu.store.increment('calls');
  await expect(server.stop()).rejects.toMatchObject({ code: 'LOST_WRITES' });
});

it('a start completes an interrupted reset', async () => {
  const data = await aFolder();
  const node = await aNode({ data });
  node.store.increment('calls');
  await node.close();
  await writeFile(join(data, 'evicting'), '');
  expect((await aNode({ data })).store.keys()).toEqual([]);
});

it.each(['returns', 'is evicted'])('a folder in which 0.5 has freed values serves once the sender %s', async (end) => {
  const [ofUs, ofEu] = [
    { node: 'us', data: await aFolder() },
    { node: 'eu', data: await aFolder() },
  ];
  const us = await aNode(ofUs);
  const seeds = [urlOf(us)];
  const before = await aNode({ ...ofEu, join: seeds });
  before.store.increment('own');
  await before.close();
  us.store.increment('new');
  const { dot, incarnation } = us.status();
  await us.close();
  const folder = await Folder.open(ofEu.data);
  const saved = { ...(await MemberFile.read(folder)), gaps: [{ node: 'us', top: [['us', incarnation, dot]] }] };
  await folder.close();
  await writeFile(join(ofEu.data, 'members'), new RecordEncoder().encode(Buffer.from(JSON.stringify(saved))));
  const eu = await aNode({ ...ofEu, join: seeds, eager: true });
  await vi.waitFor(() => expect(eu.joiningReason).toContain('catching up with us'));
  if (end === 'returns') await aNode({ ...ofUs, join: [urlOf(eu)] });
  else eu.evict('us', { force: true });
  await eu.ready();
  expect(eu.store.keys()).toEqual(end === 'returns' ? ['new', 'own'] : ['own']);
});
