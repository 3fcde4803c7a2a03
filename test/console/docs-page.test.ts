import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { pageOf, servedPath } from '../../scripts/docs-page.js';

it('links the pages that a node serves, and drops links to other files of the repository', () => {
  const types = pageOf(
    'docs/reference/types/set.md',
    '[memory](../../operate/runbook.md#memory) [start](../../../README.md#first-steps)',
  );
  expect(types).toContain(
    '<a href="../../operate/runbook.html#memory">memory</a> <a href="../../index.html#first-steps">start</a>',
  );
  expect(types).toContain('<a href="../../../">Console</a>');
  const start = pageOf(
    'README.md',
    '# Merganser\n\n[errors](docs/reference/errors.md) [design](ARCHITECTURE.md) [web](https://a.b/c.md)',
  );
  expect(start).toContain('<a href="reference/errors.html">errors</a> design <a href="https://a.b/c.md">web</a>');
  expect(start).toContain('<title>Merganser · Merganser</title>');
  expect(servedPath('README.md')).toBe('docs/index.html');
});

it('has a sidebar with the parts of the manual, which marks the page and opens its part', () => {
  const page = pageOf('docs/reference/types/set.md', '');
  expect(page.match(/(?<=<summary>)\w+/g)?.join(' ')).toBe(
    'Guide Data Types Tools Operate Optional Reference Generated Internals',
  );
  expect(page.match(/(?<= open><summary>)\w+/g)).toEqual(['Types']);
  expect(page).toContain('<a href="set.html" aria-current="page">');
  expect(page).toContain('<a href="../limits.html">Limits</a>');
});

it('lists the pages in the order of the index', () => {
  const pages = pageOf('README.md', '').match(/(?<=href=")(start|build)\/[\w-]+(?=\.html)/g);
  const [, manual = ''] = readFileSync('docs/README.md', 'utf8').split('## Guide');
  expect(pages).toEqual(manual.match(/(?<=\()(start|build)\/[\w-]+(?=\.md\))/g));
});
