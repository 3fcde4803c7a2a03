/** The same seeded programs end with the same data on the previous release and on this build (scripts/compare.ts). */
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { expect, it } from 'vitest';
import { extent, seeds } from '../../property-tests/runs.js';
import { compareSeeds, storyOf } from '../../scripts/compare/campaign.js';
import { ANY_KIND, KINDS } from '../../scripts/compare/operations.js';
import { linesOf, programOf } from '../../scripts/compare/programs.js';
import { PREVIOUS } from '../../scripts/previous.js';
import { TYPE_NAMES } from '../../src/crdt/schema.js';
import { aFolder } from '../node/nodes.js';
import { INTENDED_DIFFERENCES } from './intended-differences.js';

const PATIENT = { timeout: 1_800_000 };

async function compare(order, workers = 1) {
  const whole = { previous: '.', present: '.', table: [], ...order };
  const all = { stories: [], failures: [], rows: [], accepted: new Set() };
  await compareSeeds(whole, workers, (seed, { failure, rows, accepted }) => {
    if (failure !== undefined) all.stories.push(storyOf(seed, failure, whole));
    if (failure !== undefined) all.failures.push(failure);
    all.rows.push(...rows);
    for (const form of accepted) all.accepted.add(form);
    return true;
  });
  return all;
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

/** A short program without a crash in which only one step names a certain counter, and increments it. */
function aLoneIncrement() {
  for (let seed = 1; ; seed++) {
    const lines = linesOf(programOf(seed));
    if (lines.length > 50 || lines.some((line) => line.includes('kill'))) continue;
    for (const line of lines) {
      const key = /^await \w+\.counter\('([abc]\.counter)'\)\.increment\(\d\)/.exec(line)?.[1];
      if (key !== undefined && lines.filter((other) => other.includes(key)).length === 1) return { seed, key };
    }
  }
}

const { seed, key } = aLoneIncrement();
const withIncrement = (code) =>
  aBuildWith(`const counter = db.counter.bind(db);
    const value = (key) => (key === '${key}' ? { increment: () => ${code} } : counter(key));
    Object.defineProperty(db, 'counter', { value })`);

it('has writes and a reader for each built-in type', () => {
  const lacks = (type) => {
    const { sdk = [], alone = [], read } = KINDS[type] ?? {};
    return read === undefined || ![...sdk, ...alone].some((form) => form.startsWith(`${type}(`));
  };
  expect(TYPE_NAMES.filter(lacks)).toEqual([]);
});

it('ends programs as the previous release does, apart from intended differences', PATIENT, async () => {
  const order = { previous: PREVIOUS, seeds: seeds(60), table: INTENDED_DIFFERENCES };
  const { stories, accepted } = await compare(order, 2);
  expect(stories.join('\n\n')).toBe('');
  // A form with a mistake is refused by both builds, and so would compare nothing.
  const forms = [...Object.values(KINDS), ANY_KIND].flatMap(({ sdk, alone = [], redis = [], http = [] }) =>
    [sdk, alone, redis, http].flat(),
  );
  const drawn = order.seeds.flatMap((seed) => programOf(seed).steps.flatMap((step) => step.forms));
  const isUseless = (form) => !accepted.has(form) && drawn.filter((one) => one === form).length >= 10;
  expect(forms.filter(isUseless)).toEqual([]);
});

it('finds no difference between a build and itself', PATIENT, async () => {
  expect((await compare({ seeds: seeds(extent(10, 300), 1001) })).stories.join('\n\n')).toBe('');
});

it('shrinks a write that only the present build refuses, and tells it as a story', PATIENT, async () => {
  const present = await withIncrement("Promise.reject({ code: 'BUSY' })");
  const { stories } = await compare({ present, seeds: [seed] });
  expect(stories[0].split('\n')).toEqual([
    expect.stringMatching(`^seed ${seed}: step \\d+ differs`),
    expect.stringContaining(`.counter('${key}').increment(`),
    expect.stringContaining('After all faults have ended'),
    '  before: accepted',
    '  now:    BUSY',
    expect.stringContaining(`npm run --silent compare -- --first ${seed} --seeds 1`),
  ]);
});

it('excuses only the differences that its rows describe', PATIENT, async () => {
  const present = await withIncrement("counter(key).increment(99, { ttl: '1d' })");
  const value = { what: 'value', needs: [/increment/], before: /^counter \d$/, now: /^counter 99$/ };
  const expiry = { what: 'expiry', needs: [/increment/], before: /^never$/, now: /^in \d+ s$/ };
  const withRows = (...table) => compare({ present, seeds: [seed], table });
  const whatFails = async (...table) => (await withRows(...table)).failures.map(({ difference }) => difference.what);
  expect(await whatFails(expiry)).toEqual(['value']);
  expect(await whatFails(value, { ...expiry, needs: [/failOver/] })).toEqual(['expiry']);
  expect(await withRows(value, expiry)).toMatchObject({ stories: [], rows: [1, 0] });
});
