/** The operand of a settled read (node/cluster/settled.ts). */
import { checkDuration } from '../base/argument.js';
import { checkKey } from '../base/key.js';
import { decoded } from '../base/limited-decoding.js';
import { readFields } from './collections.js';
import type { Operation } from './operands.js';

export interface SettledOperand {
  /** How long the node waits. */
  readonly timeoutMs: number;
  /** The counter whose value is the result, and the options of its handle. Absent for a wait that covers all keys. */
  readonly key?: string | undefined;
  readonly options?: object | undefined;
}

/** Errors: BAD_ARGUMENT, BAD_KEY, KEY_TOO_LONG. */
export function readSettledOperand(operation: Operation): SettledOperand {
  const fields = readFields(operation);
  const timeoutMs = checkDuration('timeoutMs', decoded(fields['timeoutMs']));
  if (fields['key'] === undefined) return { timeoutMs };
  return { timeoutMs, key: checkKey(decoded(fields['key']) as string), options: decoded(fields['options']) as object };
}
