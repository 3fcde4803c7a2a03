import { describe, expect, it } from 'vitest';
import { Reader, Writer } from '../../src/base/bytes.js';
import { typeOfName, typeOfTag } from '../../src/crdt/registry.js';
import { flag } from '../../src/crdt/scalars/flag.js';
import { Engine } from '../../src/store/engine.js';
import { Flag } from '../../src/store/data-types/handles/flag.js';
import { isRead, isShare, isWrite } from '../../src/protocol/methods.js';
import { perform } from '../../src/protocol/operand-reader.js';
import { decodeOperands } from '../../src/protocol/operand-reader.js';
import { encodeOperands, operationOf } from '../../src/protocol/operation-codec.js';
import { blankOperation } from '../../src/protocol/operands.js';
import { readTarget, registerClientType, writeTarget } from '../../src/protocol/key-target.js';
import type { CompleteType } from '../../src/protocol/custom-type.js';
import { registerType } from '../../src/protocol/register-type.js';

const refused = expect.objectContaining({ code: 'TYPE_TAKEN' });

/** A flag under another name. The tests create no keys with it. */
function another(name: string, tag: number, code = 0): CompleteType<Flag> {
  return {
    crdt: { ...flag, name, tag },
    open: (access, key) => new Flag(access, key),
    remove: (handle) => handle.disable(),
    writes: code === 0 ? {} : { enable: { code } },
  };
}

describe('a type from outside', () => {
  it('is one like the others once it is registered', () => {
    expect(() => new Engine({ node: 'n', incarnation: 1, clock: () => 0 }).open('lamp', 'k')).toThrow('no type "lamp"');
    registerType({
      ...another('lamp', 64),
      writes: { enable: { code: 208 } },
      reads: { enabled: { code: 209 } },
    });
    expect([typeOfTag(64)?.name, typeOfName('lamp')?.tag]).toEqual(['lamp', 64]);
    expect([208, 209, 3].map((code) => [isWrite(code), isRead(code), isShare(code)])).toEqual([
      [true, false, false],
      [false, true, false],
      [true, false, true],
    ]);
    expect(() => new Engine({ node: 'n', incarnation: 1, clock: () => 0 }).open('lamp', 'k')).not.toThrow();
  });

  it('receives JavaScript values as operands', () => {
    registerClientType({ name: 'lens', tag: 71, reads: { find: { code: 230, takes: 'value' } } });
    const received = { ...blankOperation(), code: 230 };
    const w = new Writer();
    encodeOperands(w, operationOf(230, [{ a: [1] }]));
    decodeOperands(new Reader(w.finish()), received);
    const called: unknown[] = [];
    perform({ find: (value: unknown) => called.push(value) }, received);
    expect(called).toEqual([{ a: [1] }]);
  });

  it.each([
    ['is refused with a name in use', another('counter', 65)],
    ['is refused with a tag in use', another('other', 64)],
    ['is refused with a reserved tag', another('other', 63)],
    ['is refused with a tag that exceeds a byte', another('other', 256)],
    ['is refused with a method code in use', another('other', 65, 208)],
    ['is refused with the method code of a built-in type', another('other', 65, 207)],
    ['is refused with the method code of a batch item', another('other', 65, 64)],
    ['is refused with a method code that exceeds a byte', another('other', 65, 256)],
  ])('that %s is refused, and nothing of it stays', (_what, type) => {
    expect(() => registerType(type)).toThrow(refused);
    expect([typeOfTag(65), typeOfName('other'), isWrite(207)]).toEqual([undefined, undefined, false]);
  });

  it('whose methods share a code is refused', () => {
    const reads = { one: { code: 220 }, two: { code: 220 } };
    expect(() => registerType({ ...another('other', 65), reads })).toThrow(refused);
    expect(isRead(220)).toBe(false);
  });

  it('is opened by clients with settings of any kind, which must be an object', () => {
    registerClientType({ name: 'lantern', tag: 70 });
    const w = new Writer();
    writeTarget(w, { type: 'lantern', key: 'k', options: { min: 0, names: ['a'] } });
    const bytes = w.finish();
    expect(readTarget(new Reader(bytes))).toEqual({ type: 'lantern', key: 'k', options: { min: 0, names: ['a'] } });
    const wrong = new Writer();
    wrong.byte(70);
    wrong.string('k');
    wrong.any([1]);
    expect(() => readTarget(new Reader(wrong.finish()))).toThrow(
      expect.objectContaining({ code: 'MALFORMED_MESSAGE' }),
    );
    expect(() => readTarget(new Reader(Uint8Array.of(99, 0)))).toThrow(
      expect.objectContaining({ code: 'UNKNOWN_TYPE' }),
    );
  });
});
