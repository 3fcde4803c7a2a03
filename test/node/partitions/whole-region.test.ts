/** Backups, exports, digests and comparisons cover all partitions, at any node. */
import { writeFile } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it, vi } from 'vitest';
import type { MerganserNode } from '../../../src/node/index.js';
import { readBackup } from '../../../src/node/storage/backup-reader.js';
import { engineOf } from '../../../src/store/engine.js';
import { run } from '../../cli/run.js';
import { Corruption } from '../../sync/corruption.js';
import { ask, aToken, SECRET } from '../access/credentials.js';
import { aFolder, aNode, urlOf } from '../nodes.js';
import { aHolder, aKeyAt, aRegion, PARTITIONS, partitionsOf, settled, storesOf } from './region.js';

const KEYS = Array.from({ length: 40 }, (_, i) => `key${i}`);
const ONCE = KEYS.map(() => 1);

function fill(nodes: readonly MerganserNode[]): void {
  for (const key of KEYS) storesOf(nodes, key)[0]!.counter(key).increment();
}

const valuesAt = (nodes: readonly MerganserNode[]): number[] =>
  KEYS.flatMap((key) => storesOf(nodes, key).map((store) => store.counter(key).value()));
const exportAt = async (node: MerganserNode): Promise<string> => (await fetch(`${node.url}/v1/export`)).text();
const importAt = (node: MerganserNode, body: string, query = '') =>
  ask(`${node.url}/v1/import${query}`, { method: 'POST', body });
const counterLine = (key: string, value: unknown = 1): string => JSON.stringify({ key, type: 'counter', value });

describe('a backup with partitions', () => {
  it('restores keys and tokens through the command line, but not the reports of namesakes', async () => {
    const target = await aRegion(['a', 'b'], { secret: SECRET });
    // These nodes start later, so their reports would win.
    const source = await aRegion(['a', 'b', 'c'], { secret: SECRET });
    fill(source);
    partitionsOf(source[1]).pause(true);
    const token = await aToken(source[1], 'app', ['monitor']);
    const folder = await aFolder();
    await writeFile(`${folder}/secret`, SECRET, { mode: 0o600 });
    const env = { MERGANSER_SECRET_FILE: `${folder}/secret` };
    expect(await run(['backup', `${folder}/file`, '--at', urlOf(source[1])], env)).toMatchObject({
      code: 0,
      out: expect.stringContaining('40 keys'),
    });
    const { reports } = partitionsOf(target[0]);
    const read = (): unknown => [reports.of('b'), reports.of('c'), reports.isOn('paused')];
    const before = read();
    expect(await run(['restore', `${folder}/file`, '--at', urlOf(target[0])], env)).toMatchObject({ code: 0, err: '' });
    expect([valuesAt(target), read()]).toEqual([ONCE, before]);
    const headers = { authorization: `Bearer ${token}` };
    expect((await ask(`${target[0].url}/status?digest`, { headers })).status).toBe(200);
    expect(
      (await ask(`${target[0].url}/v1/parts/backup?partition=0&task={}`, { method: 'POST', headers })).status,
    ).toBe(403);
  });

  it('fails while a partition is lost, and restores it after a reset', async () => {
    const a = await aHolder('a');
    const b = await aHolder('b', a, { data: await aFolder() });
    await settled([a, b]);
    fill([a, b]);
    const backup = await buffer(a.backup());
    await b.close();
    const nodes = [a, await aHolder('b', a)];
    await vi.waitFor(() => expect(partitionsOf(a).lost()).toHaveLength(PARTITIONS / 2));
    for (const path of ['/v1/backup', '/v1/export', '/status?digest'])
      expect(await ask(a.url + path)).toMatchObject({ status: 503, body: { code: 'PARTITION_UNAVAILABLE' } });
    await expect(a.restore(Readable.from(backup))).rejects.toThrow(/is lost/);
    partitionsOf(a).resetLost();
    await a.restore(Readable.from(backup));
    await settled(nodes);
    expect(valuesAt(nodes)).toEqual(ONCE);
  });

  it('and an export are complete although their partitions move', async () => {
    const a = await aHolder('a');
    fill([a]);
    const downloads = [a.backup(), partitionsOf(a).host.partitions!.wholeRegion.exportKeys('')];
    const starts = await Promise.all(downloads.map(async (one) => (await one.next()).value!));
    await aHolder('b', a, { weight: 1000 });
    await expect.poll(() => [...partitionsOf(a).held.keys()]).toEqual([0]);
    const [backup, lines] = await Promise.all(
      downloads.map(async (one, i) => Buffer.concat([starts[i]!, await buffer(one)])),
    );
    expect(await readBackup(Readable.from(backup!))).toMatchObject({ keys: 40, partitions: PARTITIONS });
    expect(String(lines).trim().split('\n').sort()).toEqual(KEYS.map((key) => counterLine(key)).sort());
    await expect.poll(() => partitionsOf(a).held.size).toBe(0);
  });

  it('is refused if it is cut, unsigned, or has another number of partitions', async () => {
    const [whole, open] = [await aNode(), await aHolder('x')];
    const nodes = await aRegion(['a', 'b'], { secret: SECRET, tls: true });
    fill([open]);
    const backup = await buffer(open.backup());
    await expect(whole.restore(Readable.from(backup))).rejects.toThrow(/--partitions 6.*merganser export/);
    await expect(open.restore(whole.backup())).rejects.toThrow(/--partitions 1.*--partitions 6 --repartition/);
    for (const node of nodes) {
      await expect(node.restore(Readable.from(backup))).rejects.toThrow(/not signed/);
      await expect(node.restore(Readable.from(backup.subarray(0, -100)), { unsigned: true })).rejects.toThrow(
        /damaged.*5 of 6 partitions/,
      );
    }
    await nodes[0].restore(Readable.from(backup), { unsigned: true });
    expect(valuesAt(nodes)).toEqual(ONCE);
  });
});

describe('an import with partitions', () => {
  it('takes the export of a cluster without partitions', async () => {
    const old = await aNode();
    const nodes = await aRegion(['a', 'b']);
    for (const key of KEYS) old.store.register(key).set(key.padEnd(60_000), { ttl: 3_600_000 });
    for (const key of nodes.map((node) => aKeyAt(node, 'long')))
      for (let i = 0; i < 600; i++) old.store.set(key).add(`${i}`.padEnd(2000));
    const lines = await exportAt(old);
    expect(lines.includes('"more":true')).toBe(true);
    expect((await importAt(nodes[0], lines, '?dry-run')).body).toMatchObject({ imported: 42 });
    expect((await importAt(nodes[0], lines)).body).toMatchObject({ imported: 42 });
    expect((await importAt(nodes[1], lines.split('\n', 6).join('\n'), '?replace')).body).toMatchObject({ imported: 6 });
    const sorted = (text: string): string => text.split('\n').sort().join();
    expect(sorted(await exportAt(nodes[1])) === sorted(lines)).toBe(true);
    expect(partitionsOf(nodes[0]).host.engine.keys()).toEqual([]);
  });

  it('names the wrong line, and imports the keys before it', async () => {
    const nodes = await aRegion(['a', 'b']);
    const key = aKeyAt(nodes[1], 'wrong');
    const begun = JSON.stringify({ key, type: 'set', value: ['x'], more: true });
    for (const wrong of [
      ['', '{'],
      ['', counterLine(key, 'text')],
      [begun, '{'],
      [begun, counterLine('other')],
    ]) {
      const { body } = await importAt(nodes[0], [...KEYS.map((one) => counterLine(one)), ...wrong].join('\n'));
      expect([body.detail, valuesAt(nodes), nodes[1].storeOf(key).type(key)]).toEqual([
        expect.stringMatching(/^line 42: /),
        ONCE,
        undefined,
      ]);
    }
  });
});

it('digests and comparisons find damage in a partition of other nodes', async () => {
  const [a, b] = await aRegion(['a', 'b']);
  fill([a, b]);
  const eu = await aHolder('c', a, { region: 'eu' });
  const awaitEqualDigests = () => vi.waitFor(async () => expect(await a.digest()).toEqual(await eu.digest()));
  await awaitEqualDigests();
  const key = aKeyAt(b);
  const bad = new Corruption(engineOf(eu.storeOf(key)));
  bad.dropState(bad.cell('counter', key));
  expect((await a.digest()).digest).not.toBe((await eu.digest()).digest);
  await expect
    .poll(async () => (await a.verify()).find(({ node }) => node === 'c'))
    .toMatchObject({ state: 'DIFFERENT', differing: [{ key }] });
  await vi.waitFor(async () => {
    await a.verify({ repair: true });
    expect(valuesAt([eu])).toEqual(ONCE);
  });
  await awaitEqualDigests();
});
