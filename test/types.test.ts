import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { TYPE_NAMES } from '../src/crdt/schema.js';
import { blocksOf, root, run } from './example-code.js';

const pages = readdirSync(join(root, 'docs', 'reference', 'types')).map((name) => `docs/reference/types/${name}`);

describe('the pages of the types, of transactions, snapshots, caches and collections', () => {
  it('exist for every type', () => {
    expect(TYPE_NAMES.filter((name) => !existsSync(join(root, 'docs', 'reference', 'types', `${name}.md`)))).toEqual(
      [],
    );
  });

  it.each([
    ...pages,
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
