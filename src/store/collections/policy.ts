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
 *
 * A client repeats its policies after a reconnect, because the node may have restarted without its data, or the
 * declaration may not have reached this region. The client's policy can be outdated, and the node cannot know that. So
 * the node stores it apart from the declared policy, in the field `restored` of a version:
 *
 *   version                       written by
 *   { restored }                  a repetition, while the node has no declared policy
 *   { indexes, …, restored }      a later declaration. It keeps the restored policy, except the settings that it names
 *   { indexes, … }                `configure`, or a declaration at a node without a restored policy
 *
 * Invariant: a restored policy ends as soon as a version of the third kind arrives, however old that version is.
 *
 * Example: a client declares a `ttl` in `us`, and an operator removes it there with `configure`. The client moves to
 * `eu`, which has received neither write. `eu` applies the `ttl` until the operator's policy arrives.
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

/** The two parts of a policy. Each is undefined if the collection lacks it. */
interface Parts {
  readonly declared: StoredPolicy | undefined;
  readonly restored: StoredPolicy | undefined;
}

/** A value of the register. */
type Version = Partial<StoredPolicy> & { readonly restored?: StoredPolicy };

/** Stands for the `ttl` Infinity in a restored policy, where an absent `ttl` means that no client has named one. */
const LONGEST_TTL = Number.MAX_VALUE;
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
  const descending = names.find((name) => name.startsWith('-'));
  if (descending !== undefined)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `an index serves both directions of an order; omit the minus sign of ${describeValue(descending)}`,
    );
  return names;
}

/** The policy as all regions will see it, from its concurrent versions. */
export function readPolicy(access: Access, name: string): StoredPolicy {
  return joinParts(readParts(access, name));
}

function joinParts({ declared = EMPTY, restored }: Parts): StoredPolicy {
  if (restored === undefined) return declared;
  return withoutEndlessTtl({ ...restored, ...declared, ...indexesOfAll([restored, declared]) });
}

function readParts(access: Access, name: string): Parts {
  const versions = registerOf(access, name).values();
  const declared = versions.filter(isPolicy);
  const restored = (declared.length > 0 ? declared : versions).map((version) =>
    isPlainObject(version) ? version['restored'] : undefined,
  );
  return {
    declared: declared.length > 0 ? combined(declared, declared[0]?.ttl) : undefined,
    restored: restored.length > 0 && restored.every(isPolicy) ? joinRestored(restored) : undefined,
  };
}

/** No policy is known to be the latest, so the longest `ttl` applies: it deletes no document too early. */
function joinRestored(policies: readonly StoredPolicy[]): StoredPolicy {
  const ttl = Math.min(LONGEST_TTL, Math.max(...policies.map((policy) => policy.ttl ?? 0)));
  return combined(policies, ttl > 0 ? ttl : undefined);
}

/** A policy with the indexes of all these policies, the first of their backing stores, and this `ttl`. */
function combined(policies: readonly StoredPolicy[], ttl: number | undefined): StoredPolicy {
  const backing = policies.find((policy) => policy.backing !== undefined)?.backing;
  return { ...indexesOfAll(policies), ...(ttl !== undefined && { ttl }), ...(backing !== undefined && { backing }) };
}

/** JSON has no Infinity. */
function withoutEndlessTtl({ ttl, ...rest }: StoredPolicy): StoredPolicy {
  return ttl === undefined || ttl >= LONGEST_TTL ? rest : { ...rest, ttl };
}

/** Replaces the policy. Errors: OUT_OF_MEMORY, but only if the policy grows, so that a full node can remove indexes. */
export function writePolicy(access: Access, name: string, policy: StoredPolicy): void {
  writeVersion(access, name, withoutEndlessTtl(policy));
}

function writeVersion(access: Access, name: string, version: Version): void {
  const register = registerOf(access, name);
  const isNew = register.get() === undefined;
  // The register does not check the memory, because its name is reserved.
  if (isNew || JSON.stringify(version).length > JSON.stringify(readPolicy(access, name)).length)
    access.guard.checkMemory();
  register.set(version);
}

/**
 * Adds a policy that a client repeats to the restored one, unless the collection has a declared policy. Errors:
 * BAD_ARGUMENT if there would be too many indexes; OUT_OF_MEMORY as for `declarePolicy`.
 */
export function restorePolicy(access: Access, name: string, repeated: StoredPolicy): void {
  const { declared, restored: present } = readParts(access, name);
  if (declared !== undefined) return;
  const restored = joinRestored([present ?? EMPTY, repeated]);
  // Thousands of clients may repeat the same policy.
  if (JSON.stringify(restored) === JSON.stringify(present)) return;
  if (restored.indexes.length > MAX_INDEXES)
    throw new MerganserError('BAD_ARGUMENT', `the restored policy of ${name} would have too many indexes`);
  access.guard.withLastMemory(() => writeVersion(access, name, { restored }));
}

/**
 * Adds what a program needs to the policy. Errors: CONFIG_CONFLICT if documents already have another expiry or backing
 * store, or if there would be too many indexes; BAD_ARGUMENT if the policy would change within a transaction;
 * OUT_OF_MEMORY only if there is no room even for the writes of other nodes.
 */
export function declarePolicy(access: Access, name: string, needed: StoredPolicy): void {
  const parts = readParts(access, name);
  const { declared = EMPTY, restored } = parts;
  const present = joinParts(parts);
  const isNew = parts.declared === undefined;
  // A restored setting may be outdated, so a declaration replaces it without a conflict.
  const mayChooseTtl = isNew || (declared.ttl === undefined && restored?.ttl !== undefined);
  const isOtherTtl = needed.ttl !== undefined && needed.ttl !== (present.ttl ?? Number.POSITIVE_INFINITY);
  if (!mayChooseTtl && isOtherTtl)
    throw new MerganserError(
      'CONFIG_CONFLICT',
      `documents of ${name} have the ttl ${present.ttl ?? 'Infinity'}, not ${needed.ttl}; to change it, call collection('${name}').configure({ … })`,
    );
  const backing = needed.backing ?? declared.backing;
  if (declared.backing !== undefined && backing !== declared.backing)
    throw new MerganserError(
      'CONFIG_CONFLICT',
      `documents of ${name} are saved in the bucket ${present.backing}, not ${backing}; to change it, call collection('${name}').configure({ … })`,
    );
  const all = indexesOfAll([present, needed]);
  // Regions that declare concurrently can exceed the limit together. Their programs must go on.
  if (all.indexes.length > Math.max(MAX_INDEXES, present.indexes.length))
    throw new MerganserError(
      'CONFIG_CONFLICT',
      `${name} would have ${all.indexes.length} indexes, and the limit is ${MAX_INDEXES}; to remove some, call collection('${name}').configure({ … })`,
    );
  const policy = combined([declared, needed], needed.ttl ?? declared.ttl);
  const addsIndex =
    policy.indexes.length > declared.indexes.length || policy.unique?.length !== declared.unique?.length;
  const choosesTtl = mayChooseTtl && needed.ttl !== undefined;
  if (!isNew && !addsIndex && !choosesTtl && backing === declared.backing) return;
  if (access.guard.isInTransaction)
    throw new MerganserError(
      'BAD_ARGUMENT',
      `declare the policy of ${name} before the transaction, because a rollback would undo it; its handle works within transactions`,
    );
  // The declared `ttl` Infinity is stored as no `ttl`, so the restored one must not stay.
  const kept = restored && combined([restored], needed.ttl === undefined ? restored.ttl : undefined);
  const version = { ...withoutEndlessTtl(policy), ...(kept && { restored: kept }) };
  // A handle whose declaration is refused could neither read nor delete, which must work while memory is full.
  access.guard.withLastMemory(() => writeVersion(access, name, version));
}

/** Whether a stored value has the form of a policy. A faulty member may have written anything. */
function isPolicy(value: unknown): value is StoredPolicy {
  if (!isPlainObject(value)) return false;
  const { indexes, unique = [], ttl = 1, backing = '' } = value;
  const isIndex = (index: unknown): boolean => Array.isArray(index) && index.every((name) => typeof name === 'string');
  const hasIndexes = [indexes, unique].every((list) => Array.isArray(list) && list.every(isIndex));
  return hasIndexes && typeof ttl === 'number' && ttl > 0 && typeof backing === 'string';
}

function registerOf(access: Access, name: string): Register {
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
