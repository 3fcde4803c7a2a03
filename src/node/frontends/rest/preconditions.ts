/**
 * Conditional requests (RFC 9110, section 13). Example: `If-Match: "10833c409afbd6f4"` lets a write succeed only if the
 * key still has this version.
 *
 * The entity tag (ETag) of a key is its version, a hash of its state. An element has the ETag of its whole key. Keys
 * with too many elements to hash have no ETag, and neither do types that change without a write.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { MerganserError } from '../../../base/error.js';
import { MISSING, type VersionCondition } from '../../../base/transaction-conditions.js';
import { checkKey } from '../../../base/key.js';
import type { TypeName } from '../../../crdt/crdt.js';
import type { FrontendStore } from '../../../store/api/frontend-store.js';
import type { Permissions } from '../../access/permissions.js';
import type { Command } from './command.js';

/** Types without an entity tag: their values depend on the time, or on the nodes that are up. */
const WITHOUT_TAG: ReadonlySet<TypeName> = new Set(['gauge', 'presence', 'window']);

/** The entity tag of a key; undefined if it has none. */
export function entityTag(store: FrontendStore, type: TypeName, key: string): string | undefined {
  if (WITHOUT_TAG.has(type)) return undefined;
  const version = store.commands.recentVersion(key);
  return version === undefined || version === MISSING ? undefined : `"${version}"`;
}

/**
 * Matches everything in an entity tag except the version: the quotes, the suffix `-bytes` or `-json` of binary values,
 * and the prefix `W/` or a suffix such as `-gzip` that a compressing proxy adds.
 */
const AROUND_VERSION = /^W\/|"|[-;].*/g;

/** Whether a header `If-Match` or `If-None-Match` names this entity tag, with quotation marks or without. */
export function matches(header: string, tag: string | undefined): boolean {
  if (tag === undefined) return false;
  return versionsIn(header).some((named) => named === '*' || named === tag.slice(1, -1));
}

function versionsIn(header: string): string[] {
  return header.split(',').map((named) => named.trim().replaceAll(AROUND_VERSION, ''));
}

/**
 * Turns `If-Match` and `If-None-Match` into conditions on a command's key. Errors: BAD_ARGUMENT if the command concerns
 * no single key; NOT_ALLOWED.
 */
export function preconditionsOf(
  permissions: Permissions,
  { target, hasNoKey }: Command,
  { 'if-match': match, 'if-none-match': noneMatch }: Pick<IncomingHttpHeaders, 'if-match' | 'if-none-match'>,
): VersionCondition[] {
  if (match === undefined && noneMatch === undefined) return [];
  if (hasNoKey === true)
    throw new MerganserError(
      'BAD_ARGUMENT',
      'only a key or a document has a version; use the condition with its address',
    );
  // Needs the permission to read, because the outcome reveals whether the key has changed.
  const key = checkKey(target.name);
  permissions.check('read', key);
  return Object.entries({ in: match, not: noneMatch }).flatMap(([kind, header]): VersionCondition[] =>
    header === undefined ? [] : [[key, `${kind}:${versionsIn(header).join()}`]],
  );
}

/**
 * For writes that support no preconditions: throws BAD_ARGUMENT if the request has one, instead of ignoring it.
 * @param write describes the write in the error message
 */
export function refuseConditions(headers: IncomingHttpHeaders, write: string): void {
  if (headers['if-match'] === undefined && headers['if-none-match'] === undefined) return;
  throw new MerganserError('BAD_ARGUMENT', `If-Match and If-None-Match cannot be used for ${write}`);
}
