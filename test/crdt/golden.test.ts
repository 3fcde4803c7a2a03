import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { ActorTable } from '../../src/base/actor.js';
import { Reader, Writer } from '../../src/base/bytes.js';
import type { Crdt } from '../../src/crdt/crdt.js';
import * as docs from '../../src/crdt/doc/doc.js';
import { typeOfName } from '../../src/crdt/registry.js';
import { Slots } from '../../src/crdt/memory/slots.js';
import { VersionVector } from '../../src/crdt/version-vector.js';
import { subjectOf } from '../../src/testing/subjects.js';
import { pair } from '../sync/lab.js';
import { type Program, PROGRAMS, TAKEN_OVER } from './programs.js';

interface Golden {
  /** The replicated encoding. */
  readonly wire: string;
  /** The encoding for digests. */
  readonly canonical: string;
  /** The version vector of the frame, by node, in the order of their numbers in the encoding. */
  readonly top: Readonly<Record<string, number>>;
  /** The type whose state it is, where the key's is a collection of others. */
  readonly of?: string;
  /** The program that produced the bytes, if it is not the type's first one. */
  readonly program?: Program;
  /** The value shown to readers. */
  readonly value: unknown;
}

/**
 * The encoding of replicated states. An entry must never change once a release has sent it, because nodes of that release read and write
 * it during a rolling upgrade.
 */
const GOLDEN: Readonly<Record<string, readonly Golden[]>> = {
  counter: [
    {
      wire: '070000a50402008080808080400101ac04',
      canonical: '016101034701620101808080808040',
      top: { a: 3, b: 1 },
      value: { value: 2 ** 40 - 7, live: true },
    },
  ],
  gauge: [
    {
      wire: '05000005020043',
      canonical: '01610101050162010143',
      top: { a: 1, b: 1 },
      value: 2,
    },
  ],
  register: [
    {
      wire: '020100808099c0fee2717601016175037d017e7702c3a90300808099c0fee27174020102',
      canonical: '01610101808099c0fee2717601016175037d017e7702c3a901620101808099c0fee27174020102',
      top: { a: 1, b: 1 },
      value: [new Uint8Array([1, 2]), { a: [1, null, 'é'] }],
    },
  ],
  set: [
    {
      wire: '05000000020001',
      canonical: '01620101',
      top: { a: 2, b: 1 },
      value: true,
    },
  ],
  log: [
    {
      wire: '0200000101000102020000024000000000000000000077067365636f6e644008000000000000010075017d03',
      canonical: '024000000000000000016101030077067365636f6e644008000000000000016201010075017d03',
      top: { a: 3, b: 1 },
      value: [
        [2, 'second'],
        [3, [3]],
      ],
    },
  ],
  window: [
    {
      wire: '02000001000500640302bfffffffffffff1f0300034a011400050164020100014a01140041',
      canonical: '01610164011403050162016401140141',
      top: { a: 3, b: 1 },
      value: [[20, 4]],
    },
  ],
  flag: [
    {
      wire: '05000000020001',
      canonical: '01620101',
      top: { a: 2, b: 1 },
      value: true,
    },
  ],
  map: [
    {
      wire: '070000020200ac04010002',
      canonical: '01620101ac04',
      top: { a: 2, b: 1 },
      of: 'counter',
      value: { value: 300, live: true },
    },
  ],
  sorted: [
    {
      wire: '020b00c601014004000000000000808099c0fee27113000000ac04808099c0fee271',
      canonical: '0161010303c051800000000000024004000000000000808099c0fee27101620102014072c00000000000808099c0fee271',
      top: { a: 3, b: 1 },
      value: 230,
    },
  ],
  bounded: [
    {
      wire: '0f07e80fa80f010201000dec04d5aad5aa0190064600000000050101c80105000001',
      canonical: '0f07e80fa80f01016101030dec04d5aad5aa01900646000000000501016301c801016201030001',
      top: { a: 3, c: 0, b: 3 },
      value: { value: -292, live: true },
    },
    {
      program: TAKEN_OVER,
      wire: '0f07e80fa80f010201000dec04d5aad5aa0190064600000000050101c80105002a0000030000010106',
      canonical: '0f07e80fa80f01016101030dec04d5aad5aa01900646000000000501016301c801016201032a00000300000101630106',
      top: { a: 3, c: 0, b: 3 },
      value: { value: -293, live: true },
    },
  ],
  presence: [
    {
      wire: '020100020173750001747702c3a90200',
      canonical: '01610104020173750001747702c3a9',
      top: { a: 4, b: 2 },
      value: [
        [
          ['s', []],
          ['t', 'é'],
        ],
      ],
    },
  ],
  doc: [
    {
      wire: '020000010100010200000100000f01010200040104626f647902c3a90001010100000e01010300040104626f6479016200',
      canonical: '0202000103000100',
      top: { a: 3, b: 1 },
      value: 'éb',
    },
  ],
  unique: [
    {
      wire: '020000010100010200010181fc1c01010185b33a',
      canonical: '016101010181fc1c016201010185b33a',
      top: { a: 3, b: 3 },
      value: 2,
    },
  ],
  quantiles: [
    {
      wire: '02000001010001020000bfe0000000000000bfe0000000000000bfe000000000000001e20d0101004285d3ef79800000426d1a94a2000000426d1a94a200000001c02803',
      canonical:
        '016101bfe0000000000000bfe0000000000000bfe000000000000001e20d010162014285d3ef79800000426d1a94a2000000426d1a94a200000001c02803',
      top: { a: 3, b: 3 },
      value: {
        count: 4,
        sum: 2_999_999_999_999.5,
        min: -0.5,
        max: 1e12,
        shown: [-0.5, -0.5, 999_849_948_094.0216, 1e12, 1e12],
      },
    },
  ],
  top: [
    {
      wire: '02000002010001020000ad020102c3a9010161ad020101000100000101610100',
      canonical: '016101ad020102c3a90161ad020101620101000001610100',
      top: { a: 4, b: 3 },
      value: { total: 302, items: [{ item: 'a', count: 302, error: 1 }] },
    },
  ],
};

const ALL = Object.entries(GOLDEN).flatMap(([type, all]) => all.map((golden) => [type, golden] as const));

/** Returns the value shown to readers; the text for documents. */
function shown(crdt: Crdt, slots: Slots, head: number): unknown {
  if (crdt.name !== 'doc') return subjectOf(crdt.name).value(slots, head);
  const read = new Y.Doc();
  Y.applyUpdate(read, docs.update(slots, head));
  return read.getText('body').toJSON();
}

function hex(bytes: Uint8Array): string {
  return [...bytes].map((byte) => byte.toString(16).padStart(2, '0')).join('');
}

describe('the encoding', () => {
  it.each(ALL)('of a %s has not changed', (type, golden) => {
    const { lab, a, b } = pair();
    lab.cut(a, b);
    // The mark of the protocol would take a timestamp, which shows in later ones.
    for (const { store } of [a, b]) store.gate.markOldest = () => undefined;
    const program = golden.program ?? PROGRAMS[type];
    program?.[0](a.store);
    program?.[1](b.store);
    lab.link(a, b);
    lab.run(50);
    const { replica } = a.store;
    const found: number[] = [];
    replica.cells.forEach((cell) => {
      if (replica.cells.head(cell) !== 0) found.push(cell);
    });
    const [cell] = found as [number];
    const wire = new Writer();
    const canonical = new Writer();
    const head = replica.cells.head(cell);
    replica.type(cell).write(replica.slots, head, wire, replica.vv, undefined);
    replica.type(cell).canonical(replica.slots, head, canonical);
    expect([hex(wire.finish()), hex(canonical.finish())]).toEqual([golden.wire, golden.canonical]);
  });

  const withoutWidths = { ...GOLDEN['window'][0], wire: '02000001000500640102bfffffffffffff1f0114000501640001140041' };

  it.each([...ALL, ['window', withoutWidths] as const])(
    'of a %s can be decoded by a node with other actor numbers',
    (type, golden) => {
      const crdt = typeOfName(golden.of ?? type) as Crdt;
      const actors = new ActorTable();
      const names = Object.keys(golden.top);
      for (const name of names.toReversed()) actors.intern(name, 1);
      const actor = (wire: number): number => actors.intern(names[wire] as string, 1);
      const top = new VersionVector(Object.values(golden.top).toReversed());
      const staged = new Slots(actors);
      const reader = new Reader(Buffer.from(golden.wire, 'hex'));
      const read = crdt.read(staged, reader, { actor, top });
      const slots = new Slots(actors);
      const head = crdt.merge(slots, 0, new VersionVector(), staged, read, top);
      const canonical = new Writer();
      crdt.canonical(slots, head, canonical);
      expect([reader.done, hex(canonical.finish())]).toEqual([true, golden.canonical]);
      expect(shown(crdt, slots, head)).toEqual(golden.value);
    },
  );
});
