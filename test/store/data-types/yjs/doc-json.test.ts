import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import type { Doc } from '../../../../src/store/data-types/handles/doc.js';
import { code } from '../../../error-code.js';
import { store } from '../../a-store.js';
import { WRITTEN_BY } from './editor-updates.js';

/** Returns a document that the store knows only through an update. */
function received(update: Uint8Array): Doc {
  const doc = store().doc('page');
  doc.apply(update);
  return doc;
}

function written(write: (doc: Y.Doc) => void): Doc {
  const doc = new Y.Doc();
  write(doc);
  return received(Y.encodeStateAsUpdate(doc));
}

/** Removes the fields that Lexical adds to every node, so that `toEqual` shows the remaining difference. */
function withoutStyle(value: unknown): unknown {
  return JSON.parse(
    JSON.stringify(value, (name, field: unknown) => (/^__(?!type|tag)/.test(name) ? undefined : field)),
  );
}

describe('a document as plain data', () => {
  const expected: Record<keyof typeof WRITTEN_BY, unknown> = {
    prosemirror: {
      prosemirror:
        '<heading level="2">Title &lt;b&gt;</heading><paragraph>plain <strong>bold</strong>' +
        '<link href="http://x/?a=1&amp;b=2">link</link><image src="a.png"></image></paragraph>',
    },
    lexical: {
      root: [
        { attributes: { __type: 'heading', __tag: 'h1' }, content: [{ __type: 'text' }, 'Hello'] },
        {
          attributes: { __type: 'paragraph' },
          content: [{ __type: 'text' }, 'some ', { __type: 'text' }, 'bold', { __type: 'linebreak' }],
        },
        {
          attributes: { __type: 'list', __tag: 'ul' },
          content: [{ attributes: { __type: 'listitem' }, content: [{ __type: 'text' }, 'item'] }],
        },
      ],
    },
    slate: {
      content: [
        { attributes: { type: 'paragraph' }, content: 'Hello bold' },
        { attributes: { type: 'list' }, content: [{ attributes: { type: 'item' }, content: 'one' }] },
      ],
    },
    quill: { quill: ['Hello bold', { image: 'a.png' }, '\n'] },
    syncedstore: { todos: [{ title: 'milk', done: false }], settings: { color: 'red' }, body: 'Hello' },
    valtio: { state: { user: { name: 'Ann', tags: ['a', 'b'] } } },
  };

  it.each(Object.entries(WRITTEN_BY))('contains everything that the binding of %s writes', (name, update) => {
    const json = received(Buffer.from(update, 'base64')).toJSON();
    expect(withoutStyle(json)).toEqual(expected[name as keyof typeof WRITTEN_BY]);
  });

  it('contains texts in texts, and roots with attributes', () => {
    const doc = written((page) => {
      const root = page.get('root', Y.XmlText);
      root.setAttribute('__dir', 'ltr');
      const paragraph = new Y.XmlText();
      root.insertEmbed(0, paragraph);
      paragraph.insert(0, 'Hello');
      const text = new Y.Text('with a colour');
      page.getMap('notes').set('one', text);
      text.setAttribute('colour', 'red');
    });
    expect(doc.toJSON()).toEqual({
      root: { attributes: { __dir: 'ltr' }, content: ['Hello'] },
      notes: { one: { attributes: { colour: 'red' }, content: 'with a colour' } },
    });
  });

  it('has the digits of a BigInt, for which JSON has no form', () => {
    const doc = written((page) => page.getMap('m').set('ids', [2n ** 60n]));
    expect(doc.toJSON()).toEqual({ m: { ids: ['1152921504606846976'] } });
  });

  it('names a nested document by its guid', () => {
    const doc = written((page) => {
      page.getMap('files').set('a', new Y.Doc({ guid: 'a-file' }));
      page.getMap('files').set('title', 'mine');
      page.getArray('list').push([new Y.Doc({ guid: 'another' })]);
    });
    expect(doc.toJSON()).toEqual({ files: { a: { guid: 'a-file' }, title: 'mine' }, list: [{ guid: 'another' }] });
  });

  it('is refused with a code if it is nested too deeply for a reader', () => {
    const nested = (levels: number): Doc =>
      written((page) => {
        page.transact(() => {
          let inner = page.getMap('m');
          for (let i = 1; i < levels; i++) inner = inner.set('m', new Y.Map());
          inner.set('end', 1);
        });
      });
    expect(JSON.stringify(nested(400).toJSON())).toContain('"end":1');
    expect(code(() => nested(5000).toJSON())).toBe('VALUE_TOO_LARGE');
  });
});
