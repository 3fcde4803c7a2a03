/** An upgrade replaces the files of the package while the node runs. */
import { cp, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it } from 'vitest';
import { freePort } from '../../processes/free-port.js';
import { RegionProcess } from '../../processes/region-process.js';
import { run } from '../../cli/run.js';
import { atTheEnd } from '../nodes.js';

it('a node reports the release that it runs, also after another one was installed', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
  atTheEnd(() => rm(folder, { recursive: true }));
  await cp('dist', join(folder, 'dist'), { recursive: true });
  await symlink(resolve('node_modules'), join(folder, 'node_modules'));
  const manifest = await readFile('package.json', 'utf8');
  const install = (version: string): Promise<void> =>
    writeFile(join(folder, 'package.json'), JSON.stringify({ ...(JSON.parse(manifest) as object), version }));
  await install('7.1.0');
  const port = await freePort(new Set());
  const program = join(folder, 'dist/cli/merganser.js');
  let log = '';
  const options = { region: 'us', port, join: [], cluster: 'release', program };
  const node = new RegionProcess({ ...options, onOutput: (_, text) => (log += text) }, (reason) => {
    throw reason;
  });
  atTheEnd(() => node.kill());
  await node.start();
  await install('7.2.0');
  const url = `http://127.0.0.1:${port}`;
  const read = async (path: string): Promise<string> => (await fetch(`${url}${path}`)).text();
  expect(JSON.parse(await read('/openapi.json'))).toMatchObject({ info: { version: '7.1.0' } });
  expect(JSON.parse(await read('/status'))).toMatchObject({ release: '7.1.0' });
  expect(await read('/metrics')).toContain('merganser_build_info{version="7.1.0"} 1');
  expect((await run(['status', '--at', url])).out).toContain('release 7.1.0, incarnation');
  expect(log).toContain('7.1.0');
});
