/** Conditions of writes, as in the headers `If-Match` and `If-None-Match`. */
import { MerganserError } from '../../base/error.js';
import type { Condition, ObjectInfo } from '../object-store.js';

/**
 * Errors: VERSION_CHANGED if the condition does not hold.
 * @param present the object that the write would replace; undefined if there is none
 */
export function checkCondition(
  key: string,
  present: Pick<ObjectInfo, 'etag'> | undefined,
  { ifMatch, ifNoneMatch }: Condition,
): void {
  const matches = (etags: readonly string[]): boolean =>
    present !== undefined && (etags.includes('*') || etags.includes(present.etag));
  const ifMatchHolds = ifMatch === undefined || matches(ifMatch);
  const ifNoneMatchHolds = ifNoneMatch === undefined || !matches(ifNoneMatch);
  if (ifMatchHolds && ifNoneMatchHolds) return;
  const state = present === undefined ? 'does not exist' : `has the ETag ${present.etag}`;
  throw new MerganserError('VERSION_CHANGED', `${key} ${state}, so nothing was written`);
}
