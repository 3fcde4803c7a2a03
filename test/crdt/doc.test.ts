import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { recordWrite } from '../../src/crdt/merge/deletion-marks.js';
import { append, clear, doc, update } from '../../src/crdt/doc/doc.js';
import { decodeUpdate } from '../../src/crdt/doc/doc-checks.js';
import { VersionVector } from '../../src/crdt/version-vector.js';
import { Cell } from './bytes.js';

/** A document that was deleted once and then written to. */
function written(): Cell {
  const cell = new Cell(doc);
  const page = new Y.Doc();
  page.getText('t').insert(0, 'kept');
  const bytes = Y.encodeStateAsUpdate(page);
  cell.head = append(cell.slots, cell.head, 0, 1, bytes);
  cell.head = clear(cell.slots, cell.head, 0, 2);
  cell.head = append(cell.slots, cell.head, 0, 3, bytes);
  return cell;
}

/** Returns an update of client 1 with two letters, the second before the first, one of which may be deleted again. */
function edited(deleted: boolean): number[] {
  const page = new Y.Doc();
  page.clientID = 1;
  const text = page.getText('t');
  text.insert(0, 'a');
  text.insert(0, 'b');
  if (deleted) text.delete(0, 1);
  return [...Y.encodeStateAsUpdate(page)];
}

describe('an update of a document', () => {
  it('can delete content', () => {
    const update = edited(true);
    expect(() => decodeUpdate(Uint8Array.from(update))).not.toThrow();
    expect(update.pop()).toBe(1);
    const nothing = Uint8Array.from([...update, 0]);
    expect(() => decodeUpdate(nothing)).toThrow(expect.objectContaining({ code: 'BAD_VALUE' }));
  });

  it('can be combined with earlier updates', () => {
    const update = edited(false);
    const at = update.length - 5;
    // Client 1, operation 0; the letter; no deletions.
    expect(update.slice(at)).toEqual([1, 0, 1, 98, 0]);
    expect(() => decodeUpdate(Uint8Array.from(update))).not.toThrow();
    const later = Uint8Array.from(update.with(at + 1, 5));
    expect(() => decodeUpdate(later)).toThrow(expect.objectContaining({ code: 'BAD_VALUE' }));
  });
});

describe('an encoded document', () => {
  it('can be decoded', () => {
    const cell = written();
    const read = new Cell(doc).read(cell.bytes());
    expect([read.hex(), read.canonical()]).toEqual([cell.hex(), cell.canonical()]);
  });
});

it('the parts of a transfer leave the updates that the receiver has got from elsewhere in between', () => {
  const page = new Y.Doc();
  const updates: Uint8Array[] = [];
  page.on('update', (bytes: Uint8Array) => updates.push(bytes));
  for (let i = 0; i < 60; i++) page.getText('t').insert(i, 'x');
  const { slots } = new Cell(doc);
  // All states belong to the document that began with the dot 1.
  const stateOf = (from: number, to: number): number =>
    updates
      .slice(from, to)
      .reduce((head, bytes, i) => append(slots, head, 0, from + i + 1, bytes), recordWrite(slots, 0, 0, 1));
  const [none, ofReceiver] = [new VersionVector(), new VersionVector()];
  ofReceiver.set(0, 10);
  const staged = doc.merge(slots, stateOf(0, 5), none, slots, stateOf(10, 60), none);
  const received = new Y.Doc();
  Y.applyUpdate(received, update(slots, doc.merge(slots, stateOf(0, 10), ofReceiver, slots, staged, none)));
  expect(received.getText('t').length).toBe(60);
});
