/**
 * The policy of a collection: its indexes, how long its documents stay, and where they are saved. It is a register
 * under a reserved name, so it reaches every region. Each replica builds the indexes itself (catalog.ts).
 *
 * A program declares the policy that it needs. A declaration adds missing indexes and keeps the others, so programs of
 * two releases can run side by side. If regions change the policy concurrently, the collection has the indexes of all
 * versions, and an index is unique if any version declares it so. The latest version decides the expiry, and the latest
 * one with a backing store decides that store.
 *
 * Example: one release of a program declares an index of `status`, the next release one of `agent`. While both run, the
 * collection has both indexes.
 */
import { checkArray, checkOptions, describeValue, isPlainObject } from '../../base/argument.js';
import { checkBucket } from '../../base/bucket-name.js';
import { MerganserError } from '../../base/error.js';
import { checkTtl } from '../../base/expiry-time.js';
import { checkKnown } from '../../base/known-options.js';
import type { Access } from '../access.js';
import { Register } from '../handles/register.js';
import { parseField } from './field.js';

/** Reserved keys of policies begin with this. */
export const POLICY_PREFIX = '\u0000collection/';
/** Limited, because a new document enters all indexes of its collection. */
const MAX_INDEXES = 64;
/** Fields of one index. */
const MAX_FIELDS = 8;

export interface CollectionPolicy {
  /** A field, or several: `['state', ['state', 'at'], 'skills[]']`. */
  readonly indexes?: readonly (string | readonly string[])[];
  /** Further indexes, whose values no two documents may share: `['email', ['account', 'name']]`. */
  readonly unique?: readonly (string | readonly string[])[];
  /** Documents expire this many milliseconds after they were set; Infinity for never. */
  readonly ttl?: number;
  /** The bucket in whose backing store the documents are saved. */
  readonly backing?: string;
}

export interface StoredPolicy {
  readonly indexes: readonly (readonly string[])[];
  /** Those of `indexes` that are unique; absent if there are none. */
  readonly unique?: readonly (readonly string[])[];
  readonly ttl?: number;
  readonly backing?: string;
}

const OPTIONS = { indexes: true, unique: true, ttl: true, backing: true };
const EMPTY: StoredPolicy = { indexes: [] };

/** Errors: BAD_ARGUMENT. */
export function checkPolicy(policy: CollectionPolicy): StoredPolicy {
  const { indexes = [], unique = [], ttl, backing } = checkKnown(checkOptions(policy), OPTIONS);
  const plain = checkArray('indexes must be an array of at most 64', indexes, MAX_INDEXES).map(checkIndex);
  const uniqueOnes = checkArray('unique must be an array of at most 64', unique, MAX_INDEXES).map(checkIndex);
  const all = indexesOfAll([{ indexes: plain }, { indexes: uniqueOnes, unique: uniqueOnes }]);
  if (all.indexes.length > MAX_INDEXES)
    throw new MerganserError('BAD_ARGUMENT', 'a policy has at most 64 indexes, including the unique ones');
  return {
    ...all,
    ...(ttl !== undefined && { ttl: checkTtl(ttl) }),
    ...(backing !== undefined && { backing: checkBucket(backing) }),
  };
}

function checkIndex(index: string | readonly string[]): readonly string[] {
  const names =
    typeof index === 'string' ? [index] : checkArray('an index is a field or an array of fields', index, MAX_FIELDS);
  const lists = names.map(parseField).filter(({ isList }) => isList);
  if (names.length === 0 || new Set(names).size < names.length || lists.length > 1)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `an index needs different fields, at most one of them a list: ${describeValue(names.join(', '))}`,
    );
  return names;
}

/** The policy as all regions will see it, from its concurrent versions. */
export function readPolicy(access: Access, name: string): StoredPolicy {
  const versions = registerOf(access, name).values().filter(isPolicy);
  const [latest = EMPTY] = versions;
  if (versions.length < 2) return latest;
  const backing = versions.find((version) => version.backing !== undefined)?.backing;
  return { ...latest, ...indexesOfAll(versions), ...(backing !== undefined && { backing }) };
}

/** Replaces the policy. Errors: OUT_OF_MEMORY, but only if the policy grows, so that a full node can remove indexes. */
export function writePolicy(access: Access, name: string, { ttl, ...rest }: StoredPolicy): void {
  // JSON has no Infinity.
  const policy = ttl === undefined || ttl === Number.POSITIVE_INFINITY ? rest : { ...rest, ttl };
  const register = registerOf(access, name);
  const isNew = register.get() === undefined;
  // The register does not check the memory, because its name is reserved.
  if (isNew || JSON.stringify(policy).length > JSON.stringify(readPolicy(access, name)).length)
    access.guard.checkMemory();
  register.set(policy);
}

/**
 * Adds what a program needs to the policy. Errors: CONFIG_CONFLICT if documents already have another expiry or backing
 * store, or if there would be too many indexes; BAD_ARGUMENT if the policy would change within a transaction;
 * OUT_OF_MEMORY only if there is no room even for the writes of other nodes.
 */
export function declarePolicy(access: Access, name: string, needed: StoredPolicy): void {
  const present = readPolicy(access, name);
  const all = indexesOfAll([present, needed]);
  const ttl = needed.ttl ?? present.ttl;
  const isNew = registerOf(access, name).get() === undefined;
  const isOtherTtl = needed.ttl !== undefined && needed.ttl !== (present.ttl ?? Number.POSITIVE_INFINITY);
  if (!isNew && isOtherTtl)
    throw new MerganserError(
      'CONFIG_CONFLICT',
      `documents of ${name} have the ttl ${present.ttl ?? 'Infinity'}, not ${needed.ttl}; to change it, call collection('${name}').configure({ … })`,
    );
  const backing = needed.backing ?? present.backing;
  if (present.backing !== undefined && backing !== present.backing)
    throw new MerganserError(
      'CONFIG_CONFLICT',
      `documents of ${name} are saved in the bucket ${present.backing}, not ${backing}; to change it, call collection('${name}').configure({ … })`,
    );
  // Regions that declare concurrently can exceed the limit together. Their programs must go on.
  if (all.indexes.length > Math.max(MAX_INDEXES, present.indexes.length))
    throw new MerganserError(
      'CONFIG_CONFLICT',
      `${name} would have ${all.indexes.length} indexes, and the limit is ${MAX_INDEXES}; to remove some, call collection('${name}').configure({ … })`,
    );
  const addsIndex = all.indexes.length > present.indexes.length || all.unique?.length !== present.unique?.length;
  if (!isNew && !addsIndex && backing === present.backing) return;
  if (access.guard.isInTransaction)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `declare the policy of ${name} before the transaction, because a rollback would undo it; its handle works within transactions`,
    );
  const policy = { ...all, ...(ttl !== undefined && { ttl }), ...(backing !== undefined && { backing }) };
  // A handle whose declaration is refused could neither read nor delete, which must work while memory is full.
  access.guard.withLastMemory(() => writePolicy(access, name, policy));
}

/** Whether a stored value has the form of a policy. A faulty member may have written anything. */
function isPolicy(value: unknown): boolean {
  if (!isPlainObject(value)) return false;
  const { indexes, unique = [], ttl = 1, backing = '' } = value;
  const isIndex = (index: unknown): boolean => Array.isArray(index) && index.every((name) => typeof name === 'string');
  const hasIndexes = [indexes, unique].every((list) => Array.isArray(list) && list.every(isIndex));
  return hasIndexes && typeof ttl === 'number' && ttl > 0 && typeof backing === 'string';
}

function registerOf(access: Access, name: string): Register<StoredPolicy> {
  return new Register(access, POLICY_PREFIX + name);
}

function indexesOfAll(policies: readonly StoredPolicy[]): Pick<StoredPolicy, 'indexes' | 'unique'> {
  const unique = union(policies.flatMap((policy) => policy.unique ?? []));
  return { indexes: union(policies.flatMap((policy) => policy.indexes)), ...(unique.length > 0 && { unique }) };
}

function union(indexes: readonly (readonly string[])[]): (readonly string[])[] {
  // JSON, because the name of a field can contain any separator.
  return [...new Map(indexes.map((index) => [JSON.stringify(index), index])).values()];
}

/** An index as a program declares it. */
export function asDeclared(fields: readonly string[]): string {
  return fields.length === 1 ? `'${fields[0]}'` : `[${fields.map((name) => `'${name}'`).join(', ')}]`;
}
