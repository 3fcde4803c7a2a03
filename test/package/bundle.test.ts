/** Tests the files that Node.js loads from the package (scripts/bundle.config.ts). */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { root } from '../example-code.js';

const BUNDLE = join(root, 'dist/bundle');

it('the CommonJS files run in strict mode, like the modules that they are made of', () => {
  const files = readdirSync(BUNDLE, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.cjs'));
  expect(files).toContain('index.cjs');
  expect(files.filter((file) => !readFileSync(join(BUNDLE, file), 'utf8').startsWith('"use strict";'))).toEqual([]);
});

it.each([
  ['index.cjs', true],
  ['client.cjs', false],
  ['cli.cjs', false],
  // The commands that read and write keys, such as `merganser get`.
  ['chunks/process-terminal.cjs', false],
])('only a node needs the engine: %s loads it: %s', async (file, loadsEngine) => {
  const program = `process.on('exit', () => console.log(Object.keys(require.cache).join()));
    require(${JSON.stringify(join(BUNDLE, file))});`;
  const { stdout } = await promisify(execFile)(process.execPath, ['-e', program, '--', '--version']);
  expect([stdout.includes('base.cjs'), stdout.includes('engine.cjs')]).toEqual([true, loadsEngine]);
});

it('the exports of the hot files are no dictionaries, so that V8 inlines calls between them', async () => {
  const files = ['base', 'engine', 'sync', 'session'].map((name) => join(BUNDLE, `chunks/${name}.cjs`));
  const program = `${JSON.stringify(files)}.filter((file) => !%HasFastProperties(require(file))).join()`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--allow-natives-syntax', '-p', program]);
  expect(stdout).toBe('\n');
});
