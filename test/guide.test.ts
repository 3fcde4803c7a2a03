/** Runs the TypeScript programs of the README and the guide, and compares their output with the pages. */
import { execFile, spawn } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { describe, expect, it } from 'vitest';
import { createTestCluster, type TestCluster } from '../src/testing/index.js';
import { blocksOf, fileWith, root } from './example-code.js';
import { aNode, atTheEnd, urlOf } from './node/nodes.js';

const FIRST_STEPS = 'docs/start/first-steps.md';
const WALLBOARD = 'docs/start/wallboard.md';
const RATE_LIMITS = 'docs/build/rate-limits.md';

/** Saves each program under the name in its first line, or else as main.ts. A later version replaces an earlier one. */
function projectWith(programs: readonly string[]): string {
  const { folder } = fileWith('');
  atTheEnd(() => rmSync(folder, { recursive: true }));
  for (const code of programs) writeFileSync(join(folder, /^\/\/ (\S+)\n/.exec(code)?.[1] ?? 'main.ts'), code);
  return folder;
}

async function tsx(cwd: string, ...args: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, ['--import', 'tsx', ...args], { cwd })).stdout;
}

async function aCluster(node = {}): Promise<TestCluster> {
  const cluster = await createTestCluster({ regions: ['us', 'eu'], node });
  atTheEnd(() => cluster.close());
  return cluster;
}

it('all programs compile strictly', async () => {
  const pages = ['README.md', FIRST_STEPS, WALLBOARD, RATE_LIMITS, 'docs/build/transactions.md'];
  const include = pages.map((page) => projectWith([...blocksOf(page, 'ts'), ...blocksOf(page, 'tsx')]));
  const compilerOptions = { strict: true, noEmit: true, module: 'nodenext', jsx: 'react-jsx', types: ['node'] };
  const cwd = projectWith([`// tsconfig.json\n${JSON.stringify({ compilerOptions, include })}`]);
  const compiler = join(root, 'node_modules/@typescript/native/bin/tsc');
  const { stdout } = await promisify(execFile)(process.execPath, [compiler], { cwd }).catch((error) => error);
  expect(stdout).toBe('');
});

it('the two regions of the README diverge and merge', async () => {
  expect(await tsx(projectWith(blocksOf('README.md', 'ts')), 'main.ts')).toBe(blocksOf('README.md', 'text')[0]);
});

it('each of the first steps prints what the page shows', async () => {
  const us = await aNode({ region: 'us' });
  const urls = [urlOf(us), urlOf(await aNode({ region: 'eu', join: [urlOf(us)] }))];
  const cwd = projectWith(
    blocksOf(FIRST_STEPS, 'ts').map((code) => code.replace(/ws:\/\/127.0.0.1:740(\d)/, (_, i) => urls[i])),
  );
  const [counter, register, log, watched, watchedLater, partition] = blocksOf(FIRST_STEPS, 'text');
  expect(await tsx(cwd, 'counter.ts')).toBe(counter);
  expect(await tsx(cwd, 'register.ts')).toBe(register);
  expect(await tsx(cwd, 'log.ts')).toBe(log);

  const watch = spawn(process.execPath, ['--import', 'tsx', 'watch.ts'], { cwd });
  atTheEnd(() => void watch.kill());
  let printed = '';
  watch.stdout.on('data', (text) => (printed += text));
  await expect.poll(() => printed).toBe(watched);
  expect(await tsx(cwd, 'europe.ts')).toBe('');
  await expect.poll(() => printed).toBe(`${watched}${watchedLater}`);

  expect(await tsx(cwd, 'partition.ts')).toBe(partition);
});

it('the test of the wallboard passes with both ids, and fails without either', async () => {
  const programs = blocksOf(WALLBOARD, 'ts');
  const [withoutId, withId, withHashTag] = programs.filter((code) => code.startsWith('// calls.ts'));
  const trackWithoutId = programs.find((code) => code.startsWith('// active.ts')).replace(/, \{ id: .* \}\)/, ')');
  const outcomeWith = (version) =>
    tsx(projectWith([...programs, version]), 'calls.test.ts').catch(({ stdout }) => stdout);
  for (const version of [withId, withHashTag]) expect(await outcomeWith(version)).toContain('pass 1');
  for (const version of [withoutId, trackWithoutId]) expect(await outcomeWith(version)).toContain('ERR_ASSERTION');
});

it('a function that takes a Writer writes through a client and through a transaction', async () => {
  const { example } = await import(join(projectWith(blocksOf('docs/build/transactions.md', 'ts')), 'main.ts'));
  const db = (await aCluster()).client('us');
  await example(db);
  expect([await db.counter('cases/ann').value(), await db.counter('cases/bob').value()]).toEqual([2, 1]);
});

describe('the page on rate limits, in two regions', () => {
  const project = (): string => projectWith(blocksOf(RATE_LIMITS, 'ts'));

  it('shows how far its limiter overshoots', async () => {
    expect(await tsx(project(), 'overshoot.ts')).toBe(blocksOf(RATE_LIMITS, 'text')[0]);
  });

  it('has a limiter whose keys expire in both regions', async () => {
    const { allow } = await import(join(project(), 'limiter.ts'));
    const cluster = await aCluster();
    await allow(cluster.client('us'), 'ann');
    await cluster.converged();
    const keys = () => Promise.all(['us', 'eu'].map((region) => cluster.client(region).keys('rate/')));
    expect(await keys()).toEqual([['rate/ann'], ['rate/ann']]);
    cluster.clock.advance(121_000);
    await expect.poll(keys).toEqual([[], []]);
  });

  it('has a quota that a network partition does not overdraw, and that tells its refusals apart', async () => {
    // In a process of its own, because `instanceof` needs the client and the cluster from the same build.
    const main = `
      import { createTestCluster } from 'merganser/testing';
      import { grant, spend } from './quota.js';
      const cluster = await createTestCluster({ regions: ['us', 'eu'] });
      const [us, eu] = [cluster.client('us'), cluster.client('eu')];
      let spent = 0;
      async function spendAll(db) {
        let answer;
        while ((answer = await spend(db, 'ann')) === 'ok') spent++;
        return answer;
      }
      await grant(us, 'ann', 20);
      await cluster.converged();
      cluster.cut('eu');
      console.log(await spendAll(eu));
      await spendAll(us);
      console.log(spent <= 20);
      cluster.heal();
      await cluster.converged();
      while ((await spendAll(eu)) !== 'used up');
      console.log(spent);
      await cluster.close();`;
    expect(await tsx(projectWith([...blocksOf(RATE_LIMITS, 'ts'), main]), 'main.ts')).toBe('try later\ntrue\n20\n');
  });

  const FIXED_WINDOW = `return redis.call('INCR', KEYS[1]) <= 10 and 1 or 0`;
  /** Without a refill, so that the result does not depend on time. */
  const TOKEN_BUCKET = `
    local tokens = tonumber(redis.call('GET', KEYS[1]) or 10)
    if tokens < 1 then return 0 end
    redis.call('SET', KEYS[1], tokens - 1)
    return 1`;

  function limiterAt(url: string, script: string): (requests: number) => Promise<number> {
    const redis = new Redis(url);
    atTheEnd(() => redis.disconnect());
    return async (requests) => {
      const answers = await Promise.all(Array.from({ length: requests }, () => redis.eval(script, 1, 'limit')));
      return answers.filter(Boolean).length;
    };
  }

  it.each([
    ['that increments adds up', FIXED_WINDOW, 10],
    ['that overwrites forgets the requests of one region', TOKEN_BUCKET, 14],
  ])('a Redis limiter %s', async (_, script, admitted) => {
    const cluster = await aCluster();
    const [us, eu] = ['us', 'eu'].map((region) => limiterAt(cluster.redisUrl(region), script));
    cluster.cut('eu');
    const concurrent = (await us(4)) + (await eu(4));
    cluster.heal();
    await cluster.converged();
    expect(concurrent + (await us(20))).toBe(admitted);
  });

  it('a Redis limiter that overwrites is exact on the global port', async () => {
    const cluster = await aCluster({ primaryRegion: 'us' });
    const [us, eu] = ['us', 'eu'].map((region) => limiterAt(cluster.globalRedisUrl(region), TOKEN_BUCKET));
    const [inUs, inEu] = await Promise.all([us(8), eu(8)]);
    expect(inUs + inEu).toBe(10);
  });
});
