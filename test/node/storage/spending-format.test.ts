/** A `.spending` file of release 0.5. Its bytes must never change. */
import { expect, it } from 'vitest';
import { decodeSpending, encodeHeader, encodeUse } from '../../../src/node/storage/spending-format.js';

const HEADER = '{"owner":12,"inode":"34 56","pageCache":"boot 7","isSealed":true,"stoppedAt":9}'.padEnd(512);
const ENTRY =
  '0000000000001c4000000000000014c000000000000000400000000000003e40000000000000f03f0000000000001840000000000000f03f0000000000000840';

it('reads and writes the spending log of release 0.5', () => {
  const header = { owner: 12, inode: '34 56', pageCache: 'boot 7', isSealed: true, stoppedAt: 9 };
  const use = { dot: 7, key: -5, generation: 2, amount: 30, side: 'up' as const, limitDot: 6, isFromReserve: true };
  const file = Buffer.concat([Buffer.from(HEADER), Buffer.from(ENTRY, 'hex')]);
  expect(decodeSpending(file)).toEqual({ header, uses: [use], floor: 3 });
  expect([encodeHeader(header), encodeUse(use, 3).toString('hex')]).toEqual([HEADER, ENTRY]);
});
