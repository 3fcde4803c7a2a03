import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { seeds } from '../../../../property-tests/runs.js';
import { finish } from '../../../../src/base/steps.js';
import { DocIntegration } from '../../../../src/store/data-types/yjs/doc-integration.js';
import { sortUpdate } from '../../../../src/store/data-types/yjs/doc-sorted-update.js';
import { Random } from '../../../../src/testing/random.js';
import { itAtSize } from '../../../at-size.js';
import { code } from '../../../error-code.js';
import { store } from '../../a-store.js';
import { tangledUpdate } from './tangled-update.js';

/** Makes one random edit. */
function edit(doc: Y.Doc, random: Random): void {
  const [text, map, list] = [doc.getText('text'), doc.getMap('map'), doc.getArray('list')];
  const edits = [
    (): void => text.insert(random.below(text.length + 1), 'abcdefgh'.slice(random.below(7))),
    (): void => text.insert(0, 'start'),
    (): void => text.delete(random.below(text.length + 1), Math.min(1, text.length)),
    (): void => text.format(0, Math.min(3, text.length), { bold: random.below(2) === 0 }),
    (): void => void map.set(`field ${random.below(3)}`, random.below(100)),
    (): void => void map.set('inner', new Y.Map([['text', new Y.Text('hello')]])),
    (): void => (map.get('inner') as Y.Map<Y.Text>).get('text')!.insert(random.below(5), 'within'),
    (): void => void (map.get('inner') as Y.Map<unknown>).set('other', new Y.Map([['deep', 1]])),
    (): void => map.delete('inner'),
    (): void => map.delete(`field ${random.below(3)}`),
    (): void => list.insert(random.below(list.length + 1), [random.below(9), new Y.Array()]),
    (): void => list.delete(0, Math.min(list.length, random.below(3))),
  ];
  try {
    edits[random.below(edits.length)]?.();
  } catch {
    // Nothing exists at this position.
  }
}

/** Returns concurrent updates of several editors in random order, and the resulting Yjs document. */
function written(random: Random): { readonly updates: Uint8Array[]; readonly expected: Y.Doc } {
  const updates: Uint8Array[] = [];
  const docs = Array.from({ length: 2 + random.below(4) }, () => {
    const doc = new Y.Doc();
    doc.clientID = 1 + random.below(1_000_000);
    doc.on('update', (update: Uint8Array) => updates.push(update));
    return doc;
  });
  for (let i = 0; i < 60; i++) {
    const [from, to] = [docs[random.below(docs.length)] as Y.Doc, docs[random.below(docs.length)] as Y.Doc];
    edit(from, random);
    if (random.below(6) === 0) Y.applyUpdate(to, Y.encodeStateAsUpdate(from, Y.encodeStateVector(to)));
  }
  const expected = new Y.Doc();
  for (const doc of docs) Y.applyUpdate(expected, Y.encodeStateAsUpdate(doc));
  const keys = updates.map((update) => ({ update, at: random.below(1_000_000) }));
  return { updates: keys.toSorted((a, b) => a.at - b.at).map(({ update }) => update), expected };
}

function shown(doc: Y.Doc): unknown {
  return [doc.getText('text').toDelta(), doc.getMap('map').toJSON(), doc.getArray('list').toJSON()];
}

describe('integrating updates in steps', () => {
  it('gives the same document as Yjs for any concurrent updates in any order', () => {
    const random = Random.seeded(3);
    for (let round = 0; round < 60; round++) {
      const { updates, expected } = written(random);
      const doc = new Y.Doc();
      const integration = new DocIntegration(doc);
      for (const update of random.below(2) === 0 ? updates : [Y.mergeUpdates(updates)]) {
        integration.add(finish(sortUpdate(Y.decodeUpdate(update))));
        finish(
          integration.run((error) => {
            throw error;
          }),
        );
      }
      expect([integration.isWaiting, shown(doc)]).toEqual([false, shown(expected)]);
      expect(Y.decodeStateVector(Y.encodeStateVector(doc))).toEqual(Y.decodeStateVector(Y.encodeStateVector(expected)));
    }
  });
});

describe('an update with very many concurrent insertions at one position', () => {
  it('is refused before it takes long, without any effect on the document or its observers', () => {
    const db = store();
    const doc = db.doc('page');
    const told: unknown[] = [];
    doc.transact((page: Y.Doc) => page.getText('body').insert(0, 'kept'));
    doc.observe((update) => told.push(update));
    const dots = db.dot;
    expect(code(() => doc.apply(tangledUpdate(4_000)))).toBe('TOO_MANY_CONFLICTS');
    expect([doc.toJSON(), db.dot - dots, told]).toEqual([{ body: 'kept' }, 0, []]);
    doc.transact((page: Y.Doc) => page.getText('body').insert(4, ' and'));
    expect([doc.toJSON(), told.length]).toEqual([{ body: 'kept and' }, 1]);
  });

  it('is accepted if there are not too many', () => {
    const doc = store().doc('page');
    doc.apply(tangledUpdate(200));
    const expected = new Y.Doc();
    Y.applyUpdate(expected, tangledUpdate(200));
    expect(doc.toJSON()).toEqual({ body: expected.getText('body').toJSON() });
  });
});

it('the operations of a large update are sorted in steps', () => {
  expect([...sortUpdate(Y.decodeUpdate(tangledUpdate(1000)))].length).toBeGreaterThan(20);
});

itAtSize('accepts a whole document in which many editors have set the same fields concurrently', () => {
  const random = Random.seeded(5);
  const expected = new Y.Doc();
  for (let i = 0; i < 900; i++) {
    const editor = new Y.Doc({ guid: 'editor' });
    editor.clientID = 1000 * random.below(1_000_000) + i;
    for (const field of ['title', 'owner', 'title']) editor.getMap('map').set(field, i);
    Y.applyUpdate(expected, Y.encodeStateAsUpdate(editor));
  }
  const doc = store().doc('page');
  doc.apply(Y.encodeStateAsUpdate(expected));
  expect(doc.toJSON()).toEqual({ map: expected.getMap('map').toJSON() });
});

it('accepts a whole document in which an editor has changed 1,500 concurrent insertions in their order', () => {
  const expected = new Y.Doc();
  const updates = Array.from({ length: 1500 }, (_, i) => {
    const editor = new Y.Doc({ guid: 'editor' });
    editor.clientID = 1500 - i;
    editor.getArray('list').push([new Y.Map([['n', i]])]);
    return Y.encodeStateAsUpdate(editor);
  });
  expected.clientID = 2000;
  expected.transact(() => updates.forEach((update) => Y.applyUpdate(expected, update)));
  expected.transact(() => expected.getArray<Y.Map<boolean>>('list').forEach((entry) => entry.set('done', true)));
  const doc = store().doc('page');
  doc.apply(Y.encodeStateAsUpdate(expected));
  expect(doc.toJSON()).toEqual({ list: expected.getArray('list').toJSON() });
});

it('places the insertions of a crowd of editors as Yjs does', () => {
  for (const seed of seeds(3)) {
    const random = Random.seeded(seed);
    const expected = new Y.Doc();
    const versions = [Y.encodeStateAsUpdate(expected)];
    const anchors = expected.getMap<Y.Map<boolean>>('anchors');
    expected.clientID = 2 ** 31;
    for (let i = 0; i < 120; i++) {
      const editor = new Y.Doc({ guid: 'editor' });
      editor.clientID = 1000 * random.below(1_000_000) + i;
      Y.applyUpdate(editor, versions[random.below(versions.length)] as Uint8Array);
      for (let n = 0; n < 6; n++) edit(editor, random);
      editor.getMap('anchors').set(`${i}`, new Y.Map());
      Y.applyUpdate(expected, Y.encodeStateAsUpdate(editor));
      if (i % 40 === 1) versions.push(Y.encodeStateAsUpdate(editor));
    }
    // These references make the node integrate the editors in random order.
    anchors.forEach((anchor) => anchor.set('seen', true));
    const doc = store().doc('page');
    doc.apply(Y.encodeStateAsUpdate(expected));
    expect(doc.read(shown), `seed ${seed}`).toEqual(shown(expected));
  }
});

it('a copy with the waiting operations is complete once the missing ones arrive', () => {
  for (const seed of seeds(10)) {
    const { updates, expected } = written(Random.seeded(seed));
    const [doc, copy] = [store().doc('page'), store().doc('page')];
    for (const update of updates.splice(updates.length / 3)) doc.apply(update);
    for (const update of [doc.update(), finish(doc.waitingUpdateInSteps()), ...updates]) if (update) copy.apply(update);
    expect(copy.read(shown), `seed ${seed}`).toEqual(shown(expected));
  }
});

itAtSize(
  'accepts in steps a whole document in which 1,200 editors have inserted before different first letters',
  () => {
    const author = new Y.Doc();
    author.clientID = 1;
    const inParts = store().doc('page');
    author.on('update', (update: Uint8Array) => inParts.apply(update));
    for (let i = 0; i < 1200; i++) {
      author.getText('body').insert(0, 'x');
      const encoder = new Y.UpdateEncoderV1();
      // One client, one operation, the client's number, its clock.
      for (const n of [1, 1, 2 + i, 0]) encoder.writeLen(n);
      const [id, next] = [Y.createID(2 + i, 0), Y.createID(1, i)];
      new Y.Item(id, null, null, null, next, null, null, new Y.ContentString(`${i}`)).write(encoder, 0);
      encoder.writeLen(/* deletions */ 0);
      inParts.apply(encoder.toUint8Array());
    }
    const whole = store().doc('page');
    finish(whole.applyInSteps(inParts.update()));
    expect(whole.toJSON()).toEqual(inParts.toJSON());
  },
);
