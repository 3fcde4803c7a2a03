/** The read `totals`, whose operand is a `TotalsRequest`. */
import { checkString } from '../base/argument.js';
import { checkCollectionName, documentPrefix } from '../base/collection-name.js';
import { decoded } from '../base/limited-decoding.js';
import type { TotalsRequest } from '../store/features/totals/totals-request.js';
import { readFields } from './collections.js';
import type { Operation } from './operands.js';
import { restoreQuery } from './query-reader.js';

/** The result's `prefix` is that of all keys that the total covers. Errors: BAD_ARGUMENT, BAD_KEY, MALFORMED_MESSAGE. */
export function readTotalsOperand(operation: Operation): TotalsRequest & { readonly prefix: string } {
  const fields = readFields(operation);
  const common = { options: decoded(fields['options']) as object, partial: fields['partial'] === true };
  if (fields['name'] === undefined) return { ...common, prefix: checkString('a prefix', decoded(fields['prefix'])) };
  const name = checkCollectionName(decoded(fields['name']) as string);
  const query = decoded(fields['query']) as object | undefined;
  restoreQuery(query);
  restoreQuery(common.options);
  return { ...common, name, query, prefix: documentPrefix(name) };
}
