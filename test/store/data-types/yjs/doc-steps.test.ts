/** Tests that a small request causes no long step, whatever the document contains. */
import * as encoding from 'lib0/encoding';
import { beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import * as Y from 'yjs';
import { finish, type Steps } from '../../../../src/base/steps.js';
import { cellDigest } from '../../../../src/store/replica/digests/digest.js';
import { DigestWalk } from '../../../../src/store/replica/digests/digest-walk.js';
import type { Engine } from '../../../../src/store/engine.js';
import { DigestRun } from '../../../../src/store/replica/digests/exact-digest.js';
import type { Doc } from '../../../../src/store/data-types/handles/doc.js';
import { totalOf } from '../../../../src/sync/scrub/bucket-digests.js';
import { executed, startCountingBlocks } from '../../../executed-blocks.js';
import { store } from '../../a-store.js';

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
  expect(walk.done).toBe(false);
  db.doc('page').delete();
  while (!walk.done) walk.step(1000);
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

describe('plain data that is read in steps', () => {
  /** Reads the document of an editor, which calls `edit` during each pause. */
  function readDuring(editor: Y.Doc, edit: (pause: number) => void): Record<string, unknown> {
    const doc = docWith(Y.encodeStateAsUpdate(editor));
    editor.on('update', (update: Uint8Array) => doc.apply(update));
    const steps = doc.toJsonInSteps();
    for (let pause = 0; ; pause++) {
      const step = steps.next();
      if (step.done === true) return step.value;
      edit(pause);
    }
  }

  it('has each value once, although other updates split and merge the items', () => {
    const editor = new Y.Doc();
    const list = editor.getArray<number | string>('list');
    // Values that are inserted at the front stay separate items.
    for (let i = SIZE - 1; i >= 0; i--) list.insert(0, [2 * i, 2 * i + 1]);
    const { list: read } = readDuring(editor, (pause) => {
      list.insert(list.length - 1 - 3 * pause, ['new']);
      list.push(['new']);
    });
    expect((read as unknown[]).filter((item) => item !== 'new')).toEqual(many((i) => i, 2 * SIZE));
  });

  it('continues within an item that was split, or has grown, during the pause', () => {
    const editor = new Y.Doc();
    const text = editor.getText('text');
    for (let i = 1; i < 2048; i++) text.insert(0, 'x');
    // The first step ends with this item.
    text.insert(text.length, 'ab');
    const grown = readDuring(editor, (pause) => pause === 0 && text.insert(text.length, 'cd'));
    const split = readDuring(editor, (pause) => pause === 0 && text.insert(text.length - 2, '-'));
    expect([grown, split]).toEqual(many(() => ({ text: `${'x'.repeat(2047)}abcd` }), 2));
  });

  it('has no emptied remains of nested types that were replaced or deleted', () => {
    const editor = new Y.Doc();
    const [map, list] = [editor.getMap('map'), editor.getArray('list')];
    const point = (): Y.Map<unknown> => new Y.Map([['x', 1]]);
    const replaceAll = (): void => void many((i) => map.set(`${i}`, point()), 100);
    replaceAll();
    list.push(many(point, 200));
    const read = readDuring(editor, (pause) =>
      editor.transact(() => {
        if (pause < 20) replaceAll();
        list.delete(list.length - 1);
      }),
    );
    expect(Object.values(read['map'] as object)).toEqual(many(() => ({ x: 1 }), 100));
    expect(new Set((read['list'] as unknown[]).map((item) => JSON.stringify(item)))).toEqual(new Set(['{"x":1}']));
  });

  it.each<[string, number, () => Y.Item['content']]>([
    ['a text', 5 * SIZE, () => new Y.ContentFormat('bold', true)],
    ['markup', SIZE, () => new Y.ContentType(new Y.XmlText())],
  ])('takes short steps for %s of many items', (_, length, content) => {
    const items = many((i): Operation => ({ ...(i > 0 && { after: [1, i - 1] }), content: content() }), length);
    expect(longestStep(docWith(updateOf([[1, items]])).toJsonInSteps())).toBeLessThan(LIMIT);
  });
});

it('an update that is encoded in steps keeps the fields that are overwritten meanwhile', () => {
  const [editor, other, copy] = [new Y.Doc(), new Y.Doc(), new Y.Doc()];
  for (let i = 0; i < 1000; i++) editor.getMap().set(`${i}`, i);
  Y.applyUpdate(other, Y.encodeStateAsUpdate(editor));
  const doc = docWith(Y.encodeStateAsUpdate(editor));
  for (const writer of [editor, other]) writer.on('update', (update: Uint8Array) => doc.apply(update));
  const steps = doc.updateInSteps();
  steps.next();
  editor.getMap().set('900', 'new');
  other.getMap().set('901', 'new');
  Y.applyUpdate(copy, finish(steps));
  expect({ '': copy.getMap().toJSON() }).toEqual(doc.toJSON());
});

describe('a large document', () => {
  function storeWithDoc(): Engine {
    const db = store();
    const fields = many((i) => ({ field: `the field with the number ${i}`, content: value() }));
    db.doc('page').apply(updateOf([[1, fields]]));
    return db;
  }

  it('is not read for its version', () => {
    const db = storeWithDoc();
    executed();
    db.version('page');
    expect(executed()).toBeLessThan(LIMIT / 10);
  });

  it.each<[string, (db: Engine, slice: number) => void]>([
    ['stays the same', () => undefined],
    ['changes once', (db, slice) => slice === 0 && db.doc('page').apply(ONE_FIELD)],
    ['is deleted', (db, slice) => slice === 0 && db.delete('page')],
  ])('is read in slices for the digest of the store, while it %s', (_, change) => {
    const db = storeWithDoc();
    const run = new DigestRun(db.replica);
    let slices = 0;
    for (run.step(1000); run.result === undefined; run.step(1000)) change(db, slices++);
    expect([slices > 0, run.result]).toEqual([true, db.digest()]);
  });

  it('that changes all the time does not keep the digest of the store from ending', () => {
    const db = storeWithDoc();
    const [doc, run] = [db.doc('page'), new DigestRun(db.replica)];
    for (let i = 0; i < 100 && run.result === undefined; i++) {
      doc.apply(updateOf([[i + 10, [{ field: `new ${i}`, content: value() }]]]));
      run.step(1000);
    }
    expect(run.result).toBe(db.digest());
  });
});
