/** `merganser watch PREFIX`. */
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { expect, it } from 'vitest';
import { aClient, aNode, atTheEnd, urlOf } from '../../node/nodes.js';
import { COMMAND } from '../run.js';

it.each([1, 4])('lists a prefix, and continues at a cursor, with %i partitions', async (partitions) => {
  const url = urlOf(await aNode({ partitions }));
  const db = await aClient(url);
  const watch = (...flags: string[]) => {
    const child = spawn(process.execPath, [COMMAND, 'watch', 'invoices:', '--json', '--at', url, ...flags]);
    atTheEnd(() => void child.kill());
    const pages: { changes: unknown[]; cursor: string; more: boolean }[] = [];
    createInterface(child.stdout).on('line', (line) => pages.push(JSON.parse(line)));
    return { child, pages, changes: () => pages.flatMap(({ changes }) => changes) };
  };
  await Promise.all(['invoices:1', 'invoices:2', 'other'].map((key) => db.register(key).set(7)));
  const first = watch();
  await expect.poll(() => first.pages.at(-1)?.more).toBe(false);
  expect(new Set(first.changes())).toEqual(
    new Set([1, 2].map((n) => ({ key: `invoices:${n}`, type: 'register', value: 7 }))),
  );
  const { cursor } = first.pages.at(-1)!;
  first.child.kill();
  await db.delete('invoices:1');
  await expect.poll(watch(`--cursor=${cursor}`).changes).toEqual([{ key: 'invoices:1', deleted: true }]);
});
