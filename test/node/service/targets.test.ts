import { expect, it } from 'vitest';
import { MAX_KEY_BYTES } from '../../../src/base/limits.js';
import { Targets } from '../../../src/node/service/target.js';
import { Op } from '../../../src/protocol/methods.js';

const firstOf = (targets) => targets.of({ targetNumber: 0, code: Op.log.append });

it('keeps a target only if it is used after the next definition', () => {
  const targets = new Targets();
  targets.define(0, 'log', 'a', { cap: 3 });
  const first = firstOf(targets);
  targets.define(1, 'log', 'b', {});
  const { bytes } = targets;
  const second = firstOf(targets);
  expect(second).not.toBe(first);
  expect(second).toMatchObject({ type: 'log', key: 'a', options: { cap: 3 } });
  targets.define(1, 'log', 'c', {});
  expect(firstOf(targets)).toBe(second);
  expect(targets.bytes).toBe(bytes);
});

it('refuses a key that is too long also after the next definition', () => {
  const targets = new Targets();
  targets.define(0, 'log', 'a'.repeat(MAX_KEY_BYTES + 1), {});
  targets.define(1, 'log', 'b', {});
  expect(() => firstOf(targets).name).toThrow(expect.objectContaining({ code: 'KEY_TOO_LONG' }));
});
