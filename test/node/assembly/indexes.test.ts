import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { aNode, atTheEnd } from '../nodes.js';

/** More than a query completes by itself. */
const DOCUMENTS = 20_000;

it('a node that starts again answers queries of large collections at once', async () => {
  const data = mkdtempSync(join(tmpdir(), 'merganser-indexes-'));
  atTheEnd(() => rmSync(data, { recursive: true }));
  const first = await aNode({ node: 'n', data });
  const numbers = first.store.collection<{ n: number }>('numbers', { indexes: ['n'] });
  for (let n = 0; n < DOCUMENTS; n++) numbers.set(`${n}`, { n });
  await first.close();
  const second = await aNode({ node: 'n', data });
  expect(second.store.collection('numbers').find({ n: 7 })).toEqual([{ id: '7', doc: { n: 7 } }]);
  expect(second.store.collection('numbers').count()).toBe(DOCUMENTS);
});
