/** The manual's upgrade is undone with the real previous release, after the calls of the guide. */
import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { transformWithOxc } from 'vite';
import { expect, it } from 'vitest';
import { buildOf, PREVIOUS } from '../../scripts/previous.js';
import { readSettings } from '../../src/cli/settings/settings.js';
import { startForTest } from '../../src/node/create-node.js';
import { SYSTEM_CLOCK } from '../../src/node/runtime/wall-clock.js';
import { RESERVED } from '../../src/store/replica/reserved-names.js';
import { run } from '../cli/run.js';
import { blocksOf } from '../example-code.js';
import { aClient, aFolder, atTheEnd, urlOf } from '../node/nodes.js';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';
import { aPreviousClient, PREVIOUS_PROGRAM } from './previous-build.js';

const recipe = blocksOf(`${buildOf(PREVIOUS)}/docs/start/wallboard.md`, 'ts').findLast((block) =>
  block.includes('function record'),
);
const { code: source } = await transformWithOxc(recipe, 'calls.ts');
const { record } = await import(/* @vite-ignore */ `data:text/javascript,${encodeURIComponent(source)}`);
const call = (n) => ({ id: `c${n}`, at: Date.now(), queue: `q${n % 5}`, wait: 12, price: 0.25 });
const PATIENT = { timeoutMs: 60_000 };
/** The present nodes run in this process, because a server writes a checkpoint only after 64 MB. */
const TIMING = { clock: SYSTEM_CLOCK, downAfterMs: 8_000, storage: { checkpointBytes: 1 } };

async function settingOfManual() {
  const [line] = /^echo .*compatible-with.*/m.exec(blocksOf('docs/operate/operations.md', 'sh').join(''))!;
  const cwd = await aFolder();
  expect(await run(['init', '--region', 'us'], {}, cwd)).toMatchObject({ code: 0 });
  await promisify(execFile)('sh', ['-c', line], { cwd });
  return readSettings({ config: `${cwd}/merganser.toml` }, {}).node.compatibleWith;
}

async function aMachine(node, partitions, join) {
  const [port, data] = [await freePort(new Set()), await aFolder()];
  const [listen, same] = [`127.0.0.1:${port}`, { node, region: node, cluster: 'back', join }];
  const flags = ['--data', data, '--partitions', `${partitions}`, '--advertise', listen];
  const old = new RegionProcess({ ...same, port, flags, program: PREVIOUS_PROGRAM }, (reason) => {
    throw reason;
  });
  atTheEnd(() => old.kill());
  await old.start();
  const upgrade = async (compatibleWith) => {
    await old.stop();
    const next = await startForTest({ ...same, listen, data, partitions, compatibleWith, stopMs: 0 }, TIMING);
    atTheEnd(() => next.close());
    await next.ready();
    return next;
  };
  return { old, data, upgrade };
}

async function post(url, path, body) {
  const headers = { 'idempotency-key': path, 'content-type': 'application/json' };
  const response = await fetch(`${url}/v1/${path}`, { method: 'POST', headers, body: JSON.stringify(body) });
  expect([response.ok, await response.text()]).toEqual([true, expect.any(String)]);
}

/** Counts the stores with a checkpoint that the present release has written. */
async function countCheckpoints(data) {
  const folders = new Set();
  for (const name of await readdir(data, { recursive: true })) {
    const text = await readFile(`${data}/${name}`, 'latin1').catch(() => '');
    if (/"checkpoint":true.*"replacesFrom"|"replacesFrom".*"checkpoint":true/.test(text))
      folders.add(name.replace(/[^/]*$/, ''));
  }
  return folders.size;
}

function reservedValues({ parts }, { prefix }) {
  return (parts.partitions?.admin.stores() ?? [parts.engine]).flatMap((store) =>
    store.reservedNames(prefix).map((name) => store.reservedRegister(name).get()),
  );
}

it.each([1, 2])(
  'a cluster with %d partitions returns to the previous release',
  { timeout: 600_000 },
  async (partitions) => {
    const us = await aMachine('us', partitions, []);
    await us.old.bootstrap();
    const eu = await aMachine('eu', partitions, [us.old.url]);
    const ap = await aMachine('ap', partitions, [us.old.url]);
    const { url } = us.old;
    const db = await aPreviousClient(url);
    let calls = 0;
    const recordMore = () => Promise.all(Array.from({ length: 20 }, () => record(db, call(calls++))));
    await recordMore();
    await db.bounded('balance', { min: 0 }).increment(100);

    const release = await settingOfManual();
    const nodes = [await us.upgrade(release), await eu.upgrade(release)];
    await post(url, 'counters/posted', { increment: 1 });
    await post(url, 'collections/notes', { text: 'once' });
    await nodes[0].close();
    nodes[0] = await us.upgrade(release);
    // The ids of the earlier process get a record of the kind `clock`.
    await expect
      .poll(() => nodes.flatMap((node) => reservedValues(node, RESERVED.ids)).map(([kind]) => kind))
      .toContain(7);
    await ap.old.kill();
    nodes[0].evict('ap', { force: true });
    await db.bounded('seats', { max: 300 }).increment(250, PATIENT);
    await expect.poll(() => reservedValues(nodes[0], RESERVED.evictedReserves).length).toBeGreaterThan(0);
    for (const { data } of [us, eu])
      await expect.poll(() => recordMore().then(() => countCheckpoints(data))).toBeGreaterThanOrEqual(partitions);
    expect((await run(['status', '--at', url])).out).toContain('can return: 0.10; new features wait for eu, us');
    const isAllowed = async () => {
      for (const node of nodes) await run(['rights', '--recover', '--yes', '--at', urlOf(node)]);
      return (await run(['upgrade-check', '--to', '0.10', '--at', url])).out;
    };
    await expect.poll(isAllowed).toContain('can be restarted');

    // The first node returns beside a present one. Then both stop, so that no peer can hide a loss of the second.
    await nodes[1].close();
    await eu.old.start();
    await recordMore();
    await eu.old.stop();
    await nodes[0].close();
    for (const { old } of [us, eu]) {
      await old.start();
      const back = await aClient(old.url);
      const figures = () =>
        Promise.all(
          [
            back.totals('stats/calls/'),
            back.totals('stats/revenue/'),
            back.collection('calls').totals({}, { sum: 'price' }),
          ].map(async (one) => (await one.value()).sum),
        );
      await expect.poll(figures).toEqual([calls, calls / 4, calls / 4]);
      for (const n of [0, calls - 1]) expect(await record(back, call(n))).toMatchObject({ duplicate: true });
      await post(old.url, 'counters/posted', { increment: 1 });
      expect([await back.counter('posted').value(), await back.collection('notes').count()]).toEqual([1, 1]);
    }
    await db.bounded('balance', { min: 0 }).decrement(100, PATIENT);
    await db.bounded('seats', { max: 300 }).increment(50, PATIENT);
    await expect.poll(async () => (await run(['verify', '--at', url])).code).toBe(0);
  },
);
