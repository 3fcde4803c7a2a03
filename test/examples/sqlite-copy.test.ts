import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';
import { root } from '../example-code.js';
import { aClient, aFolder, atTheEnd } from '../node/nodes.js';

const READ = `
  const sql = new (require('node:sqlite').DatabaseSync)(process.argv[1]);
  console.log(JSON.stringify(sql.prepare('SELECT key, value FROM keys').all().map(({ key, value }) => [key, JSON.parse(value)])));`;

it('the SQLite example stays equal to the store through kills of the consumer and of the node', async () => {
  const folder = await aFolder();
  const file = join(folder, 'copy.sqlite');
  const options = {
    region: 'us',
    cluster: 'copy',
    join: [],
    port: await freePort(new Set()),
    flags: ['--data', join(folder, 'data')],
  };
  const node = new RegionProcess(options, (reason) => {
    throw reason;
  });
  atTheEnd(() => node.kill());
  await node.start();
  const db = await aClient(node.url, { durable: 'disk' });
  const start = () =>
    spawn(
      process.execPath,
      ['--no-warnings', join(root, 'examples/changes/sqlite-copy.mjs'), node.url, 'invoices:', file],
      {
        stdio: 'inherit',
      },
    );
  let consumer = start();
  atTheEnd(() => void consumer.kill('SIGKILL'));
  const truth = new Map();
  const write = (round) =>
    Promise.all(
      Array.from({ length: 900 }, async (_, i) => {
        if ((i + round) % 3 === 0) return truth.delete(`invoices:${i}`) && db.collection('invoices').delete(`${i}`);
        truth.set(`invoices:${i}`, { total: i * round });
        return db.collection('invoices').set(`${i}`, { total: i * round });
      }),
    );
  const expectEqual = () =>
    vi.waitFor(() =>
      expect(
        new Map(
          JSON.parse(execFileSync(process.execPath, ['--no-warnings', '-e', READ, file], { stdio: 'pipe' }).toString()),
        ),
      ).toEqual(truth),
    );
  await write(1);
  await expectEqual();
  for (const [round, killsNode] of [
    [2, false],
    [4, true],
  ]) {
    await write(round);
    consumer.kill('SIGKILL');
    await once(consumer, 'exit');
    await write(round + 1);
    if (killsNode) await node.kill().then(() => node.start());
    consumer = start();
    await expectEqual();
  }
  await node.kill().then(() => node.start());
  await write(6);
  await expectEqual();
});
