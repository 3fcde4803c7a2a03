/**
 * Checks on all short histories of two nodes that a written zero removes exactly the increments that its node has seen,
 * and that written numbers never add up. Each increment is a power of two, so the result shows which ones count.
 */
import { expect, it } from 'vitest';
import { FIXED_ONE, parseFixed } from '../../src/base/fixed-point.js';
import { spanOf } from '../../src/base/span.js';
import { setField, textOfField } from '../../src/node/frontends/redis/commands/hashes.js';
import { Strings } from '../../src/node/frontends/redis/strings/strings.js';
import { pair } from '../../test/sync/lab.js';
import { extent } from '../runs.js';

const WRITTEN = 1000;
const requestOf = (text: string) => ({
  keySpan: () => spanOf('k'),
  length: () => text.length,
  span: () => spanOf(text),
});

const PLACES = {
  key: {
    read: (store) => new Strings(store).get('k'),
    set: (store, text) => new Strings(store).setFrom(requestOf(text) as never, 2),
    add: (store, n) => new Strings(store).number('k').increment(n),
    delete: (store) => new Strings(store).delete('k'),
  },
  field: {
    read: (store) => textOfField(store, store.map('k'), 'field'),
    set: (store, text) => setField(store, store.map('k'), 'field', Buffer.from(text)),
    add: (store, n) => store.map('k').increment('field', n),
    delete: (store) => store.map('k').delete('field'),
  },
};

function play(name: keyof typeof PLACES, steps: readonly string[]) {
  const [{ lab, a, b }, place] = [pair(), PLACES[name]];
  const meet = () => [lab.link(a, b), lab.run(1500, 100), lab.cut(a, b)];
  const seen = { us: 0, eu: 0 };
  let removed = 0;
  lab.cut(a, b);
  steps.forEach((step, i) => {
    const [node, write] = step.split(' ') as ['us' | 'eu', string];
    const { store } = node === 'us' ? a : b;
    if (step === 'meet') [seen.us, seen.eu] = [seen.us | seen.eu, seen.us | seen.eu];
    else if (write.startsWith('INCR')) seen[node] |= 2 ** i;
    else removed |= seen[node];
    if (step === 'meet') meet();
    else if (write === 'INCR') place.add(store, 2 ** i);
    else if (write === 'INCRBYFLOAT') {
      const before = parseFixed(String(place.read(store) ?? 0))!;
      store.numbers.add('k', name === 'field' ? name : undefined, before, BigInt(2 ** i) * FIXED_ONE);
    } else if (write === 'DEL') place.delete(store);
    else place.set(store, write);
    lab.run(10);
  });
  meet();
  meet();
  const [shown, other] = [a, b].map(({ store }) => Number(place.read(store) ?? 0)) as [number, number];
  return { shown, other, unseen: (seen.us | seen.eu) & ~removed };
}

function* historiesOf(writes: readonly string[], length: number): Generator<string[]> {
  if (length === 0) return yield [];
  const steps = ['meet', ...writes.flatMap((write) => [`us ${write}`, `eu ${write}`])];
  for (const before of historiesOf(writes, length - 1))
    for (const step of steps)
      if (step !== 'meet' || (before.length > 0 && before.at(-1) !== step)) yield [...before, step];
}

const STARTS = [[], ['us INCR', 'meet'], ['us 0', 'eu INCR', 'meet', 'us INCR', 'meet']];
const withReset = (writes: string[], starts = STARTS) =>
  starts.flatMap((start) =>
    [...historiesOf(writes, extent(3, 4))]
      .filter((steps) => steps.includes('us 0'))
      .map((steps) => start.concat(steps)),
  );

it.each(['key', 'field'] as const)('a zero in a %s removes exactly the increments that its node has seen', (name) => {
  const faults = withReset(['0', 'INCR', 'DEL']).flatMap((steps) => {
    const { shown, other, unseen } = play(name, steps);
    return shown === unseen && other === unseen ? [] : `${steps.join(', ')}: ${shown} and ${other}, not ${unseen}`;
  });
  expect(faults.slice(0, 10)).toEqual([]);
});

it.each(['key', 'field'] as const)('so it does with the decimals in a %s', (name) => {
  const faults = withReset(['0', 'INCRBYFLOAT'], [[], ['us INCRBYFLOAT', 'meet']]).flatMap((steps) => {
    const { shown, unseen } = play(name, steps);
    return shown === unseen ? [] : `${steps.join(', ')}: ${shown}, not ${unseen}`;
  });
  expect(faults.slice(0, 10)).toEqual([]);
});

it.each(['key', 'field'] as const)('written numbers in a %s never add up, and revive no increment', (name) => {
  const faults = withReset(['0', 'INCR', `${WRITTEN}`], [['us INCR', 'meet']]).flatMap((steps) => {
    const { shown, other, unseen } = play(name, steps);
    const isRight = shown === other && shown < 2 * WRITTEN && ((shown % WRITTEN) & ~unseen) === 0;
    return isRight ? [] : `${steps.join(', ')}: ${shown} and ${other}`;
  });
  expect(faults.slice(0, 10)).toEqual([]);
});
