/**
 * The policy of a collection: its indexes, how long its documents stay, and where they are saved. It is a register
 * under a reserved name, so it reaches every region. Each replica builds the indexes itself (catalog.ts).
 *
 * A program declares the policy that it needs. A declaration adds missing indexes and keeps the others, so programs of
 * two releases can run side by side. If regions change the policy concurrently, the register keeps each write as a
 * *version*. The collection then has the indexes of all versions, and an index is unique or local if any version says so.
 * `ttl` comes from the latest version, and `backing` from the latest version that has one.
 *
 * Example: one release of a program declares an index of `status`, the next release one of `agent`. While both run, the
 * collection has both indexes.
 *
 * A client repeats its policies after a reconnect, because the node may have restarted without its data, or the
 * declaration may not have reached this region. The client's policy can be outdated, and the node cannot know that. So
 * the node stores it apart from the declared policy, in the field `restored` of a version:
 *
 *   version                    written by
 *   { restored }               `restorePolicy`: a client repeats its policy, and the node has no declared one
 *   { indexes, …, restored }   `declarePolicy` after that. The declared settings override the restored ones
 *   { indexes, … }             `declarePolicy` without a restored policy; or `writePolicy`, for the API's `configure`
 *
 * Invariant: the restored policy stops applying as soon as a version without `restored` arrives, however old it is.
 *
 * Example: a client declares a `ttl` in `us`, and an operator removes it there with `configure`. The client moves to
 * `eu`, which has received neither write. `eu` applies the `ttl` until the operator's policy arrives.
 */
import { checkArray, checkOptions, describeValue, isPlainObject } from '../../../base/argument.js';
import { checkBucket } from '../../../base/bucket-name.js';
import { MerganserError } from '../../../base/error.js';
import { checkTtl } from '../../../base/expiry-time.js';
import { checkKnown } from '../../../base/known-options.js';
import type { Access } from '../../writes/access.js';
import { Register } from '../../data-types/handles/register.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import { parseField } from './field.js';
import type { Duration } from '../../../base/units.js';

/** Reserved keys of policies begin with this. */
export const POLICY_PREFIX: string = reservedKey(RESERVED.policy);
/** The number of indexes is limited, because each new document must be added to all indexes of its collection. */
const MAX_INDEXES = 64;
/** The maximum number of fields in one index. */
const MAX_FIELDS = 8;

export interface CollectionPolicy {
  /** A field, or several: `['state', ['state', 'at'], 'skills[]']`. */
  readonly indexes?: readonly (string | readonly string[])[];
  /** Further indexes, whose values no two documents may share: `['email', ['account', 'name']]`. */
  readonly unique?: readonly (string | readonly string[])[];
  /** Checks these unique indexes, or with `true` all of `unique`, only at the node of a write. */
  readonly local?: boolean | readonly (string | readonly string[])[];
  /** Documents expire this many milliseconds after they were set; Infinity for never. */
  readonly ttl?: Duration;
  /** The bucket in whose backing store the documents are saved. */
  readonly backing?: string;
}

/** A validated policy in normal form: each index is an array of fields, and `indexes` includes the unique ones. */
export interface StoredPolicy {
  readonly indexes: readonly (readonly string[])[];
  /** Those of `indexes` that are unique; absent if there are none. */
  readonly unique?: readonly (readonly string[])[];
  /** Those of `unique` that are checked only locally; absent if there are none. */
  readonly local?: readonly (readonly string[])[];
  readonly ttl?: number;
  readonly backing?: string;
}

/** The two parts of a policy. Each is undefined if the collection lacks it. */
interface Parts {
  /** The settings from declarations and from `configure`. */
  readonly declared: StoredPolicy | undefined;
  /** The settings that clients have repeated after a reconnect, which may be outdated. */
  readonly restored: StoredPolicy | undefined;
}

/** A value of the register. */
type Version = Partial<StoredPolicy> & { readonly restored?: StoredPolicy };

/**
 * Encodes `ttl: Infinity` in a restored policy, because JSON has no Infinity. The `ttl` cannot simply be omitted as in
 * a declared policy, because that would mean that no client has specified one.
 */
const ENDLESS_TTL = Number.MAX_VALUE;
const OPTIONS = { indexes: true, unique: true, local: true, ttl: true, backing: true };
const EMPTY: StoredPolicy = { indexes: [] };

/** Validates a policy from the application, and converts it to normal form. Errors: BAD_ARGUMENT. */
export function checkPolicy(policy: CollectionPolicy): StoredPolicy {
  const { indexes = [], unique = [], local = false, ttl, backing } = checkKnown(checkOptions(policy), OPTIONS);
  const plain = checkArray('indexes must be an array of at most 64', indexes, MAX_INDEXES).map(checkIndex);
  const uniqueOnes = checkArray('unique must be an array of at most 64', unique, MAX_INDEXES).map(checkIndex);
  const all = indexesOfAll([
    { indexes: plain },
    { indexes: uniqueOnes, unique: uniqueOnes, local: checkLocal(local, uniqueOnes) },
  ]);
  if (all.indexes.length > MAX_INDEXES)
    throw new MerganserError('BAD_ARGUMENT', 'a policy has at most 64 indexes, including the unique ones');
  return {
    ...all,
    ...(ttl !== undefined && { ttl: checkTtl(ttl) }),
    ...(backing !== undefined && { backing: checkBucket(backing) }),
  };
}

function checkLocal(
  local: NonNullable<CollectionPolicy['local']>,
  unique: StoredPolicy['indexes'],
): StoredPolicy['indexes'] {
  if (local === false) return [];
  const named =
    local === true ? unique : checkArray('local must be true or an array', local, MAX_INDEXES).map(checkIndex);
  const areUnique = withoutDuplicates([...unique, ...named]).length === withoutDuplicates(unique).length;
  if (areUnique && (local !== true || unique.length > 0)) return named;
  throw new MerganserError('BAD_ARGUMENT', "local applies to unique indexes: { unique: ['email'], local: true }");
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
  const descending = names.find((name) => name.startsWith('-'));
  if (descending !== undefined)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `an index serves both directions of an order; omit the minus sign of ${describeValue(descending)}`,
    );
  return names;
}

/** Returns the effective policy of a collection, by merging the concurrent versions of its register. */
export function readPolicy(access: Access, name: string): StoredPolicy {
  return effectivePolicy(readParts(access, name));
}

/** Merges both parts: the indexes are united, and a declared `ttl` or `backing` overrides the restored one. */
function effectivePolicy({ declared = EMPTY, restored }: Parts): StoredPolicy {
  if (restored === undefined) return declared;
  return withoutEndlessTtl({ ...restored, ...declared, ...indexesOfAll([restored, declared]) });
}

/** Reads the register, and merges its concurrent versions into one declared and one restored policy. */
function readParts(access: Access, name: string): Parts {
  // All concurrent versions, the latest first. A version that has only `restored` does not pass `isPolicy`.
  const versions = registerOf(access, name).values();
  const declared = versions.filter(isPolicy);
  // Once there are declarations, only the restored policies inside those declarations count.
  const relevantVersions = declared.length > 0 ? declared : versions;
  const restored = relevantVersions.map((version) => (isPlainObject(version) ? version['restored'] : undefined));
  return {
    declared: declared.length > 0 ? mergeWithTtl(declared, declared[0]?.ttl) : undefined,
    // A single version without `restored` cancels all restored policies (the invariant in the header).
    restored: restored.length > 0 && restored.every(isPolicy) ? mergeRestored(restored) : undefined,
  };
}

/** Merges restored policies. Their age is unknown, so the longest `ttl` wins, which deletes no document too early. */
function mergeRestored(policies: readonly StoredPolicy[]): StoredPolicy {
  const ttl = Math.min(ENDLESS_TTL, Math.max(...policies.map((policy) => policy.ttl ?? 0)));
  return mergeWithTtl(policies, ttl > 0 ? ttl : undefined);
}

/** A policy with the indexes of all these policies, the first of their backing stores, and this `ttl`. */
function mergeWithTtl(policies: readonly StoredPolicy[], ttl: number | undefined): StoredPolicy {
  const backing = policies.find((policy) => policy.backing !== undefined)?.backing;
  return { ...indexesOfAll(policies), ...(ttl !== undefined && { ttl }), ...(backing !== undefined && { backing }) };
}

/** Omits an infinite `ttl`. "Never expires" is expressed by an absent `ttl`, because JSON has no Infinity. */
function withoutEndlessTtl({ ttl, ...rest }: StoredPolicy): StoredPolicy {
  return ttl === undefined || ttl >= ENDLESS_TTL ? rest : { ...rest, ttl };
}

/** Replaces the policy. Errors: OUT_OF_MEMORY, but only if the policy grows, so that a full node can remove indexes. */
export function writePolicy(access: Access, name: string, policy: StoredPolicy): void {
  access.replica.scope?.checkPolicy(name, policy.unique);
  writeVersion(access, name, withoutEndlessTtl(policy));
}

function writeVersion(access: Access, name: string, version: Version): void {
  const register = registerOf(access, name);
  const isNew = register.get() === undefined;
  // Writes to reserved keys skip the usual memory check, so check here if the policy is new or grows.
  if (isNew || JSON.stringify(version).length > JSON.stringify(readPolicy(access, name)).length)
    access.guard.checkMemory();
  register.set(version);
}

/**
 * Merges a policy that a client repeats into the restored policy, unless the collection has a declared one. Errors:
 * BAD_ARGUMENT if there would be too many indexes; OUT_OF_MEMORY as for `declarePolicy`.
 */
export function restorePolicy(access: Access, name: string, repeated: StoredPolicy): void {
  access.replica.scope?.checkPolicy(name, repeated.unique);
  const { declared, restored: present } = readParts(access, name);
  if (declared !== undefined) return;
  const restored = mergeRestored([present ?? EMPTY, repeated]);
  // Skip a write that changes nothing, because thousands of clients may repeat the same policy.
  if (JSON.stringify(restored) === JSON.stringify(present)) return;
  if (restored.indexes.length > MAX_INDEXES)
    throw new MerganserError('BAD_ARGUMENT', `the restored policy of ${name} would have too many indexes`);
  access.guard.withReplicationMemoryLimit(() => writeVersion(access, name, { restored }));
}

/**
 * Adds the indexes and settings that a program needs to the policy. Writes nothing if they are already declared.
 *
 * Errors: CONFIG_CONFLICT if the collection has another `ttl` or backing store, or would have too many indexes;
 * BAD_ARGUMENT if the policy would change within a transaction; OUT_OF_MEMORY only if there is no room even for the
 * writes of other nodes.
 */
export function declarePolicy(access: Access, name: string, needed: StoredPolicy): void {
  access.replica.scope?.checkPolicy(name, needed.unique);
  const parts = readParts(access, name);
  checkSameTtl(name, parts, needed);
  checkSameBacking(name, parts.declared?.backing, needed.backing);
  checkIndexCount(name, effectivePolicy(parts), needed);
  if (isAlreadyDeclared(parts, needed)) return;
  if (access.guard.isInTransaction)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `declare the policy of ${name} before the transaction, because a rollback would undo it; its handle works within transactions`,
    );
  const version = versionAfterDeclaring(parts, needed);
  // Allow this write even while ordinary writes are refused for lack of memory. A handle with a refused declaration
  // could neither read nor delete, and both must work while memory is full.
  access.guard.withReplicationMemoryLimit(() => writeVersion(access, name, version));
}

/** The first declaration chooses the `ttl`. A later one may replace only a restored `ttl`, which may be outdated. */
function mayChooseTtl({ declared, restored }: Parts): boolean {
  return declared === undefined || (declared.ttl === undefined && restored?.ttl !== undefined);
}

function isAlreadyDeclared(parts: Parts, needed: StoredPolicy): boolean {
  const { declared } = parts;
  if (declared === undefined) return false;
  if (needed.ttl !== undefined && mayChooseTtl(parts)) return false;
  if (needed.backing !== undefined && needed.backing !== declared.backing) return false;
  const all = indexesOfAll([declared, needed]);
  return (['indexes', 'unique', 'local'] as const).every((kind) => all[kind]?.length === declared[kind]?.length);
}

function versionAfterDeclaring({ declared = EMPTY, restored }: Parts, needed: StoredPolicy): Version {
  const policy = withoutEndlessTtl(mergeWithTtl([declared, needed], needed.ttl ?? declared.ttl));
  if (restored === undefined) return policy;
  // A declared Infinity is stored as an absent `ttl`, so the restored `ttl` would still apply if it were kept.
  const restoredTtl = needed.ttl === undefined ? restored.ttl : undefined;
  return { ...policy, restored: mergeWithTtl([restored], restoredTtl) };
}

function checkSameTtl(name: string, parts: Parts, needed: StoredPolicy): void {
  if (needed.ttl === undefined || mayChooseTtl(parts)) return;
  const present = effectivePolicy(parts);
  if (needed.ttl === (present.ttl ?? Number.POSITIVE_INFINITY)) return;
  throw new MerganserError(
    'CONFIG_CONFLICT',
    `documents of ${name} have the ttl ${present.ttl ?? 'Infinity'}, not ${needed.ttl}; to change it, call collection('${name}').configure({ … })`,
  );
}

function checkSameBacking(name: string, declared: string | undefined, needed: string | undefined): void {
  if (declared === undefined || needed === undefined || needed === declared) return;
  throw new MerganserError(
    'CONFIG_CONFLICT',
    `documents of ${name} are saved in the bucket ${declared}, not ${needed}; to change it, call collection('${name}').configure({ … })`,
  );
}

/** Throws CONFIG_CONFLICT if declaring `needed` would give the collection too many indexes. */
function checkIndexCount(name: string, present: StoredPolicy, needed: StoredPolicy): void {
  const all = indexesOfAll([present, needed]);
  // Concurrent declarations in several regions can exceed the limit together. Their programs must keep working, so
  // above the limit only a declaration that adds another index is refused.
  if (all.indexes.length > Math.max(MAX_INDEXES, present.indexes.length))
    throw new MerganserError(
      'CONFIG_CONFLICT',
      `${name} would have ${all.indexes.length} indexes, and the limit is ${MAX_INDEXES}; to remove some, call collection('${name}').configure({ … })`,
    );
}

/** Whether a stored value has the form of a policy. A faulty member may have written anything. */
function isPolicy(value: unknown): value is StoredPolicy {
  if (!isPlainObject(value)) return false;
  const { indexes, unique, local, ttl, backing } = value;
  return (
    isIndexList(indexes) &&
    (unique === undefined || isIndexList(unique)) &&
    (local === undefined || isIndexList(local)) &&
    (ttl === undefined || (typeof ttl === 'number' && ttl > 0)) &&
    (backing === undefined || typeof backing === 'string')
  );
}

function isIndexList(list: unknown): boolean {
  const isIndex = (index: unknown): boolean => Array.isArray(index) && index.every((name) => typeof name === 'string');
  return Array.isArray(list) && list.every(isIndex);
}

function registerOf(access: Access, name: string): Register {
  return new Register(access, POLICY_PREFIX + name);
}

function indexesOfAll(policies: readonly StoredPolicy[]): Pick<StoredPolicy, 'indexes' | 'unique' | 'local'> {
  const local = withoutDuplicates(policies.flatMap((policy) => policy.local ?? []));
  const unique = withoutDuplicates(policies.flatMap((policy) => policy.unique ?? []));
  return {
    indexes: withoutDuplicates(policies.flatMap((policy) => policy.indexes)),
    ...(unique.length > 0 && { unique }),
    ...(local.length > 0 && { local }),
  };
}

function withoutDuplicates(indexes: readonly (readonly string[])[]): (readonly string[])[] {
  // Deduplicate by JSON text. Joining the names would be ambiguous, because a name can contain any separator.
  return [...new Map(indexes.map((index) => [JSON.stringify(index), index])).values()];
}

/** Formats an index for error messages as a program would declare it: `'state'` or `['state', 'at']`. */
export function asDeclared(fields: readonly string[]): string {
  return fields.length === 1 ? `'${fields[0]}'` : `[${fields.map((name) => `'${name}'`).join(', ')}]`;
}
