/**
 * Checks two rules of docs/build/expiry.md on all short histories of two nodes. Each says that certain steps have no effect
 * on the expiry, so the oracle is the same history without those steps. model.ts has the rule that concerns clients.
 */
import { expect, it } from 'vitest';
import { FIXED_ONE, parseFixed } from '../../src/base/fixed-point.js';
import { spanOf } from '../../src/base/span.js';
import { addTo } from '../../src/node/frontends/redis/strings/increments.js';
import { EditedBits } from '../../src/node/frontends/redis/strings/bits.js';
import { Strings } from '../../src/node/frontends/redis/strings/strings.js';
import { pair } from '../../test/sync/lab.js';
import { extent } from '../runs.js';

const KEY = 'k';
const MS_OF = { seconds: 20_000, minutes: 600_000, hours: 7_200_000, days: 200_000_000 };

const ZERO = { keySpan: () => spanOf(KEY), length: () => 1, span: () => spanOf('0') };
const number = (store) => new Strings(store).number(KEY);
const set = (ttl?) => (store) => new Strings(store).set(KEY, Buffer.from('1'), ttl && { ttl });

function setSeventhBit(strings: Strings): void {
  const bits = new EditedBits(strings.stored(KEY), 8);
  for (const [offset, bit] of [0, 0, 1, 1, 0, 0, 1, 1].entries()) bits.set(offset, bit);
  bits.ranges.push({ start: 6, size: 1, isOptional: true });
  strings.editBits(KEY, bits);
}
const NAMINGS = {
  SET: set(),
  'SET for minutes': set(MS_OF.minutes),
  'SET for days': set(MS_OF.days),
  'SET to zero for minutes': (store) => new Strings(store).setFrom(ZERO as never, 2, { ttl: MS_OF.minutes }),
  'EXPIRE in minutes': (store) => store.expire(KEY, MS_OF.minutes),
  'EXPIRE in days': (store) => store.expire(KEY, MS_OF.days),
  PERSIST: (store) => store.persist(KEY),
};
const EDITS = {
  INCR: (store) => addTo(number(store), 1n),
  INCRBYFLOAT: (store) => store.numbers.add(KEY, undefined, parseFixed(String(number(store).text ?? 0)), FIXED_ONE),
  APPEND: (store) => new Strings(store).setKeepingExpiry(KEY, Buffer.from(`${String(number(store).text ?? '')}1`)),
  SETBIT: (store) => setSeventhBit(new Strings(store)),
};
const WRITES = {
  ...NAMINGS,
  ...EDITS,
  'SET for hours': set(MS_OF.hours),
  'SET for seconds': set(MS_OF.seconds),
  'EXPIRE in hours': (store) => store.expire(KEY, MS_OF.hours),
  'EXPIRE in seconds': (store) => store.expire(KEY, MS_OF.seconds),
  DEL: (store) => new Strings(store).delete(KEY),
  HSET: (store) => store.map(KEY).set('field', 1),
  'a document': (store) => store.collection('c').set(KEY, { field: 1 }),
  'a document for minutes': (store) => store.collection('c').set(KEY, { field: 2 }, { ttl: MS_OF.minutes }),
  'a document for seconds': (store) => store.collection('c').set(KEY, { field: 3 }, { ttl: MS_OF.seconds }),
};

/** The nodes exchange nothing until they meet, as they also do at the end. */
function expiryAfter(steps: readonly string[]): string {
  const { lab, a, b } = pair();
  const meet = () => [lab.link(a, b), lab.run(1500, 100), lab.cut(a, b)];
  lab.cut(a, b);
  for (const step of steps) {
    if (step === 'meet') meet();
    else if (step === 'seconds pass') lab.run(MS_OF.seconds, 2000);
    else WRITES[step.slice(4)]((step.startsWith('us') ? a : b).store);
    lab.run(10);
  }
  meet();
  meet();
  const [left, other] = [a, b].map(({ store }) => store.ttl(KEY) ?? store.ttl(`c:${KEY}`));
  if (left !== other || a.store.digest() !== b.store.digest()) return 'different at the nodes';
  if (left === undefined) return 'no key';
  return Object.entries(MS_OF).find(([, ms]) => left <= ms)?.[0] ?? 'never';
}

function* historiesOf(writes: readonly string[], length: number, others: string[] = []): Generator<string[]> {
  if (length === 0) return yield [];
  const steps = [...others, ...writes.flatMap((write) => [`us: ${write}`, `eu: ${write}`])];
  for (const before of historiesOf(writes, length - 1, others)) for (const step of steps) yield [...before, step];
}

/** A SET removes a concurrent renewal together with its value. But if a later edit keeps that value, its renewal stays too. */
function keepsRenewal(steps: readonly string[], shown: string): boolean {
  const concurrent = steps.slice(steps.lastIndexOf('meet') + 1);
  const at = concurrent.findIndex((step) => /: SET( |$)/.test(step));
  const other = concurrent[at]?.startsWith('us') === true ? 'eu' : 'us';
  const renewal = shown === 'never' ? 'PERSIST' : `EXPIRE in ${shown}`;
  // Any edit but an increment turns a counter into a new string.
  const rewrites = steps[0] === 'us: INCR' ? ['APPEND', 'INCRBYFLOAT', 'SETBIT'] : ['APPEND'];
  const isRewritten = rewrites.some((edit) => concurrent.includes(`${other}: ${edit}`, at));
  return at >= 0 && isRewritten && concurrent.includes(`${other}: ${renewal}`);
}

/** The first histories that end with another expiry than their counterparts. */
function faultsOf(pairs: Iterable<readonly [string[], string[]]>): string[] {
  const expected = new Map<string, string>();
  const faults: string[] = [];
  for (const [steps, plain] of pairs) {
    if (!expected.has(plain.join())) expected.set(plain.join(), expiryAfter(plain));
    const [shown, right] = [expiryAfter(steps), expected.get(plain.join())];
    if (shown !== right && !keepsRenewal(steps, shown))
      faults.push(`${steps.join('; ')}: ${shown} instead of ${right}`);
    if (faults.length === 25) break;
  }
  return faults;
}

const isEdit = (step: string): boolean => step.slice(4) in EDITS;
const isAtBoth = (steps: string[]): boolean =>
  ['us', 'eu'].every((node) => steps.some((step) => step.startsWith(node)));

it.each([
  ['a string', ['us: SET for hours', 'meet']],
  ['a permanent string', ['us: SET', 'meet']],
  ['a renewed string', ['us: SET for seconds', 'meet', 'eu: EXPIRE in hours', 'meet']],
  ['a counter', ['us: INCR', 'us: EXPIRE in hours', 'meet']],
  ['a permanent counter', ['us: INCR', 'meet']],
])('an edit of %s changes no expiry', (_, start) => {
  const writes = Object.keys({ ...NAMINGS, ...EDITS });
  const pairs = [...historiesOf(writes, 2), ...historiesOf(writes, extent(1, 3))]
    .filter((steps) => isAtBoth(steps) && steps.some(isEdit))
    .map((steps) => [start.concat(steps), start.concat(steps.filter((step) => !isEdit(step)))] as const);
  expect(pairs.length).toBeGreaterThan(50);
  expect(faultsOf(pairs)).toEqual([]);
});

it.each(Object.keys(EDITS))('%s that creates a key defeats no concurrent expiry', (edit) => {
  for (const creation of [['us: SET for minutes'], [`us: ${edit}`, 'us: EXPIRE in minutes']])
    for (const steps of [creation.concat(`eu: ${edit}`), [`eu: ${edit}`, ...creation]])
      expect([...steps, expiryAfter(steps)]).toEqual([...steps, 'minutes']);
});

it.each(['APPEND', 'INCRBYFLOAT', 'SETBIT'])('%s does not get an expiry that had passed before it', (edit) => {
  expect(expiryAfter(['us: SET for seconds', 'seconds pass', `eu: ${edit}`])).toBe('never');
});

it.each([
  ['a hash', ['us: HSET', 'us: EXPIRE in seconds'], ['HSET', 'EXPIRE in minutes', 'PERSIST', 'DEL']],
  ['a counter', ['us: INCR', 'us: EXPIRE in seconds'], ['INCR', 'EXPIRE in minutes', 'PERSIST', 'DEL']],
  ['a string', ['us: SET for seconds'], ['APPEND', 'INCRBYFLOAT', 'SET for minutes', 'EXPIRE in minutes', 'DEL']],
  ['a document', ['us: a document for seconds'], ['a document', 'a document for minutes']],
])('the earlier life of %s has no effect', (type, life, writes) => {
  const deleted = type === 'a document' ? [] : [[...life, 'meet', 'us: DEL', 'eu: DEL'], life.concat('us: DEL')];
  // The first step of a node is a creation, because anything else does nothing.
  const begins = (steps: string[], node: string) =>
    /EXPIRE|PERSIST|DEL/.exec(steps.find((step) => step.startsWith(node))!) === null;
  const histories = [...historiesOf(writes, 3), ...historiesOf(writes, extent(2, 4))].filter(
    (steps) => isAtBoth(steps) && begins(steps, 'us') && begins(steps, 'eu'),
  );
  const pairs = [[...life, 'meet', 'seconds pass'], ...deleted].flatMap((start) =>
    histories.map((steps) => [start.concat(steps), steps] as const),
  );
  expect(faultsOf(pairs)).toEqual([]);
});

it.each(['HSET', 'INCR', 'APPEND'])('a renewal of a deleted key does not end what %s creates afterwards', (write) => {
  const steps = [`us: ${write}`, 'us: EXPIRE in hours', 'meet', 'us: DEL', `us: ${write}`, 'eu: EXPIRE in minutes'];
  expect(expiryAfter(steps)).toBe('never');
  expect(expiryAfter([...steps, 'meet', `eu: ${write}`])).toBe('never');
});

it.each(['HSET', 'INCR'])('nor does a renewal that comes with %s', (write) => {
  const life = [`us: ${write}`, 'us: EXPIRE in hours', 'meet'];
  expect(expiryAfter([...life, 'us: DEL', `us: ${write}`, `eu: ${write}`, 'eu: EXPIRE in minutes'])).toBe('never');
});

it.each(['HSET', 'INCR'])('what %s creates does not end at a time that had passed in another region', (write) => {
  const life = [`us: ${write}`, 'us: EXPIRE in seconds'];
  expect(expiryAfter([...life, 'meet', 'seconds pass', ...life, 'seconds pass', `eu: ${write}`])).toBe('never');
});

it.each(['APPEND', 'INCRBYFLOAT'])(
  'an edit that survives a deletion does not end what %s creates afterwards',
  (edit) => {
    for (const creation of ['SET', edit])
      expect(
        expiryAfter([`us: ${creation}`, 'us: EXPIRE in hours', 'meet', `us: ${edit}`, 'eu: DEL', `eu: ${edit}`]),
      ).toBe('never');
  },
);
