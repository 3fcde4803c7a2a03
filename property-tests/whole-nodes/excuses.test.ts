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
/** These are true, but no world needs an excuse for them. */
const UNNEEDED = [
  'A key that only an isolated node renews can expire, if the only node that had reached it crashes.',
  'A duplicate can replace a later value of its key, at a node that lacks the first execution.',
  'After an eviction, a duplicate can briefly be undone twice.',
  'So can a stop of all nodes, if the others serve again before the one that has stopped last.',
  'Adding or removing a node before a split is complete can freeze rights.',
  // The simulator's operator never does that.
  'Nodes that evict each other stay apart.',
];
const checks = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.ts') && !name.endsWith('.test.ts') && name !== 'excuses.ts')
  .map((name) => readFileSync(join(import.meta.dirname, name), 'utf8'))
  .join('');

it.each(Object.entries(EXCUSES))('the manual has the exception "%s", and a check needs it', (name, sentence) => {
  expect(exceptions).toContain(sentence);
  expect(checks).toContain(`'${name}'`);
});

it.each(UNNEEDED)('the manual has an exception that no check needs: %s', (sentence) => {
  expect(exceptions).toContain(sentence);
});

it('the simulator knows each exception of the manual', () => {
  const rows = exceptions.split('\n').filter((line) => line.startsWith('| ') && !line.startsWith('| subject |'));
  const sentences = [...Object.values(EXCUSES), ...UNNEEDED];
  expect(rows.filter((row) => !sentences.some((sentence) => row.includes(sentence)))).toEqual([]);
});
