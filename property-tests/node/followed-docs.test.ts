/** A subscriber of a doc shows what a read returns, whatever is edited, and whenever. */
import { afterEach, expect, it, vi } from 'vitest';
import * as Y from 'yjs';
import { FollowedDoc } from '../../test/node/service/followed-doc.js';
import { extent, seeds } from '../runs.js';

afterEach(() => vi.restoreAllMocks());

const WORDS = ['a', 'word ', 'é<&>', '😀', 'a😀😀b', '\ufeff'];

function editing(random) {
  const text = () => WORDS[random(WORDS.length)].repeat(random(12) === 0 ? 1 + random(900) : 1);
  const plain = () => [random(99), text(), null, { n: [text(), 0.1] }, Uint8Array.of(1), [5n]][random(6)];
  const value = () => new ([Y.Map, Y.Array, Y.Text, Y.XmlFragment, Y.XmlText][random(25)] ?? Object)();
  const any = () => (random(4) === 0 ? value() : plain());
  const many = (make) => Array.from({ length: random(25) === 0 ? 1 + random(400) : 1 }, make);
  const range = ({ length }, at = random(length)) => [at, 1 + random(Math.min(length - at, random(9) ? 3 : 3000))];
  const xml = () => (random(3) === 0 ? new Y.XmlText(text()) : new Y.XmlElement('P'));

  return function edit(type) {
    const isMap = type instanceof Y.Map;
    const children = isMap ? [...type.values()] : (type.toArray?.() ?? type.toDelta().map(({ insert }) => insert));
    const nested = children.filter((child) => child instanceof Y.AbstractType);
    // The first ones are chosen often, and so grow long.
    if (nested.length > 0 && random(3) > 0)
      return edit(nested[random(random(4) === 0 ? nested.length : 2)] ?? nested[0]);
    const n = random(40);
    if (isMap) {
      const name = () => [`k${random(600)}`, `${random(600)}`, '__proto__'][random(9) === 0 ? 1 + random(2) : 0];
      return many(() => (n < 8 ? type.delete(name()) : type.set(name(), any())));
    }
    const at = n % 4 === 0 ? type.length : random(type.length + 1);
    if (n < 8 && type.length > 0) return type.delete(...range(type));
    if (n === 8) return random(2) ? type.setAttribute?.('x', text()) : type.removeAttribute?.('x');
    if (type instanceof Y.Array) return type.insert(at, many(any));
    if (type instanceof Y.XmlFragment) return type.insert(at, many(xml));
    if (n === 9 && type.length > 0) return type.format(...range(type), { bold: random(2) ? true : null });
    if (n === 10 && type !== type.doc.getText('plain'))
      return type.insertEmbed(at, random(2) ? { img: n } : new Y.Map());
    return many(() => type.insert(random(type.length + 1), text().slice(0, 5 + random(3000))));
  };
}

/** Both texts around their first difference; undefined if they have none. */
function difference(text, expected) {
  if (text === expected) return undefined;
  let at = 0;
  while (text[at] === expected[at]) at++;
  return [text, expected].map((whole) => whole.slice(Math.max(0, at - 100), at + 100));
}

it.each(seeds(extent(2, 40, 5)))('a subscriber of a doc shows what a read returns, seed %i', (seed) => {
  // Otherwise a busy machine would make topics hold changes back.
  vi.spyOn(performance, 'now').mockReturnValue(0);
  let bits = seed * 2_654_435_761 + 1;
  const random = (below) => (((bits = (Math.imul(bits, 1_103_515_245) + 12_345) >>> 0) >>> 2) % 1_000_000_007) % below;
  const edit = editing(random);
  const followed = new FollowedDoc();
  const unsent = [];
  const editors = [1, 2, 3].map((clientID) => Object.assign(new Y.Doc(), { clientID }));
  for (const editor of editors) editor.on('update', (update, origin) => origin !== 'peer' && unsent.push(update));
  const write = () => {
    const editor = editors[random(editors.length)];
    const roots = [
      () => editor.getText('plain'),
      () => editor.getText('rich'),
      () => editor.getMap('map'),
      () => editor.getArray('array'),
      () => editor.getXmlFragment('xml'),
      () => editor.getText(`small${random(20)}`),
    ];
    // Each seed prefers one root.
    editor.transact(() => edit(roots[random(2) ? seed % 5 : random(roots.length)]()));
    // Some updates arrive before those on which they depend.
    while (unsent.length > random(3)) {
      const [update] = unsent.splice(random(unsent.length), 1);
      followed.apply(update);
      for (const other of editors) Y.applyUpdate(other, update, 'peer');
    }
  };
  const [quick, slow] = [followed.subscriber(), followed.subscriber()];
  for (let round = 0; round < 150; round++) {
    for (let i = random(3); i >= 0; i--) write();
    if (random(60) === 0) {
      followed.store.docCopies.release();
      // The new build may have its fields in another order, which a subscriber sees with the next change.
      followed.editor().getMap('builds').set(`${round}`, true);
    }
    // A read that meets writes in its pauses, and may be abandoned.
    if (random(3) === 0) {
      let writesLeft = 4;
      for (const _ of followed.topic.update()) {
        if (random(12) === 0) break;
        if (random(2) === 0 && writesLeft-- > 0) write();
      }
    }
    // Also compares the order of fields.
    const expected = JSON.stringify(followed.doc.toJSON());
    for (const subscriber of random(10) === 0 ? [quick, slow] : [quick])
      expect([round, difference(JSON.stringify(subscriber().value), expected)]).toEqual([round, undefined]);
  }
});
