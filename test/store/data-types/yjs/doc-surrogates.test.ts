import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import type { Engine } from '../../../../src/store/engine.js';
import { replicate } from '../../../../property-tests/store/exchange.js';
import { store } from '../../a-store.js';

/** Returns the updates of an editor as it sends them at once, and as it sends all of them later. */
function versionsOf(edit: (text: Y.Text) => void): [Uint8Array[], Uint8Array[]] {
  const editor = new Y.Doc();
  const updates: Uint8Array[] = [];
  editor.on('update', (update: Uint8Array) => updates.push(update));
  edit(editor.getText('t'));
  return [updates, [Y.encodeStateAsUpdate(editor)]];
}

/** Splits the first pair without an operation, because the text has no format to remove. */
const removeFormat = (text: Y.Text): void => text.format(0, 2, { bold: null });

const textAt = (db: Engine): unknown => db.doc('page').toJSON()['t'];

describe.each<[string, (text: Y.Text) => void]>([
  ['typed the halves of a pair one by one', (text) => 'a🦆'.split('').forEach((unit, at) => text.insert(at, unit))],
  [
    'split a pair without an edit',
    (text) => {
      text.insert(0, 'a🦆');
      removeFormat(text);
    },
  ],
])('after an editor has %s', (_, edit) => {
  const versions = versionsOf(edit);

  it('regions that received different versions of its operations show the same text', () => {
    const [us, eu] = [store('us'), store('eu')];
    for (const update of versions[0]) us.doc('page').apply(update);
    for (const update of versions[1]) eu.doc('page').apply(update);
    replicate(us, eu);
    replicate(eu, us);
    expect([textAt(us), textAt(eu)]).toEqual(['a��', 'a��']);
  });

  it('the text does not depend on the order of the versions, nor on the merging of old updates', () => {
    for (const updates of [versions.flat(), versions.toReversed().flat()]) {
      const db = store();
      const doc = db.doc('page');
      for (const update of updates) doc.apply(update);
      for (let i = 0; i < 40; i++) doc.transact((page) => page.getArray('other').push([i]));
      expect([doc.toJSON()['t'], textAt(db)]).toEqual(['a��', 'a��']);
    }
  });
});

it.each<[string, (text: Y.Text) => void, string]>([
  ['inserts half of a pair', (text) => text.insert(3, '\ud83e'), 'a🦆�'],
  ['inserts both halves one by one', (text) => '🦆'.split('').forEach((half, i) => text.insert(3 + i, half)), 'a🦆🦆'],
  ['splits a pair without an edit', removeFormat, 'a��'],
])('a handle shows the same text as all others after a change that %s', (_, edit, expected) => {
  const db = store();
  const doc = db.doc('page');
  doc.transact((page) => page.getText('t').insert(0, 'a🦆'));
  doc.transact((page: Y.Doc) => edit(page.getText('t')));
  expect([doc.toJSON()['t'], textAt(db)]).toEqual([expected, expected]);
});
