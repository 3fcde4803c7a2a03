/** Stored data has receipts that are records of their own, and not parts of a block. */
import { vi } from 'vitest';
import { Records } from '../../../src/store/features/ids/duplicates/records.js';

/** Lets all stores write their receipts in that form while `work` runs. */
export function withSingleReceipts<T>(work: () => T): T {
  const spy = vi.spyOn(Records.prototype, 'writeReceipt').mockImplementation(function (hash, _, content) {
    this.write('receipt', hash, ...content);
  });
  try {
    return work();
  } finally {
    spy.mockRestore();
  }
}
