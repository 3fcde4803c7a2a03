import { expect, it } from 'vitest';
import { Engine } from '../../../src/store/engine.js';
import { JournalReader } from '../../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../../src/sync/journal/journal-writer.js';
import { itAtSize } from '../../at-size.js';
import { EPOCH_MS, Lab } from '../lab.js';

/** Returns all messages that the journal has to write now. */
function write(writer: JournalWriter): Uint8Array[] {
  const messages: Uint8Array[] = [];
  for (let message = writer.next(0); message !== undefined; message = writer.next(0))
    if (message.length > 0) messages.push(message);
  return messages;
}

function read({ replica }: Engine, messages: readonly Uint8Array[]): void {
  const reader = new JournalReader(replica);
  for (const message of messages) reader.read(message);
  reader.close();
  replica.finishMerging();
}

it.each([0, 50])('keeps an element removed that a peer removed during an absence, beside %i keys', (keys) => {
  const lab = new Lab();
  const [before, peer] = [lab.start('us'), lab.start('eu')];
  lab.link(before, peer);
  before.store.set('agents').add('x');
  for (let i = 0; i < keys; i++) before.store.increment(`k${i}`);
  lab.run(500);
  const old = write(new JournalWriter(before.store.replica));
  before.store.set('agents').delete('x');
  // The peer forgets the removal as soon as both have it.
  lab.run(5000);
  lab.kill(before);

  const after = lab.start('us', { incarnation: 2, joining: true });
  const { store } = after;
  read(store, old);
  const journal = new JournalWriter(store.replica, { base: store.replica.vv, sliceCells: 5, chunkBytes: 100 });
  lab.link(after, peer);
  lab.run(5000);
  expect(store.set('agents').size()).toBe(0);

  const restarted = new Engine({ node: 'us', incarnation: 3, clock: () => EPOCH_MS });
  for (const file of [old, write(journal)]) read(restarted, file);
  expect([restarted.set('agents').size(), restarted.digest()]).toEqual([0, store.digest()]);
});

itAtSize('writes long logs in parts, although they are few cells and change meanwhile', () => {
  const store = new Engine({ node: 'us', incarnation: 1, clock: () => EPOCH_MS });
  const append = (bytes: number): void => {
    for (let i = 0; i < 12; i++) store.log(`log${i}`, { cap: 1000 }).append(new Uint8Array(bytes));
  };
  for (let i = 0; i < 15; i++) append(100_000);
  const writer = new JournalWriter(store.replica);
  const messages: Uint8Array[] = [];
  while (!writer.isComplete) {
    // The checkpoint shows the moment of its last step.
    if (!writer.hasQueuedMessages) append(1);
    messages.push(writer.next(0) as Uint8Array);
  }
  expect(Math.max(...messages.map(({ length }) => length))).toBeLessThan(600_000);

  const restarted = new Engine({ node: 'us', incarnation: 2, clock: () => EPOCH_MS });
  read(restarted, messages);
  expect(restarted.digest()).toEqual(store.digest());
});

it.each([
  ['writes are faster than the journal', 10],
  ['the last cells are longer than the others', 200],
])('writes short messages, which count only together, if %s', (_, sliceCells) => {
  const store = new Engine({ node: 'us', incarnation: 1, clock: () => EPOCH_MS });
  for (let i = 0; i < 500; i++) store.increment(`small${i}`);
  const writer = new JournalWriter(store.replica, { sliceCells, chunkBytes: 1000 });
  const messages: Uint8Array[] = [];
  for (let written = 0; !writer.isComplete;) {
    expect(writer.top.get(store.replica.self)).toBe(0);
    for (let i = 0; i < 20; i++) store.register(`large${written++ % 100}`).set(new Uint8Array(500));
    messages.push(writer.next(0) as Uint8Array);
  }
  expect(Math.max(...messages.map(({ length }) => length))).toBeLessThan(2000);

  const restarted = new Engine({ node: 'us', incarnation: 2, clock: () => EPOCH_MS });
  read(restarted, messages);
  expect(restarted.replica.vv.dots).toContain(writer.top.get(store.replica.self));
  const continued = new Engine({ node: 'us', incarnation: 3, clock: () => EPOCH_MS });
  read(continued, [...messages, ...write(writer)]);
  expect(continued.digest()).toEqual(store.digest());
});

it('does not encode long values in one step because they are the last of many short ones', () => {
  const store = new Engine({ node: 'us', incarnation: 1, clock: () => EPOCH_MS });
  for (let i = 0; i < 500; i++) store.increment(`small${i}`);
  for (let i = 0; i < 100; i++) store.register(`large${i}`).set(new Uint8Array(1000));
  const writer = new JournalWriter(store.replica, { sliceCells: 200, chunkBytes: 1000, frameBytes: 5000 });
  const messages: Uint8Array[] = [];
  let [stepBytes, mostBytes] = [0, 0];
  while (!writer.isComplete) {
    expect(writer.top.get(store.replica.self)).toBe(0);
    if (!writer.hasQueuedMessages) {
      stepBytes = 0;
      store.increment('small0');
    }
    const message = writer.next(0) as Uint8Array;
    messages.push(message);
    mostBytes = Math.max(mostBytes, (stepBytes += message.length));
  }
  expect(mostBytes).toBeLessThan(10_000);

  const restarted = new Engine({ node: 'us', incarnation: 2, clock: () => EPOCH_MS });
  read(restarted, messages);
  expect(restarted.digest()).toEqual(store.digest());
});
