import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdir, readdir, realpath, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { refuseOthersFolder, withDefaultFolder } from '../../src/cli/settings/default-folder.js';
import { collectSettings } from '../../src/cli/settings/settings.js';
import { atTheEnd } from '../node/nodes.js';
import { testFolder } from '../objects/an-object-store.js';
import { freePort } from '../processes/free-port.js';
import { COMMAND, run } from './run.js';

async function start(cwd: string, ...flags: string[]) {
  const child = spawn(process.execPath, [COMMAND, 'start', '--join', 'none', ...flags], { cwd });
  atTheEnd(() => void child.kill('SIGKILL'));
  let out = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
  await vi.waitFor(() => expect(out).toContain('one more'));
  const url = /--at (\S+)/.exec(out)?.[1] as string;
  await vi.waitFor(async () => expect((await fetch(`${url}/readyz`)).ok).toBe(true));
  return {
    data: /^ {2}data +(.*)$/m.exec(out)?.[1],
    counter: `${url}/v1/counters/balance`,
    stop: () => (child.kill('SIGINT'), once(child, 'exit')),
  };
}

async function shownFolder(cwd: string, ...flags: string[]): Promise<string> {
  return JSON.parse((await run(['config', '--json', ...flags], {}, cwd)).out).data.value;
}

it('keeps the data of a server in a folder that it prints', async () => {
  const [cwd, port] = [await realpath(await testFolder()), await freePort(new Set())];
  const flags = ['--region', 'us', '--listen', `127.0.0.1:${port}`];
  const first = await start(cwd, ...flags);
  expect(first.data).toBe(join(cwd, 'merganser-data', `us-${port}`));
  const headers = { 'content-type': 'application/json' };
  await fetch(first.counter, { method: 'POST', headers, body: '{"increment":500}' });
  await first.stop();

  const other = await run(['start', ...flags, '--cluster', 'other'], {}, cwd);
  expect(other.err).toMatch(/BAD_DATA_FOLDER .*belongs to cluster merganser, not other.*\n.*default data folder/);
  expect(await (await fetch((await start(cwd, ...flags)).counter)).json()).toBe(500);
});

it.each([
  ['with --data none', ['--node', 'us-1', '--data', 'none']],
  ['for a node without a lasting name', []],
])('writes no folder %s', async (_, flags) => {
  const cwd = await testFolder();
  expect((await start(cwd, '--listen', '127.0.0.1:0', ...flags)).data).toContain('in memory only');
  expect(await readdir(cwd)).toEqual([]);
});

it('refuses a default folder that is in use or cannot be created, with the remedies', async () => {
  const [used, blocked] = [await testFolder(), await testFolder()];
  const flags = ['--node', 'us-1', '--listen', '127.0.0.1:0'];
  await start(used, ...flags);
  await writeFile(join(blocked, 'merganser-data'), '');
  expect((await run(['start', ...flags], {}, used)).err).toMatch(/another process uses.*--data none/s);
  expect((await run(['start', ...flags], {}, blocked)).err).toMatch(/cannot write to.*--data DIR.*--data none/s);
});

it('gives each node name a folder of its own, beside the settings file', async () => {
  const [cwd, home] = [await realpath(await testFolder()), await testFolder()];
  const config = join(home, 'merganser.toml');
  await writeFile(config, 'node = "eu-1"\n');
  expect(await shownFolder(cwd, '--config', config)).toBe(join(home, 'merganser-data', 'eu-1'));
  expect(await shownFolder(cwd, '--listen', '0.0.0.0:7401')).toBe(join(cwd, 'merganser-data', 'local-7401'));
  expect(await shownFolder(cwd, '--node', '..')).toBe(join(cwd, 'merganser-data', '%2E.'));
  expect((await run(['service', 'install', '--print', '--config', config])).out).toContain(
    `ReadWritePaths="${join(home, 'merganser-data', 'eu-1')}"`,
  );
});

it('records in the settings file that a node has no folder', async () => {
  const cwd = await testFolder();
  await run(['init', '--data', 'none'], {}, cwd);
  expect(await shownFolder(cwd)).toBe('none');
});

it('refuses a default folder that another user may have planted', async () => {
  const cwd = await testFolder();
  await mkdir(join(cwd, 'merganser-data'));
  const settings = withDefaultFolder(collectSettings({}, {}), join(cwd, 'merganser.toml'));
  await refuseOthersFolder(settings, () => false);
  await expect(refuseOthersFolder(settings, () => true)).rejects.toThrow(/belongs to another user.*--data/);
});
