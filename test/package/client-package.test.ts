/** Tests the packed `merganser-client` in a project that has nothing else, apart from `ws` and React. */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { root } from '../example-code.js';
import { aNode } from '../node/nodes.js';

const project = mkdtempSync(join(realpathSync(tmpdir()), 'merganser-client-project-'));
const installed = join(project, 'node_modules/merganser-client');

async function run(program: string, args: string[], cwd = project): Promise<string> {
  return (await promisify(execFile)(program, args, { cwd })).stdout;
}

function write(file: string, code: string): string {
  writeFileSync(join(project, file), code);
  return file;
}

beforeAll(async () => {
  const args = ['--import', 'tsx', 'scripts/pack-client.ts', '--pack-destination', project];
  const file = (await run(process.execPath, args, root)).trim();
  mkdirSync(installed, { recursive: true });
  await run('tar', ['-xzf', file, '-C', installed, '--strip-components=1']);
  for (const name of ['ws', 'react'])
    cpSync(join(root, 'node_modules', name), join(project, 'node_modules', name), { recursive: true });
});

afterAll(() => rmSync(project, { recursive: true }));

it('depends only on ws, and takes less than 3 MiB with it', async () => {
  const { dependencies } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8'));
  expect(Object.keys(dependencies)).toEqual(['ws']);
  const total = (await run('du', ['-skc', installed, 'node_modules/ws'])).trim().split('\n').at(-1);
  expect(Number.parseInt(total, 10)).toBeLessThan(3 * 1024);
});

it.each([
  ['an ES module', 'app.mjs', 'await import'],
  ['a CommonJS module', 'app.cjs', 'require'],
])('runs in %s, also with partitions', async (_, file, load) => {
  const { url } = await aNode({ partitions: 4 });
  const code = `(async () => {
    const { connect } = ${load}('merganser-client');
    const { useValue } = ${load}('merganser-client/react');
    const db = await connect(${JSON.stringify(url)});
    await Promise.all(['a', 'b', 'c'].map((name) => db.counter('n/' + name).increment(2)));
    console.log((await db.totals('n/').value()).sum, typeof useValue);
    await db.close();
  })();`;
  expect(await run(process.execPath, [write(file, code)])).toBe('6 function\n');
});

it.each(['typed.mts', 'typed.cts'])('has types that compile strictly in %s', async (file) => {
  const code = `
    import { connect } from 'merganser-client';
    import { useValue } from 'merganser-client/react';
    export async function use(): Promise<number | null | undefined> {
      const calls = (await connect('ws://127.0.0.1:7400')).counter('calls');
      // @ts-expect-error: a value of the wrong type, which untyped imports would accept
      await calls.increment('1');
      return useValue(calls);
    }`;
  const compiler = join(root, 'node_modules/@typescript/native/bin/tsc');
  const flags = ['--strict', '--noEmit', '--module', 'nodenext'];
  expect(await run(process.execPath, [compiler, ...flags, write(file, code)]).catch(({ stdout }) => stdout)).toBe('');
});

it('can be bundled for a web page', async () => {
  write('index.html', '<script type="module" src="main.js"></script>');
  write('main.js', "export * from 'merganser-client'; export * from 'merganser-client/react';");
  const vite = join(root, 'node_modules/vite/bin/vite.js');
  const output = await promisify(execFile)(process.execPath, [vite, 'build', '--logLevel', 'warn'], { cwd: project });
  expect(output).toEqual({ stdout: '', stderr: '' });
});
