/** The bounds of test/node/cost-of-a-call.test.ts only fall, unless an issue has granted a price. */
import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import BOUNDS from '../node/cost-bounds.json' with { type: 'json' };

const FILE = 'test/node/cost-bounds.json';

/** A price lets one bound rise once, as in `{ issue: 'CD', bound: 'writer.cells', from: 2.6, to: 2.8 }`. */
const PRICES: readonly { issue: string; bound: string; from: number; to: number }[] = [];

/** @param versions of the file, oldest first */
function unpaidRises(versions, prices) {
  const allowed = new Map();
  let rises = [];
  for (const version of versions) {
    const bounds = new Map<string, number>(
      Object.entries(version).flatMap(([node, counts]) => Object.entries(counts).map(([n, x]) => [`${node}.${n}`, x])),
    );
    rises = [];
    for (const bound of new Set([...allowed.keys(), ...bounds.keys()])) {
      const [from, to] = [allowed.get(bound) ?? Infinity, bounds.get(bound) ?? Infinity];
      const isPaid = prices.some((price) => price.bound === bound && price.from === from && price.to === to);
      if (to <= from || isPaid) allowed.set(bound, to);
      else rises.push(`${bound} from ${from} to ${to}`);
    }
  }
  return rises;
}

it('no bound has risen', () => {
  const git = (...words) => execFileSync('git', words, { encoding: 'utf8' });
  const commits = git('log', '--reverse', '--format=%H', '--', FILE).split('\n').filter(Boolean);
  expect(commits).not.toEqual([]);
  const versions = commits.map((commit) => JSON.parse(git('show', `${commit}:${FILE}`)));
  expect(unpaidRises([...versions, BOUNDS], PRICES)).toEqual([]);
});

it.each([
  [[5, 4], [], []],
  [[5, 6, 5], [], []],
  [[5, 3, 4], [], ['writer.cells from 3 to 4']],
  [[5, 6, 6], [], ['writer.cells from 5 to 6']],
  [[5, undefined], [], ['writer.cells from 5 to Infinity']],
  [[5, 6], [{ bound: 'writer.cells', from: 5, to: 6 }], []],
  [[5, 7], [{ bound: 'writer.cells', from: 5, to: 6 }], ['writer.cells from 5 to 7']],
])('the bounds %j with the prices %j', (bounds, prices, rises) => {
  const versions = bounds.map((cells) => ({ writer: { cells } }));
  expect(unpaidRises(versions, prices)).toEqual(rises);
});
