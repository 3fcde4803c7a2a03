/** A board is green only while it knows that its figures are complete and within their thresholds. */
import { once } from 'node:events';
import { Redis } from 'ioredis';
import { expect, it, vi } from 'vitest';
import { run } from '../cli/run.js';
import { aClient, aFolder, atTheEnd, holdMessages } from '../node/nodes.js';
import { aHolder, PARTITIONS, partitionsOf } from '../node/partitions/region.js';
import { aBuiltNode, aProcess, sharedBrowser } from './console.js';

const open = sharedBrowser();
const WALL = '/#/board?key=boards/wall&wall=1';
const CALLS = { tiles: [{ label: 'Calls', total: { collection: 'calls' }, alert: { above: 1000 } }] };

async function aWall(tiles, prepare) {
  const node = await aBuiltNode();
  await prepare(node.store, node);
  node.store.register('boards/wall').set({ tiles });
  return { tab: await open(node.url + WALL), store: node.store };
}

/** Makes the page note whether anything was ever green from now on, also after a reload. */
async function watchForGreen({ page }) {
  const script = `new MutationObserver(() => {
    window.wasGreen ||= document.querySelector('.freshness.good, [data-verdict=good]') !== null;
  }).observe(document, { subtree: true, childList: true, attributes: true })`;
  await page.addInitScript(script);
  await page.evaluate(script);
  return () => page.evaluate('window.wasGreen');
}

it('a number that Redis has stored as a text gets its unit and its verdict', async () => {
  const alert = { above: 1 };
  const { tab } = await aWall(
    [
      { key: 'cost', unit: 'EUR', alert },
      { key: 'word', alert },
    ],
    async (_, { url }) => {
      const redis = new Redis(Number(new URL(url).port), '127.0.0.1');
      await redis.mset({ cost: '12.50', word: 'free' });
      redis.disconnect();
    },
  );
  await expect.poll(tab.tile('cost')).toMatch('€12.50✕ above €1.00');
  await expect.poll(tab.tile('word')).toMatch('free? no number to compare');
});

it('a threshold of a list or a sorted set is an error, and that of rows applies', async () => {
  const [alert, total] = [{ above: 1 }, { collection: 'calls', by: ['queue'] }];
  const { tab, store } = await aWall([], (data) => {
    data.list('list').append('a');
    data.sorted('sorted').set('a', 5);
    for (const id of 'ab') data.collection('calls').set(id, { queue: 'sales' });
  });
  const rows = [{ total: 'all' }, { label: 'Rows', total: 'all', show: 'rows', alert }];
  store
    .register('boards/wall')
    .set({ totals: { all: total }, tiles: [{ key: 'list', alert }, { key: 'sorted', alert }, ...rows] });
  for (const key of ['list', 'sorted']) await expect.poll(tab.tile(key)).toMatch('needs a single number');
  await expect.poll(tab.tile('Rows')).toMatch('sales✕ 2');
});

it('a misspelt collection, prefix or field gives no data, but an empty selection gives 0', async () => {
  const totals = {
    collection: { collection: 'cals' },
    prefix: { prefix: 'erors/' },
    where: { collection: 'calls', where: { stat: 'lost' } },
    sum: { collection: 'calls', sum: 'cots' },
    none: { collection: 'calls', where: { state: 'lost' } },
    declared: { collection: 'waiting' },
    emptied: { prefix: 'errors/' },
  };
  const tiles = Object.entries(totals).map(([label, total]) => ({ label, total, alert: { above: 0 } }));
  const { tab, store } = await aWall(
    [...tiles, { label: 'few', total: totals.prefix, alert: { below: 1 } }],
    (data) => {
      data.collection('calls').set('1', { state: 'answered', cost: 5 });
      data.collection('waiting', { indexes: ['at'] });
      data.increment('errors/a');
    },
  );
  await expect.poll(tab.tile('emptied')).toMatch('1✕');
  store.delete('errors/a');
  for (const label of ['none', 'declared', 'emptied']) await expect.poll(tab.tile(label)).toMatch('0✓ on target');
  for (const label of ['collection', 'prefix', 'where', 'sum'])
    await expect.poll(tab.tile(label)).toMatch(/^\w+ No data[^✓]*$/);
  await expect.poll(tab.tile('few')).toMatch('No data✕ below 1');
});

it('a gauge that the page has never found shows 0 without a tick, and one that has run empty is on target', async () => {
  const tiles = [
    { key: 'cals', type: 'gauge', alert: { above: 5 } },
    { key: 'agents', type: 'gauge', alert: { below: 1 } },
    { key: 'calls', type: 'gauge', alert: { above: 5 } },
  ];
  const { tab, store } = await aWall(tiles, (data) => data.gauge('calls').set(2));
  await expect.poll(tab.tile('calls')).toMatch('2✓ on target');
  store.gauge('calls').set(0);
  await expect.poll(tab.tile('calls')).toMatch('0✓ on target');
  await expect.poll(tab.tile('cals')).toMatch(/^cals 0[^✓]*no such key/);
  await expect.poll(tab.tile('agents')).toMatch('0✕ below 1');
});

it('a misspelt condition gives no data in a large collection, and a remark keeps the tick', async () => {
  const [alert, period] = [{ above: 5 }, { time: 'at', span: '1h' }];
  const tiles = [
    { label: 'where', total: { collection: 'calls', where: { stat: 'lost' }, ...period }, alert },
    { label: 'remark', total: { collection: 'local', time: 'at', span: '30d' }, alert },
  ];
  const { tab } = await aWall(tiles, (store) => {
    const calls = store.collection('calls', { indexes: ['at'] });
    for (let i = 0; i < 3000; i++) calls.set(`${i}`, { state: 'lost', at: Date.now() - 86_400_000 });
    store.collection('local').set('1', { at: new Date(Date.now() - 86_400_000).toISOString().slice(0, 19) });
  });
  await expect.poll(tab.tile('where')).toMatch(/No data[^✓]*$/);
  await expect.poll(tab.tile('remark')).toMatch(/1✓ on target.*without an offset/);
});

it('a wall takes no verdict from another node than that of its figures', async () => {
  const { tab } = await aWall(CALLS.tiles, (store) => store.collection('calls').set('1', { n: 1 }));
  await expect.poll(tab.tile('Calls')).toMatch('1✓ on target');
  const other = await aBuiltNode({ node: 'other' });
  await tab.page.route('**/console/cluster', async (route) =>
    route.fulfill({ json: await (await fetch(`${other.url}/console/cluster`)).json() }),
  );
  await expect.poll(tab.tile('Calls')).toMatch('1? may be incomplete');
});

it('a figure is not rounded to its threshold', async () => {
  const tiles = [
    { key: 'level', unit: 'percent', warn: { below: 80 } },
    { key: 'wait', unit: 'seconds', alert: { above: 20 } },
  ];
  const { tab } = await aWall(tiles, (store) => {
    store.register('level').set(0.7996);
    store.register('wait').set(20.4);
  });
  await expect.poll(tab.tile('level')).toMatch('79.96 %! below 80 %');
  await expect.poll(tab.tile('wait')).toMatch('20.4 s✕ above 20 s');
});

it('a wall is not on target while partitions are unserved', async () => {
  const flags = ['--region', 'us', '--partitions', '16', '--copies', '1'];
  const first = await aProcess(...flags);
  const second = await aProcess(...flags, '--join', first.url);
  const holders = async () => (await (await fetch(`${first.url}/status`)).json()).partitions;
  await expect.poll(holders).toMatchObject({ isBalanced: true, nodes: [{}, {}] });
  const db = await aClient(first.url);
  await Promise.all(Array.from({ length: 100 }, (_, n) => db.collection('calls').set(`${n}`, { n })));
  await db.register('boards/wall').set(CALLS);
  const tab = await open(first.url + WALL);
  await expect.poll(tab.tile('Calls')).toMatch('100✓ on target');
  second.child.kill('SIGKILL');
  await expect.poll(tab.tile('Calls')).toMatch('? may be incomplete');
  await tab.sees('without the keys of 8 partitions');
});

it('a wall is not on target while the partitions of another node lag', async () => {
  const us = await aBuiltNode({ node: 'us-1', partitions: PARTITIONS, copies: 1, weight: 1 });
  const [second, eu] = [await aHolder('us-2', us, { region: 'us' }), await aHolder('eu-1', us, { region: 'eu' })];
  for (const node of [us, eu])
    await expect.poll(() => node.status().partitions).toMatchObject({ isBalanced: true, nodes: [{}, {}, {}] });
  const db = await aClient(us.url);
  await db.collection('calls').set('1', { n: 1 });
  await db.register('boards/wall').set(CALLS);
  const tab = await open(us.url + WALL);
  await expect.poll(tab.tile('Calls')).toMatch('1✓ on target');
  const held = partitionsOf(second)
    .copies()
    .map(({ parts }) => holdMessages(parts.driver));
  const release = () => held.splice(0).forEach((one) => one());
  atTheEnd(release);
  await tab.sees('without the latest writes of eu');
  await expect.poll(tab.tile('Calls')).toMatch('1? may be incomplete');
  release();
  await expect.poll(tab.tile('Calls')).toMatch('1✓ on target');
});

it('a wall stays warned when its node restarts without the other regions', async () => {
  const options = { data: await aFolder(), node: 'us-1' };
  const us = await aBuiltNode(options);
  const others = [];
  for (const region of ['eu', 'ap'])
    others.push(await aProcess('--region', region, '--data', await aFolder(), '--join', us.url));
  us.store.collection('calls').set('1', { n: 1 });
  us.store.register('boards/wall').set(CALLS);
  await expect.poll(() => us.status().peers.map(({ state }) => state)).toEqual(['live', 'live']);
  const tab = await open(us.url + WALL);
  await expect.poll(tab.tile('Calls')).toMatch('1✓ on target');
  for (const { child } of others) child.kill('SIGKILL');
  await tab.sees('without the latest writes of ap and eu');
  const wasGreen = await watchForGreen(tab);
  await us.close();
  await tab.sees('Not connected');
  const restarted = await aBuiltNode({ ...options, listen: new URL(us.url).host });
  await expect.poll(() => restarted.status().peers.map(({ state }) => state)).toEqual(['down', 'down']);
  await tab.sees('without the latest writes of ap and eu');
  expect(await wasGreen()).toBe(false);
});

it('a wall that is loaded after an eviction misses the evicted region', async () => {
  const us = await aBuiltNode();
  const eu = await aProcess('--region', 'eu', '--node', 'eu-1', '--join', us.url);
  us.store.collection('calls').set('1', { n: 1 });
  us.store.register('boards/wall').set(CALLS);
  await expect.poll(() => us.status().peers[0]?.state).toBe('live');
  const tab = await open(us.url + WALL);
  await expect.poll(tab.tile('Calls')).toMatch('1✓ on target');
  eu.child.kill('SIGKILL');
  await expect.poll(() => us.status().peers[0].state).toBe('down');
  await tab.sees('without the latest writes of eu');
  const wasGreen = await watchForGreen(tab);
  expect((await run(['evict', 'eu-1', '--yes', '--at', us.url])).code).toBe(0);
  await tab.page.reload();
  await tab.sees('without the latest writes of eu');
  await expect.poll(tab.tile('Calls')).toMatch('1? may be incomplete');
  expect(await wasGreen()).toBe(false);
});

it('the notice of an eviction lasts an hour, also at a node that has restarted', async () => {
  const flags = ['--region', 'us', '--node', 'us-1', '--data', await aFolder()];
  let us = await aProcess(...flags);
  const restartAfter = async (minutes) => {
    // The journal has all earlier writes once this one is on the disk.
    await run(['incr', 'restarts', '--durable', 'disk', '--at', us.url]);
    us.child.kill('SIGKILL');
    await once(us.child, 'exit');
    vi.stubEnv('NODE_OPTIONS', `--import=data:text/javascript,{const{now}=Date;Date.now=()=>now()+${minutes}*6e4}`);
    us = await aProcess(...flags).finally(() => vi.unstubAllEnvs());
  };
  const eu = await aProcess('--region', 'eu', '--node', 'eu-1', '--join', us.url);
  for (const words of [
    ['calls:1', 'n', '1'],
    ['boards/wall', JSON.stringify(CALLS)],
  ])
    await run(['set', ...words, '--durable', '1', '--at', us.url]);
  eu.child.kill('SIGKILL');
  await restartAfter(120);
  expect((await run(['evict', 'eu-1', '--yes', '--force', '--at', us.url])).code).toBe(0);
  await restartAfter(170);
  await (await open(us.url + WALL)).sees('without the latest writes of eu');
  await restartAfter(185);
  await expect.poll((await open(us.url + WALL)).tile('Calls')).toMatch('1✓ on target');
});

it('a wall is not green while its node gives no verdict', async () => {
  const { tab } = await aWall(CALLS.tiles, (store) => store.collection('calls').set('1', { n: 1 }));
  await expect.poll(tab.tile('Calls')).toMatch('1✓ on target');
  await tab.page.route('**/console/cluster', () => undefined);
  await expect.poll(tab.tile('Calls')).toMatch('1? may be incomplete');
  await tab.sees('the node has not confirmed them');
});

it('a tile names yesterday, and the time that a window keeps', async () => {
  const tiles = [
    { label: 'Calls', total: { collection: 'calls', time: 'at', today: 'UTC', ago: '1d' } },
    { label: 'Long', total: { prefix: 'w/', span: '400d' } },
  ];
  const { tab } = await aWall(tiles, (store) => store.window('w/1').add(1));
  await expect.poll(tab.tile('Calls')).toMatch('Calls yesterday');
  await expect.poll(tab.tile('Long')).toMatch('keeps 25h, but this total needs 400d');
});

it('a phone shows the figures of rows beside long names', async () => {
  const tiles = [{ label: 'Rows', total: { collection: 'calls', by: ['queue'] }, show: 'rows' }];
  const { tab } = await aWall(tiles, (store) => store.collection('calls').set('1', { queue: 'queue-'.repeat(9) }));
  await tab.page.setViewportSize({ width: 390, height: 844 });
  await expect.poll(tab.tile('Rows')).toMatch('queue-1');
  await expect.poll(() => tab.page.locator('.grid').evaluate((box) => box.scrollWidth - box.clientWidth)).toBe(0);
});
