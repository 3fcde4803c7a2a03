import { expect, it } from 'vitest';
import { Writer } from '../../../../src/base/bytes.js';
import { EncodedValue } from '../../../../src/base/encoded-value.js';
import { WrittenFields } from '../../../../src/store/writes/elements/written-fields.js';

function encoded(names: readonly string[]): EncodedValue {
  const w = new Writer();
  w.object(names.length);
  for (const [i, name] of names.entries()) {
    w.string(name);
    w.any(i);
  }
  return new EncodedValue(w.finish());
}

it("a client's fields are listed without being decoded, and are decoded on demand", () => {
  const fields = WrittenFields.inOperand(encoded(['state', 'é']))!;
  expect([fields.names, fields.isEncoded, fields.object]).toEqual([['state', 'é'], true, { state: 0, é: 1 }]);
});

it('a name that occurs twice is noticed, also if the cache of names forgets it in between', () => {
  for (let round = 0; round < 4; round++) {
    const others = Array.from({ length: 1990 }, (_, i) => `field ${round} ${i}`);
    expect(WrittenFields.inOperand(encoded([`twice ${round}`, ...others, `twice ${round}`]))).toBeUndefined();
  }
});
