import { expect, it, onTestFinished, vi } from 'vitest';
import * as Y from 'yjs';
import { EncodedValue } from '../../../src/base/encoded-value.js';
import { MerganserError } from '../../../src/base/error.js';
import { finish, type Steps } from '../../../src/base/steps.js';
import { TYPE_NAMES } from '../../../src/crdt/schema.js';
import { set } from '../../../src/crdt/containers/set.js';
import { exportKeys, ImportMemory, importKeys } from '../../../src/node/storage/export.js';
import type { Engine } from '../../../src/store/engine.js';
import type { PlainKey } from '../../../src/store/data-types/formats/key-format.js';
import { readPlainKey } from '../../../src/store/api/export/plain-key.js';
import { Doc } from '../../../src/store/data-types/handles/doc.js';
import { replicate } from '../../../property-tests/store/exchange.js';
import { SUBJECTS } from '../../../property-tests/store/methods.js';
import { store } from '../../store/a-store.js';

const NOW = 1_700_000_000_000;
const LOG_ENTRIES = Array.from({ length: 60 }, () => [NOW, 1]);
const MERGE = { replace: false, dryRun: false };

async function exported(db: Engine, prefix = ''): Promise<string> {
  let text = '';
  for await (const chunk of exportKeys(db, prefix)) text += new TextDecoder().decode(chunk);
  return text;
}

async function* bytesOf(text: string): AsyncGenerator<Uint8Array> {
  const bytes = new TextEncoder().encode(text);
  const size = bytes.length < 10_000 ? 7 : 65_536;
  for (let at = 0; at < bytes.length; at += size) yield bytes.slice(at, at + size);
}

function fill(db: Engine): void {
  db.increment('counter', 5);
  db.counter('counter of cents', { scale: 2 }).increment(12.25);
  db.gauge('gauge').set(3);
  db.register('register').set({
    name: 'Ann',
    tags: [1, null, true],
    bytes: Uint8Array.of(1, 2),
    $odd: { $bytes: 'x' },
  });
  db.register('register that expires').set('soon', { ttl: 1000 });
  for (const name of ['b', 'a', 'ä']) db.set('set').add(name);
  db.map('map').set('name', { first: 'Ann' });
  db.map('map').increment('visits', 3);
  db.map('map').enable('active');
  for (const tag of ['y', 'x']) db.map('map').add('tags', tag);
  db.sorted('sorted').set('ann', 2.5);
  db.sorted('sorted').set('bob', 1);
  for (let i = 0; i < 5; i++) db.log('log', { cap: 3 }).append({ i }, { at: NOW + i });
  db.window('window', { bucket: 1000, keep: 60_000 }).add(4, NOW - 5000);
  db.window('window', { bucket: 1000, keep: 60_000 }).add(-1, NOW);
  db.flag('flag').enable();
  db.presence('presence').join('ann');
  db.doc('doc').transact((doc) => doc.getText('body').insert(0, 'Hello'));
  for (let i = 0; i < 5000; i++) db.unique('unique').add(`visitor ${i}`);
  for (let i = 1; i <= 100; i++) db.quantiles('quantiles').add(i - 20);
  for (const [item, n] of [
    ['x', 3],
    ['y', 7],
  ] as const)
    db.top('top').add(item, n);
  db.bounded('bounded', { min: 0 }).increment(4);
  for (const type of TYPE_NAMES) if (db.type(type) === undefined) SUBJECTS[type]?.fill(db, type);
}

it('an export of every type can be imported, and exported again with the same result', async () => {
  const [db, other] = [store(), store('b')];
  fill(db);
  const text = await exported(db);
  const lines = text
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as { key: string; type: string });
  expect([...new Set(lines.map(({ type }) => type))].toSorted()).toEqual([...TYPE_NAMES].toSorted());
  expect(lines.find(({ key }) => key === 'counter')).toEqual({ key: 'counter', type: 'counter', value: 5 });
  expect(lines.find(({ key }) => key === 'log')).toMatchObject({
    cap: 3,
    value: [
      [NOW + 2, { i: 2 }],
      [NOW + 3, { i: 3 }],
      [NOW + 4, { i: 4 }],
    ],
  });
  const summary = await importKeys(other, bytesOf(text), MERGE);
  expect(summary).toEqual({ imported: lines.length - 3, existing: 0, expired: 0, omitted: 3 });
  const left = text.split('\n').filter((line) => !/"type":"(gauge|presence|bounded)"/.test(line));
  expect((await exported(other)).split('\n')).toEqual(left);
  expect(other.unique('unique').count()).toBe(db.unique('unique').count());
  expect(other.quantiles('quantiles').quantiles([0, 0.5, 1])).toEqual(db.quantiles('quantiles').quantiles([0, 0.5, 1]));
  expect(other.register('register').get()).toEqual(db.register('register').get());
});

it('a large Yjs document is exported in steps', () => {
  const db = store();
  db.doc('doc').transact((doc) => {
    for (let i = 0; i < 5000; i++) doc.getMap('cells').set(`${i}`, i);
  });
  const steps = readPlainKey(db.snapshotView().accessTo('doc'), 'doc');
  expect([...steps].length).toBeGreaterThan(20);
});

it('an import leaves keys that exist as they are, or replaces them', async () => {
  const db = store();
  db.increment('calls', 5);
  const lines = '{"key":"calls","type":"counter","value":7}\n\n{"key":"new","type":"flag","value":true}';
  expect(await importKeys(db, bytesOf(lines), MERGE)).toMatchObject({ imported: 1, existing: 1 });
  expect([db.counter('calls').value(), db.flag('new').enabled()]).toEqual([5, true]);
  expect(await importKeys(db, bytesOf(lines), { ...MERGE, replace: true })).toMatchObject({ imported: 2, existing: 0 });
  expect(db.counter('calls').value()).toBe(7);
  const old = `{"key":"old","type":"counter","value":7,"expireAt":${NOW - 1}}`;
  expect(await importKeys(db, bytesOf(old), MERGE)).toMatchObject({ expired: 1 });
});

// Each case has a store of its own, because a failed import can store the default cap, which later messages name.
it.each([
  [
    [{ value: Array.from({ length: 101 }, () => [NOW, 1]) }],
    'line 2: a log without "cap" keeps 100 entries; add "cap", the number',
  ],
  [[true, false].map((more) => ({ value: LOG_ENTRIES, more })), 'line 3: a log without "cap"'],
])('an import refuses more entries than a log without a cap keeps (%#)', async (parts, message) => {
  const lines = [
    { key: 'first', type: 'flag', value: true },
    ...parts.map((part) => ({ key: 'k', type: 'log', ...part })),
  ];
  const text = lines.map((line) => JSON.stringify(line)).join('\n');
  for (const dryRun of [false, true]) {
    const db = store();
    await expect(importKeys(db, bytesOf(text), { ...MERGE, dryRun })).rejects.toThrow(message);
    expect(db.keys()).toEqual(dryRun ? [] : ['first']);
  }
  const db = store();
  db.set('k').add('old');
  await expect(importKeys(db, bytesOf(text), { ...MERGE, replace: true })).rejects.toThrow(message);
  expect([db.keys(), db.set('k').values()]).toEqual([['first', 'k'], ['old']]);
});

it('an import names a wrong line, and changes nothing of its key', async () => {
  const db = store();
  const first = '{"key":"first","type":"flag","value":true}\n';
  const wrong: [string, string][] = [
    ['{"key":', 'line 2: Unexpected end of JSON input; each line must be a JSON object'],
    ['5', 'line 2: a line must be an object'],
    ['null', 'line 2: a line must be an object'],
    ['{"key":"k","type":"counter"}', 'line 2: a line must be an object'],
    ['{"key":"k","type":"counter","value":5,"expiresAt":5}', 'line 2: there is no field "expiresAt"; did you mean'],
    ['{"key":"k","type":"counter","value":5,"cap":5}', 'line 2: there is no field "cap"'],
    ['{"key":"k","type":"counter","value":5,"expireAt":null}', 'line 2: a key expires at a time in milliseconds'],
    ['{"key":"k","type":"counter","value":5,"expireAt":1800000000}', 'pass 1800000000 * 1000'],
    ['{"key":"k","type":"counter","value":"5"}', 'line 2: n must be a safe integer, not "5"'],
    ['{"key":"k","type":"flag","value":"true"}', 'line 2: a flag must be true or false, not "true"'],
    ['{"key":"k","type":"register","value":{"$bytes":"?"}}', 'line 2: the value must be bytes in base64url'],
    ['{"key":"k","type":"register","value":{"$object":1}}', 'line 2: $object must be an object'],
    [`{"key":"k","type":"register","value":${'['.repeat(9000)}${']'.repeat(9000)}}`, 'is nested deeper than 64 levels'],
    ['{"key":"k","type":"set","value":["a"],"more":true}', 'line 2: the rest of "k" is missing'],
    ['{"key":"k","type":"set","value":["a"],"more":true}\n{"key":"l","type":"flag","value":true}', 'line 3: the rest'],
    [
      `{"key":"k","type":"set","value":${JSON.stringify([...Array.from({ length: 25_000 }, (_, i) => `${i}`), 5])}}`,
      'line 2: ',
    ],
    ['{"key":"\\u0000k","type":"register","value":5}', 'line 2: '],
    ['{"key":"k","type":"queue","value":[]}', 'line 2: there is no type "queue"'],
    ['{"key":"k","type":"set","value":["a",5]}', 'line 2: '],
    ['{"key":"k","type":"set","value":"a"}', 'line 2: the value must be an array'],
    ['{"key":"k","type":"map","value":{"f":{"doc":1}}}', 'line 2: a field cannot be a "doc"'],
    ['{"key":"k","type":"unique","value":"AAAA"}', 'line 2: '],
    ['{"key":"k","type":"sorted","value":[5]}', 'line 2: '],
    ['{"key":"k","type":"map","value":null}', 'line 2: '],
    ['{"key":"","type":"flag","value":true}', 'line 2: '],
  ];
  for (const [line, message] of wrong) {
    await expect(importKeys(db, bytesOf(first + line), MERGE)).rejects.toThrow(message);
    await expect(importKeys(db, bytesOf(first + line), { ...MERGE, dryRun: true })).rejects.toThrow(message);
  }
  expect(db.keys()).toEqual(['first']);
  db.set('k').add('old');
  for (const [line, message] of wrong) {
    await expect(importKeys(db, bytesOf(first + line), { ...MERGE, replace: true })).rejects.toThrow(message);
    expect([db.keys(), db.set('k').values()]).toEqual([['first', 'k'], ['old']]);
  }
});

it('an import reads files of other programs', async () => {
  const lines = '\ufeff{"key":"ä","type":"flag","value":true}\r\n{"type":"register","value":{"a":1},"key":"b"}\r\n\r\n';
  const db = store();
  expect(await importKeys(db, bytesOf(lines), MERGE)).toMatchObject({ imported: 2 });
  expect(db.keys()).toEqual(['b', 'ä']);
  for (const encoding of ['latin1', 'utf16le'] as const) {
    const bytes = (async function* (): AsyncGenerator<Uint8Array> {
      yield Buffer.from(lines.slice(encoding === 'latin1' ? 1 : 0), encoding);
    })();
    await expect(importKeys(db, bytes, MERGE)).rejects.toThrow('line 1: the text is not in UTF-8; save the file');
  }
});

it('a trial checks all lines and changes nothing', async () => {
  const [db, other] = [store(), store('b')];
  fill(db);
  other.increment('counter');
  const before = [other.digest(), other.dot];
  const trial = { replace: true, dryRun: true };
  const summary = await importKeys(other, bytesOf(await exported(db)), trial);
  const lists = { addedKeys: expect.arrayContaining(['doc', 'window']), replaced: 1, replacedKeys: ['counter'] };
  const refusal = { refused: 1, refusedKeys: ['bounded'] };
  expect(summary).toEqual({
    ...(await importKeys(store('c'), bytesOf(await exported(db)), MERGE)),
    ...lists,
    ...refusal,
  });
  expect([other.digest(), other.dot, other.keys()]).toEqual([...before, ['counter']]);
  await expect(importKeys(other, bytesOf('{"key":"k","type":"set","value":[5]}'), trial)).rejects.toThrow('line 1: ');
});

it('a key with large values takes several lines of about a megabyte', async () => {
  const [db, other] = [store(), store('b')];
  for (let i = 0; i < 5; i++) db.log('log').append({ text: `${i}`.repeat(600_000) });
  const text = await exported(db);
  expect(text.split('\n').map((line) => Math.round(line.length / 600_000))).toEqual([2, 2, 1, 0]);
  expect(await importKeys(other, bytesOf(text), MERGE)).toMatchObject({ imported: 1 });
  expect(await exported(other)).toBe(text);
});

it('a key with many elements takes several lines, and is removed if the rest does not arrive', async () => {
  const [db, other] = [store(), store('b')];
  for (let i = 0; i < 2001; i++) db.set('set').add(`${i}`);
  for (let i = 0; i < 1001; i++) db.map('map').set(`${i}`, i);
  for (let i = 0; i < 1001; i++) db.map('map').add('tags', `${i}`);
  for (let i = 0; i < 1001; i++) db.log('log', { cap: 1001 }).append(i, { at: NOW + i });
  db.expire('map', 5000);
  const text = await exported(db);
  const lines = text.trimEnd().split('\n');
  expect(lines.map((line) => JSON.parse(line).more)).toEqual([
    true,
    undefined,
    true,
    true,
    undefined,
    true,
    true,
    undefined,
  ]);
  for (let i = 0; i < 1001; i++) other.set('set').add(`old ${i}`);
  expect(await importKeys(other, bytesOf(text), { ...MERGE, replace: true })).toMatchObject({ imported: 3 });
  expect(await exported(other)).toBe(text);
  const cut = lines.slice(0, 4).join('\n');
  await expect(importKeys(store('c'), bytesOf(cut), MERGE)).rejects.toThrow('line 4: the rest of "map" is missing');
  const third = store('d');
  await expect(importKeys(third, bytesOf(cut), MERGE)).rejects.toThrow('missing');
  expect(third.keys()).toEqual(['log']);
  // The lines of a key that exists are left out together.
  expect(await importKeys(other, bytesOf(text), MERGE)).toMatchObject({ existing: 3 });
  expect(await exported(other)).toBe(text);
});

/**
 * Imports some steps, as a process that is killed then. Returns the store of its next run, or undefined after the last
 * step.
 */
function importUntilKilled(db: Engine, lines: readonly string[], replaces: boolean, steps: number): Engine | undefined {
  const restarted = store('restarted');
  const keys = db.importKeys(replaces, false);
  let left = steps;
  for (const line of lines) {
    for (const adding = keys.add(JSON.parse(line) as PlainKey); adding.next().done !== true; left--) {
      // The changes that are written to the disk and sent to other nodes.
      if (db.replica.unmergedCells === 0) replicate(db, restarted);
      if (left === 0) return restarted;
    }
  }
  return undefined;
}

it('a repeated import completes the key of which a killed process has written a part', async () => {
  const source = store();
  for (let i = 0; i < 2500; i++) source.set('k').add(`${i}`);
  source.expire('k', 5000);
  const text = await exported(source);
  const lines = text.trimEnd().split('\n');
  let imported = 0;
  for (let steps = 0; ; steps++) {
    const restarted = importUntilKilled(store('b'), lines, false, steps);
    if (restarted === undefined) break;
    const isComplete = restarted.set('k').size() === 2500;
    expect(restarted.ttl('k')).toBe(isComplete ? 5000 : Number.POSITIVE_INFINITY);
    const outcome = isComplete ? 'existing' : 'imported';
    expect(await importKeys(restarted, bytesOf(text), MERGE)).toMatchObject({ [outcome]: 1 });
    expect(await exported(restarted)).toBe(text);
    if (!isComplete) imported++;
  }
  expect(imported).toBeGreaterThan(1);
});

it('while a key is replaced, other nodes and the disk have the old content', async () => {
  const source = store();
  for (let i = 0; i < 2500; i++) source.set('k').add(`${i}`);
  source.expire('k', 5000);
  const large = await exported(source);
  const small = '{"key":"k","type":"set","value":["new"]}\n';
  const sorted = large.replaceAll('"set"', '"sorted"').replaceAll(/"(\d+)"/g, '["$1",5]');
  for (const [before, after] of [
    [large, small],
    [small, large],
    [large, sorted],
  ] as const) {
    const [db, other] = [store('b'), store('c')];
    await importKeys(db, bytesOf(before), MERGE);
    replicate(db, other);
    const keys = db.importKeys(true, false);
    const seen = new Set<string>();
    for (const line of after.trimEnd().split('\n')) {
      for (const adding = keys.add(JSON.parse(line) as PlainKey); adding.next().done !== true;) {
        if (db.replica.unmergedCells === 0) replicate(db, other);
        seen.add(`${other.type('k')} ${other.set('k').size()}`);
      }
    }
    expect([...seen]).toEqual([before === small ? 'set 1' : 'set 2500']);
    replicate(db, other);
    expect(await exported(other)).toBe(after);
  }
});

/** A store whose key `k` is a set that takes several steps to delete. */
function withLargeSet(): Engine {
  const db = store();
  for (let i = 0; i < 1200; i++) db.set('k').add(`${i}`);
  return db;
}

it('a replacement takes one step, and also removes what clients have written while its lines arrived', () => {
  const db = withLargeSet();
  const members = Array.from({ length: 1200 }, (_, i) => [`${i}`, i]);
  const seen = new Set<unknown>();
  for (const _ of db.importKeys(true, false).add({ key: 'k', type: 'sorted', value: members })) {
    db.set('k').add('of a client');
    seen.add(db.set('k').size());
  }
  expect([[...seen], db.sorted('k').size(), db.conflicts.size]).toEqual([[1201], 1200, 0]);
});

it('a replacement is refused if the heap has no room to undo it, also in a trial', () => {
  const db = store();
  for (let i = 0; i < 11_000; i++) db.set('k').add(`${i}`);
  db.host.memory.checkRoomFor = () => {
    throw new MerganserError('OUT_OF_MEMORY', 'full');
  };
  for (const isDryRun of [false, true])
    expect(() => finish(db.importKeys(true, isDryRun).add({ key: 'k', type: 'set', value: ['new'] }))).toThrow('full');
  expect(db.set('k').size()).toBe(11_000);
});

/** Each part of this log has less than 200 kB, but all together have more. */
const LARGE_LOG = {
  key: 'k',
  type: 'log',
  cap: 5000,
  value: Array.from({ length: 3000 }, () => [NOW, 'x'.repeat(100)]),
};

/** Replaces the key `k` with a log that fails halfway, because the size limit falls after the checks. */
function* failingReplacement(db: Engine): Steps<void> {
  const keys = db.importKeys(true, false);
  yield* keys.add({ ...LARGE_LOG, more: true });
  db.host.maxCellBytes = 50_000;
  yield* keys.add({ ...LARGE_LOG, value: [] });
}

const TOO_LARGE = expect.objectContaining({ code: 'VALUE_TOO_LARGE' }) as Error;

it('the old key returns if its replacement fails halfway', async () => {
  const db = withLargeSet();
  db.expire('k', 5000);
  const before = await exported(db);
  expect(() => finish(failingReplacement(db))).toThrow(TOO_LARGE);
  expect([await exported(db), db.replica.unmergedCells, db.replica.beforeImages.open]).toEqual([before, 0, []]);
});

it.each<[string, (db: Engine) => void]>([
  ['set', (db) => db.set('k').add('old')],
  ['register', (db) => db.register('k').set('old')],
])('a %s that returns after a failed replacement does not get the default expiry', async (_, create) => {
  const db = store();
  create(db);
  db.defaultTtls = { k: 60_000 };
  const before = await exported(db);
  expect(() => finish(failingReplacement(db))).toThrow(TOO_LARGE);
  expect(await exported(db)).toBe(before);
});

it.each<[string, (db: Engine, text: string) => void]>([
  ['log', (db, text) => db.log('k').append(text)],
  ['top', (db, text) => db.top('k').add(text)],
])('a %s that several regions have filled beyond the limit is imported', async (_, add) => {
  const [all, copy] = [store('all'), store('copy')];
  for (const name of 'abc') {
    const db = store(name);
    db.host.maxCellBytes = copy.host.maxCellBytes = 10_000;
    expect(() => {
      for (let i = 0; i < 20; i++) add(db, `${name.repeat(1000)}${i}`);
    }).toThrow(TOO_LARGE);
    replicate(db, all);
  }
  const text = await exported(all);
  for (const replace of [false, true]) await importKeys(copy, bytesOf(text), { replace, dryRun: false });
  expect(await exported(copy)).toBe(text);
  expect(() => add(copy, 'more')).toThrow(TOO_LARGE);
});

it('a doc returns after a failed replacement although there is no memory to build it', async () => {
  const [db, other] = [store(), store('b')];
  for (const each of [db, other]) each.doc('k').transact((page) => page.getText('t').insert(0, 'x'.repeat(70_000)));
  replicate(other, db);
  db.expire('k', 5000);
  const before = await exported(db);
  db.host.memory.checkRoomForCommand = db.host.memory.checkLastRoomForCommand = () => {
    throw new MerganserError('OUT_OF_MEMORY', 'full');
  };
  expect(() => finish(failingReplacement(db))).toThrow(TOO_LARGE);
  db.host.memory.checkRoomForCommand = () => undefined;
  replicate(db, other);
  expect([(await exported(db)) === before, (await exported(other)) === before]).toEqual([true, true]);
});

it('a log that is too large is refused before it replaces a key, so the writes of others stay', () => {
  const db = withLargeSet();
  db.host.maxCellBytes = 50_000;
  let writes = 0;
  expect(() => {
    for (const _ of db.importKeys(true, false).add(LARGE_LOG))
      if (db.type('k') === 'set') db.set('k').add(`new ${writes++}`);
  }).toThrow(TOO_LARGE);
  expect([writes > 0, db.set('k').size()]).toEqual([true, 1200 + writes]);
});

it.each(['between its parts', 'after its last part', 'during its removal'])(
  'a new key that is given up keeps what another region writes to it %s',
  (moment) => {
    const [db, other] = [store(), store('b')];
    const writeAt = (now: string): void => {
      if (now !== moment) return;
      replicate(db, other);
      other.map('k').set('1100', 'of a client');
      replicate(other, db);
    };
    const keys = db.importKeys(false, false);
    const fields = Array.from({ length: 1200 }, (_, i) => [`${i}`, { register: i }]);
    finish(keys.add({ key: 'k', type: 'map', value: Object.fromEntries(fields), more: true }));
    writeAt('between its parts');
    finish(keys.add({ key: 'k', type: 'map', value: { last: { register: 1 } }, more: true }));
    writeAt('after its last part');
    const removal = keys.abandon();
    removal.next();
    writeAt('during its removal');
    finish(removal);
    expect(db.map('k').get('1100')).toBe('of a client');
    expect([db.keysInImport.size, db.replica.changes.onChange]).toEqual([0, undefined]);
  },
);

it('a part that stays because a client has set its expiry is written anew by the next import', async () => {
  const db = store();
  const keys = db.importKeys(false, false);
  finish(keys.add({ key: 'k', type: 'set', value: ['a'], more: true }));
  db.expire('k', 5000);
  finish(keys.abandon());
  await importKeys(db, bytesOf('{"key":"k","type":"set","value":["a","b"]}'), MERGE);
  expect(db.set('k').size()).toBe(2);
});

it('a key of another type that a client has created in place of a part keeps its expiry and content', async () => {
  const db = store();
  const keys = db.importKeys(false, false);
  finish(keys.add({ key: 'k', type: 'set', value: ['a'], more: true }));
  db.delete('k');
  db.map('k').set('mine', 1);
  db.expire('k', 5000);
  finish(keys.abandon());
  await importKeys(db, bytesOf('{"key":"k","type":"set","value":["a","b"]}'), MERGE);
  expect([db.type('k'), db.ttl('k')]).toEqual(['map', 5000]);
});

it('the removal of a part keeps a write of its last pause if it is given up and begun again', () => {
  const db = store();
  const keys = db.importKeys(false, false);
  finish(keys.add({ key: 'k', type: 'set', value: Array.from({ length: 1200 }, (_, i) => `${i}`), more: true }));
  const removal = keys.abandon();
  removal.next();
  db.set('k').add('of a client');
  removal.return();
  finish(keys.abandon());
  expect(db.set('k').has('of a client')).toBe(true);
});

it('an incomplete key is still incomplete after a failed replacement', async () => {
  const part = JSON.stringify({ key: 'k', type: 'set', value: ['a'], more: true });
  const db = importUntilKilled(store(), [part], false, 0) as Engine;
  expect(() => finish(failingReplacement(db))).toThrow(TOO_LARGE);
  await importKeys(db, bytesOf('{"key":"k","type":"set","value":["a","b"]}'), MERGE);
  expect(db.set('k').size()).toBe(2);
});

it('a large map remains if its replacement would overflow the sum that a field had before', async () => {
  const db = store();
  for (let i = 0; i < 1200; i++) db.map('k').set(`${i}`, i);
  db.map('k').increment('sum', 2 ** 52);
  const before = await exported(db);
  await expect(importKeys(db, bytesOf(before), { replace: true, dryRun: false })).rejects.toThrow('safe integers');
  expect(await exported(db)).toBe(before);
});

it('a key that was deleted after an incomplete import, and created again, exists', async () => {
  const db = store();
  const line = JSON.stringify({ key: 'k', type: 'set', value: ['a'], more: true });
  const restarted = importUntilKilled(db, [line], false, 0) as Engine;
  restarted.delete('k');
  restarted.set('k').add('new');
  const complete = '{"key":"k","type":"set","value":["a"]}';
  expect(await importKeys(restarted, bytesOf(complete), MERGE)).toMatchObject({ imported: 0, existing: 1 });
  expect(restarted.set('k').values()).toEqual(['new']);
});

it('an import waits until another one has written or removed a key', async () => {
  const db = store();
  db.defaultTtls = { k: 60_000 };
  const lines = [{ value: ['a'], more: true }, { value: ['b'] }].map((part) =>
    JSON.stringify({ key: 'k', type: 'set', ...part }),
  );
  let second: Promise<unknown> | undefined;
  const broken = (async function* (): AsyncGenerator<Uint8Array> {
    yield* bytesOf(`${lines[0]}\n`);
    second = importKeys(db, bytesOf(lines.join('\n')), MERGE);
    for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate);
  })();
  await expect(importKeys(db, broken, MERGE)).rejects.toThrow('the rest of "k" is missing');
  expect(await second).toMatchObject({ imported: 1, existing: 0 });
  expect([db.set('k').values(), db.ttl('k')]).toEqual([['a', 'b'], 60_000]);
});

it('an export shows one moment and can be limited to a prefix', async () => {
  const db = store();
  for (let i = 0; i < 3000; i++) db.increment(`a/${i}`);
  db.increment('b');
  let text = '';
  for await (const chunk of exportKeys(db, 'a/')) {
    for (const key of db.keys('a/', { limit: 100 })) db.delete(key);
    db.increment('a/new');
    text += new TextDecoder().decode(chunk);
  }
  const lines = text.trimEnd().split('\n');
  expect([lines.length, lines.every((line) => line.endsWith('"value":1}')), db.replica.beforeImages.open]).toEqual([
    3000,
    true,
    [],
  ]);
});

it('a gauge with shares of other nodes is not replaced, and the node continues', async () => {
  const [db, other] = [store(), store('b')];
  other.gauge('k').set(3);
  replicate(other, db);
  const value = Array.from({ length: 3000 }, (_, i) => `new ${i}`);
  const line = JSON.stringify({ key: 'k', type: 'set', value });
  await expect(importKeys(db, bytesOf(line), { ...MERGE, replace: true })).rejects.toThrow('"k" is a gauge, not a set');
  expect([db.replica.unmergedCells, db.type('k'), db.gauge('k').value()]).toEqual([0, 'gauge', 3]);
});

it('an import replaces all types that regions have created under a name at the same time', async () => {
  const [db, other] = [store(), store('b')];
  db.register('k').set('text');
  other.counter('k').increment();
  replicate(other, db);
  const value = Array.from({ length: 3000 }, (_, i) => `new ${i}`);
  const line = JSON.stringify({ key: 'k', type: 'set', value });
  await importKeys(db, bytesOf(line), { ...MERGE, replace: true });
  expect([db.replica.unmergedCells, db.type('k'), db.set('k').size()]).toEqual([0, 'set', 3000]);
});

it.each([
  ['register', '{"id": 12345678901234567890}', 'would be rounded'],
  ['stream', '[{"group": "g", "after": "0-0", "raed": 1}]', 'there is no field "raed"'],
  ['map', '{"a": {}}', 'with one type for each field'],
])('an import refuses the %s %s, of which it would lose a part', async (type, value, error) => {
  const line = `{"key": "a", "type": "${type}", "value": ${value}}\n`;
  await expect(importKeys(store(), bytesOf(line), MERGE)).rejects.toThrow(error);
});

it('an import keeps long numbers that are exact or in texts', async () => {
  const [db, copy] = [store(), store()];
  const value = [2 ** 60, 1e20, 0.1 + 0.2, '" 12345678901234567890'];
  db.register('a').set(value);
  await importKeys(copy, bytesOf(await exported(db)), MERGE);
  expect(copy.register('a').get()).toEqual(value);
});

it('an export and an import keep the sign of zero', async () => {
  const [db, copy] = [store(), store()];
  const values = [-0, { a: [0, -0, '-0'] }, ['x'.repeat(5000), -0]];
  for (const [i, value] of values.entries()) {
    db.register(`r${i}`).set(value);
    db.map('m').set(`f${i}`, value);
    db.list('l').append(value);
  }
  await importKeys(copy, bytesOf(await exported(db)), MERGE);
  expect(values.map((_, i) => copy.register(`r${i}`).get())).toEqual(values);
  expect(Object.values(copy.map('m').value())).toEqual(values);
  expect(copy.list('l').values()).toEqual(values);
});

it('an import ends before its next line once the node has refused it for lack of memory', async () => {
  const [db, memory] = [store(), new ImportMemory()];
  const importing = importKeys(db, bytesOf('{"key":"calls","type":"counter","value":3}'), MERGE, memory);
  memory.released.abort(new Error('too large'));
  await expect(importing).rejects.toThrow('too large');
  expect(db.counter('calls').value()).toBe(0);
});

it('a key stays as it is if its replacement has another setting', async () => {
  const db = store();
  for (let i = 0; i < 1500; i++) db.log('log', { cap: 2000 }).append(i);
  db.counter('money', { scale: 2 }).increment(1.5);
  db.window('window', { keep: 3_600_000 }).add();
  const before = await exported(db);
  for (const text of [
    (await exported(db, 'log')).replaceAll('"cap":2000', '"cap":5000'),
    '{"key":"money","type":"counter","value":5}\n',
    (await exported(db, 'window')).replace('"keep":3600000', '"keep":86400000'),
  ]) {
    const importing = importKeys(db, bytesOf(text), { replace: true, dryRun: false });
    await expect(importing).rejects.toMatchObject({ code: 'CONFIG_CONFLICT' });
  }
  expect(await exported(db)).toBe(before);
});

it('a window keeps its retention if its replacement names none', async () => {
  const [db, keep] = [store(), 90 * 86_400_000];
  db.window('window', { keep, bucket: 86_400_000 }).add();
  const line = { key: 'window', type: 'window', value: [[NOW, 5]] };
  await importKeys(db, bytesOf(JSON.stringify(line)), { ...MERGE, replace: true });
  expect(JSON.parse(await exported(db))).toEqual({ ...line, keep });
});

it.each<[string, (db: Engine, name: string) => unknown]>([
  ['list', (db, name) => db.list('k').append(name)],
  ['stream', (db, name) => db.stream('k').add(name)],
  ['sorted set', (db, name) => db.sorted('k').set(name, 1)],
  ['set', (db, name) => db.set('k').add(name)],
  ['map', (db, name) => db.map('k').set(name, 1)],
  ['set in a map', (db, name) => db.map('k').add('tags', name)],
])('the first line of a large %s is exported before the other elements are read', (_, add) => {
  const db = store();
  for (let i = 0; i < 3000; i++) add(db, `${i}`);
  const copy = db.snapshotView().accessTo('k');
  const { calls } = vi.spyOn(copy.replica.moment, 'hold').mock;
  const listed: number[] = [];
  for (const step of readPlainKey(copy, 'k')) if (Array.isArray(step)) listed.push(calls.length);
  expect(listed.map((bytes) => bytes < calls.length)).toEqual([true, expect.any(Boolean), false]);
});

it('a set that is sorted in several runs is exported in order', async () => {
  const db = store();
  const names = Array.from({ length: 20_000 }, (_, i) => `${(i * 7919) % 20_000}`);
  for (const name of names) db.set('k').add(name);
  db.set('k').delete(names.pop() as string);
  const lines = (await exported(db)).trimEnd().split('\n');
  expect(lines.flatMap((line) => JSON.parse(line).value)).toEqual(names.toSorted());
});

it('a stream without entries and groups can be exported and imported', async () => {
  const [db, copy] = [store(), store('b')];
  db.stream('events').setHistory('0-0', '0-0', 0);
  await importKeys(copy, bytesOf(await exported(db)), MERGE);
  expect(copy.type('events')).toBe('stream');
});

it('an export has the exact maximum of quantiles, the last id of a stream, and all members of a presence', async () => {
  const [db, copy] = [store(), store('b')];
  db.quantiles('latency').add(100, 3);
  db.stream('events').add(1, { id: '1-1' });
  db.stream('events').setHistory('9-9', '0-0', 0);
  for (let i = 0; i < 1200; i++) db.presence('room').join(`${i}`);
  await importKeys(copy, bytesOf(await exported(db)), MERGE);
  const { value: members } = JSON.parse(await exported(db, 'room')) as { value: string[] };
  const shown = [copy.quantiles('latency').summary()?.max, copy.stream('events').history().last, members.length];
  expect(shown).toEqual([100, '9-9', 1200]);
});

const ENTRIES = Array.from({ length: 1000 }, (_, i) => [`${i + 2}-0`, i]);
const HALF = 2 ** 52;

it.each([
  ['ids that fall between two parts of a line', 'stream', [{ value: [...ENTRIES, ['1-0', 0]] }]],
  ['ids that fall between two lines', 'stream', [{ value: [['2-0', 0]] }, { value: [['2-0', 0]] }]],
  [
    'an entry before the last id',
    'stream',
    [{ value: [{ last: '9-0', deleted: '0-0', removed: 1 }] }, { value: [['2-0', 0]] }],
  ],
  ['a field with two types', 'map', [{ value: { a: { register: 1 } } }, { value: { a: { set: ['x'] } } }]],
  ['a field that overflows', 'map', [{ value: { a: { counter: HALF } } }, { value: { a: { counter: HALF } } }]],
  ['a bucket that overflows', 'window', [{ value: [[NOW, HALF]] }, { value: [[NOW, HALF]] }]],
  ['a counter in two lines', 'counter', [{ value: HALF }, { value: HALF }]],
  [
    'two caps',
    'log',
    [
      { cap: 5, value: [[NOW, 1]] },
      { cap: 6, value: [[NOW, 2]] },
    ],
  ],
])('a key remains, and a dry run fails too, if its replacement has %s', async (_, type, parts) => {
  const db = store();
  db.stream('k').add('old');
  const before = await exported(db);
  const text = parts
    .map((part, i) => JSON.stringify({ key: 'k', type, ...part, more: i < parts.length - 1 }))
    .join('\n');
  for (const dryRun of [false, true]) {
    await expect(importKeys(db, bytesOf(text), { replace: true, dryRun })).rejects.toThrow(MerganserError);
    expect(await exported(db)).toBe(before);
  }
});

it('a gauge keeps its own share if the shares of other nodes prevent its replacement', async () => {
  const [db, other] = [store(), store('b')];
  db.gauge('k').set(1);
  other.gauge('k').set(2);
  replicate(other, db);
  const text = JSON.stringify({ key: 'k', type: 'stream', value: [...ENTRIES, ['5000-0', 0]] });
  await expect(importKeys(db, bytesOf(text), { replace: true, dryRun: false })).rejects.toThrow(MerganserError);
  expect(db.gauge('k').value()).toBe(3);
});

it('a new stream refuses the entries of clients while it is imported', () => {
  const db = store();
  const stream = db.stream('k');
  const steps = db.importKeys(true, false).add({ key: 'k', type: 'stream', value: [...ENTRIES, ['5000-0', 'last']] });
  while (stream.size() < ENTRIES.length) steps.next();
  expect(() => stream.add('refused')).toThrow(expect.objectContaining({ code: 'KEY_IN_IMPORT' }));
  finish(steps);
  stream.add('appended');
  expect(stream.last(2).map(({ value }) => value)).toEqual(['last', 'appended']);
});

it('an import leaves a stream alone that is created while its first line is checked', () => {
  const db = store();
  const keyImport = db.importKeys(false, false);
  const steps = keyImport.add({ key: 'k', type: 'stream', value: ENTRIES });
  steps.next();
  db.stream('k').add('of a client', { id: '7-0' });
  finish(steps);
  expect([keyImport.summary.existing, db.stream('k').last()]).toEqual([1, [{ id: '7-0', value: 'of a client' }]]);
});

it('an import refuses a later line that omits the setting of the first', () => {
  const keyImport = store().importKeys(false, false);
  finish(keyImport.add({ key: 'k', type: 'window', keep: 90 * 86_400_000, value: [[NOW, 5]], more: true }));
  expect(() => finish(keyImport.add({ key: 'k', type: 'window', value: [[NOW, 7]] }))).toThrow('differ in "keep"');
});

it('an export omits a new key that is being imported', async () => {
  const db = store();
  db.set('k').add('a');
  finish(db.importKeys(false, false).add({ key: 'new', type: 'set', value: ['first'], more: true }));
  expect(await exported(db)).toBe('{"key":"k","type":"set","value":["a"]}\n');
});

it.each(['before', 'during'])('an import removes a large key in steps that expires %s it', (time) => {
  const db = store();
  for (let i = 0; i < 3000; i++) db.set('k').add(`${i}`);
  const stored = (): number => db.replica.containers.live(db.replica.cells.findKey(set.tag, 'k'));
  const keyImport = db.importKeys(true, false);
  const line = { key: 'k', type: 'set', value: ['new'] };
  if (time === 'during') finish(keyImport.add({ ...line, more: true }));
  db.expireAt('k', NOW - 1);
  finish(db.importKeys(true, true).add(line));
  const sizes = [stored()];
  for (const _ of keyImport.add(line)) sizes.push(stored());
  expect([sizes[0], sizes.some((size) => size > 1 && size < 3000)]).toEqual([3000, true]);
  expect([db.set('k').values(), db.ttl('k')]).toEqual([['new'], Infinity]);
});

it.each([10, 1000])('lines without a cap may have as many entries as the log keeps: %i', async (cap) => {
  const db = store();
  db.log('k', { cap }).append('old');
  const replaceWith = (length: number): Promise<unknown> => {
    const line = JSON.stringify({ key: 'k', type: 'log', value: Array.from({ length }, () => [NOW, 1]) });
    return importKeys(db, bytesOf(line), { ...MERGE, replace: true });
  };
  await expect(replaceWith(cap + 1)).rejects.toThrow(`"k" keeps ${cap} entries`);
  expect(db.log('k').size()).toBe(1);
  await replaceWith(cap);
  expect(db.log('k').size()).toBe(cap);
});

it.each<[string, (db: Engine) => void, object]>([
  ['log', (db) => db.log('trial', { cap: 7 }).append(1), { cap: 5, value: [[NOW, 1]] }],
  ['counter', (db) => db.counter('trial', { scale: 1 }).increment(1), { scale: 2, value: 1.25 }],
])('a dry run does not depend on the setting of a deleted %s named "trial"', async (type, create, content) => {
  const db = store();
  create(db);
  db.delete('trial');
  const line = JSON.stringify({ key: 'k', type, ...content });
  expect(await importKeys(db, bytesOf(line), { ...MERGE, dryRun: true })).toMatchObject({ imported: 1 });
});

it('dry runs reuse the name under which earlier ones have tried their writes', async () => {
  const [db, other] = [store(), store('b')];
  fill(db);
  const text = await exported(db);
  const cellsAfterDryRun = async (): Promise<number> => {
    await importKeys(other, bytesOf(text), { ...MERGE, dryRun: true });
    return other.replica.cells.cellsOfKey('trial.').length;
  };
  expect([await cellsAfterDryRun(), await cellsAfterDryRun()]).toEqual([0, 0]);
});

it('a doc is exported with the operations that wait for missing ones, but without deleted text', async () => {
  const [db, copy, editor] = [store(), store(), new Y.Doc()];
  const updates: Uint8Array[] = [];
  editor.on('update', (update: Uint8Array) => updates.push(update));
  const body = editor.getText('body');
  for (const text of ['secret a', 'b', 'c secret d']) body.insert(body.length, text);
  body.delete(10, 8);
  body.delete(0, 7);
  const [missing] = updates.splice(1, 1);
  for (const update of updates) db.doc('k').apply(update);
  const text = await exported(db);
  for (const update of [(JSON.parse(text) as { value: string[] }).value].flat())
    expect(Buffer.from(update, 'base64url').toString()).not.toContain('secret');
  await importKeys(copy, bytesOf(text), MERGE);
  expect(await exported(copy)).toBe(text);
  copy.doc('k').apply(missing!);
  expect(copy.doc('k').toJSON()).toEqual({ body: 'abcd' });
});

it('a doc on which Yjs fails is exported as its stored updates, and the export continues', async () => {
  const [db, copy] = [store(), store()];
  for (const letter of 'ab') db.doc('a').transact((page) => page.getText('t').insert(0, letter));
  db.increment('b');
  const failing = vi.spyOn(Doc.prototype, 'updateInSteps').mockImplementation(() => {
    throw new TypeError('a bug of Yjs');
  });
  onTestFinished(() => failing.mockRestore());
  await importKeys(copy, bytesOf(await exported(db)), MERGE);
  expect([copy.doc('a').toJSON(), copy.counter('b').value()]).toEqual([{ t: 'ba' }, 1]);
});

it('the stored updates in an export have no deleted content', async () => {
  const [db, copy] = [store(), store()];
  const secrets = ['secret', { secret: 1 }, new TextEncoder().encode('secret'), new Y.Text('secret')];
  db.doc('k').transact((page) => {
    page.getText('t').insert(0, 'ä😀secret😀b secret😀c');
    (page.getText('t') as Y.Text).insertEmbed(0, { image: 'secret' }, { link: 'secret' });
    page.getArray('a').push([1, ...secrets, 'secret', 2]);
    page.getMap('m').set('field', 'secret');
  });
  db.doc('k').transact((page) => page.getText('t').delete(13, 8));
  db.doc('k').transact((page) => {
    page.getText('t').delete(4, 8);
    page.getText('t').delete(0, 1);
    page.getArray('a').delete(1, 5);
    page.getMap('m').set('field', 'new');
  });
  const failing = vi.spyOn(Doc.prototype, 'updateInSteps').mockImplementation(() => {
    throw new TypeError('a bug of Yjs');
  });
  onTestFinished(() => failing.mockRestore());
  const text = await exported(db);
  for (const update of (JSON.parse(text) as { value: string[] }).value)
    expect(Buffer.from(update, 'base64url').toString()).not.toContain('secret');
  await importKeys(copy, bytesOf(text), MERGE);
  expect(copy.doc('k').toJSON()).toEqual({ t: 'ä😀b\ufffdc', a: [1, 2], m: { field: 'new' } });
});

it.each([new MerganserError('OUT_OF_MEMORY', 'the heap is full'), new RangeError('Array buffer allocation failed')])(
  'an export ends without the stored updates of a doc that does not fit: $message',
  async (error) => {
    const db = store();
    db.doc('k').transact((page) => page.getText('t').insert(0, 'secret'.repeat(20_000)));
    db.host.memory.checkRoomForCommand = () => {
      throw error;
    };
    await expect(exported(db)).rejects.toThrow(error.message);
  },
);

it('an export writes a large nested value without decoding it', async () => {
  const db = store();
  const value = { list: Array.from({ length: 50_000 }, () => ({})), zero: -0, bytes: Uint8Array.of(1), text: 'ä"\n' };
  db.register('k').set(value);
  const decode = vi.spyOn(EncodedValue.prototype, 'decode');
  onTestFinished(() => decode.mockRestore());
  const text = await exported(db);
  expect(decode).not.toHaveBeenCalled();
  const other = store();
  await importKeys(other, bytesOf(text), MERGE);
  expect(other.register('k').get()).toEqual(value);
});

it('imports the export of a window with decimal places', async () => {
  const [db, copy] = [store(), store('b')];
  db.window('revenue', { scale: 2 }).add(19.99);
  await importKeys(copy, bytesOf(await exported(db)), MERGE);
  expect(copy.window('revenue', { scale: 2 }).sum(0, 2 * NOW)).toBe(19.99);
});
