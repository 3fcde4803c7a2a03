import { describe, expect, it } from 'vitest';
import { typeOfName } from '../../src/crdt/registry.js';
import { TYPE_NAMES } from '../../src/crdt/schema.js';
import { Engine } from '../../src/store/engine.js';
import { Reader, Writer } from '../../src/base/bytes.js';
import { EncodedValue } from '../../src/base/encoded-value.js';
import { isRead, isShare, isWrite, ItemCode, Op, typeOf } from '../../src/protocol/methods.js';
import { perform } from '../../src/protocol/operand-reader.js';
import { decodeOperands } from '../../src/protocol/operand-reader.js';
import { encodeOperands, operationOf } from '../../src/protocol/operation-codec.js';
import { blankOperation, type Operation } from '../../src/protocol/operands.js';
import { tagOf } from '../../src/protocol/key-target.js';

const CODES = Object.values(Op).flatMap((codes) => Object.values<number>(codes));

/** The method that the table names, and its arguments. */
function called(operation: Operation, like: object = {}): [method: string, ...operands: unknown[]] {
  const handle = new Proxy(
    {},
    {
      has: (_, method) => method in like,
      get:
        (_, method) =>
        (...operands: unknown[]) => [method, ...operands],
    },
  );
  return perform(handle, operation) as [string, ...unknown[]];
}

describe('the table of methods', () => {
  it('gives each method a code of its own, which begins no other item of a batch', () => {
    const codes = [...CODES, ...Object.values<number>(ItemCode)];
    expect(codes.filter((code, i) => codes.indexOf(code) !== i)).toEqual([]);
  });

  it('names methods that the handles of the store have', () => {
    const store = new Engine({ node: 'n', incarnation: 1, clock: () => 0 });
    // The node executes these itself.
    const others: readonly number[] = [
      Op.store.delete,
      Op.store.snapshotRead,
      Op.store.closeSnapshot,
      Op.store.setDocument,
      Op.store.updateDocument,
      Op.store.declareCollection,
      Op.store.take,
      Op.store.joinLeased,
      Op.store.leaveLeased,
      Op.store.requestRights,
      Op.store.find,
      Op.store.findUnique,
      Op.store.count,
      Op.store.explain,
      Op.store.ids,
      Op.store.policy,
      Op.store.backing,
      Op.store.waitFor,
      Op.store.fresh,
      Op.store.settled,
      Op.store.deletePrefix,
      Op.store.unreceived,
      Op.store.changes,
      Op.store.totals,
    ];
    for (const code of CODES.filter((one) => !others.includes(one))) {
      const type = typeOf(code);
      const handle = type === undefined ? store : store.open(type, `a ${type}`);
      const [method] = called({ ...blankOperation(), code }, handle as object);
      expect([code, method, typeof (handle as Record<string, unknown>)[method]]).toEqual([code, method, 'function']);
    }
  });

  it('has a unique code for each method, distinct from those of batch items', () => {
    expect(new Set(CODES).size).toBe(CODES.length);
    expect(CODES.filter((code) => code < 1 || code > 207 || (code >= 64 && code <= 69))).toEqual([]);
  });

  it('distinguishes reads, writes, shares and unknown codes', () => {
    expect(
      [Op.counter.increment, Op.gauge.add, Op.store.keys, 0, 31, 64, 69, 255].map((code) => [
        isWrite(code),
        isRead(code),
      ]),
    ).toEqual([[true, false], [true, false], [false, true], ...Array.from({ length: 5 }, () => [false, false])]);
    expect(CODES.filter(isShare)).toEqual([
      Op.gauge.add,
      Op.gauge.set,
      Op.presence.join,
      Op.presence.leave,
      Op.store.stateSum,
    ]);
  });
});

describe('operands', () => {
  it.each([
    [Op.counter.increment, [-5]],
    [Op.counter.reset, []],
    [Op.register.set, [{ a: [1, null, 'é'] }]],
    [Op.set.add, ['x']],
    [Op.log.append, ['call', { at: 1.5 }]],
    [Op.log.append, ['call', {}]],
    [Op.window.add, [3, 60_000]],
    [Op.log.last, [10]],
    [Op.log.since, ['n@1:5']],
    [Op.window.sum, [0, 0.5]],
    [Op.window.series, [0, 60_000, 1_000]],
  ])('of operation %i reach the method as they were handed in, over the wire', (code, operands) => {
    const operation = { ...operationOf(code, operands), targetNumber: 300 };
    const w = new Writer();
    encodeOperands(w, operation);
    const read = { ...operationOf(Op.register.set, ['left over']), name: 'left over', step: 7, code };
    const r = new Reader(w.finish());
    decodeOperands(r, read);
    expect(r.done).toBe(true);
    for (const each of [operation, read]) if (EncodedValue.is(each.value)) each.value = each.value.decode();
    expect(called(read).slice(1)).toEqual(operands);
    expect(read).toEqual(operation);
  });

  it.each([
    [Op.counter.increment, [0.5]],
    [Op.gauge.set, [undefined]],
    [Op.log.last, [-1]],
    [Op.set.add, [7]],
    [Op.log.append, ['x', { at: Number.NaN }]],
    [Op.window.sum, [0, Number.NaN]],
    [Op.window.series, [0, 1, '2']],
    [Op.store.keys, [null]],
  ])('of operation %i that cannot be meant are refused before they are sent', (code, operands) => {
    expect(() => operationOf(code, operands)).toThrow(expect.objectContaining({ code: 'BAD_ARGUMENT' }));
  });
});

describe('the names of types', () => {
  it('correspond to the tags that nodes use', () => {
    expect(TYPE_NAMES.map(tagOf)).toEqual(TYPE_NAMES.map((name) => typeOfName(name)?.tag));
  });
});
