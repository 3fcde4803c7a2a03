/** The packed package works with the versions of its peer dependencies that a new project gets from the registry. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, it } from 'vitest';
import manifest from '../../package.json' with { type: 'json' };
import { root } from '../example-code.js';

const peers = mkdtempSync(join(realpathSync(tmpdir()), 'merganser-peers-'));
/** Lies below the peers, because npm would remove a package that it has not installed. */
const project = join(peers, 'project');

async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  const env = {
    ...process.env,
    NO_COLOR: '1',
    NODE_EXTRA_CA_CERTS: process.env['REGISTRY_CA_CERTS'] ?? process.env['NODE_EXTRA_CA_CERTS'],
  };
  const { stdout } = await promisify(execFile)(program, args, { cwd, env }).catch((error: { stdout: string }) => {
    throw new Error(`${program} failed: ${error.stdout}`, { cause: error });
  });
  return stdout;
}

function install(...names: string[]): Promise<string> {
  return run(peers, 'npm', 'install', '--no-audit', '--no-fund', '--ignore-scripts', ...names);
}

function runModule(source: string): Promise<string> {
  writeFileSync(join(project, 'main.mts'), source);
  return run(project, process.execPath, 'main.mts');
}

beforeAll(async () => {
  const home = join(project, 'node_modules/merganser');
  mkdirSync(home, { recursive: true });
  writeFileSync(join(peers, 'package.json'), '{}');
  const [{ filename }] = JSON.parse(
    await run(root, 'npm', 'pack', '--ignore-scripts', '--json', '--pack-destination', peers),
  ) as [{ filename: string }];
  await run(peers, 'tar', '-xzf', filename, '-C', home, '--strip-components=1');
  for (const name of [...Object.keys(manifest.dependencies), '@types/node']) {
    mkdirSync(dirname(join(project, 'node_modules', name)), { recursive: true });
    symlinkSync(join(root, 'node_modules', name), join(project, 'node_modules', name));
  }
  await install('react@latest', 'react-dom@latest', 'lmdb@latest');
});

afterAll(() => rmSync(peers, { recursive: true }));

it('each peer dependency has a test here', () => {
  expect(Object.keys(manifest.peerDependencies)).toEqual(['fast-check', 'lmdb', 'react']);
});

it.each(['3', '4', 'latest'])(
  'checkProperty shrinks an input of fast-check@%s, and knows its type',
  async (version) => {
    await install(`fast-check@${version}`);
    const output = await runModule(`
    import * as fc from 'fast-check';
    import { checkProperty } from 'merganser/testing';
    await checkProperty({
      regions: ['us'], faults: [], steps: 1, seed: 1,
      setup: () => ({ calls: 0 }),
      operations: {
        idle: ({ state }) => state.calls++,
        // @ts-expect-error: the input is a text
        name: { input: fc.string(), run: (_, text) => text.toFixed },
        bill: { input: fc.nat(20), run: ({ db, state }, n) => db.counter('billed').increment(n + state.calls) },
      },
      invariant: async ({ db }) => (await db.counter('billed').value()) < 3,
    }).catch(({ message }) => console.log(message));`);
    expect(output).toContain('1. us: bill(3)\nrepeat it with { seed: 1 }');
    const flags = ['--strict', '--noEmit', '--skipLibCheck', '--module', 'nodenext', '--types', 'node'];
    expect(
      await run(project, process.execPath, join(root, 'node_modules/@typescript/native/bin/tsc'), ...flags, 'main.mts'),
    ).toBe('');
  },
);

it('the hooks render with the newest React', async () => {
  const output = await runModule(`
    import { createClient } from 'merganser/client';
    import { useValue } from 'merganser/react';
    import { createTestCluster } from 'merganser/testing';
    import { createElement } from 'react';
    import { renderToString } from 'react-dom/server';
    const cluster = await createTestCluster({ regions: ['us'] });
    const db = createClient(cluster.url('us'));
    console.log(renderToString(createElement(() => useValue(db.counter('calls')) ?? 'loading')));
    await db.close();
    await cluster.close();`);
  expect(output).toBe('loading\n');
});

it('values move to the newest LMDB, and back', async () => {
  const output = await runModule(`
    import { createNode } from 'merganser';
    const node = await createNode({ data: 'data', maxMemory: 256e6, spill: 'lmdb' });
    const registers = Array.from({ length: 2000 }, (_, i) => node.store.register('k' + i));
    registers.forEach((register, i) => register.set(new Uint8Array(100_000).fill(i)));
    console.log(node.status().memory.diskBytes > 0, registers.every((register, i) => register.get()[9] === i % 256));
    process.exit();`);
  expect(output).toBe('true true\n');
});
