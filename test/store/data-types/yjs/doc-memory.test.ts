/** Tests that updates of clients cannot fill the heap with a document whose encoding is small. */
import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { MerganserError } from '../../../../src/base/error.js';
import { finish, LATER, type Steps } from '../../../../src/base/steps.js';
import { Engine } from '../../../../src/store/engine.js';
import { Doc } from '../../../../src/store/data-types/handles/doc.js';
import { itAtSize } from '../../../at-size.js';

const TOO_LARGE = expect.objectContaining({ code: 'VALUE_TOO_LARGE' }) as Error;

/** Opens documents that may take a megabyte. */
function docsOfAMegabyte(): (key: string) => Doc {
  const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
  store.docBudgets.memory.limit = 1e6;
  return (key) => store.doc(key);
}

function updateOf(change: (doc: Y.Doc) => void, doc = new Y.Doc()): Uint8Array {
  const before = Y.encodeStateVector(doc);
  doc.transact(() => change(doc));
  return Y.encodeStateAsUpdate(doc, before);
}

function arrays(length: number): unknown[] {
  return Array.from({ length }, () => []);
}

it.each<[string, (doc: Y.Doc) => void]>([
  ['operations', (doc) => doc.getArray('a').push(arrays(3000).map(() => new Y.Map()))],
  ['values', (doc) => doc.getArray('a').push(arrays(10_000))],
  ['nested values', (doc) => doc.getMap('m').set('field', { nested: arrays(10_000) })],
  ['embedded values', (doc) => doc.getText('t').insertEmbed(0, arrays(10_000))],
  ['formats', (doc) => doc.getText('t').insert(0, 'x', { format: arrays(10_000) })],
  ['subdocuments', (doc) => doc.getArray('a').push(arrays(300).map(() => new Y.Doc()))],
])('refuses a short update with too many %s', (_, change) => {
  const doc = docsOfAMegabyte()('notes');
  const update = updateOf(change);
  expect(update.length).toBeLessThan(50_000);
  expect(() => finish(doc.applyInSteps(update))).toThrow(TOO_LARGE);
  finish(doc.applyInSteps(updateOf((other) => other.getText('t').insert(0, 'fits'))));
  expect(doc.toJSON()).toEqual({ t: 'fits' });
});

it('counts the values of earlier updates, unless they were replaced', () => {
  const doc = docsOfAMegabyte()('notes');
  const editor = new Y.Doc();
  const set = (field: string): void =>
    finish(doc.applyInSteps(updateOf(() => editor.getMap('m').set(field, arrays(1000)), editor)));
  for (let i = 0; i < 20; i++) set('same');
  expect(() => {
    for (let i = 0; i < 20; i++) set(`field ${i}`);
  }).toThrow(TOO_LARGE);
});

itAtSize.each<[string, (doc: Y.Doc, i: number) => void]>([
  ['text', (doc) => doc.getText('t').insert(0, 'é漢'.repeat(2000))],
  ['bytes', (doc) => doc.getArray('a').push([new Uint8Array(10_000)])],
  ['strings', (doc) => doc.getArray('a').push(['漢'.repeat(3000)])],
  ['objects', (doc) => doc.getArray('a').unshift(arrays(50).map((_, i) => ({ i })))],
  ['fields', (doc, i) => arrays(20).forEach((_, j) => doc.getMap('m').set(`${i} ${j}`, j))],
  ['deletions', (doc) => arrays(10).forEach(() => (doc.getText('t').insert(0, 'ab'), doc.getText('t').delete(0, 1)))],
])('accepts a document as a whole that small edits have filled with %s', (_, change) => {
  const open = docsOfAMegabyte();
  const [grown, editor] = [open('grown'), new Y.Doc()];
  const updates: Uint8Array[] = [];
  editor.on('update', (update: Uint8Array) => updates.push(update));
  for (let i = 0; i < 400; i++) editor.transact(() => change(editor, i));
  expect(() => updates.forEach((update) => finish(grown.applyInSteps(update)))).toThrow(TOO_LARGE);
  finish(open('whole').applyInSteps(grown.update()));
  expect(JSON.stringify(open('whole'))).toBe(JSON.stringify(grown));
});

it('accepts a deletion from a full document, and then overwrites of a large value', () => {
  const doc = docsOfAMegabyte()('notes');
  const editor = new Y.Doc();
  editor.on('update', (update: Uint8Array) => finish(doc.applyInSteps(update)));
  const map = editor.getMap('m');
  map.set('first', 'x'.repeat(950_000));
  map.delete('first');
  for (let i = 0; i < 10; i++) map.set('same', `${i}`.repeat(400_000));
  expect(doc.toJSON()).toEqual({ m: map.toJSON() });
});

/** Returns an editor with a text of this length, which the document has too. */
function editorOfText(doc: Doc, length: number): Y.Doc {
  const editor = new Y.Doc();
  doc.apply(updateOf(() => editor.getText('t').insert(0, 'x'.repeat(length)), editor));
  return editor;
}

/** An update that deletes every second letter from a position on. It repeats the editor's earlier deletions. */
function scatteredDeletions(editor: Y.Doc, count: number, from = 0): Uint8Array {
  return updateOf(() => arrays(count).forEach((_, i) => editor.getText('t').delete(from + i, 1)), editor);
}

itAtSize.each([1500, 3000])('refuses %i scattered deletions, which would take a document beyond the limit', (count) => {
  const doc = docsOfAMegabyte()('notes');
  const update = scatteredDeletions(editorOfText(doc, 6000), count);
  expect(() => finish(doc.applyInSteps(update))).toThrow(TOO_LARGE);
  expect(doc.toJSON()).toEqual({ t: 'x'.repeat(6000) });
});

it('lets clients copy and shrink a document that scattered deletions have filled', () => {
  const open = docsOfAMegabyte();
  const doc = open('notes');
  const editor = editorOfText(doc, 500_000);
  expect(() => {
    for (let i = 0; i < 1000; i += 50) finish(doc.applyInSteps(scatteredDeletions(editor, 50, i)));
  }).toThrow(TOO_LARGE);
  finish(open('whole').applyInSteps(doc.update()));
  finish(doc.applyInSteps(updateOf(() => editor.getText('t').delete(5000, 400_000), editor)));
  finish(doc.applyInSteps(updateOf(() => editor.getText('t').insert(0, 'fits'), editor)));
  expect(doc.toJSON()).toEqual({ t: editor.getText('t').toJSON() });
});

it('accepts a single deletion within the text of a nearly full document', () => {
  const doc = docsOfAMegabyte()('notes');
  const editor = editorOfText(doc, 920_000);
  finish(doc.applyInSteps(scatteredDeletions(editor, 1, 100)));
  expect(doc.toJSON()['t']).toHaveLength(919_999);
});

it('accepts only deletions that do not enlarge a document which is beyond the limit', () => {
  const doc = docsOfAMegabyte()('notes');
  const editor = editorOfText(doc, 1_500_000);
  finish(doc.applyInSteps(updateOf(() => editor.getText('t').delete(5000, 100_000), editor)));
  const update = scatteredDeletions(editor, 10);
  for (let i = 0; i < 2; i++) expect(() => finish(doc.applyInSteps(update))).toThrow(TOO_LARGE);
});

it('counts content once if an update repeats it', () => {
  const doc = docsOfAMegabyte()('notes');
  const text = (): Uint8Array => updateOf((page) => page.getText('t').insert(0, 'x'.repeat(600_000)));
  finish(doc.applyInSteps(text()));
  for (let i = 0; i < 3; i++) finish(doc.applyInSteps(doc.update()));
  expect(() => finish(doc.applyInSteps(text()))).toThrow(TOO_LARGE);
});

it('counts the insertions and deletions of the embedded store', () => {
  const doc = docsOfAMegabyte()('notes');
  const insert = (page: Y.Doc): void => page.getText('t').insert(0, 'x'.repeat(600_000));
  doc.transact(insert);
  expect(() => finish(doc.applyInSteps(updateOf(insert)))).toThrow(TOO_LARGE);
  doc.transact((page: Y.Doc) => page.getText('t').delete(0, 600_000));
  finish(doc.applyInSteps(updateOf(insert)));
});

it('counts an operation that waits for a missing one, but not the values that are replaced meanwhile', () => {
  const doc = docsOfAMegabyte()('notes');
  const [early, editor] = [new Y.Doc(), new Y.Doc()];
  early.getText('t').insert(0, 'missing');
  finish(doc.applyInSteps(updateOf(() => early.getText('t').insert(0, 'x'.repeat(500_000)), early)));
  const set = (length: number): void =>
    finish(doc.applyInSteps(updateOf(() => editor.getMap('m').set('same', 'x'.repeat(length)), editor)));
  for (let i = 0; i < 30; i++) set(50_000);
  expect(() => set(500_000)).toThrow(TOO_LARGE);
});

it('updates share the limit while they are decoded', () => {
  const open = docsOfAMegabyte();
  const update = updateOf((doc) => doc.getArray('a').push(arrays(6000)));
  const first = open('first').applyInSteps(update);
  first.next();
  expect(() => finish(open('second').applyInSteps(update))).toThrow(expect.objectContaining({ code: 'OVER_BUDGET' }));
  first.return();
  finish(open('second').applyInSteps(update));
  expect(open('second').toJSON()).toEqual({ a: arrays(6000) });
});

it('counts a shared copy that was measured while its update was decoded', () => {
  const { docCopies } = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
  const doc = docCopies.open('notes');
  for (const _ of doc.applyInSteps(updateOf((page) => page.getArray('a').push(arrays(10_000))))) docCopies.usedBytes();
  expect(docCopies.usedBytes()).toBe(doc.usedBytes);
});

/** A store with the documents `a`, `b` and `c` of 10 kB, and `long` of 100 kB. */
function storeWithDocs(): Engine {
  const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
  for (const [key, length] of Object.entries({ a: 10_000, b: 10_000, c: 10_000, long: 100_000 }))
    store.doc(key).apply(updateOf((page) => page.getText('t').insert(0, 'x'.repeat(length))));
  return store;
}

function begun(store: Engine, key: string): Steps<void> {
  const build = store.doc(key).followInSteps();
  build.next();
  return build;
}

it('builds documents of a similar size one after the other, in the order of their arrival', () => {
  const store = storeWithDocs();
  const [, a, b] = [begun(store, 'long'), begun(store, 'a'), begun(store, 'b')];
  expect(b.next().value).toBe(LATER);
  finish(a);
  const c = begun(store, 'c');
  expect(c.next().value).toBe(LATER);
  b.return();
  finish(c);
});

it('builds a document in a transaction at once, and others after a build was abandoned', () => {
  const store = storeWithDocs();
  begun(store, 'a');
  store.transaction(() => finish(store.doc('b').followInSteps()));
  expect([...store.doc('c').followInSteps()]).toContain(LATER);
});

it('counts an update of a few kilobytes by its decoded size', () => {
  const update = updateOf((doc) => doc.getArray('a').push(arrays(3900)));
  const open = docsOfAMegabyte();
  expect(() => {
    for (let i = 0; i < 10; i++) open(`notes ${i}`).applyInSteps(update).next();
  }).toThrow(expect.objectContaining({ code: 'OVER_BUDGET' }));
});

it.each([1, 20])('frees a document of %i updates that exhausts the memory, and builds it later', (updates) => {
  const store = storeWithDocs();
  const [writer, reader] = [store.doc('rows'), store.doc('rows')];
  for (let i = 0; i < updates; i++) writer.apply(updateOf((doc) => doc.getArray('a').push(arrays(4000 / updates))));
  store.host.memory.checkRoomForCommand = () => {
    throw new MerganserError('OUT_OF_MEMORY', 'full');
  };
  expect(() => reader.toJSON()).toThrow(expect.objectContaining({ code: 'OUT_OF_MEMORY' }));
  expect([reader.isBusy, reader.usedBytes < 20_000]).toEqual([false, true]);
  // The JSON of a built document needs memory too.
  expect(() => finish(writer.toJsonInSteps())).toThrow(expect.objectContaining({ code: 'OUT_OF_MEMORY' }));
  expect(() => writer.toJSON()).toThrow(expect.objectContaining({ code: 'OUT_OF_MEMORY' }));
  expect(store.doc('a').toJSON()).toEqual({ t: 'x'.repeat(10_000) });
  store.host.memory.checkRoomForCommand = () => undefined;
  expect(reader.toJSON()).toEqual({ a: arrays(4000) });
});

it('refuses the JSON of a text beyond the limit if the heap has no room for it', () => {
  const store = storeWithDocs();
  store.docBudgets.memory.limit = 50_000;
  store.host.memory.makeRoomFor = () => {
    throw new MerganserError('OUT_OF_MEMORY', 'full');
  };
  finish(store.doc('a').toJsonInSteps());
  expect(() => finish(store.doc('long').toJsonInSteps())).toThrow(expect.objectContaining({ code: 'OUT_OF_MEMORY' }));
});

describe.each(['toJsonInSteps', 'stateVectorInSteps'] as const)(
  '%s of a document that exhausts the memory',
  (method) => {
    /** Reads the document every five seconds for an hour. */
    function afterRetries(isFull: boolean) {
      const world = { now: 1_795_000_000_000, attempts: 0 };
      const store = new Engine({ node: 'a', incarnation: 1, clock: () => world.now });
      store.doc('rows').apply(updateOf((doc) => doc.getArray('a').push(arrays(1000))));
      store.host.memory.isMemoryFull = () => isFull;
      store.host.memory.checkRoomForCommand = () => {
        world.attempts++;
        throw new MerganserError('OUT_OF_MEMORY', 'full');
      };
      const read = (): unknown => finish<unknown>(store.doc('rows')[method]());
      for (let i = 0; i < 720; i++, world.now += 5000) expect(read).toThrow('full');
      store.host.memory.checkRoomForCommand = () => undefined;
      return { world, store, read };
    }

    it('is attempted less and less often, and succeeds ten minutes after memory is free', () => {
      const { world, read } = afterRetries(false);
      expect(world.attempts).toBeLessThan(15);
      world.now += 600_000;
      expect(read).not.toThrow();
    });

    it('succeeds at once after the document was deleted', () => {
      const { store, read } = afterRetries(false);
      store.doc('rows').delete();
      expect(read).not.toThrow();
    });

    it('succeeds at once if other data had filled the node', () => {
      expect(afterRetries(true).read).not.toThrow();
    });
  },
);

it.each([5000, 300_000, 900_000])(
  'accepts a text of %i letters as a whole that single deletions have filled',
  (length) => {
    const open = docsOfAMegabyte();
    const [doc, updates] = [open('notes'), [] as Uint8Array[]];
    const editor = editorOfText(doc, length);
    editor.on('update', (update: Uint8Array) => updates.push(update));
    for (let i = 0; i < 1300; i++) editor.getText('t').delete(i, 1);
    expect(() => updates.forEach((update) => finish(doc.applyInSteps(update)))).toThrow(TOO_LARGE);
    finish(open('whole').applyInSteps(doc.update()));
    expect(JSON.stringify(open('whole'))).toBe(JSON.stringify(doc));
  },
);

function refuse(): never {
  throw new MerganserError('OUT_OF_MEMORY', 'full');
}

it.each([false, true])('a snapshot builds a document that it has refused earlier (full node: %s)', (isFull) => {
  let [now, hasRoom] = [1_795_000_000_000, false];
  const store = new Engine({ node: 'a', incarnation: 1, clock: () => now });
  store.doc('rows').apply(updateOf((doc) => doc.getArray('a').push(arrays(1000))));
  store.host.memory.isMemoryFull = () => isFull;
  store.host.memory.checkRoomForCommand = () => (hasRoom ? undefined : refuse());
  const copy = store.snapshotView().accessTo('rows');
  const read = (): unknown => finish(new Doc(copy, 'rows').toJsonInSteps());
  for (let i = 0; i < 3; i++) expect(read).toThrow('full');
  hasRoom = true;
  if (!isFull) now += 10_000;
  expect(read).not.toThrow();
});

it('a snapshot refuses the JSON of a text beyond the limit if the heap has no room for it', () => {
  const store = storeWithDocs();
  store.docBudgets.memory.limit = 50_000;
  store.host.memory.checkRoomFor = refuse;
  expect(() => new Doc(store.snapshotView().accessTo('long'), 'long').toJSON()).toThrow('full');
});

it('stops decoding an imported update when the memory runs out', () => {
  const store = storeWithDocs();
  const doc = store.doc('long');
  doc.toJSON();
  store.host.memory.checkRoomForCommand = refuse;
  doc.apply(updateOf((page) => page.getText('t').insert(0, 'small')));
  // A decoder that reached the end would report the missing byte.
  const update = updateOf((page) => page.getArray('a').push(arrays(10_000))).slice(0, -1);
  expect(() => doc.apply(update)).toThrow('full');
});

it.each<[string, (doc: Y.Doc) => void]>([
  ['an embedded object', (doc) => doc.getText('t').insertEmbed(0, { rows: arrays(1000) })],
  ['a format', (doc) => doc.getText('t').insert(0, 'x', { rows: arrays(1000) })],
  ['a plain value', (doc) => doc.getMap('m').set('rows', arrays(1000))],
])('does not decode %s beyond the limit if the heap has no room for it', (_, change) => {
  const store = new Engine({ node: 'a', incarnation: 1, clock: Date.now });
  const update = updateOf(change);
  store.host.memory.makeRoomFor = refuse;
  store.doc('stored').apply(update);
  store.docBudgets.memory.limit = 50_000;
  // A decoder that reached the end would report the missing byte.
  expect(() => store.doc('imported').apply(update.slice(0, -1))).toThrow('full');
  expect(() => store.doc('stored').update()).toThrow('full');
});

it('stores the edits of an observer with their cause, without encoding each of them for all earlier ones', () => {
  const store = storeWithDocs();
  let encodings = 0;
  const counted = {
    get n(): number {
      encodings++;
      return 1;
    },
  };
  store.doc('a').transact((page) => {
    const [text, map] = [page.getText('t') as Y.Text, page.getMap('m')];
    text.observe(() => {
      for (let i = 0; i < 20; i++) map.set(`field ${i % 2}`, i);
      map.delete('field 0');
      map.set('last', counted);
    });
    text.delete(1, 9999);
  });
  expect(store.doc('a').toJSON()).toEqual({ t: 'x', m: { 'field 1': 19, last: { n: 1 } } });
  expect(encodings).toBeLessThan(5);
});
