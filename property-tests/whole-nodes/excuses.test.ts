/** The simulator tolerates exactly what the manual tells users. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { EXCUSES } from './excuses.js';

function sectionOf(page: string, heading: string): string {
  const sections = readFileSync(join(import.meta.dirname, '../../docs', page), 'utf8').split(/^## /m);
  return sections.find((section) => section.startsWith(heading)) ?? '';
}

const exceptions = [
  sectionOf('start/guarantees.md', 'Exceptions'),
  sectionOf('reference/corner-cases.md', 'Known gaps in the guarantees'),
]
  .join('')
  .replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1')
  .replaceAll('`', '');
const checks = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts'))
  .map((name) => readFileSync(join(import.meta.dirname, name), 'utf8'))
  .join('');

it.each(Object.entries(EXCUSES))('the manual has the exception "%s", and a check needs it', (name, sentence) => {
  expect(exceptions).toContain(sentence);
  expect(checks).toMatch(new RegExp(`excuse\\(\\s*[\\w.#]+,\\s+'${name}'`));
});

it('each exception of the manual is an excuse of the simulator', () => {
  const rows = exceptions.split('\n').filter((line) => line.startsWith('| ') && !line.startsWith('| subject |'));
  expect(rows.filter((row) => !Object.values(EXCUSES).some((sentence) => row.includes(sentence)))).toEqual([]);
});
