/** Tests documents that are larger than one message of other clients; they are sent in one message. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import * as Y from 'yjs';
import type { WebSocket } from 'ws';
import { Editor as Connection } from '../../../../src/node/frontends/yjs/editor.js';
import { Doc } from '../../../../src/store/data-types/handles/doc.js';
import { aCluster, aNode, urlOf } from '../../nodes.js';
import { anEditor, type Editor, textOf, until } from './editors.js';

/** Returns the close codes of the provider's lost connections. */
function closesOf({ provider }: Editor): number[] {
  const codes: number[] = [];
  provider.on('connection-close', (event) => codes.push(event?.code ?? 0));
  return codes;
}

function lengthOf({ doc }: Editor): number {
  return doc.getText('body').length;
}

describe('a large document', () => {
  it('is received and compared by another node without decoding its operations', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    us!.store.doc('book').transact((page: Y.Doc) => {
      for (let i = 0; i < 1000; i++) page.getText('body').insert(0, 'x');
    });
    // Yjs calls this for each operation that it creates.
    const decoded = vi.spyOn(Y.ContentString.prototype, 'getLength');
    onTestFinished(() => decoded.mockRestore());
    await eu!.waitFor(us!.store.token());
    expect([eu!.store.version('book'), decoded.mock.calls.length]).toEqual([us!.store.version('book'), 0]);
  });

  it('becomes JSON without a step that lists all fields of a map', async () => {
    const node = await aNode();
    const fields = Object.fromEntries(Array.from({ length: 2000 }, (_, i) => [`field ${i}`, i]));
    node.store
      .doc('book')
      .transact((page: Y.Doc) => page.getMap('root').set('wide', new Y.Map(Object.entries(fields))));
    const lists = (['keys', 'values', 'entries', 'fromEntries'] as const).map((name) => vi.spyOn(Object, name));
    const text = await (await fetch(`${urlOf(node).replace('ws', 'http')}/v1/docs/book`)).text();
    const results = lists.flatMap(({ mock }) => mock.results.map(({ value }): object => value));
    for (const list of lists) list.mockRestore();
    expect(results.filter((result) => Object.keys(result).length >= 2000)).toHaveLength(0);
    expect(JSON.parse(text)).toEqual({ root: { wide: fields } });
  });

  it('that grew by small edits is available at another node to editors and readers', async () => {
    const [first, second] = [await aNode(), await aNode()];
    const [ann, bob] = [anEditor(urlOf(first), 'book'), anEditor(urlOf(first), 'book')];
    for (let i = 0; i < 60; i++) ann.doc.getText('body').insert(0, 'x'.repeat(40_000));
    await until(bob.doc, () => lengthOf(bob) === 2_400_000);
    const closes = closesOf(ann);
    ann.provider.disconnect();
    ann.provider.serverUrl = `${urlOf(second).replace('http', 'ws')}/doc`;
    ann.provider.connect();
    const cy = anEditor(urlOf(second), 'book');
    await until(cy.doc, () => lengthOf(cy) === 2_400_000);
    expect(closes).toEqual([0]);
    expect(second.store.doc('book').toJSON()).toEqual({ body: 'x'.repeat(2_400_000) });
  });

  it('has a version, which each write changes', async () => {
    const { store } = await aNode();
    const book = store.doc('book');
    const versions = [
      () => book.transact((page: Y.Doc) => page.getText('body').insert(0, 'x'.repeat(5_000_000))),
      () => book.transact((page: Y.Doc) => page.getText('body').delete(0, 1)),
      () => book.delete(),
      () => book.transact((page: Y.Doc) => page.getText('body').insert(0, 'x')),
    ].map((write) => {
      write();
      return store.version('book');
    });
    expect(new Set(versions).size).toBe(4);
  });

  it('that was written offline is sent once', async () => {
    const node = await aNode();
    const [ann, bob] = [anEditor(urlOf(node), 'book'), anEditor(urlOf(node), 'book')];
    const closes = closesOf(ann);
    ann.doc.transact(() => {
      for (let i = 0; i < 12; i++) ann.doc.getText('body').insert(0, 'y'.repeat(1_000_000));
    });
    await until(bob.doc, () => lengthOf(bob) === 12_000_000);
    expect(closes).toEqual([]);
  });

  it('is unmasked while it arrives', async () => {
    const node = await aNode();
    const ann = anEditor(urlOf(node), 'book');
    const { contexts } = vi.spyOn(Connection.prototype, 'send').mock;
    onTestFinished(() => void vi.restoreAllMocks());
    await vi.waitFor(() => expect(contexts[0]).toBeDefined());
    const lengths: number[] = [];
    (contexts[0] as Connection).socket.prependListener('message', (data: Buffer | Buffer[]) =>
      lengths.push(...[data].flat().map(({ length }) => length)),
    );
    const text = 'abcdefg'.repeat(400_000);
    ann.doc.getText('body').insert(0, text);
    await vi.waitFor(() => expect(node.store.doc('book').toJSON().body === text).toBe(true));
    expect(Math.max(...lengths)).toBeLessThan(500_000);
  });

  it('reaches a slow editor as one update, without closing the connection', async () => {
    const node = await aNode();
    const [ann, slow] = [anEditor(urlOf(node), 'book'), anEditor(urlOf(node), 'book')];
    ann.doc.getText('body').insert(0, 'a');
    await until(slow.doc, () => lengthOf(slow) === 1);
    const closes = closesOf(slow);
    const socket = slow.provider.ws as unknown as WebSocket;
    // The provider itself would close a connection that is paused for 30 seconds, as on a busy machine.
    clearInterval(slow.provider._checkInterval as NodeJS.Timeout);
    socket.pause();
    const bob = anEditor(urlOf(node), 'book');
    for (let i = 0; i < 40; i++) ann.doc.getText('body').insert(i, 'x'.repeat(1_000_000));
    ann.doc.getText('body').delete(0, 500_000);
    await until(bob.doc, () => lengthOf(bob) === 39_500_001);
    let updates = 0;
    slow.doc.on('update', () => updates++);
    socket.resume();
    await until(slow.doc, () => lengthOf(slow) === 39_500_001);
    expect([closes, updates < 30]).toEqual([[], true]);
  });

  it('reaches an editor whose socket fills while the node prepares what it lacks', async () => {
    const node = await aNode();
    const write = (text: string): void =>
      node.store.doc('book').transact((page: Y.Doc) => page.getText('body').insert(0, text));
    onTestFinished(() => void vi.restoreAllMocks());
    const { contexts } = vi.spyOn(Connection.prototype, 'send').mock;
    // An awareness message without states, and padding. The editor is in this process, so it reads nothing meanwhile.
    const filler = new Uint8Array(1 << 20);
    filler.set([1, 1, 0]);
    const fill = (): void => {
      while ((contexts[0] as Connection).send(filler));
    };
    const updates = vi.spyOn(Doc.prototype, 'updateInSteps');
    function* fillFirst(this: Doc, ...since: Parameters<Doc['updateInSteps']>): ReturnType<Doc['updateInSteps']> {
      fill();
      return yield* this.updateInSteps(...since);
    }

    // The answer to the editor's first request.
    write('a');
    updates.mockImplementationOnce(fillFirst);
    const slow = anEditor(urlOf(node), 'book');
    const closes = closesOf(slow);
    await until(slow.doc, () => lengthOf(slow) === 1);

    // The changes that it missed later.
    updates.mockImplementationOnce(fillFirst);
    fill();
    write('b');
    await until(slow.doc, () => lengthOf(slow) === 2);
    expect([textOf(slow), closes]).toEqual(['ba', []]);
  });

  it('refuses edits at its size limit with a code', async () => {
    const { store } = await aNode();
    const doc = store.doc('book');
    const part = 'x'.repeat(8 << 20);
    for (let i = 0; i < 7; i++) doc.transact((page: Y.Doc) => page.getText('body').insert(0, part));
    expect(() => doc.transact((page: Y.Doc) => page.getText('body').insert(0, part))).toThrow(
      expect.objectContaining({ code: 'VALUE_TOO_LARGE' }),
    );
    expect(doc.read((page: Y.Doc) => page.getText('body').length)).toBe(7 * part.length);
  });
});

it('an editor that reads nothing is full after some thousand messages, however short they are', () => {
  const callbacks: (() => void)[] = [];
  const send = (_bytes: unknown, _options: unknown, onSent: () => void): number => callbacks.push(onSent);
  const socket = { OPEN: 1, readyState: 1, bufferedAmount: 0, send };
  const onWritable = vi.fn<() => void>();
  const editor = new Connection(socket as unknown as WebSocket, { bytesRead: 0 }, onWritable);
  for (let i = 0; i < 10_000; i++) editor.send(Uint8Array.of(0));
  expect(callbacks.length).toBeLessThan(5000);
  expect(editor.usedBytes).toBeGreaterThan(1e6);
  for (const onSent of callbacks) onSent();
  expect([editor.isFull, editor.usedBytes, onWritable.mock.calls.length]).toEqual([false, 0, 1]);
});
