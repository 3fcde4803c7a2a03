/** The present build with the files and the SDK of the previous release. */
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { PROGRAM } from '../../src/node/assembly/server-process.js';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';
import { run } from '../cli/run.js';
import { aClient, aFolder, atTheEnd } from '../node/nodes.js';
import { aPreviousClient, PREVIOUS_PROGRAM } from './previous-build.js';
import { expectSamples, writeSamples } from '../node/samples.js';

describe.each(['1', '4'])('with --partitions %s, a node', (partitions) => {
  async function aServer(program: string, ...more: readonly string[]): Promise<RegionProcess> {
    const flags = ['--partitions', partitions, ...more];
    const options = { region: 'us', cluster: 'release', join: [], port: await freePort(new Set()), flags, program };
    const node = new RegionProcess(options, (reason) => {
      throw reason;
    });
    atTheEnd(() => node.kill());
    await node.start();
    await node.bootstrap();
    return node;
  }

  it('opens the data folder of the previous release after a stop or a kill, and leaves it fit for a rollback', async () => {
    const [stopped, killed] = [await aFolder(), await aFolder()];
    const old = await aServer(PREVIOUS_PROGRAM, '--data', stopped);
    const writer = await aClient(old.url, { durable: 'disk' });
    await writeSamples(writer, old.url);
    await writer.window('hours', { bucket: '1h' }).add(1);
    await writer.close();
    await old.kill();
    await cp(stopped, killed, { recursive: true, filter: (file) => !file.endsWith('lock') });
    await old.start();
    await old.stop();
    const starts = [
      [PROGRAM, stopped, 99],
      [PROGRAM, killed, 99],
      [PREVIOUS_PROGRAM, killed, 98],
    ] as const;
    for (const [program, folder, balance] of starts) {
      const held = program === PROGRAM ? ['--compatible-with', '0.10'] : [];
      const node = await aServer(program, '--data', folder, ...held);
      const db = await aClient(node.url);
      await expectSamples(db, node.url);
      await db.bounded('account').decrement(1, { timeoutMs: 60_000 });
      expect(await db.bounded('account').value()).toBe(balance);
      await db.window('hours', { bucket: '1h' }).add(1);
      expect(await db.window('hours').sum(0, Number.MAX_SAFE_INTEGER)).toBe(101 - balance);
      expect(await db.settings('hours')).toMatchObject({ bucket: 3_600_000 });
      await db.close();
      await node.stop();
    }
  });

  it('reads the backups and exports of the previous release', async () => {
    const old = await aServer(PREVIOUS_PROGRAM);
    await writeSamples(await aPreviousClient(old.url), old.url);
    for (const [write, read] of [
      ['backup', 'restore'],
      ['export', 'import'],
    ] as const) {
      const file = join(await aFolder(), write);
      const { url } = await aServer(PROGRAM);
      expect(await run([write, file, '--at', old.url])).toMatchObject({ code: 0 });
      expect(await run([read, file, '--at', url])).toMatchObject({ code: 0 });
      const db = await aClient(url);
      await expectSamples(db, url);
      expect(await db.bounded('account').value()).toBe(read === 'restore' ? 100 : 0);
    }
  });

  it('gets a copy of the previous release, with its leased members', async () => {
    const [old, { url }] = [await aServer(PREVIOUS_PROGRAM), await aServer(PROGRAM)];
    const db = await aPreviousClient(old.url);
    const words = ['import', old.url, '--once', '--at', url];
    await db.presence('viewers').join('supervisor');
    expect(await run(words)).toMatchObject({ code: 0 });
    await db.lease('pbx', '1h');
    await db.presence('up').join('call', {}, { lease: 'pbx' });
    expect(await run(words)).toMatchObject({ code: 0 });
    expect(await (await aClient(url)).presence('up').count()).toBe(1);
  });

  it('serves the SDK of the previous release', async () => {
    const { url } = await aServer(PROGRAM, '--data', await aFolder());
    const db = await aPreviousClient(url);
    await writeSamples(db, url);
    await expectSamples(db, url);
    let calls = 0;
    db.counter('calls').subscribe((value) => (calls = value));
    await db.transaction((tx) => tx.counter('calls').increment(2), { durable: 'disk' });
    await expect.poll(() => calls).toBe(7);
    await Promise.all([db.gauge('lines').set(3), db.presence('desks').join('eve', {})]);
    expect([await db.gauge('lines').value(), await db.presence('desks').count()]).toEqual([3, 1]);
    await expect(db.set('calls').add('x')).rejects.toMatchObject({ code: 'TYPE_CONFLICT' });
  });

  it.each([
    ['node', () => PREVIOUS_PROGRAM, aClient],
    ['SDK', () => PROGRAM, aPreviousClient],
  ])('lets a long doc be followed with the %s of the previous release', async (_, program, connect) => {
    const db = await connect((await aServer(program())).url);
    const draft = new Y.Doc();
    let shown;
    db.doc('notes').subscribe((value) => (shown = value));
    for (const text of ['word '.repeat(2000), 'first ', 'second ']) {
      draft.getText('body').insert(0, text);
      await db.doc('notes').apply(Y.encodeStateAsUpdate(draft));
      await expect.poll(() => shown).toEqual(draft.toJSON());
    }
  });
});
