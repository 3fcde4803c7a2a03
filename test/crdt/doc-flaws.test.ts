/** Tests updates that Yjs decodes, but cannot encode again. */
import * as encoding from 'lib0/encoding';
import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { ANY_ARRAY, ANY_NULL } from '../../src/base/bytes.js';
import { MAX_DOC_DEPTH } from '../../src/base/limits.js';
import { append, doc, logs, update } from '../../src/crdt/doc/doc.js';
import { store } from '../store/a-store.js';
import { Cell } from './bytes.js';

const [EMBED, VALUES, SUBDOCUMENT, HAS_ORIGIN] = [5, 8, 9, 128];
const bytesOf = (write: (encoder: encoding.Encoder) => void): number[] => [...encoding.encode(write)];
const any = (value: unknown): number[] => bytesOf((encoder) => encoding.writeAny(encoder, value as never));
const text = (value: string): number[] => bytesOf((encoder) => encoding.writeVarString(encoder, value));
const repeated = (count: number, ...bytes: number[]): number[] => Array.from({ length: count }, () => bytes).flat();
const NOT_A_NUMBER = [...repeated(150, 0x80), 0];
const TOO_LARGE = [...repeated(7, 0x80), 0x7f];

/** An update with one operation in the root `r`. */
function updateOf(kind: number, content: number[], client = [1]): Uint8Array {
  return Uint8Array.from([1, 1, ...client, 0, kind, 1, ...text('r'), ...content, 0]);
}

const ofValue = (value: number[]): Uint8Array => updateOf(VALUES, [1, ...value]);
const ofOptions = (options: unknown): Uint8Array => updateOf(SUBDOCUMENT, [...text('id'), ...any(options)]);
const nested = (levels: number): number[] => [...repeated(levels, ANY_ARRAY, 1), ANY_NULL];
const nestedJson = (levels: number, inner = 'null'): string => '['.repeat(levels) + inner + ']'.repeat(levels);
const WITH_PROTO = { ['__proto__']: Uint8Array.of(1), length: 2 };

/** Each flaw, with the JSON of its root after the repair. */
const FLAWS: [flaw: string, update: Uint8Array, repaired: string][] = [
  ['bytes as a prototype', ofValue(any({ ['__proto__']: Uint8Array.of(1) })), '[{}]'],
  ['a prototype that refuses a field', ofValue(any([WITH_PROTO])), '[[{"length":2}]]'],
  [
    'a prototype in a long update',
    ofValue(any(['x'.repeat(9000), WITH_PROTO])),
    `[["${'x'.repeat(9000)}",{"length":2}]]`,
  ],
  ['a prototype in options', ofOptions({ meta: WITH_PROTO }), '[{"guid":"id"}]'],
  ['a guid in options', ofOptions({ guid: null }), '[{"guid":"id"}]'],
  ['options that are no object', ofOptions('ab'), '[{"guid":"id"}]'],
  ['a deep value', ofValue(nested(3000)), `[${nestedJson(MAX_DOC_DEPTH)}]`],
  ['deep JSON', updateOf(EMBED, text(nestedJson(20_000))), '[null]'],
  ['a client that is too large', updateOf(VALUES, [1, ...any(1)], TOO_LARGE), '[1]'],
  [
    'such a client in a long update',
    updateOf(VALUES, [1, ...any('x'.repeat(9000))], TOO_LARGE),
    `["${'x'.repeat(9000)}"]`,
  ],
  ['a client that is no number', updateOf(VALUES, [1, ...any(1)], NOT_A_NUMBER), '[1]'],
  ['such a client in a deletion', Uint8Array.of(0, 1, ...NOT_A_NUMBER, 1, 0, 1), '[]'],
  ['such a reference', Uint8Array.of(1, 1, 1, 0, HAS_ORIGIN | VALUES, 1, ...NOT_A_NUMBER, 1, ...any(1), 0), '[]'],
];

/** A cell with this update, which is not checked, and with the keystrokes of another client. */
function cellWith(first: Uint8Array, keystrokes = 0): Cell {
  const cell = new Cell(doc);
  let dot = 0;
  const add = (bytes: Uint8Array): void => void (cell.head = append(cell.slots, cell.head, 0, ++dot, bytes));
  add(first);
  const page = new Y.Doc();
  page.on('update', add);
  for (let i = 0; i < keystrokes; i++) page.getText('t').insert(i, 'x');
  return cell;
}

describe.each(FLAWS)('%s', (_, flawed, repaired) => {
  it('is refused in a new update', () => {
    const db = store();
    expect(() => db.doc('d').apply(flawed)).toThrow(
      expect.objectContaining({ code: 'BAD_VALUE', message: expect.stringContaining('cannot store') }),
    );
    expect(db.keys()).toEqual([]);
  });

  it('is replaced in a state that a node has accepted', () => {
    const cell = new Cell(doc).read(cellWith(flawed).bytes());
    expect(new Cell(doc).read(cell.bytes()).canonical()).toBe(cell.canonical());
    const copy = new Y.Doc();
    Y.applyUpdate(copy, Y.mergeUpdates([update(cell.slots, cell.head), Uint8Array.of(0, 0)]));
    const values = copy.getArray('r').map((value) => (value instanceof Y.Doc ? { guid: value.guid } : value));
    expect(JSON.stringify(values)).toBe(repaired);
  });
});

it('values at the limit of nesting, and brackets in a string of JSON, are no flaws', () => {
  for (const sound of [
    ofValue(nested(MAX_DOC_DEPTH)),
    updateOf(EMBED, text(nestedJson(MAX_DOC_DEPTH, JSON.stringify('"[[\\')))),
  ]) {
    const handle = store().doc('d');
    handle.apply(sound);
    expect(handle.update()).toEqual(sound);
  }
});

it('updates that Yjs fails to merge stay apart', () => {
  const cell = cellWith(ofValue(any({ ['__proto__']: Uint8Array.of(1) })), 40);
  expect(logs(cell.slots, cell.head).get(0)?.at(-1)?.dot).toBe(41);
});
