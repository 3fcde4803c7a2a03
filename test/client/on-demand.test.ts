import { afterAll, expect, it, vi } from 'vitest';
import { WebSocket } from 'ws';
import { cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type * as client from '../../src/client/index.js';
import { root } from '../example-code.js';
import { aFolder, aNode, atTheEnd, urlOf } from '../node/nodes.js';

afterAll(() => void vi.unstubAllGlobals());

it('a page with one URL preloads its retries, and keeps its time limits if that stalls', async () => {
  const [folder, stall] = [await aFolder(), vi.fn(() => new Promise(() => undefined))];
  vi.stubGlobal('WebSocket', WebSocket).stubGlobal('stall', stall);
  await cp(join(root, 'dist/browser'), folder, { recursive: true });
  await writeFile(join(folder, 'package.json'), '{"type":"module"}');
  await writeFile(join(folder, 'chunks/on-demand.js'), 'await stall();');
  const { connect } = (await import(join(folder, 'client.js'))) as typeof client;
  const db = await connect(urlOf(await aNode()), { timeout: Infinity, connectTimeout: Infinity });
  atTheEnd(() => db.close());
  await vi.waitFor(() => expect(stall).toHaveBeenCalled());
  const debit = db.bounded('a', { min: 0 }).decrement(1, { timeoutMs: 20 });
  await expect(debit).rejects.toMatchObject({ code: 'INSUFFICIENT_RIGHTS' });
});
