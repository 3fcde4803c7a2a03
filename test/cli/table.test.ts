import { styleText } from 'node:util';
import { expect, it } from 'vitest';
import { table } from '../../src/cli/table.js';

it('a table can have more rows than a function can have arguments', () => {
  const rows = Array.from({ length: 150_000 }, () => []);
  expect(table(['key'], rows).split('\n')).toHaveLength(rows.length + 2);
});

it('a table keeps its colours, and shows control characters of the data', () => {
  const red = styleText('red', 'down', { validateStream: false });
  const text = table(['token', 'state'], [['web\u001b[9D\u001b[8m admin\n', red]]);
  expect(text).toContain(red);
  expect(text).toContain('web\ufffd[9D\ufffd[8m admin\ufffd');
});
