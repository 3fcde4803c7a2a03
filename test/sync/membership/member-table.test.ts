import { describe, expect, it } from 'vitest';
import { Reader } from '../../../src/base/bytes.js';
import { MAX_CLOSED_MEMBERS, MAX_MEMBERS } from '../../../src/base/limits.js';
import { compareRows, MemberTable, type MemberRow } from '../../../src/sync/membership/member-table.js';
import { readTable, type TableMessage, writeTable } from '../../../src/sync/membership/table-message.js';

const ROW: MemberRow = {
  node: 'b',
  incarnation: 7,
  version: 3,
  key: 'key',
  announced: 'alive',
  signature: 'signature',
  state: 'alive',
  region: 'eu',
  addresses: ['ws://b:1/peer'],
  protocol: 1,
  complete: false,
  temporary: false,
  searching: false,
  forgotten: 0,
};

describe('of two rows of a node', () => {
  it.each([
    [
      'the one with the later incarnation wins, whatever its state',
      { incarnation: 8, version: 1 },
      { state: 'evicted' },
    ],
    ['an evicted one wins over any version', { state: 'evicted' }, { version: 9 }],
    ['the newer version wins, with which a node refutes a suspicion', { version: 4 }, { state: 'suspect' }],
    ['the suspicion wins within a version', { state: 'suspect' }, {}],
    ['all nodes choose the same one if they differ within a version', { signature: 'z' }, {}],
    ['all nodes choose the same one if two processes have the same start time', { key: 'z' }, { state: 'evicted' }],
  ] as const)('%s', (_, later, earlier) => {
    const [a, b]: [MemberRow, MemberRow] = [
      { ...ROW, ...later },
      { ...ROW, ...earlier },
    ];
    expect([compareRows(a, b) > 0, compareRows(b, a) < 0, compareRows(a, a)]).toEqual([true, true, 0]);
  });
});

describe('a table', () => {
  it('has the same content and hash for the same rows in any order', () => {
    const rows: MemberRow[] = [ROW, { ...ROW, version: 4 }, { ...ROW, state: 'suspect' }, { ...ROW, node: 'c' }];
    const tables = [rows, rows.toReversed()].map((order) => {
      const table = new MemberTable();
      for (const row of order) table.put(row, 0);
      return table;
    });
    const [one, two] = tables as [MemberTable, MemberTable];
    expect([one.hash, one.get('b'), one.size]).toEqual([two.hash, two.get('b'), 2]);
    expect(one.hash).not.toBe(0);
    expect(one.put(ROW, 0)).toBe(false);
  });

  it('has a maximum number of nodes', () => {
    const table = new MemberTable();
    for (let i = 0; i < MAX_MEMBERS; i++) table.put({ ...ROW, node: `n${i}` }, 0);
    expect(() => table.put({ ...ROW, node: 'one more' }, 0)).toThrow(
      expect.objectContaining({ code: 'TOO_MANY_MEMBERS' }),
    );
    expect(table.put({ ...ROW, node: 'n0', version: 4 }, 0)).toBe(true);
  });

  it('has limited extra room for nodes that have left, which their next processes cannot use', () => {
    const table = new MemberTable();
    const closed = { ...ROW, announced: 'closed', state: 'closed' } as const;
    const tooMany = expect.objectContaining({ code: 'TOO_MANY_MEMBERS' });
    for (let i = 0; i < MAX_MEMBERS; i++) table.put({ ...ROW, node: `n${i}` }, 0);
    for (let i = 0; i < MAX_CLOSED_MEMBERS; i++) table.put({ ...closed, node: `left ${i}` }, 0);
    expect(() => table.put({ ...closed, node: 'one more' }, 0)).toThrow(tooMany);
    expect(() => table.put({ ...ROW, node: 'left 0', incarnation: ROW.incarnation + 1 }, 0)).toThrow(tooMany);
    expect([table.put({ ...closed, node: 'n0' }, 0), table.room]).toEqual([true, 0]);
  });
});

describe('a TABLE message', () => {
  const message: TableMessage = {
    senderHash: 2 ** 32 - 1,
    receiverHash: 5,
    rows: [ROW, { ...ROW, node: 'ü', addresses: [] }],
  };
  const body = (bytes: Uint8Array): Reader => {
    const r = new Reader(bytes);
    r.byte();
    return r;
  };

  it('is decoded as it was encoded', () => {
    expect(readTable(body(writeTable(message)))).toEqual(message);
  });

  it('that is truncated anywhere is malformed', () => {
    const whole = writeTable(message);
    for (let length = 1; length < whole.length; length++) {
      expect(() => readTable(body(whole.subarray(0, length)))).toThrow(
        expect.objectContaining({ code: 'MALFORMED_MESSAGE' }),
      );
    }
  });

  it.each([
    ['an empty name', { node: '' }],
    ['an unknown state', { announced: 'asleep' as never }],
    ['an impossible version', { version: 2 ** 50 }],
    ['too many addresses', { addresses: Array.from({ length: 9 }, () => 'ws://b') }],
    ['an address over its limit', { addresses: [`ws://${'b'.repeat(300)}`] }],
  ])('with %s is malformed', (_, wrong) => {
    const bytes = writeTable({ ...message, rows: [{ ...ROW, ...wrong }] });
    expect(() => readTable(body(bytes))).toThrow(expect.objectContaining({ code: 'MALFORMED_MESSAGE' }));
  });
});
