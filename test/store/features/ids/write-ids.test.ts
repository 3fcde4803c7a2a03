import { describe, expect, it, vi } from 'vitest';
import { FIXED_ONE } from '../../../../src/base/fixed-point.js';
import { hashOf } from '../../../../src/store/writes/id-hash.js';
import { IdTable } from '../../../../src/store/features/ids/duplicates/id-table.js';
import { JournalReader } from '../../../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../../../src/sync/journal/journal-writer.js';
import { code } from '../../../error-code.js';
import { EPOCH_MS, Lab, pair } from '../../../sync/lab.js';

const once = ({ store }, id, work) => store.transaction(work, { id }).duplicate;
const count = (tx) => tx.counter('calls').increment();
const balance = (tx) => tx.bounded('balance', { min: 0 });

/** `b` writes later, so it takes its duplicates back. */
function regions(prepare = (_store) => undefined) {
  const { lab, a, b } = pair();
  prepare(a.store);
  lab.run(3000);
  lab.cut(a, b);
  const twice = (id, work) => {
    once(a, id, work);
    lab.run(10);
    once(b, id, work);
  };
  const healed = (read) => {
    lab.link(a, b);
    lab.run(500);
    expect(a.store.digest()).toBe(b.store.digest());
    return read(a.store);
  };
  return { lab, a, b, twice, healed };
}

describe('a known id', () => {
  it('skips the write if it shares an operation', () => {
    const { a } = pair();
    const book = (account) => (tx) => {
      tx.counter(`calls/${account}`).increment();
      tx.collection('accounts').set(account, { isActive: true });
    };
    expect([once(a, 7, book('x')), once(a, '7', book('x')), once(a, 7, book('y'))]).toEqual([false, true, false]);
    expect(['x', 'y'].map((account) => a.store.counter(`calls/${account}`).value())).toEqual([1, 1]);
  });

  it('serves any number of writes, also in pages and at other nodes', () => {
    const { lab, a, b } = pair();
    const invoice = (node) =>
      Array.from({ length: 3000 }, (_, account) => once(node, 'monday', (tx) => tx.counter(`c${account}`).increment()));
    expect(new Set(invoice(a))).toEqual(new Set([false]));
    expect(new Set(invoice(a))).toEqual(new Set([true]));
    lab.run(12_000, 100);
    expect([b.store.ids.pageBytes, new Set(invoice(b))]).toEqual([b.store.ids.bytes, new Set([true])]);
  });

  it('takes 12 bytes for each further operation', () => {
    const { lab, a } = pair();
    once(a, 'first', count);
    lab.run(3000);
    for (let id = 0; id < 1000; id++)
      once(a, id, (tx) => 'abcde'.split('').forEach((key) => tx.counter(key).increment()));
    lab.run(12_000, 100);
    expect(a.store.ids.bytes / 1000).toBeLessThan(60 + 4 * 12);
  });

  it('is not used up by a refusal, and is not refused for what it has spent', () => {
    const { lab, a } = pair();
    const charge = (tx) => {
      balance(tx).decrement(1);
      count(tx);
    };
    expect(code(() => once(a, 'c', charge))).toBe('INSUFFICIENT_RIGHTS');
    balance(a.store).increment(1);
    lab.run(1000);
    expect([once(a, 'c', charge), once(a, 'c', charge)]).toEqual([false, true]);
    expect(code(() => once(a, 'd', charge))).toBe('INSUFFICIENT_RIGHTS');
  });

  it('lasts for the retention, also in a journal, and then leaves nothing', () => {
    const { lab, a, b } = pair();
    for (const { store } of [a, b]) store.ids.limits.retentionMs = 20_000;
    for (let id = 0; id < 600; id++) once(a, id, count);
    lab.run(19_000, 100);
    expect(b.store.ids.bytes / 600).toBeLessThan(60);
    const restored = new Lab().start('c');
    new JournalReader(restored.store.replica).read(new JournalWriter(b.store.replica).next(0));
    expect([once(b, 0, count), once(restored, 599, count)]).toEqual([true, true]);
    lab.run(8000, 100);
    expect([b.store.ids.bytes, once(b, 0, count)]).toEqual([0, false]);
  });

  it('is forgotten early if memory is short, and the node says so', () => {
    const { lab, a } = regions();
    a.store.ids.limits.budgetBytes = () => 200_000;
    for (let id = 0; id < 8000; id++) once(a, id, count);
    expect(a.store.problems()).toEqual([]);
    lab.run(1000);
    expect(a.store.ids.bytes).toBeLessThanOrEqual(200_000);
    const known = Array.from({ length: 8000 }, (_, id) => once(a, id, count));
    expect([known[0], known.includes(false), known[7999]]).toEqual([true, true, true]);
    expect(a.store.problems().join()).toContain('--id-retention');
  });

  it('is found among many, until its page is removed', () => {
    const table = new IdTable();
    const pages = Array.from({ length: 200 }, (_, page) => Array.from({ length: 30 }, (_, i) => hashOf(page, i)));
    for (const number of pages.map((hashes) => table.addPage(hashes.join(''))).slice(0, 180)) table.removePage(number);
    expect(pages.flat().filter((hash) => table.has(hash))).toEqual(pages.slice(180).flat());
  });
});

describe('a duplicate in another region', () => {
  it('is taken back from every type, also after a cut beyond the retention', () => {
    const { lab, a, b, twice, healed } = regions((store) => {
      balance(store).increment(1000);
      store.register('set').set(10);
      store.map('m').set('set', 10);
    });
    for (const { store } of [a, b]) store.ids.limits.retentionMs = 1000;
    twice('c', (tx) => {
      tx.counter('money', { scale: 2 }).increment(0.25);
      tx.register('set').increment(2);
      tx.map('m').increment('set', 3);
      tx.map('m').increment('counted', 4);
      tx.sorted('s').increment('ann', 1.5);
      tx.window('w').add(6, EPOCH_MS - 600_000);
      tx.log('l').append('call');
      balance(tx).decrement(7);
    });
    lab.run(30_000, 100);
    const read = (tx) => [
      tx.counter('money', { scale: 0 }).value(),
      tx.register('set').get(),
      tx.map('m').value(),
      tx.sorted('s').score('ann'),
      tx.window('w').sum(0, EPOCH_MS - 300_000),
      tx.log('l').size(),
      balance(tx).value(),
    ];
    expect(healed(read)).toEqual([25, 12, { set: 13, counted: 4 }, 1.5, 6, 1, 993]);
  });

  it.each([
    ['has expired', (store) => store.expire('calls', 100)],
    ['was deleted', (store) => store.delete('calls')],
  ])('revives no key that %s', (_, remove) => {
    const { lab, a, b, twice, healed } = regions();
    twice('c', count);
    for (const { store } of [a, b]) remove(store);
    lab.run(1000);
    expect(healed((store) => store.type('calls'))).toBeUndefined();
  });

  it('does not displace the entry that stays in a full log', () => {
    const { lab, a, b } = regions();
    const log = (tx) => tx.log('l', { cap: 3 });
    for (const node of [a, b]) {
      lab.run(10);
      for (const id of [1, 2, 3]) once(node, id, (tx) => log(tx).append(id));
    }
    new JournalReader(a.store.replica).read(new JournalWriter(b.store.replica).next(0));
    lab.run(10);
    log(a.store).append(4);
    lab.link(a, b);
    lab.run(500);
    expect(
      log(b.store)
        .last()
        .map(({ value }) => value),
    ).toEqual([2, 3, 4]);
  });

  it('waits for room in a bounded counter, and the node says so', () => {
    const { lab, a, b, twice, healed } = regions();
    twice('deposit', (tx) => {
      balance(tx).increment(10);
      count(tx);
    });
    for (const { store } of [a, b]) store.replica.cluster.ensureBackedUp = () => true;
    lab.run(500);
    for (const { store } of [a, b]) balance(store).decrement(8);
    expect(healed((store) => balance(store).value())).toBe(4);
    lab.run(4000);
    expect([a.store.counter('calls').value(), balance(a.store).value()]).toEqual([1, 4]);
    expect(a.store.problems().join()).toContain('"balance"');
    balance(a.store).increment(100);
    lab.run(4000);
    expect([balance(a.store).value(), a.store.problems()]).toEqual([94, []]);
  });
});

describe('takes and the rest add up', () => {
  it('if a duplicate was taken', () => {
    const { b, twice, healed } = regions();
    twice('c', count);
    expect([b.store.counter('calls').take(), healed((store) => store.counter('calls').value())]).toEqual([1, 0]);
  });

  it('if another region adds the first decimal meanwhile', () => {
    const { a, b, healed } = regions((store) => store.increment('usage', 9));
    a.store.increment('usage', 2);
    const taken = a.store.counter('usage').take();
    a.store.increment('usage', 1);
    b.store.increment('usage', 5);
    b.store.numbers.add('usage', undefined, 14n * FIXED_ONE, FIXED_ONE / 2n);
    expect([taken, healed((store) => store.counter('usage').take())]).toEqual([11, 6.5]);
    expect(a.store.type('usage')).toBeUndefined();
  });
});

describe('taking back leaves the right value', () => {
  const set = (tx) => tx.register('r').set(10);
  const add = (tx) => tx.register('r').increment(5);

  it.each([
    ['one transaction', [(tx) => void [set(tx), add(tx)]]],
    ['two', [set, add]],
  ])('after an overwrite and an increment in %s', (_, works) => {
    const { twice, healed } = regions();
    for (const [id, work] of works.entries()) twice(id, work);
    expect(healed((store) => store.register('r').get())).toBe(15);
  });

  it('in a key with a default expiry', () => {
    const { b, twice, healed } = regions();
    b.store.defaultTtls = { '': 3_600_000 };
    twice('c', (tx) => tx.log('l').append(1));
    expect(healed((store) => store.log('l').size())).toBe(1);
  });

  it('after a reset that follows an earlier take', () => {
    const { b, twice, healed } = regions(count);
    b.store.counter('calls').take();
    twice('c', count);
    b.store.counter('calls').reset();
    expect(healed((store) => store.counter('calls').value())).toBe(1);
  });
});

it('receipts shrink as fast as a busy node writes them', () => {
  const { lab, a } = pair();
  for (let step = 0; step < 12; step++) {
    for (let i = 0; i < 800; i++) once(a, `${step}/${i}`, count);
    lab.run(250, 250);
  }
  const { pageBytes, bytes } = a.store.ids;
  expect(bytes - pageBytes).toBeLessThan(4 * 800 * 650);
});

describe('while a large frame is merged', () => {
  /** Heals the cut, and runs `work` while `a` has merged only the cells that it uses, and `b` has corrected nothing. */
  function inOverlay({ lab, a, b }, work) {
    for (let i = 0; i < 20_000; i++) b.store.increment(`filler ${i}`);
    const held = [vi.spyOn(a.store.replica, 'runDeferredWork'), vi.spyOn(b.store.ids, 'run')];
    for (const spy of held) spy.mockReturnValue(undefined);
    lab.link(a, b);
    for (let step = 0; step < 200 && a.store.replica.overlay === undefined; step++) lab.run(10);
    expect(a.store.replica.overlay).toBeDefined();
    const result = work();
    for (const spy of held) {
      spy.mockRestore();
      lab.run(1000);
    }
    return result;
  }

  it('a take that gets a duplicate leaves a credit for it', () => {
    const world = regions();
    const calls = world.a.store.counter('calls');
    world.twice('c', count);
    const taken = inOverlay(world, () => calls.take());
    expect([taken, calls.value()]).toEqual([2, -1]);
  });

  it('no record is read that the frame has removed', () => {
    const { lab, a, b } = pair();
    lab.run(3000);
    a.store.increment('calls', 5);
    a.store.counter('calls').take();
    lab.run(50);
    lab.cut(a, b);
    b.store.increment('calls', 2);
    b.store.counter('calls').take();
    a.store.increment('calls');
    expect(inOverlay({ lab, a, b }, () => a.store.counter('calls').take())).toBe(1);
  });

  it('duplicates are looked for afterwards', () => {
    const world = regions();
    const { a, b, lab } = world;
    once(b, 'c', count);
    lab.run(10);
    once(a, 'c', count);
    inOverlay(world, () => {
      a.store.replica.merger.advance(1000);
      lab.run(10);
    });
    expect(a.store.counter('calls').value()).toBe(1);
  });
});
