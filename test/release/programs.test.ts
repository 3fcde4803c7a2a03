/** The examples and the manual of the previous release, against the present build. */
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { buildOf, PREVIOUS } from '../../scripts/previous.js';
import { root } from '../example-code.js';
import { INTENDED_EDITS } from './intended-differences.js';

const previous = buildOf(PREVIOUS);
const scratch = mkdtempSync(join(root, '.cache', 'programs-'));
afterAll(() => rmSync(scratch, { recursive: true }));

const GLOBALS = `declare const db: import('merganser/client').Database;
declare const node: import('merganser').MerganserNode;
declare const store: import('merganser').Store;`;

function filesIn(folder, ending) {
  const names = readdirSync(join(previous, folder), { recursive: true, encoding: 'utf8' });
  return names.filter((name) => name.endsWith(ending)).map((name) => `${folder}/${name}`);
}

/** The programs of the previous release around a build. Each block of code in its manual becomes a file. */
function aProject(name, build) {
  const project = join(scratch, name);
  mkdirSync(join(project, 'manual'), { recursive: true });
  const copy = (from, path) => cpSync(join(from, path), join(project, path), { recursive: true, force: false });
  for (const path of ['dist', 'package.json']) copy(build, path);
  // The harness of processes belongs to the tests.
  for (const path of [
    'test',
    'property-tests',
    'examples',
    'docs',
    'README.md',
    'vitest.config.ts',
    'scripts',
    'dist/testing/real',
  ])
    copy(previous, path);
  rmSync(join(project, 'examples/call-centre/tsconfig.json'));
  symlinkSync('dist', join(project, 'src'));
  for (const page of ['README.md', ...filesIn('docs', '.md')]) {
    const blocks = readFileSync(join(previous, page), 'utf8').matchAll(/^```([jt]sx?)\n([^]*?)^```$/gm);
    for (const [i, [, language, code]] of [...blocks].entries())
      writeFileSync(join(project, 'manual', `${page.replaceAll('/', '-')}-${i}.${language}`), code);
  }
  writeFileSync(join(project, 'manual/globals.d.ts'), GLOBALS);
  const compilerOptions = {
    strict: true,
    checkJs: true,
    noEmit: true,
    skipLibCheck: true,
    module: 'nodenext',
    target: 'es2023',
    jsx: 'react-jsx',
    types: ['node'],
  };
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['manual', 'examples'] }));
  return project;
}

function run(cwd, tool, ...words) {
  const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('VITEST')));
  return new Promise<{ hasFailed: boolean; output: string }>((resolve) => {
    execFile(
      process.execPath,
      [join(root, 'node_modules', tool), ...words],
      { cwd, env, maxBuffer: 1 << 26 },
      (error, out, err) => resolve({ hasFailed: error !== null, output: out + err }),
    );
  });
}

async function typeErrorsIn(project) {
  const { output } = await run(project, '@typescript/native/bin/tsc', '--pretty', 'false');
  const errors = output.split('\n').filter((line) => line.includes(' error TS'));
  // The compiler checks no types while a fragment of the manual has no valid syntax.
  const fragments = errors.filter((line) => /^manual.* TS(?:1\d{3}|17\d{3}|2657|2809):/.test(line));
  if (fragments.length === 0) return errors;
  for (const line of fragments) rmSync(join(project, line.split('(')[0]), { force: true });
  return typeErrorsIn(project);
}

const project = aProject('present', root);
for (const { file, from, to } of INTENDED_EDITS)
  writeFileSync(join(project, file), readFileSync(join(project, file), 'utf8').replace(from, to));

it('the examples and the manual compile as before', async () => {
  writeFileSync(join(project, 'manual/wrong.ts'), "await db.counter('calls').value(1);");
  const placeOf = (error) => error.split(': ')[0];
  const before = new Set((await typeErrorsIn(aProject('previous', previous))).map(placeOf));
  const added = (await typeErrorsIn(project)).filter((error) => !before.has(placeOf(error)));
  expect(added).toEqual([expect.stringContaining('manual/wrong.ts')]);
});

it('the call centre replays a day', async () => {
  expect(
    await run(project, 'tsx/dist/cli.mjs', 'examples/call-centre/replay.ts', '--synthetic', '--scale', '0.2'),
  ).toEqual({
    hasFailed: false,
    output: expect.stringContaining('the three regions agree'),
  });
});
