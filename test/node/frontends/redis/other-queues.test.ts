/** Queues of other languages, unchanged: the worker is in one region, and the other one adds jobs while it is cut off. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { expect, it } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { aClient, atTheEnd, urlOf } from '../../nodes.js';
import { twoRegions } from './regions.js';

function start(node: MerganserNode, program: string, ...parameters: readonly string[]): ChildProcess {
  const env = { ...process.env, PORT: new URL(urlOf(node)).port };
  const child = spawn(program, parameters, { cwd: import.meta.dirname, env, stdio: ['ignore', 'pipe', 'ignore'] });
  atTheEnd(async () => {
    if (child.exitCode !== null || !child.kill('SIGKILL')) return;
    await once(child, 'exit');
  });
  return child;
}

it("Celery's worker executes the tasks of the other region after a cut", async () => {
  const { us, eu, link } = await twoRegions();
  const python = '/usr/bin/python3';
  start(us, python, '-B', '-m', 'celery', '-A', 'celery_tasks', 'worker', '--pool', 'solo');
  const send = (a: string, b: string): AsyncIterator<string> => {
    const { stdout } = start(eu, python, '-B', 'celery_tasks.py', a, b);
    return createInterface(stdout as NodeJS.ReadableStream)[Symbol.asyncIterator]();
  };
  const first = send('2', '3');
  expect([(await first.next()).value, (await first.next()).value]).toEqual(['sent', '5']);
  link.cut();
  const second = send('4', '5');
  expect((await second.next()).value).toBe('sent');
  link.heal();
  expect((await second.next()).value).toBe('9');
});

it("Sidekiq's worker executes the jobs of the other region after a cut", async () => {
  const { us, eu, link } = await twoRegions();
  start(us, 'sidekiq', '-r', './sidekiq_jobs.rb', '-c', '1');
  const add = async (amount: string): Promise<void> => {
    expect(await once(start(eu, 'ruby', 'sidekiq_jobs.rb', amount), 'exit')).toEqual([0, null]);
  };
  const total = (await aClient(urlOf(eu))).counter('total');
  const becomes = (expected: number): Promise<void> =>
    new Promise((resolve) => {
      const stop = total.subscribe((value) => {
        if (value !== expected) return;
        queueMicrotask(() => stop());
        resolve();
      });
    });
  await add('2');
  await becomes(2);
  link.cut();
  await add('3');
  expect(us.store.counter('total').value()).toBe(2);
  link.heal();
  await becomes(5);
});
