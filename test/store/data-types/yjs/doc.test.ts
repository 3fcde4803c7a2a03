import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { MAX_DOC_BYTES } from '../../../../src/base/limits.js';
import { finish } from '../../../../src/base/steps.js';
import { Access } from '../../../../src/store/writes/access.js';
import { Doc } from '../../../../src/store/data-types/handles/doc.js';
import { Engine } from '../../../../src/store/engine.js';
import { replicate } from '../../../../property-tests/store/exchange.js';
import { itAtSize } from '../../../at-size.js';

function docOf(node: string): { store: Engine; doc: Doc; access: Access } {
  const store = new Engine({ node, incarnation: 1, clock: () => 1_700_000_000_000 });
  const access = new Access(store.replica);
  return { store, access, doc: new Doc(access, 'page') };
}

describe('a document', () => {
  it('shows texts, maps, arrays and markup as plain data, even if this node does not know their kinds', () => {
    const { doc, access } = docOf('a');
    doc.transact((page) => {
      page.getText('body').insert(0, 'Hello');
      page.getMap('head').set('title', 'Greeting');
      page.getArray('tags').push(['short', { nested: true }]);
      page.getXmlFragment('markup').push([new Y.XmlElement('p')]);
    });
    const elsewhere = new Doc(access, 'page');
    expect(elsewhere.toJSON()).toEqual({
      body: 'Hello',
      head: { title: 'Greeting' },
      tags: ['short', { nested: true }],
      markup: '<p></p>',
    });
    expect(doc.toJSON()).toEqual(elsewhere.toJSON());
  });

  it('accepts updates of Yjs clients in any order, and repeated ones', () => {
    const { doc, store } = docOf('a');
    const client = new Y.Doc();
    const updates: Uint8Array[] = [];
    client.on('update', (update: Uint8Array) => updates.push(update));
    for (const letter of 'abc') client.getText('t').insert(client.getText('t').length, letter);
    for (const update of updates.toReversed()) doc.apply(update);
    const dots = store.dot;
    for (const update of updates) doc.apply(update);
    expect(doc.toJSON()).toEqual({ t: 'abc' });
    expect(store.dot - dots).toBeLessThanOrEqual(1);
  });

  it('inserts at the right index after an update has moved the text', () => {
    const { doc } = docOf('a');
    const insert = (at: number, text: string): void => doc.transact((page) => page.getText('t').insert(at, text));
    insert(0, 'world');
    insert(0, 'hello ');
    insert(8, '-');
    const client = new Y.Doc();
    Y.applyUpdate(client, doc.update());
    client.getText('t').insert(0, '12345');
    doc.apply(Y.encodeStateAsUpdate(client));
    insert(8, '|');
    expect(doc.toJSON()).toEqual({ t: '12345hel|lo wo-rld' });
  });

  it('contains what another handle has stored during a pause of an update', () => {
    const { doc, access } = docOf('a');
    const client = new Y.Doc();
    for (let i = 0; i < 1000; i++) client.getText('t').insert(0, 'x');
    const other = new Doc(access, 'page');
    let written = 0;
    for (const _ of doc.applyInSteps(Y.encodeStateAsUpdate(client)))
      other.transact((page) => page.getArray('a').push([written++]));
    expect(doc.toJSON()).toEqual(other.toJSON());
  });

  it('reports an operation that has waited for the update of a client', () => {
    const { doc, access } = docOf('a');
    const [client, follower] = [new Y.Doc(), new Y.Doc()];
    const updates: Uint8Array[] = [];
    client.on('update', (update: Uint8Array) => updates.push(update));
    for (const letter of 'ab') client.getText('t').insert(0, letter);
    doc.observe((update) => Y.applyUpdate(follower, update!));
    new Doc(access, 'page').apply(updates[1]!);
    doc.apply(updates[0]!);
    expect(follower.getText('t').toJSON()).toBe('ba');
  });

  it('reports an update also if an earlier read was abandoned at any of its pauses', () => {
    const client = new Y.Doc();
    for (let i = 0; i < 300; i++) client.getText('t').insert(0, 'x');
    for (let steps = 1, isDone = false; !isDone; steps++) {
      const { doc, access } = docOf('a');
      const follower = new Y.Doc();
      doc.observe((update) => Y.applyUpdate(follower, update!));
      new Doc(access, 'page').apply(Y.encodeStateAsUpdate(client));
      const following = doc.followInSteps();
      for (let i = 0; i < steps; i++) isDone = following.next().done === true;
      following.return();
      expect([doc.toJSON()['t'], follower.getText('t').toJSON()]).toEqual(Array(2).fill('x'.repeat(300)));
    }
  });

  it('refuses invalid updates without any effect', () => {
    const { doc, store } = docOf('a');
    expect(() => doc.apply(Uint8Array.of(7, 1, 2, 3))).toThrow(expect.objectContaining({ code: 'BAD_VALUE' }));
    expect(() => doc.apply('text' as never)).toThrow(expect.objectContaining({ code: 'BAD_ARGUMENT' }));
    expect(() => doc.apply(new Uint8Array(MAX_DOC_BYTES + 1))).toThrow(
      expect.objectContaining({ code: 'VALUE_TOO_LARGE' }),
    );
    expect([store.dot, store.keys()]).toEqual([0, []]);
  });

  it('is unchanged after a change that throws', () => {
    const { doc } = docOf('a');
    doc.transact((page) => page.getText('t').insert(0, 'kept'));
    expect(() =>
      doc.transact((page) => {
        page.getText('t').insert(0, 'lost');
        throw new Error('no');
      }),
    ).toThrow('no');
    expect(doc.toJSON()).toEqual({ t: 'kept' });
  });

  it('shows what other replicas show, although the application reuses its objects and bytes', () => {
    const [a, b] = [docOf('a'), docOf('b')];
    const [object, bytes, buffer] = [{ n: 0 }, Uint8Array.of(0), Buffer.of(0)];
    for (let n = 1; n <= 2; n++) {
      a.doc.transact((page: Y.Doc) => {
        page.getArray('objects').push([object, 'a\ud800', { 'b\ud800': buffer }]);
        page.getArray('others').push([bytes, new Y.Doc({ guid: `${n}`, meta: object })]);
        page.getText('text').insertEmbed(0, object, { link: object });
      });
      object.n = bytes[0] = buffer[0] = n;
    }
    replicate(a.store, b.store);
    expect(a.doc.toJSON()).toEqual(b.doc.toJSON());
    expect(a.doc.update()).toEqual(b.doc.update());
  });

  it('shares no bytes with its plain data', () => {
    const { doc } = docOf('a');
    const buffer = Buffer.of(1);
    doc.transact((page) => page.getArray('list').push([[buffer]]));
    (doc.toJSON() as { list: [[Uint8Array]] }).list[0][0].fill(9);
    expect([buffer[0], doc.toJSON()]).toEqual([1, { list: [[Uint8Array.of(1)]] }]);
  });

  it.each<[string, (page: Y.Doc) => unknown]>([
    ['a field __proto__', (page) => page.getMap('m').set('v', { ['__proto__']: Uint8Array.of(1) })],
    ['a lone surrogate in a field', (page) => page.getMap('m').set('a\ud800', 1)],
    ['a lone surrogate in a root', (page) => page.getMap('m\ud800').set('a', 1)],
    ['a lone surrogate in a tag', (page) => page.getXmlFragment('x').push([new Y.XmlElement('p\ud800')])],
  ])('refuses a change with %s', (_, change) => {
    const { doc, store } = docOf('a');
    expect(() => doc.transact(change)).toThrow(expect.objectContaining({ code: 'BAD_VALUE' }));
    expect([store.keys(), doc.toJSON()]).toEqual([[], {}]);
  });

  it('accepts a change that returns data with a field then', () => {
    const { doc } = docOf('a');
    const rule: unknown = JSON.parse('{"then":"b"}');
    expect(doc.transact((page) => page.getMap('m').set('rule', rule))).toBe(rule);
  });

  it('creates no key if its first change throws, changes nothing or is too large', () => {
    const { doc, store } = docOf('a');
    const throws = (): never => {
      throw new Error('no');
    };
    expect(() => doc.transact(throws)).toThrow('no');
    expect(() => doc.transact((page) => page.getText('t').insert(0, 'x'.repeat(MAX_DOC_BYTES)))).toThrow('bytes');
    doc.transact(() => {});
    expect([store.replica.cells.end, store.dot, doc.toJSON()]).toEqual([1, 0, {}]);
  });

  it('is written correctly although the change itself modifies the key', () => {
    const { doc, store } = docOf('a');
    doc.transact((page) => {
      store.doc('page').transact((other) => other.getText('t').insert(0, 'there'));
      store.delete('page');
      store.replica.ghosts.collect(store.replica.vv, store.replica.vv);
      store.increment('page below');
      page.getText('t').insert(0, 'here');
    });
    expect([store.doc('page').toJSON(), store.counter('page below').value()]).toEqual([{ t: 'here' }, 1]);
  });

  it('can have roots and fields with any name', () => {
    const { doc } = docOf('a');
    doc.transact((page) => {
      page.getMap('__proto__').set('__proto__', new Y.Map([['__proto__', [1]]]));
      page.getArray('list').push([new Y.Map([['__proto__', 'x']])]);
    });
    const json = JSON.stringify(doc.toJSON());
    expect(json).toBe('{"__proto__":{"__proto__":{"__proto__":[1]}},"list":[{"__proto__":"x"}]}');
    expect(Object.getPrototypeOf(doc.toJSON())).toBe(Object.prototype);
  });

  it('is restored when the surrounding transaction is rolled back, before later writes', () => {
    const { doc, access } = docOf('a');
    doc.transact((page) => page.getText('t').insert(0, 'kept'));
    const lost = (): void =>
      access.guard.atomically(() => {
        doc.transact((page) => page.getText('t').insert(0, 'lost '));
        throw new Error('undone');
      });
    expect(lost).toThrow('undone');
    const other = new Doc(access, 'page');
    other.transact((page) => page.getText('t').insert(0, 'new '));
    expect(doc.toJSON()).toEqual({ t: 'new kept' });
    doc.transact((page) => page.getText('t').insert(0, 'and '));
    expect(other.toJSON()).toEqual({ t: 'and new kept' });
  });

  it('starts without content after its deletion', () => {
    const { doc, store } = docOf('a');
    const told: (Uint8Array | undefined)[] = [];
    doc.observe((update) => told.push(update));
    doc.transact((page) => page.getText('t').insert(0, 'old'));
    doc.delete();
    expect([doc.toJSON(), store.keys()]).toEqual([{}, []]);
    doc.transact((page) => page.getText('t').insert(0, 'new'));
    expect(doc.toJSON()).toEqual({ t: 'new' });
    expect(told.map((update) => update !== undefined)).toEqual([true, false, true]);
  });

  itAtSize('stores ten thousand keystrokes in about the same space as Yjs', () => {
    const { doc } = docOf('a');
    for (let i = 0; i < 10_000; i++) doc.transact((page) => page.getText('t').insert(i, 'x'));
    const reference = new Y.Doc();
    for (let i = 0; i < 10_000; i++) reference.getText('t').insert(i, 'x');
    expect(doc.update().length).toBeLessThan(2 * Y.encodeStateAsUpdate(reference).length);
  });
});

it('reports an update after a failed change, also if it builds on that of a later writer', () => {
  const [a, b, c] = [docOf('a'), docOf('b'), docOf('c')];
  const follower = new Y.Doc();
  c.doc.observe((update) => Y.applyUpdate(follower, update!));
  const append = (writer: typeof a, text: string): void => {
    replicate(c.store, writer.store);
    writer.doc.transact((page) => page.getText('body').insert(page.getText('body').length, text));
    replicate(writer.store, c.store);
    c.doc.toJSON();
  };
  append(a, '1');
  append(b, '2');
  replicate(c.store, a.store);
  a.doc.transact((page) => page.getText('body').insert(2, '3'));
  expect(() => c.doc.transact(() => Promise.resolve())).toThrow('returned a promise');
  replicate(a.store, c.store);
  expect(c.doc.toJSON()).toEqual({ body: '123' });
  expect(follower.getText('body').toJSON()).toBe('123');
});

describe('the order of the clients in an update', () => {
  /** One update for each insertion at the end of a text. */
  function typed(client: number, root: string, ...texts: string[]): Uint8Array[] {
    const editor = new Y.Doc();
    editor.clientID = client;
    const updates: Uint8Array[] = [];
    editor.on('update', (update: Uint8Array) => updates.push(update));
    for (const text of texts) editor.getText(root).insert(editor.getText(root).length, text);
    return updates;
  }

  it.each([
    ['ascends', [...typed(1, 'a', 'long text'), ...typed(2, 'b', 'hi')], { a: 'long text', b: 'hi' }],
    ['has the later operations of a client first', typed(4, 'a', 'ab', 'cd').toReversed(), { a: 'abcd' }],
  ])('loses no operation when old updates are merged, if it %s', (_, updates, expected) => {
    const { doc, access } = docOf('a');
    // Each of these updates has one section, after the number of sections and before the number of deletions.
    doc.apply(Uint8Array.of(updates.length, ...updates.flatMap((update) => [...update.subarray(1, -1)]), 0));
    for (let i = 0; i < 45; i++) doc.transact((page) => page.getText('later').insert(0, 'y'));
    expect(new Doc(access, 'page').toJSON()).toMatchObject(expected);
  });

  it('descends, although a client arrives while the document is encoded', () => {
    const { doc } = docOf('a');
    const editor = new Y.Doc();
    editor.clientID = 5;
    for (let i = 0; i < 600; i++) editor.getMap('fields').set(`k${i}`, i);
    doc.apply(Y.encodeStateAsUpdate(editor));
    const steps = doc.updateInSteps();
    steps.next();
    doc.apply(typed(9, 'late', 'hello')[0] as Uint8Array);
    expect([...new Set(Y.decodeUpdate(finish(steps)).structs.map(({ id }) => id.client))]).toEqual([9, 5]);
  });
});
