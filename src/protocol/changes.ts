/** The read `changes`, which returns a page of the keys with a prefix (store/features/feeds/key-feeds.ts). */
import { MerganserError } from '../base/error.js';
import { decoded } from '../base/limited-decoding.js';
import type { ChangePage } from '../store/features/feeds/key-feeds.js';
import type { KeyChange } from '../store/features/feeds/key-state.js';
import { readFields } from './collections.js';
import type { Operation } from './operands.js';

export type { ChangePage, KeyChange };

export interface ChangesOperand {
  readonly prefix: string;
  /** Empty for the first page. */
  readonly cursor: string;
}

/** Errors: BAD_ARGUMENT. */
export function readChangesOperand(operation: Operation): ChangesOperand {
  const fields = readFields(operation);
  const [prefix, cursor] = [decoded(fields['prefix']), decoded(fields['cursor'])];
  if (typeof prefix === 'string' && typeof cursor === 'string') return { prefix, cursor };
  throw new MerganserError('BAD_ARGUMENT', 'the prefix and the cursor of changes must be strings');
}
