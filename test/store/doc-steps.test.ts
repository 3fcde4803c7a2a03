/** Tests that a small request causes no long step, whatever the document contains. */
import * as encoding from 'lib0/encoding';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import * as Y from 'yjs';
import { finish, type Steps } from '../../src/base/steps.js';
import { cellDigest } from '../../src/store/digest.js';
import { DigestWalk } from '../../src/store/digest-walk.js';
import type { Doc } from '../../src/store/handles/doc.js';
import { totalOf } from '../../src/sync/scrub/bucket-digests.js';
import { executed, startCountingBlocks } from '../executed-blocks.js';
import { store } from './a-store.js';

const SIZE = 4000;
/** Executed blocks in one step: about a millisecond. */
const LIMIT = 40_000;

beforeAll(startCountingBlocks);

type Id = readonly [client: number, clock: number];

interface Operation {
  readonly content: Y.Item['content'];
  readonly after?: Id;
  readonly parent?: Id | string;
  readonly field?: string;
}

/** Encodes the first operations of each client, and deleted operations. */
function updateOf(clients: readonly (readonly [number, Operation[]])[], deleted: readonly Id[] = []): Uint8Array {
  const encoder = new Y.UpdateEncoderV1();
  const write = (...numbers: number[]): void => numbers.forEach((n) => encoding.writeVarUint(encoder.restEncoder, n));
  write(clients.length);
  for (const [client, operations] of clients) {
    write(operations.length, client, 0);
    for (const { content, after, parent = 'root', field = null } of operations) {
      const owner = (typeof parent === 'string' ? parent : Y.createID(...parent)) as Y.ID;
      const origin = after === undefined ? null : Y.createID(...after);
      new Y.Item(Y.createID(client, 0), null, origin, null, null, owner, field, content).write(encoder, 0);
    }
  }
  write(deleted.length);
  for (const [client, clock] of deleted) write(client, 1, clock, 1);
  return encoder.toUint8Array();
}

function many<T>(item: (i: number) => T, length = SIZE): T[] {
  return Array.from({ length }, (_, i) => item(i));
}

const value = (): Y.ContentAny => new Y.ContentAny([1]);
const aMap = (): Y.ContentType => new Y.ContentType(new Y.Map());
const ONE_FIELD = updateOf([[2, [{ parent: 'other', field: 'a', content: value() }]]]);

const wideMap = (): Uint8Array =>
  updateOf([
    [
      1,
      [
        { field: 'a', content: aMap() },
        ...many((i): Operation => ({ parent: [1, 0], field: `${i}`, content: value() })),
      ],
    ],
  ]);
const deepMap = (): Uint8Array =>
  updateOf([[1, many((i): Operation => ({ parent: i === 0 ? 'root' : [1, i - 1], field: 'a', content: aMap() }))]]);
const manyEditors = (): Uint8Array => updateOf(many((i) => [i + 10, [{ field: `${i}`, content: value() }]]));
const longArray = (): Uint8Array => updateOf([[1, [{ content: new Y.ContentAny(many((i) => i, 10 * SIZE)) }]]]);

function docWith(update: Uint8Array): Doc {
  const doc = store().doc('page');
  doc.observe(() => undefined);
  doc.apply(update);
  return doc;
}

/** The most blocks in a step. Counting is slow, so it happens only for every few steps together. */
function longestStep(steps: Steps<unknown>, together = 1): number {
  let most = 0;
  executed();
  for (let isDone = false; !isDone; most = Math.max(most, executed()))
    for (let left = together; left > 0 && !isDone; left--) isDone = steps.next().done === true;
  return most;
}

describe('short steps suffice', () => {
  it.each<[string, () => Uint8Array, Uint8Array]>([
    ['deletes a large nested type', wideMap, updateOf([], [[1, 0]])],
    ['replaces a large nested type', wideMap, updateOf([[2, [{ after: [1, 0], content: value() }]]])],
    ['deletes deeply nested types', deepMap, updateOf([], [[1, 0]])],
    [
      'changes deeply nested types',
      deepMap,
      updateOf([[2, many((i): Operation => ({ parent: [1, SIZE - 1 - i], field: 'b', content: value() }), 20)]]),
    ],
    ['changes a document with many editors', manyEditors, ONE_FIELD],
    [
      'arrives while many editors wait for each other',
      () => updateOf(many((i) => [i + 10, [{ after: [i + 9, 0], content: value() }]])),
      ONE_FIELD,
    ],
    [
      'changes the last of many roots',
      () => updateOf([[1, many((i) => ({ parent: `${i}`, content: value() }))]]),
      updateOf([[2, many((i) => ({ parent: `${SIZE - 1}`, field: `${i}`, content: value() }), 50)]]),
    ],
    [
      'inserts beside many concurrent insertions',
      () => updateOf([[1, many((i): Operation => ({ ...(i > 0 && { after: [1, i - 1] }), content: aMap() }))]]),
      updateOf([[2, [{ content: value() }]]]),
    ],
  ])('for an update that %s', (_, content, update) => {
    const doc = docWith(content());
    expect(longestStep(doc.applyInSteps(update))).toBeLessThan(LIMIT);
  });

  it('for the update after which earlier ones may be merged', () => {
    const doc = docWith(wideMap());
    doc.apply(updateOf([[2, many((i) => ({ field: `${i}`, content: value() }))]]));
    const small = (i: number): Uint8Array => updateOf([[i + 10, [{ field: `new ${i}`, content: value() }]]]);
    for (let i = 0; i < 31; i++) doc.apply(small(i));
    expect(longestStep(doc.applyInSteps(small(31)))).toBeLessThan(LIMIT);
  });

  it('to apply and to encode a long array', () => {
    const doc = docWith(ONE_FIELD);
    expect(longestStep(doc.applyInSteps(longArray()))).toBeLessThan(4 * LIMIT);
    expect(longestStep(doc.updateInSteps(), 4)).toBeLessThan(LIMIT);
  });

  it('for the markup of a text with many formats', () => {
    const formats = many((i) => [new Y.ContentFormat(`f${i}`, {}), new Y.ContentString('x')], 200).flat();
    const parts = formats.map((content, i): Operation => ({
      ...(i > 0 && { after: [1, i] }),
      parent: [1, 0],
      content,
    }));
    const doc = docWith(updateOf([[1, [{ content: new Y.ContentType(new Y.XmlText()) }, ...parts]]]));
    expect(longestStep(doc.toJsonInSteps(), 2)).toBeLessThan(LIMIT);
  });
});

it('a comparison reads a large document in slices, as it was at the first one', () => {
  const db = store();
  const fields = many((i) => ({ field: `the field with the number ${i}`, content: value() }), 5 * SIZE);
  db.doc('page').apply(updateOf([[1, fields]]));
  const walk = new DigestWalk(db.replica, db.replica.vv.clone(), 0, 8);
  const expected = cellDigest(db.replica, 1);
  walk.step(1000);
  expect([walk.done, walk.isInterrupted]).toEqual([false, true]);
  db.doc('page').delete();
  while (!walk.done) walk.step(0);
  expect(totalOf(walk)).toEqual({ high: expected.high | 0, low: expected.low | 0 });
});

it('the markup for formats has a limit, although each run of characters repeats them', () => {
  const editor = new Y.Doc();
  const text = new Y.XmlText();
  editor.getXmlFragment('root').push([text]);
  text.insert(0, 'x', { ['a'.repeat(100_000)]: {} });
  for (let i = 0; i < 400; i++) text.insert(1, 'x');
  expect(() => docWith(Y.encodeStateAsUpdate(editor)).toJSON()).toThrow('characters of markup');
});

it.each([
  ['array', Y.ContentAny, longArray()],
  ['text', Y.ContentString, updateOf([[1, [{ content: new Y.ContentString('é'.repeat(20 * SIZE)) }]]])],
])('a deletion within a long %s copies only a short part of it', (_, { prototype }, content) => {
  const doc = docWith(content);
  const split = vi.spyOn(prototype as Y.ContentAny, 'splice');
  onTestFinished(() => split.mockRestore());
  for (const clock of [1, 30_000]) doc.apply(updateOf([], [[1, clock]]));
  const rests = split.mock.results.map(({ value: rest }) => (rest as Y.ContentAny).getLength());
  expect(Math.max(...rests)).toBeLessThan(10_000);
});

it('a long text or array stays the same when it is cut into pieces', () => {
  const editor = new Y.Doc();
  editor.getText('text').insert(0, 'a🦆é€'.repeat(10_000));
  editor.getArray('list').push(many((i) => ({ i })));
  const copy = new Y.Doc();
  Y.applyUpdate(copy, finish(docWith(Y.encodeStateAsUpdate(editor)).updateInSteps()));
  expect([copy.getText('text').toJSON(), copy.getArray('list').toJSON()]).toEqual(Object.values(editor.toJSON()));
});

it('the deletions that an editor repeats are not stored again', () => {
  const db = store();
  const doc = db.doc('page');
  const editor = new Y.Doc();
  const text = editor.getText('text');
  text.insert(0, 'ab'.repeat(200));
  for (let i = 0; i < 200; i++) text.delete(i, 1);
  doc.apply(Y.encodeStateAsUpdate(editor));
  const known = Y.encodeStateVector(editor);
  text.insert(0, 'new');
  const told: number[] = [];
  doc.observe((update) => told.push(update!.length));
  doc.apply(Y.encodeStateAsUpdate(editor, known));
  expect([told.length, told[0]! < 50, db.doc('page').toJSON()]).toEqual([1, true, editor.toJSON()]);
});
