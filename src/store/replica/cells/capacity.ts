/**
 * Checks the limit on the number of cells before an operation creates several of them, so that it creates all or none.
 */
import { MerganserError } from '../../../base/error.js';
import type { Cells } from './cells.js';

/** Errors: TOO_MANY_KEYS if the store cannot hold this many more cells. */
export function checkCapacity({ room }: Cells, cells: number): void {
  if (cells <= room) return;
  throw new MerganserError('TOO_MANY_KEYS', `there is room for ${room} more cells, not for ${cells}`);
}
