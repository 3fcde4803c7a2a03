/**
 * Tests the packed package as applications use it: unpacked in a separate folder with its dependencies, and imported by projects of
 * each kind. Nothing is downloaded: the dependencies are copied from this project.
 */
import { execFile } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { TYPE_NAMES } from '../../src/crdt/schema.js';
import { root } from '../example-code.js';
import { aNode } from '../node/nodes.js';

const run = promisify(execFile);
const project = mkdtempSync(join(realpathSync(tmpdir()), 'merganser-project-'));

/** The environment without the variables of this test runner. */
const env = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/VITEST|NODE_ENV|NODE_OPTIONS|^TEST$/.test(name)),
);

/** Runs Node.js in the project. Returns its complete output. */
async function node(...args: readonly string[]): Promise<string> {
  try {
    const { stdout, stderr } = await run(process.execPath, args, { cwd: project, env: { ...env, NO_COLOR: '1' } });
    return stdout + stderr;
  } catch (error) {
    const { stdout, stderr } = error as { stdout?: string; stderr?: string };
    throw new Error(`node ${args.join(' ')}\n${stdout}${stderr}`, { cause: error });
  }
}

/** Runs a tool of this repository in the project. */
function tool(path: string, ...args: readonly string[]): Promise<string> {
  return node(join(root, 'node_modules', path), ...args);
}

beforeAll(async () => {
  const { stdout } = await run('npm', ['pack', '--ignore-scripts', '--json', '--pack-destination', project], {
    cwd: root,
  });
  const [{ filename }] = JSON.parse(stdout) as [{ filename: string }];
  mkdirSync(join(project, 'node_modules', 'merganser'), { recursive: true });
  await run('tar', ['-xzf', filename, '-C', 'node_modules/merganser', '--strip-components=1'], { cwd: project });
  const { packages } = JSON.parse(readFileSync(join(root, 'package-lock.json'), 'utf8')) as {
    packages: Record<string, { dev?: boolean }>;
  };
  const installed = Object.keys(packages).filter(
    (path) => path !== '' && packages[path]?.dev !== true && existsSync(join(root, path)),
  );
  // Every TypeScript project for Node.js also has these types.
  installed.push('node_modules/@types/node', 'node_modules/undici-types');
  for (const path of installed) cpSync(join(root, path), join(project, path), { recursive: true });
  writeFileSync(join(project, 'package.json'), '{ "private": true }\n');
});

afterAll(() => rmSync(project, { recursive: true }));

describe('the types of the package', () => {
  const TYPED = `
    import { createNode, MerganserError, type MerganserNode, type NodeOptions, Store } from 'merganser';
    import { connect, type Database } from 'merganser/client';
    import { checkLaws, type LawRun, type OnStore } from 'merganser/testing';
    import { type Crdt, Handle, NUMBERS, overwrite, registerType } from 'merganser/types';

    export class Own extends Handle {
      put(n: number): void {
        const { slots, self } = this.access.replica;
        this.access.mutate(this.writableCell(), (head, dot) => overwrite(slots, head, self, dot, n, NUMBERS));
        // @ts-expect-error: the rest of the store is hidden from a custom type
        this.access.guard;
      }
    }
    export const register = (crdt: Crdt) =>
      registerType({ crdt, open: (access, key) => new Own(access, key, crdt.tag), remove: (own: Own) => own.put(0) });
    // @ts-expect-error: and from its tests
    export const hidden: OnStore<number>['perform'] = (store) => store.replica;
    export const values: unknown[] = [checkLaws, registerType, Own];
    export type Types = [Crdt, LawRun, MerganserError];
    export const results = ({ store, objects }: MerganserNode) =>
      [objects, store.snapshot(), store.map('k').value(), store.top('k').largest(1), store.quantiles('k').summary()];

    export async function use(options: NodeOptions): Promise<number> {
      const node: MerganserNode = await createNode(options);
      const store: Store = node.store;
      store.doc('page').transact((doc) => doc.getText('body').insert(0, 'Hello'));
      const db: Database = await connect('ws://127.0.0.1:7400');
      await db.counter('calls').increment(1);
      const table = await db.collection('calls').totals({}, { by: ['queue'], values: { slow: { p90: 'wait' } } }).value();
      table.rows[0]?.values.slow?.toFixed();
      // @ts-expect-error: a table has only the values that it names
      table.values.fast?.toFixed();
      // @ts-expect-error: a value of the wrong type, which untyped imports would accept
      store.counter('calls').increment('1');
      return store.counter('calls').value();
    }`;
  const BROWSER = `
    import { connect } from 'merganser/client';
    export const calls: Promise<number> = connect('ws://127.0.0.1:7400').then((db) => db.counter('calls').value());
    const db = await connect('ws://127.0.0.1:7400');
    ${TYPE_NAMES.map((type) => `export const ${type} = db.${type}('k'${type === 'bounded' ? ', { min: 0 }' : ''});`).join('\n')}
    interface Agent { name: string; calls: number }
    export const [agent, online] = [db.map<Agent>('k'), db.presence<Agent>('k')];
    export const numbers: (number | undefined)[] = [await agent.get('calls'), (await online.members())[0]?.meta.calls];
    for await (const { changes } of db.changes<Agent>('k')) numbers.push(changes[0]?.value?.calls);
    // @ts-expect-error: a value of the wrong type
    await agent.set('calls', '1');
    await db.transaction((tx) => tx.map('k').set('any', 1));
    db.on('error', ({ code }) => code === 'NOT_ALLOWED' && db.window('k', { keep: '30d', bucket: '1h' }));
    export const results = [await map.value(), await top.largest(1), await quantiles.summary()] as const;`;
  const current = '@typescript/native/bin/tsc';
  const older = 'typescript/bin/tsc6';
  const SERVER = ['--lib', 'es2023', '--types', 'node'];

  it.each([
    ['an ES module, resolved as by Node.js', current, 'index.mts', ['--module', 'node16', ...SERVER], TYPED],
    ['a CommonJS module, resolved as by Node.js', current, 'index.cts', ['--module', 'node16', ...SERVER], TYPED],
    ['a CommonJS module of a current Node.js', current, 'index.cts', ['--module', 'nodenext', ...SERVER], TYPED],
    [
      'a project with a bundler',
      current,
      'index.ts',
      ['--module', 'esnext', '--moduleResolution', 'bundler', ...SERVER],
      TYPED,
    ],
    ['a page with a bundler', current, 'index.ts', ['--module', 'esnext', '--moduleResolution', 'bundler'], BROWSER],
    [
      'a CommonJS project of before package exports',
      older,
      'index.ts',
      ['--module', 'commonjs', '--moduleResolution', 'node10', '--ignoreDeprecations', '6.0', '--skipDefaultLibCheck'],
      TYPED,
    ],
  ])('compile strictly, declarations included, in %s', async (_kind, compiler, file, options, source) => {
    writeFileSync(join(project, file), source);
    const flags = ['--strict', '--declaration', '--noEmit', '--target', 'es2023'];
    expect(await tool(compiler, ...flags, ...options, file)).toBe('');
  });

  it('have no typed arrays with a type argument, which TypeScript before 5.7 refuses', () => {
    const folder = join(project, 'node_modules/merganser/dist');
    const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.d.ts'));
    const refused = files.filter((file) =>
      /(?:\dArray|Buffer|DataView)</.test(readFileSync(join(folder, file), 'utf8')),
    );
    expect([files.length > 0, refused]).toEqual([true, []]);
  });
});

describe('the documentation in the package', () => {
  it('has the examples that it links', () => {
    const docs = join(root, 'docs');
    const pages = readdirSync(docs, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.md'));
    const text = pages.map((page) => readFileSync(join(docs, page), 'utf8')).join('\n');
    const linked = text.match(/(?<=\]\((?:\.\.\/)+)\.\.\/examples\/[^)#]+/g) ?? [];
    expect(linked.length).toBeGreaterThan(0);
    expect(linked.filter((path) => !existsSync(join(project, 'node_modules/merganser/docs', path)))).toEqual([]);
  });
});

it('the package has its code only as bundles, and nothing of the chaos runs or mutants', () => {
  const files = readdirSync(join(project, 'node_modules/merganser/dist'), { recursive: true, encoding: 'utf8' });
  const separate = files.filter((file) => file.endsWith('.js') && !/^(?:bundle|browser|console)\b/.test(file));
  expect(separate.map((file) => basename(file)).toSorted()).toEqual(['merganser.js', 'rerouted-ports.js']);
  expect(files.filter((file) => /(?:chaos|mutants)\/|tsbuildinfo|^bundle\/cli\.js/.test(file))).toEqual([]);
});

describe('the package runs', () => {
  const BODY = `
    async function count() {
      const node = await createNode({ listen: '127.0.0.1:0' });
      const db = await connect(node.url);
      await db.counter('calls').increment(2);
      await db.register('last').set({ from: '+3612345678', legs: [{ seconds: 3 }] });
      node.store.doc('notes').transact((doc) => doc.getArray('pages').push([new Y.Text('Hello')]));
      const { status } = await fetch(node.url);
      const seen = [node.store.counter('calls').value(), await db.register('last').get(), await db.doc('notes').json(), status];
      seen.push((await fetch(new URL('/status', node.url))).status);
      await db.close();
      await node.close();
      return JSON.stringify(seen);
    }`;
  const IMPORTS = `import { createNode } from 'merganser'; import { connect } from 'merganser/client';
    import 'merganser/types'; import 'merganser/testing'; import * as Y from 'yjs';`;
  const REQUIRES = `const { createNode } = require('merganser'); const { connect } = require('merganser/client');
    require('merganser/types'); require('merganser/testing'); const Y = require('yjs');`;
  const PRINT = 'count().then(console.log);';
  const SEEN = '[2,{"from":"+3612345678","legs":[{"seconds":3}]},{"pages":["Hello"]},200,200]';
  const TEST = `test('counts', async () => expect(await count()).toBe(${JSON.stringify(SEEN)}));`;

  function write(file: string, ...parts: readonly string[]): string {
    mkdirSync(dirname(join(project, file)), { recursive: true });
    writeFileSync(join(project, file), parts.join('\n'));
    return file;
  }

  it('in bundles for a server, because no module refers to a folder by `new URL`', () => {
    // Next.js and webpack replace the URL by that of a file, and refuse a folder.
    const folder = join(project, 'node_modules/merganser/dist');
    const modules = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((file) => /\.c?js$/.test(file));
    const refused = modules.filter((file) =>
      /new URL\([^()]*\/['"`], import\.meta\.url\)/.test(readFileSync(join(folder, file), 'utf8')),
    );
    expect([modules.length > 0, refused]).toEqual([true, []]);
  });

  it('with all parts that it loads on demand, such as the demo', async () => {
    const folder = './node_modules/merganser/dist/bundle/chunks';
    const chunks = readdirSync(join(project, folder)).filter((file) => file.endsWith('.cjs'));
    const loads = chunks.map((file) => `require('${folder}/${file}');`);
    expect(await node(write('chunks.cjs', ...loads, "console.log('loaded');"))).toBe('loaded\n');
  });

  it('in an ES module', async () => {
    expect(await node(write('app.mjs', IMPORTS, BODY, PRINT))).toBe(`${SEEN}\n`);
  });

  it('in a CommonJS module', async () => {
    expect(await node(write('app.cjs', REQUIRES, BODY, PRINT))).toBe(`${SEEN}\n`);
  });

  it('with the same exports as either kind of module', async () => {
    const print = 'console.log(Object.keys(entry).sort());';
    const imported = await node(write('exports.mjs', "import * as entry from 'merganser';", print));
    expect(await node(write('exports.cjs', "const entry = require('merganser');", print))).toBe(imported);
  });

  it('in TypeScript that tsx runs, as either kind of module', async () => {
    for (const file of ['app.mts', 'app.cts'])
      expect(await tool('tsx/dist/cli.mjs', write(file, IMPORTS, BODY, PRINT))).toBe(`${SEEN}\n`);
  });

  it('in Jest', async () => {
    write('jest/count.test.js', REQUIRES, BODY, TEST);
    expect(await tool('jest/bin/jest.js', '--rootDir', 'jest', '--testTimeout', '600000')).toContain('1 passed');
  });

  it('as a client in Jest with jsdom', async () => {
    const { url } = await aNode();
    write(
      'jsdom/page.test.js',
      `const { connect } = require('merganser/client');
      test('writes', async () => {
        const db = await connect(${JSON.stringify(url)}, { token: () => undefined });
        const value = { name: 'Zoë 🦆 100 %'.repeat(50), bytes: Uint8Array.of(1, 2) };
        await db.register('é').set(value);
        expect(await db.register('é').get()).toEqual(value);
        await db.close();
      });`,
    );
    const flags = ['--env', join(root, 'node_modules/jest-environment-jsdom'), '--testTimeout', '100000'];
    expect(await tool('jest/bin/jest.js', '--rootDir', 'jsdom', ...flags)).toContain('1 passed');
  });

  it('with a client that is created where random numbers and timers are forbidden, as in workerd', async () => {
    const code = `crypto.getRandomValues = setTimeout = setInterval = () => { throw new Error('forbidden'); };
      console.log(require('merganser/client').createClient('ws://127.0.0.1:1').counter('calls').key);`;
    expect(await node(write('worker.cjs', code))).toBe('calls\n');
  });

  it('in Vitest', async () => {
    write('vitest/count.test.js', IMPORTS, BODY, TEST);
    expect(await tool('vitest/vitest.mjs', 'run', '--root', 'vitest', '--globals', '--testTimeout', '0')).toContain(
      '1 passed',
    );
  });

  it.each([
    ['Jest', '', 'jest.useFakeTimers()', 'jest.advanceTimersByTime'],
    [
      'node:test',
      "const { mock, test } = require('node:test');",
      'mock.timers.enable({ now: Date.now() })',
      'mock.timers.tick',
    ],
  ])('as a test cluster under the fake timers of %s', async (runner, imports, fake, advance) => {
    const file = write(
      'cluster/cut.test.js',
      `${imports}
       const assert = require('node:assert');
       const { createTestCluster } = require('merganser/testing');
       test('a cut', async () => {
         ${fake};
         const cluster = await createTestCluster({ regions: ['us', 'eu'] });
         const [us, eu] = cluster.regions.map((region) => cluster.client(region).register('offer'));
         cluster.cut('eu');
         await us.set(1, { ttl: 3_600_000 });
         cluster.heal();
         await cluster.converged();
         assert.equal(await eu.get(), 1);
         ${advance}(3_600_001);
         assert.equal(await eu.get(), undefined);
         await cluster.close();
       });`,
    );
    const output =
      runner === 'Jest' ? tool('jest/bin/jest.js', '--rootDir', 'cluster', '--testTimeout', '100000') : node(file);
    expect(await output).toMatch(/1 passed|pass 1/);
  });

  it('without fast-check, which only the property runner asks for', async () => {
    const code = "require('merganser/testing').checkProperty({}).catch(({ message }) => console.log(message))";
    expect(await node('-e', code)).toContain('npm install --save-dev fast-check');
  });

  it('in a server bundle in which missing optional packages are empty, as in Next.js', async () => {
    const { url } = await aNode();
    write('bundle/empty.js', 'export default {};');
    const config = {
      build: { ssr: 'main.js', emptyOutDir: true },
      ssr: { noExternal: true },
      resolve: { alias: { bufferutil: '/empty.js', 'utf-8-validate': '/empty.js' } },
    };
    write('bundle/vite.config.mjs', `export default ${JSON.stringify(config)};`);
    write(
      'bundle/main.js',
      `import { connect } from 'merganser/client';
       const db = await connect(${JSON.stringify(url)});
       await db.register('text').set('x'.repeat(500));
       console.log((await db.register('text').get()).length);
       await db.close();`,
    );
    expect(await tool('vite/bin/vite.js', 'build', 'bundle', '--logLevel', 'warn')).toBe('');
    const [file = ''] = readdirSync(join(project, 'bundle/dist')).filter((name) => /^main\.m?js$/.test(name));
    expect(await node(join('bundle/dist', file))).toBe('500\n');
  });

  it('on a page that Vite bundles, with less than 40 kB of compressed code', async () => {
    write('page/index.html', '<script type="module" src="main.js"></script>');
    write(
      'page/main.js',
      `import { connect } from 'merganser/client';
       const db = await connect('ws://127.0.0.1:7400');
       const calls = db.collection('calls', { indexes: ['state'] });
       await calls.set('c1', { state: 'queued' });
       console.log(await calls.get('c1'), await calls.find({ state: 'queued' }));
       calls.watch({ state: 'queued' }, console.log);
       await db.counter('calls').increment();`,
    );
    expect(await tool('vite/bin/vite.js', 'build', 'page', '--logLevel', 'warn')).toBe('');
    const folder = join(project, 'page/dist/assets');
    const html = readFileSync(join(folder, '../index.html'), 'utf8');
    const loadedAtOnce = readdirSync(folder).filter((file) => html.includes(file));
    const sizes = loadedAtOnce.map((file) => gzipSync(readFileSync(join(folder, file))).length);
    // An alarm for an import by accident, not a budget. docs/reference/sdk.md has the measured size.
    expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(40_000);
  });
});
