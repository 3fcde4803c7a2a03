/** Follows docs/start/wallboard.md with its own files and settings, on other ports. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'vite';
import { expect, it } from 'vitest';
import { blocksOf, fileWith } from '../example-code.js';
import { atTheEnd } from '../node/nodes.js';
import { browser, COMMAND, running } from './running.js';
import { freePort } from '../processes/free-port.js';

const PAGE = 'docs/start/wallboard.md';

it('the wallboard of the guide, after a login, goes on in the other region and after a split', async () => {
  const { folder: cwd } = fileWith('');
  atTheEnd(() => rmSync(cwd, { recursive: true }));
  const urls: string[] = [];
  const commands = (text: string): string => blocksOf(PAGE, 'sh').find((code) => code.includes(text))!;
  const shell = async (code: string, flags = ''): Promise<string> => {
    const npx = `npx() { shift; "${process.execPath}" "${COMMAND}" "$@" ${flags}; }\n`;
    return (await promisify(execFile)('sh', ['-ec', npx + code], { cwd })).stdout;
  };
  const save = (code: string): void => {
    const here = code
      .replaceAll(/ws:\/\/127.0.0.1:740(\d)/g, (_, region: string) => urls[Number(region)]!)
      .replace("3000, '127.0.0.1'", "0, '127.0.0.1', function () { process.stdout.write(`${this.address().port}`); }");
    writeFileSync(join(cwd, code.split(/\s/)[1]!), here);
  };
  const start = (file: string, env = {}) => {
    const child = spawn(process.execPath, ['--import', 'tsx', file], {
      cwd,
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    atTheEnd(() => void child.kill());
    return child;
  };
  const startRegion = async (region: string, ...more: string[]) => {
    const at = region === 'us' ? 0 : 1;
    const url = (urls[at] ??= `http://127.0.0.1:${await freePort(new Set())}`);
    const flags = ['--config', join(cwd, 'merganser.toml'), '--data', join(cwd, region), '--listen', new URL(url).host];
    const seed = urls[1 - at]?.replace('http', 'ws') ?? 'none';
    const node = await running(['start', '--region', region, '--node', region, '--join', seed, ...flags, ...more], 1);
    atTheEnd(() => node.stop());
    await shell(`npx merganser ready --at ${url}`);
    return node;
  };

  await shell(commands('umask'));
  blocksOf(PAGE, 'toml').forEach(save);
  const [us, eu] = [await startRegion('us'), await startRegion('eu')];
  [...blocksOf(PAGE, 'ts'), ...blocksOf(PAGE, 'tsx')].forEach(save);
  const tokens = await shell(commands('token create').replace('npx tsx switch.ts', 'echo $TOKEN'), `--at ${urls[0]}`);
  const pbx = start('switch.ts', { TOKEN: tokens.trim().split('\n').at(-1) });
  const rolldownOptions = {
    input: join(cwd, 'page.tsx'),
    output: { entryFileNames: 'bundle.js', codeSplitting: false },
  };
  await build({
    root: cwd,
    configFile: false,
    logLevel: 'error',
    build: { outDir: cwd, emptyOutDir: false, rolldownOptions },
  });
  const url = `http://127.0.0.1:${String(await once(start('app.ts').stdout, 'data'))}/`;
  expect((await fetch(`${url}token`)).status).toBe(401);

  const chromium = await browser();
  atTheEnd(() => chromium.stop());
  await shell(commands('boards/service'), `--at ${urls[0]}`);
  const wall = await chromium.context.newPage();
  await wall.goto(`${urls[1]}/#/board?key=boards/service`);
  await wall.getByLabel('access token').fill(tokens.trim().split('\n')[0]!);
  await wall.keyboard.press('Enter');
  await expect.poll(() => wall.locator('[data-tile="Waiting now"]').textContent()).toMatch(/^Waiting now [1-9]/);
  await wall.close();
  const page = await chromium.context.newPage();
  await page.route(`${url}**`, (route) => route.continue({ headers: { authorization: `Basic ${btoa('ann:demo')}` } }));
  await page.goto(url);
  const calls = async (): Promise<number> => Number.parseInt(await page.innerText('h1'), 10);
  await expect.poll(calls).toBeGreaterThan(0);
  await expect.poll(() => page.innerText('footer')).toMatch(/^1 online; connected/);
  const [first, other] = (await page.innerText('footer')).endsWith('us') ? [us, 'eu'] : [eu, 'us'];
  await expect
    .poll(() => shell(`npx merganser upgrade-check --partitions 4 --at ${urls[1]} || true`))
    .toContain('can be restarted');
  await first.stop();
  await expect.poll(() => page.innerText('footer')).toBe(`1 online; connected ${other}`);
  await expect.poll(calls).toBeGreaterThan(await calls());

  const split = ['--partitions', '4', '--repartition'];
  await startRegion(first === us ? 'us' : 'eu', ...split);
  await (first === us ? eu : us).stop();
  await startRegion(other, ...split);
  const latest = () => shell(`npx merganser get 'stats/calls/{sales}' --at ${urls[0]}`).then(Number);
  await expect.poll(latest).toBeGreaterThan((await latest()) + 1);
  await expect.poll(calls).toBeGreaterThan(await calls());
  expect(pbx.exitCode).toBeNull();
});
