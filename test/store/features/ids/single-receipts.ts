/** Stored data has receipts that are records of their own, and not parts of a block. */
import { vi } from 'vitest';
import { Records } from '../../../../src/store/features/ids/duplicates/records.js';
import { HASH_LENGTH } from '../../../../src/store/writes/id-hash.js';

/** Lets all stores write their receipts in that form while `work` runs. They must still claim former names. */
export function withSingleReceipts<T>(work: () => T): T {
  const spy = vi.spyOn(Records.prototype, 'writeReceipt').mockImplementation(function (hashes, content) {
    this.write('receipt', hashes.slice(0, HASH_LENGTH), ...content);
  });
  try {
    return work();
  } finally {
    spy.mockRestore();
  }
}
