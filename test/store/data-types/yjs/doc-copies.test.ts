/** Tests that clients share the copies of documents, and that unused copies take no memory. */
import { describe, expect, it } from 'vitest';
import { DocCopies } from '../../../../src/store/data-types/yjs/doc-copies.js';
import { aNode } from '../../../node/nodes.js';

describe('the copies of documents for SDK clients', () => {
  it('are shared, and released after a time without use', async () => {
    const { store } = await aNode();
    const copies = new DocCopies(store);
    const doc = copies.open('a');
    expect(copies.usedBytes()).toBeGreaterThan(1000);
    doc.transact((yjs) => yjs.getText('t').insert(0, 'x'.repeat(10_000)));
    expect(copies.open('a')).toBe(doc);
    expect(copies.usedBytes()).toBeGreaterThan(10_000);
    copies.releaseUnused();
    expect(copies.open('a')).toBe(doc);
    copies.releaseUnused();
    copies.releaseUnused();
    expect(copies.usedBytes()).toBe(0);
    expect(copies.open('a').toJSON()).toEqual({ t: 'x'.repeat(10_000) });
  });

  it('are released when memory is short, the one without use for the longest time first', async () => {
    const { store } = await aNode();
    const copies = new DocCopies(store);
    const [a, b, c] = ['a', 'b', 'c'].map((key) => {
      const doc = copies.open(key);
      doc.transact((yjs) => yjs.getText('t').insert(0, 'x'.repeat(10_000)));
      return doc;
    });
    copies.open('a');
    copies.release();
    expect(copies.open('a')).toBe(a);
    expect([copies.open('b') === b, copies.open('c') === c]).toEqual([false, false]);
  });
});
