/** Tests that an editor on a slow link receives a doc in messages that arrive before its provider gives up. */
import { once } from 'node:events';
import { expect, it, onTestFinished, vi } from 'vitest';
import { WebSocket } from 'ws';
import * as Y from 'yjs';
import { LATER } from '../../../../src/base/steps.js';
import { Editor } from '../../../../src/node/frontends/yjs/editor.js';
import { Doc } from '../../../../src/store/data-types/handles/doc.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';
import { anEditor, textOf, until } from './editors.js';

/** Stops the clock with which a link is measured while `work` runs. */
function atTime(ms: number, work: () => void): void {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(ms);
  try {
    work();
  } finally {
    clock.mockRestore();
  }
}

it.each([
  ['slow', 10_000],
  ['fast', 1],
])('a doc appears at once over a %s link, and is divided only for a slow one', async (speed, ms) => {
  const node = await aNode();
  const book = node.store.doc('book');
  book.transact((page: Y.Doc) => page.getText('body').insert(0, '😀ä\ufeffx'.repeat(15_000)));
  node.store.doc('book').transact((page: Y.Doc) => {
    page.getMap('map').set('list', Y.Array.from(Array.from({ length: 500 }, (_, i) => `${i}`.repeat(50))));
    page.getText('body').insert(5, 'y'.repeat(100_000), { bold: true });
    page.getText('body').delete(50, 7);
  });
  const expected = book.toJSON();
  const hold = vi.spyOn(Editor.prototype, 'measureAndHold').mockImplementationOnce(function slowly(
    this: Editor,
    bytes,
    done,
  ) {
    this.measureAndHold(bytes, () => done(ms));
    book.transact((page: Y.Doc) => page.getText('body').insert(0, 'meanwhile'));
  });
  onTestFinished(() => hold.mockRestore());
  const ann = anEditor(urlOf(node), 'book');
  const lengths: number[] = [];
  (ann.provider.ws as unknown as WebSocket).on('message', (data: ArrayBuffer) => lengths.push(data.byteLength));
  const shown: unknown[] = [];
  const look = (): number => shown.push({ body: textOf(ann), map: ann.doc.getMap('map').toJSON() });
  ann.doc.once('update', look);
  ann.provider.once('sync', look);
  await until(ann.doc, () => textOf(ann).startsWith('meanwhile'));
  expect(shown).toEqual([expected, expected]);
  expect(Math.max(...lengths) < 70_000).toBe(speed === 'slow');
});

it('an editor whose pong is late receives the doc after a probe, with pings in between', async () => {
  const node = await aNode();
  node.store.doc('book').transact((page: Y.Doc) => page.getText('body').insert(0, 'x'.repeat(300_000)));
  const hold = vi.spyOn(Editor.prototype, 'measureAndHold');
  onTestFinished(() => hold.mockRestore());
  const socket = new WebSocket(`${urlOf(node)}/doc/book`, { autoPong: false });
  atTheEnd(() => socket.terminate());
  await once(socket, 'open');
  // STEP_1 with an empty state vector.
  socket.send(Uint8Array.of(0, 0, 1, 0));
  const editor = (await vi.waitUntil(() => hold.mock.contexts[0])) as Editor;
  expect(editor.usedBytes).toBeGreaterThan(300_000);
  let pings = 0;
  socket.on('ping', () => pings++);
  const answered = new Promise((resolve) => {
    socket.on('message', (data: Buffer) => data[0] === 0 && data[1] === 1 && resolve(pings));
  });
  atTime(performance.now() + 15_000, () => editor.probe());
  expect(await answered).toBeGreaterThan(4);
});

it('a long answer does not wait for the later work of its room', async () => {
  const node = await aNode();
  node.store.doc('book').transact((page: Y.Doc) => page.getText('body').insert(0, 'x'.repeat(300_000)));
  const socket = new WebSocket(`${urlOf(node)}/doc/book`, { autoPong: false });
  atTheEnd(() => socket.terminate());
  const answer = { hasArrived: false };
  socket.on('message', (data: Buffer) => (answer.hasArrived ||= data[0] === 0 && data[1] === 1));
  const apply = vi.spyOn(Doc.prototype, 'applyInSteps').mockImplementation(function* slowly() {
    while (!answer.hasArrived && socket.readyState === socket.OPEN) yield LATER;
  });
  const probe = vi.spyOn(Editor.prototype, 'probe').mockReturnValue();
  onTestFinished(() => [apply, probe].forEach((spy) => spy.mockRestore()));
  await once(socket, 'open');
  socket.send(Uint8Array.of(0, 0, 1, 0));
  const [ping] = (await once(socket, 'ping')) as [Buffer];
  // STEP_2 with an empty update.
  socket.send(Uint8Array.of(0, 1, 2, 0, 0));
  await vi.waitUntil(() => apply.mock.calls.length > 0);
  socket.pong(ping);
  await vi.waitFor(() => expect(answer.hasArrived).toBe(true));
});
