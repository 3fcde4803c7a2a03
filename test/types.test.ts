import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { TYPE_NAMES } from '../src/crdt/schema.js';
import { blocksOf, root, run, runInBackground } from './example-code.js';
import { aNode, urlOf } from './node/nodes.js';

const pages = readdirSync(join(root, 'docs', 'reference', 'types')).map((name) => `docs/reference/types/${name}`);

describe('the pages of the types, of transactions, snapshots, caches and collections', () => {
  it('exist for every type', () => {
    expect(TYPE_NAMES.filter((name) => !existsSync(join(root, 'docs', 'reference', 'types', `${name}.md`)))).toEqual(
      [],
    );
  });

  it.each(pages)('%s begins with a subscription of the SDK, and shows its output', async (page) => {
    const url = urlOf(await aNode());
    const [[code = '', ...others], [shown = '']] = [blocksOf(page, 'js'), blocksOf(page, 'text')];
    expect(code).toMatch(/merganser\/client.*\.subscribe/s);
    expect(others).toEqual([]);
    const lines = (await runInBackground(code.replace('ws://127.0.0.1:7400', url))).split('\n');
    // A busy node can send the empty value before it executes the first write.
    expect([lines.join('\n'), lines.slice(1).join('\n')]).toContain(shown);
  });

  it.each([
    'docs/build/transactions.md',
    'docs/build/once.md',
    'docs/build/snapshots.md',
    'docs/build/caches.md',
    'docs/build/collections.md',
  ])('%s shows the output of its examples', (page) => {
    const examples = blocksOf(page, 'js');
    expect(examples).not.toEqual([]);
    expect(examples.map((code) => run(code))).toEqual(blocksOf(page, 'text').slice(0, examples.length));
  });
});
