import { expect, it } from 'vitest';
import { JournalReader } from '../../src/sync/journal/journal-reader.js';
import { store } from '../store/a-store.js';

/** A checkpoint with some counters and a deleted doc, from a build in which docs had a generation. */
const EARLIER_CHECKPOINT =
  '020001008080e7e6beb2cd010100010100000475732d31f5ea96bdab34000100070700090100016303000696020903000800736361' +
  '6c652f630101058080e7e6beb2cd017d02090a000162070000000101040005090a0001640101010002090c00016e010000010100';

it('refuses a doc in the earlier encoding, and not as damage, with which a member of a cluster would start', () => {
  const db = store();
  const read = (): void => new JournalReader(db.replica).read(Buffer.from(EARLIER_CHECKPOINT, 'hex'));
  expect(read).toThrow(expect.objectContaining({ code: 'UNKNOWN_TYPE', message: expect.stringContaining('docs') }));
  expect(db.keys()).toEqual([]);
});
