import { expect, it } from 'vitest';
import { run } from '../../example-code.js';

/** Two workers of a Node.js cluster, each with a node at a free port. Prints both URLs. */
const TWO_WORKERS = `
  import cluster from 'node:cluster';
  import { createNode } from 'merganser';

  if (cluster.isPrimary) {
    const urls = [];
    for (let i = 0; i < 2; i++) {
      cluster.fork().on('message', (url) => {
        if (urls.push(url) === 2) process.stdout.write(urls.join(), () => process.exit());
      });
    }
  } else process.send((await createNode({ listen: '127.0.0.1:0' })).url);
`;

// A free port is the same for all workers that share an address.
it('workers of a Node.js cluster never share an address, because each has a store of its own', () => {
  const [first, second] = run(TWO_WORKERS).split(',');
  expect(first).toMatch(/^http:/);
  expect(second).toMatch(/^http:/);
  expect(first).not.toBe(second);
});

/** Two workers open one data folder. Prints both results. */
const ONE_FOLDER = `
  import cluster from 'node:cluster';
  import { once } from 'node:events';
  import { mkdtempSync, rmSync } from 'node:fs';
  import { tmpdir } from 'node:os';
  import { createNode } from 'merganser';

  if (cluster.isPrimary) {
    const DATA = mkdtempSync(tmpdir() + '/merganser-');
    const results = [];
    for (let i = 0; i < 2; i++) results.push((await once(cluster.fork({ DATA }), 'message'))[0]);
    for (const worker of Object.values(cluster.workers)) {
      worker.process.kill('SIGKILL');
      await once(worker, 'exit');
    }
    rmSync(DATA, { recursive: true });
    process.stdout.write(results.join());
  } else process.send(await createNode({ data: process.env.DATA }).then(() => 'open', (error) => error.code));
`;

it('workers of a Node.js cluster never share a data folder', () => {
  expect(run(ONE_FOLDER)).toBe('open,BAD_DATA_FOLDER');
});
