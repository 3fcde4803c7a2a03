import { beforeEach, describe, expect, it, vi } from 'vitest';
import * as Y from 'yjs';
import { MAX_DOC_DEPTH } from '../../../src/base/limits.js';
import { Writer } from '../../../src/base/bytes.js';
import { WRITTEN_BY } from '../../store/data-types/yjs/editor-updates.js';
import { FollowedDoc } from './followed-doc.js';

beforeEach(() => {
  // A topic holds back changes after a slow read.
  vi.spyOn(performance, 'now').mockReturnValue(0);
  return () => vi.restoreAllMocks();
});

const SIZE = 5000;
const times = (make) => Array.from({ length: SIZE }, (_, i) => make(i));

function paragraph(text) {
  const element = new Y.XmlElement('p');
  element.insert(0, [new Y.XmlText(text)]);
  return element;
}

/** Each fills a document, and returns a small edit. */
const SHAPES = {
  'a text of many insertions'(doc) {
    times(() => doc.getText('t').insert(0, 'word '));
    return (i) => doc.getText('t').insert(i, 'x');
  },
  'a pasted text in a map'(doc) {
    const text = doc.getMap('m').set('t', new Y.Text('long 😀'.repeat(10 * SIZE)));
    return (i) => text.delete(70 * i, 2);
  },
  'a text with pictures'(doc) {
    doc.getText('t').applyDelta(times((i) => ({ insert: i % 2 ? { image: i } : 'words' })));
    return (i) => doc.getText('t').insert(i, 'x');
  },
  'an array'(doc) {
    doc.getArray('a').push(times((i) => ({ i })));
    return (i) => doc.getArray('a').insert(i, [i]);
  },
  'a map of maps'(doc) {
    const maps = times((i) => doc.getMap('m').set(`k${i}`, new Y.Map([['x', 0]])));
    return (i) => (i % 2 ? maps[i].set('x', i) : doc.getMap('m').set(`new${i}`, i));
  },
  'many roots'(doc) {
    times((i) => doc.getText(`t${i}`).insert(0, 'word'));
    return (i) => doc.getText(`t${i}`).insert(0, 'x');
  },
  'paragraphs in an element'(doc) {
    const group = new Y.XmlElement('group');
    doc.getXmlFragment('x').insert(0, [group]);
    group.push(times((i) => paragraph(`text ${i}`)));
    return (i) => group.get(i).get(0).insert(0, 'x');
  },
};

describe('a subscription to a doc', () => {
  it.each(Object.keys(SHAPES))('converts and sends only a small part after an edit of %s', (shape) => {
    const followed = new FollowedDoc();
    const editor = followed.editor();
    const edit = editor.transact(() => SHAPES[shape](editor));
    const receive = followed.subscriber();
    expect(receive().bytes).toBeGreaterThan(20_000);
    for (const i of [0, 1, 2500, 4001, SIZE - 1]) {
      edit(i);
      const visits = vi.spyOn(Y.Item.prototype, 'deleted', 'get');
      const { value, bytes } = receive();
      expect(visits.mock.calls.length).toBeLessThan(SIZE / 3);
      visits.mockRestore();
      expect(bytes).toBeLessThan(100);
      expect(JSON.stringify(value)).toBe(JSON.stringify(followed.doc.toJSON()));
    }
  });

  it('does not encode a large value again for an edit beside it', () => {
    const followed = new FollowedDoc();
    const map = followed.editor().getMap('m');
    for (const name of ['a', 'large', 'b']) map.set(name, name === 'large' ? 'x'.repeat(100_000) : 0);
    const receive = followed.subscriber();
    receive();
    for (const name of ['a', 'b']) map.set(name, 1);
    const written = vi.spyOn(Writer.prototype, 'string');
    receive();
    expect(written.mock.calls.join('').length).toBeLessThan(100);
  });

  it.each(Object.keys(WRITTEN_BY))('shows what %s has written', (editor) => {
    const followed = new FollowedDoc();
    followed.apply(new Uint8Array(Buffer.from(WRITTEN_BY[editor], 'base64')));
    expect(followed.subscriber()().value).toStrictEqual(followed.doc.toJSON());
  });

  it('loses all of a long deleted range', () => {
    const followed = new FollowedDoc();
    const text = followed.editor().getText('t');
    text.insert(0, times(String).join());
    const receive = followed.subscriber();
    receive();
    text.delete(100, 20_000);
    expect(receive().value).toEqual({ t: text.toJSON() });
  });

  it('shows a surrogate pair that a repeated update has replaced', () => {
    const followed = new FollowedDoc();
    const receive = followed.subscriber();
    for (const pair of ['😀', '\ufffd\ufffd']) {
      const t = `${'x'.repeat(SIZE)}${pair}${'x'.repeat(SIZE)}`;
      Object.assign(followed.editor(), { clientID: 1 }).getText('t').insert(0, t);
      expect(receive().value).toEqual({ t });
    }
  });

  it('keeps its version if an edit leaves the plain data as it is, also after the doc was built anew', () => {
    const followed = new FollowedDoc();
    const text = followed.editor().getText('t');
    text.insert(0, 'word '.repeat(SIZE));
    const receive = followed.subscriber();
    receive();
    const { version } = followed.topic;
    text.format(10, 100, { bold: true });
    receive();
    followed.store.docCopies.release();
    text.format(20, 100, { italic: true });
    receive();
    expect(followed.topic.version).toBe(version);
  });

  it('sends the whole value to a subscriber that is far behind, and after a deletion', () => {
    const followed = new FollowedDoc();
    const text = followed.editor().getText('t');
    text.insert(0, 'word '.repeat(SIZE));
    const [quick, slow] = [followed.subscriber(), followed.subscriber()];
    slow();
    for (let i = 0; i < 300; i++) {
      text.insert(i, 'x');
      quick();
    }
    expect(slow()).toEqual({ value: { t: text.toJSON() }, bytes: expect.toSatisfy((bytes) => bytes > 5 * SIZE) });
    followed.doc.delete();
    followed.store.notifyWatchers();
    expect(quick().value).toEqual({});
  });

  it.each([
    ['maps', (doc) => doc.getMap('m'), (map) => map.set('in', new Y.Map())],
    ['arrays', (doc) => doc.getArray('a'), (array) => (array.push([new Y.Array()]), array.get(0))],
    ['elements', (doc) => doc.getXmlFragment('x'), (node) => (node.push([new Y.XmlElement('p')]), node.get(0))],
  ])('fails like a read while %s are nested too deeply', (_, rootOf, nest) => {
    const followed = new FollowedDoc();
    const editor = followed.editor();
    let type = rootOf(editor);
    editor.transact(() => {
      for (let depth = 1; depth < MAX_DOC_DEPTH; depth++) type = nest(type);
    });
    const receive = followed.subscriber();
    expect(receive().value).toEqual(followed.doc.toJSON());
    nest(nest(type));
    expect(receive().value).toBe('VALUE_TOO_LARGE');
    if (type instanceof Y.Map) type.clear();
    else type.delete(0);
    expect(receive().value).toEqual(followed.doc.toJSON());
  });

  it('is not charged for ever more memory while a long map is replaced', () => {
    const followed = new FollowedDoc();
    const root = followed.editor().getMap('m');
    const receive = followed.subscriber();
    const charges = Array.from({ length: 20 }, (_, round) => {
      root.set('rows', new Y.Map(times((i) => [`k${i}`, round])));
      expect(receive().value.m.rows.k7).toBe(round);
      return followed.topic.bytes;
    });
    expect(Math.max(...charges)).toBeLessThan(10 * charges[0]);
  });

  it('leaves no listener on the Yjs document when it ends', () => {
    const followed = new FollowedDoc();
    followed.editor().getText('t').insert(0, 'word');
    const listeners = () => followed.doc.read((doc) => doc._observers.get('beforeObserverCalls').size);
    const before = listeners();
    followed.subscriber()();
    followed.topic.end();
    expect(listeners()).toBe(before);
  });
});
