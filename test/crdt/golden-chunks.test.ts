/** The bytes with which release 0.5 transfers logs and windows as they are stored. They must never change. */
import { expect, it } from 'vitest';
import { append, entriesOf, log } from '../../src/crdt/log/log.js';
import { valueOf } from '../../src/crdt/log/log-entry.js';
import { buckets, keepOf, window } from '../../src/crdt/window/window.js';
import { Cell } from './bytes.js';

const LOG =
  '0200de070901df07090808000140a770000000000001e5070200de0701df070200e60701e707087ff0000000000000130702746f77026e350a077365636f6e64737d051f0103000340a7700000000000760202746f77026e33077365636f6e64737d031f0004000440af400000000000760202746f77026e34077365636f6e64737d04130105000540b388000000000000130207000a00150006000640b7700000000000001302060136090106150107000740bb580000000000001302060137090107150008000840bf400000000000001302060138090108120109000940c194000000000077046275737918000a000a40c38800000000000014020404036e313009010a';
const WINDOW =
  '0100d206030080b899290001bfffffffffffff1f028001a0a907010140e0a907010294029902d2020401050106010701080109010a010b010c010d010e010f0110011101120113011401150116011701180119011a011b011c011d011e011f0120012101220123012401250126012701280129012a012b012c012d012e012f0130013101320133013401350136013701380139013a013b013c013d013e013f018001018101018201018301018401018501018601018701018801018901018a01018b01018c01018d01018e01018f01019001019101019201019301019401019501019601019701019801019901019a01019b01019c01019d01019e01019f0101a00101a10101a20101a30101a40101a50101a60101a70101a80101a90101aa0101ab0101ac0101ad0101ae0101af0101b00101b10101b20101b30101b40101b50101b60101b70101b80101b90101ba0101bb0101bc0101bd0101be0101bf0101800214a0e9b0078102810240e0a907018202018302018402018502018602018702018802018902018a02018b02018c02018d02018e02018f02019002019102019202019302019402a0a7c30895019502';

function received(type, hex) {
  const [sent, cell] = [new Cell(type), new Cell(type)];
  for (const { top } of [sent, cell]) top.dots.fill(1000);
  return cell.merge(sent.read(Buffer.from(hex, 'hex')));
}

const callOf = (n) => (n === 9 ? 'busy' : { to: `n${n}`, seconds: n });
const hexOf = (cell) => Buffer.from(cell.bytes(undefined, 4)).toString('hex');

it('reads and writes the chunks of a log', () => {
  const cell = received(log, LOG);
  const entries = entriesOf(cell.slots, cell.head).newerThan();
  expect(entries.map((entry) => [entry.time, valueOf(entry)])).toEqual(
    [3, 4, 5, 6, 7, 8, 9, 10].map((n) => [n * 1000, callOf(n)]),
  );
  const written = new Cell(log);
  written.top.dots.fill(1000);
  for (let n = 1; n <= 10; n++) {
    const entry = { time: n * 1000, lift: 0, value: callOf(n), cap: 8 };
    written.head = append(written.slots, written.head, n & 1, n, entry);
  }
  // Each value may be packed or plain. Release 0.5 left those from before the template plain.
  const [plain, packed] = [
    '1f0103000340a7700000000000760202746f77026e33077365636f6e64737d031f0004000440af400000000000760202746f77026e34077365636f6e64737d04',
    '150103000340a7700000000000001302060133090103150004000440af400000000000001302060134090104',
  ];
  expect(hexOf(written)).toBe(LOG.replace(plain, packed));
});

it('reads and writes the chunks of a window', () => {
  const cell = received(window, WINDOW);
  const expected = new Map(Array.from({ length: 149 }, (_, i) => [(i + 1) * 60_000, i + 1])).set(180_000, 153);
  expect(buckets(cell.slots, cell.head, 0, 1e9)).toEqual(expected);
  expect(keepOf(cell.slots, cell.head)).toBe(86_400_000);
  expect(hexOf(cell)).toBe(WINDOW);
});
