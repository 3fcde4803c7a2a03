/** Receipts share blocks, and still count once beside the receipts that earlier releases have stored singly. */
import { expect, it } from 'vitest';
import { Writer } from '../../../../src/base/bytes.js';
import {
  contentsIn,
  receiptsIn,
  withReferences,
  writeReceipt,
} from '../../../../src/store/features/ids/duplicates/receipt-block.js';
import { RECORD_PREFIX } from '../../../../src/store/features/ids/duplicates/records.js';
import { JournalReader } from '../../../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../../../src/sync/journal/journal-writer.js';
import { Lab } from '../../../sync/lab.js';
import { withSingleReceipts } from './single-receipts.js';

const METERS = ['calls', 'seconds', 'cents', 'tax'].map((meter) => `usage/2027-01/account-17/${meter}`);
const book = ({ store }, id) =>
  store.transaction((tx) => METERS.forEach((key) => tx.counter(key).increment()), { id }).duplicate;
const booked = ({ store }) => store.counter(METERS[0]).value();

function recordsOf({ store: { replica } }) {
  const names: string[] = [];
  replica.cells.forEach((cell) => void names.push(replica.cells.name(cell)));
  return names.filter((name) => name.startsWith(`\u0000${RECORD_PREFIX}`));
}

function apart(options) {
  const lab = new Lab();
  const [a, b] = ['a', 'b'].map((name) => lab.start(name, options));
  lab.link(a, b);
  lab.run(100);
  lab.cut(a, b);
  const heal = () => {
    lab.link(a, b);
    lab.run(3000, 50);
    return [booked(a), booked(b)];
  };
  return { lab, a, b, heal };
}

it('while a member is away, an id takes less than 300 bytes, also if writes are rare', () => {
  const { lab, a } = apart();
  for (let id = 0; id < 500; id++) {
    book(a, id);
    lab.run(250, 250);
  }
  expect(a.store.ids.bytes / 500).toBeLessThan(300);
  expect(recordsOf(a).length).toBeLessThan(60);
});

it('so does the id of a write with a document', () => {
  const { a } = apart();
  const call = { account: 'a', queue: 'q', agent: 'g', caller: 'c', outcome: 'o', wait: 1, talk: 2, price: 3 };
  for (let id = 0; id < 500; id++) {
    const record = (tx) => {
      for (const key of METERS) tx.counter(key).increment();
      tx.collection('calls').set(String(id).padStart(36, '0'), call, { ttl: '2d' });
    };
    a.store.transaction(record, { id });
  }
  expect(a.store.ids.bytes / 500).toBeLessThan(300);
});

it('a block stores a text once, and the first 256 can be referred to', () => {
  const [w, texts] = [new Writer(), new Map()];
  const many = Array.from({ length: 300 }, (_, i) => `field ${i}`);
  const contents = [[[[1, 'calls']], 'calls'], [['calls', { us: 1 }]], [many], [many.toReversed()]];
  for (const content of contents) writeReceipt(w, '#', 0, 1, withReferences(content, texts));
  const block = w.finish();
  const receipts = receiptsIn(block);
  expect(contentsIn(block)).toEqual(contents);
  expect(Buffer.from(block.subarray(0, receipts[0].end)).toString('hex')).toBe(
    '01230001127502750175027d01770563616c6c73740100',
  );
});

it('a receipt is in each journal frame that has its write', () => {
  const { lab, a } = apart();
  const [writer, restored] = [new JournalWriter(a.store.replica), lab.start('c')];
  const reader = new JournalReader(restored.store.replica);
  for (let id = 0; id < 30; id++) {
    book(a, id);
    reader.read(writer.next(0));
    expect([book(restored, id), booked(restored)]).toEqual([true, id + 1]);
  }
  expect([book(restored, 0), book(restored, 29), book(restored, 30)]).toEqual([true, true, false]);
});

it('only the duplicates in a block are undone, once, and leave no record', () => {
  const { lab, a, b, heal } = apart();
  for (const { store } of [a, b]) store.ids.limits.retentionMs = 8000;
  for (let id = 0; id < 40; id++) book(a, id);
  lab.run(10);
  for (let id = 0; id < 80; id += 2) book(b, id);
  expect(heal()).toEqual([60, 60]);
  expect([book(a, 78), book(b, 1), book(b, 2)]).toEqual([true, true, true]);
  lab.run(30_000, 100);
  expect([booked(a), a.store.ids.bytes, b.store.ids.bytes]).toEqual([60, 0, 0]);
});

it.each(['a', 'b'])('a receipt of an earlier release at %s and one in a block prove a duplicate', (older) => {
  const { lab, heal, ...nodes } = apart();
  // The other node has a receipt on its disk that has not arrived.
  for (const { store } of [nodes.a, nodes.b]) store.replica.cluster.hasWritesOfEarlierRuns = () => false;
  for (const node of [nodes.a, nodes.b]) {
    const bookAll = () => [1, 2, 3].forEach((id) => book(node, id));
    if (node === nodes[older]) withSingleReceipts(bookAll);
    else bookAll();
    lab.run(10);
  }
  expect([nodes.a, nodes.b].map((node) => recordsOf(node).length).sort((x, y) => x - y)).toEqual([1, 3]);
  expect(heal()).toEqual([3, 3]);
});

it('a rollback removes its receipt from the block, and no other', () => {
  const { a } = apart();
  const { ids } = a.store;
  const once = (hash) => ids.once.execute({ kind: 'hash', hash }, [], () => a.store.increment('n'));
  once('first hash 1');
  const undone = () =>
    a.store.atomically(() => {
      once('other hash 2');
      expect(ids.once.knows('other hash 2')).toBe(true);
      throw new Error('undone');
    });
  expect(undone).toThrow('undone');
  expect(['third hash 3', 'other hash 2', 'first hash 1'].map(once)).toEqual(['executed', 'executed', 'duplicate']);
});
