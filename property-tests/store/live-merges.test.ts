/** A merge of only the changed rows of partitions equals a merge of all rows. */
import { expect, it } from 'vitest';
import { finish } from '../../src/base/steps.js';
import { PartEvents } from '../../src/node/partitions/http/part-events.js';
import { entriesMerger } from '../../src/protocol/partitions/merge.js';
import { totalsMerger } from '../../src/protocol/partitions/merge-totals.js';
import { Engine } from '../../src/store/engine.js';
import { Random } from '../../src/testing/random.js';
import { extent, seeds } from '../runs.js';

const values = {
  level: { share: { wait: { lte: 20 } } },
  revenue: { sum: 'price' },
  average: { avg: 'wait' },
  least: { min: 'wait' },
  longest: { max: 'wait' },
  slow: { p90: 'wait' },
  callers: { distinct: 'caller' },
};
const OPTIONS = [
  { values },
  { by: ['agent'], values },
  { by: ['queue', 'shift'], values },
  { by: 'agent', sum: 'price' },
];
/** A partition sends a sketch in place of more than 1,024 hashes. The first one crosses that number in both directions. */
const SIZES = [1030, 40, 3];

/** Passes successive values through JSON, as the stream of a partition does. */
function aStream() {
  const events = new PartEvents();
  return (value) => {
    events.receive(`id: 1\ndata: ${JSON.stringify(value)}\n\n`);
    return events.value;
  };
}

it.each(seeds(extent(2, 20)))('totals, seed %i', (seed) => {
  const random = Random.seeded(seed);
  const parts = SIZES.map((_, i) => new Engine({ node: `n${i}`, incarnation: 1, clock: () => 0 }));
  const write = (part, id) =>
    parts[part].collection('calls').set(`${id}`, {
      agent: random.below(60),
      queue: id < 1025 ? 'main' : `q${random.below(3)}`,
      shift: part === 2 && random.chance(50),
      caller: `${seed} ${id}`,
      price: random.between(-300, 300) / 100,
      ...(random.chance(90) && { wait: random.below(5000) / 7 }),
    });
  for (const [part, size] of SIZES.entries()) for (let id = 0; id < size; id++) write(part, id);
  const totals = OPTIONS.map((options) => ({
    readers: parts.map((part) => part.openTotals.follow({ name: 'calls', options, partial: true }, () => undefined)),
    streams: parts.map(aStream),
    merge: totalsMerger(undefined, /* isLive */ true),
  }));
  const forms = new Set();
  for (let round = 0; round < 40; round++) {
    for (let i = random.below(12); i >= 0; i--) {
      const part = random.below(SIZES.length);
      const id = Math.max(0, SIZES[part] - 1 - random.below(12));
      if (random.chance(round % 20 < 10 ? 90 : 10)) parts[part].collection('calls').delete(`${id}`);
      else write(part, id);
    }
    for (const { readers, streams, merge } of totals) {
      const partials = readers.map((reader, i) => streams[i](finish(reader.read())));
      if (merge === totals[0].merge) forms.add(typeof partials[0][1][2].at(-1));
      expect(merge(partials)).toEqual(totalsMerger()(partials));
    }
  }
  expect(forms).toEqual(new Set(['string', 'object']));
});

it('a table begins anew after it has had too many rows', () => {
  const partOf = (from, to) => [
    [to - from, [], { notes: [] }],
    ...Array.from({ length: to - from }, (_, i) => [[from + i], 1, []]),
  ];
  const merge = totalsMerger(undefined, /* isLive */ true);
  const first = partOf(0, 19_999);
  expect(merge([first, partOf(-1, 0)]).rows.length).toBe(20_000);
  expect(merge([first, partOf(-2, -1)]).rows[0].key).toEqual([-2]);
  expect(() => merge([first, partOf(-2, 0)])).toThrow('at most 20000 rows');
  expect(merge([first, partOf(0, 2)])).toMatchObject({ count: 20_001, rows: { length: 19_999, 1: { count: 2 } } });
});

it.each(seeds(extent(4, 40)))('documents, seed %i', (seed) => {
  const random = Random.seeded(seed);
  const limit = random.pick([undefined, 5, 50]);
  const sorted = (entries) => entries.toSorted((a, b) => b.doc.n - a.doc.n || (a.id < b.id ? -1 : 1)).slice(0, limit);
  const parts = Array.from({ length: 4 }, () => ({ docs: new Map(), stream: aStream() }));
  const merge = entriesMerger({ order: '-n', limit });
  for (let round = 0; round < 30; round++) {
    for (let i = random.pick([1, 3, 200]); i > 0; i--) {
      const id = random.below(400);
      if (random.chance(30)) parts[id % 4].docs.delete(id);
      else parts[id % 4].docs.set(id, { id: `${id}`, doc: { n: random.below(20) } });
    }
    const results = parts.map(({ docs, stream }) => stream(sorted([...docs.values()])));
    expect(merge(results)).toEqual(sorted(parts.flatMap(({ docs }) => [...docs.values()])));
  }
});
