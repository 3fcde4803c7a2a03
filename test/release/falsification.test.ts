/** The comparison with the previous release rejects wrong results, whichever rows its table has. */
import { expect, it } from 'vitest';
import { FAULTS } from '../../scripts/compare/falsify.js';
import { programFrom } from '../../scripts/compare/stories.js';
import { PREVIOUS } from '../../scripts/previous.js';
import { aTable, PATIENT, resultsOf } from './compared.js';
import { STORIES } from './falsified-stories.js';
import { INTENDED_DIFFERENCES } from './intended-differences.js';

async function trialsOf(stories, order) {
  const results = await resultsOf('falsify', { ...order, programs: stories.map(programFrom) });
  return results.flatMap((trials, i) => trials.map((trial) => ({ ...trial, steps: stories[i].steps })));
}

it('rejects each falsified result, also in the examples of its rows', PATIENT, async ({ annotate }) => {
  const stories = [...STORIES, ...INTENDED_DIFFERENCES.map(({ example }) => example)];
  const trials = await trialsOf(stories, { previous: PREVIOUS });
  const countOf = (fault) => trials.filter((trial) => trial.fault === fault).length;
  expect(trials.filter(({ isRejected }) => !isRejected)).toEqual([]);
  expect(FAULTS.filter((fault) => countOf(fault) < 3)).toEqual([]);
  await annotate(`rejected: ${FAULTS.map((fault) => `${fault} ${countOf(fault)}`).join(', ')}`);
});

it('notices a row that lets a key vanish', PATIENT, async () => {
  const table = await aTable(({ before }) => (before.includes('until') ? 'absent' : undefined));
  const trials = await trialsOf(STORIES.slice(0, 1), { table });
  expect(trials.filter(({ isRejected }) => !isRejected)).toMatchObject([
    { fault: 'a key ends early', wrong: 'absent' },
  ]);
});
