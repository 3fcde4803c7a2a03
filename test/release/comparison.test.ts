/** The same seeded programs have the same results on the previous release and on this build (scripts/compare.ts). */
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { expect, it } from 'vitest';
import { COMPARISON_FAILURES } from '../../property-tests/expected-failures.js';
import { extent, seeds } from '../../property-tests/runs.js';
import { reportOf } from '../../scripts/compare/campaign.js';
import { ANY_KIND, CONDITIONS, KINDS, LOOK } from '../../scripts/compare/operations.js';
import { programOf } from '../../scripts/compare/programs.js';
import { programFrom } from '../../scripts/compare/stories.js';
import { PREVIOUS } from '../../scripts/previous.js';
import { TYPE_NAMES } from '../../src/crdt/schema.js';
import { aFolder } from '../node/nodes.js';
import { aTable, PATIENT, resultsOf } from './compared.js';
import { INTENDED_DIFFERENCES } from './intended-differences.js';

async function compare(numbers, previous, workers) {
  const order = { previous, present: '.', programs: numbers.map(programOf) };
  const verdicts = await resultsOf('judge', order, workers);
  return {
    reports: verdicts.flatMap(({ failure }, i) => (failure ? [reportOf(numbers[i], failure, order)] : [])).join('\n\n'),
    accepted: new Set(verdicts.flatMap(({ accepted }) => accepted)),
    drawn: order.programs.flatMap(({ steps }) => steps.flatMap(({ forms }) => forms)),
  };
}

/** This build, with a fault in its SDK. @param edit JavaScript that changes the client `db` */
async function aBuildWith(edit) {
  const folder = await aFolder();
  await mkdir(`${folder}/dist/bundle`, { recursive: true });
  await symlink(resolve('dist/bundle/testing.cjs'), `${folder}/dist/bundle/testing.cjs`);
  const real = `require(${JSON.stringify(resolve('dist/bundle/client.cjs'))})`;
  const code = `exports.connect = async (...args) => { const db = await ${real}.connect(...args); ${edit}; return db; };`;
  await writeFile(`${folder}/dist/bundle/client.cjs`, code);
  return folder;
}

/** @param code replaces an increment of a counter by 5 */
const withFive = (code) =>
  aBuildWith(`const counter = db.counter.bind(db);
    const value = (key) => ({ increment: (n) => (n === 5 ? ${code} : counter(key).increment(n)) });
    Object.defineProperty(db, 'counter', { value })`);

const INCREMENTS = programFrom({
  steps: [
    "0: await bob.flag('a.flag').enable()",
    "2: await ann.counter('a.counter').increment(5)",
    "4: await bob.counter('a.counter').increment(2)",
  ],
  end: 6,
});

async function verdictOn(program, present, ...rows) {
  return (await resultsOf('judge', { present, programs: [program], table: await aTable(...rows) }))[0];
}

it('has writes and a reader for each built-in type', () => {
  const lacks = (type) => {
    const { sdk = [], alone = [], read } = KINDS[type] ?? {};
    return read === undefined || ![...sdk, ...alone].some((form) => form.startsWith(`${type}(`));
  };
  expect(TYPE_NAMES.filter(lacks)).toEqual([]);
});

it('ends programs as the previous release does, apart from intended differences', PATIENT, async () => {
  const { reports, accepted, drawn } = await compare(seeds(60), PREVIOUS, 2);
  expect(reports).toBe('');
  // A form with a mistake is refused by both builds, and so would compare nothing.
  const forms = [...Object.values(KINDS), ANY_KIND].flatMap(({ sdk, alone, contested, redis, http }) =>
    [sdk, alone, contested, redis, http].flatMap((list) => list ?? []),
  );
  const isUseless = (form) => !accepted.has(form) && drawn.filter((one) => one === form).length >= 10;
  expect([...forms, ...CONDITIONS, LOOK].filter(isUseless)).toEqual([]);
});

it('finds no difference between a build and itself', PATIENT, async () => {
  expect((await compare(seeds(extent(10, 300), 1001), '.', 1)).reports).toBe('');
});

it('needs each row for its example', PATIENT, async () => {
  const programs = INTENDED_DIFFERENCES.map(({ example }) => programFrom(example));
  const verdicts = await resultsOf('judge', { previous: PREVIOUS, programs });
  expect(INTENDED_DIFFERENCES.filter((_, row) => !verdicts[row].rows.includes(row))).toEqual([]);
});

it('still has the listed faults, which both releases share', PATIENT, async () => {
  const outcomes = await resultsOf('play', { programs: COMPARISON_FAILURES.map(({ story }) => programFrom(story)) });
  const stateOf = ({ key, right, wrong }, { results, fault }) => {
    const result = fault ?? results.get(key) ?? 'absent';
    return { [right]: 'is mended: keep its story as a test', [wrong]: 'fails as listed' }[result] ?? result;
  };
  expect(COMPARISON_FAILURES.map((failure, i) => [failure.seed, stateOf(failure, outcomes[i])])).toEqual(
    COMPARISON_FAILURES.map(({ seed }) => [seed, 'fails as listed']),
  );
});

it('restarts a node from its disk, unless it has lost it', PATIENT, async () => {
  const after = (crash, hasDisks) => {
    const lines = ["cut('eu')", "bob.counter('a.counter').increment(5)", crash];
    return programFrom({ hasDisks, steps: lines.map((line, i) => `${2 * i}: await ${line}`), end: 6 });
  };
  const programs = [
    after("kill('eu')", true),
    after('reboot()', true),
    after("loseDisk('eu')", true),
    after("kill('eu')", false),
  ];
  const outcomes = await resultsOf('play', { programs });
  expect(outcomes.map(({ results, fault }) => fault ?? results.get('a.counter'))).toEqual([
    'counter 5',
    'counter 5',
    undefined,
    undefined,
  ]);
});

it('shrinks a write that only the present build refuses, and tells it as a story', PATIENT, async () => {
  const present = await withFive("Promise.reject({ code: 'BUSY' })");
  const { failure } = await verdictOn(INCREMENTS, present);
  expect(reportOf(7, failure, { previous: '.', present, programs: [] }).split('\n')).toEqual([
    expect.stringMatching(/^seed 7: step 2 differs/),
    expect.stringContaining(".counter('a.counter').increment(5)"),
    expect.stringContaining('All faults end'),
    '  before: undefined',
    '  now:    refused: BUSY',
    expect.stringContaining('npm run --silent compare -- --first 7 --seeds 1'),
  ]);
});

it('accepts only the result that a row computes, for a story with the same results', PATIENT, async () => {
  const present = await withFive('counter(key).increment(50)');
  const tenfold = ({ before }) => `counter ${Number(before.slice(8)) + 45}`;
  expect(await verdictOn(INCREMENTS, present, () => undefined, tenfold)).toMatchObject({
    failure: undefined,
    rows: [1],
  });
  // That is the result of the first increment alone.
  const { failure } = await verdictOn(INCREMENTS, present, () => 'counter 50');
  expect(failure.difference).toEqual({ subject: 'a.counter', before: 'counter 7', now: 'counter 52' });
  expect(failure.program.steps.map(({ id }) => id)).toEqual([2, 3]);
});

it('checks that a write changes nothing if it is refused on purpose', PATIENT, async () => {
  const row = ({ subject }) => (subject.endsWith('increment(5)') ? 'refused: BUSY' : undefined);
  const honest = await withFive("Promise.reject({ code: 'BUSY' })");
  expect(await verdictOn(INCREMENTS, honest, row)).toMatchObject({ failure: undefined, rows: [0] });
  const writing = await withFive("counter(key).increment(5).then(() => Promise.reject({ code: 'BUSY' }))");
  const { failure } = await verdictOn(INCREMENTS, writing, row);
  expect(failure.difference).toEqual({ subject: 'a.counter', before: 'counter 2', now: 'counter 7' });
});

it('finds a difference that a later write overwrites', PATIENT, async () => {
  const lines = ["ann.counter('a.counter').increment(5)", 'heal()', "ann.delete('a.counter')"];
  const program = programFrom({ steps: lines.map((line, i) => `${2 * i}: await ${line}`), end: 6 });
  const { failure } = await verdictOn(program, await withFive('counter(key).increment(50)'));
  expect(failure.difference).toEqual({ subject: 'a.counter after step 2', before: 'counter 5', now: 'counter 50' });
});
