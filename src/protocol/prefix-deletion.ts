/** The operand and the result of the deletion of all keys with a prefix (node/storage/prefix-deletion.ts). */
import { checkBoolean } from '../base/argument.js';
import { MerganserError } from '../base/error.js';
import { decoded } from '../base/limited-decoding.js';
import { checkWholePrefix } from '../base/prefix.js';
import { readFields } from './collections.js';
import type { Operation } from './operands.js';

export interface PrefixDeletionRequest {
  readonly prefix: string;
  readonly dryRun: boolean;
  /** Stops after about this many keys. */
  readonly limit?: number | undefined;
}

export interface PrefixDeletion {
  /** The keys that were deleted, or that a dry run would delete. */
  readonly deleted: number;
  /** The gauges that stay, because running clients or nodes have shares in them. */
  readonly shared: number;
}

export interface PrefixDeletionAnswer extends PrefixDeletion {
  /** Whether the limit has ended it. */
  readonly more: boolean;
  /** The bounded counters that stay, because a member is down. */
  readonly refused: number;
  readonly unreachable: readonly string[];
}

/** Errors: BAD_ARGUMENT. */
export function readPrefixDeletion(operation: Operation): PrefixDeletionRequest {
  const { prefix, dryRun } = readFields(operation);
  return { prefix: checkWholePrefix(decoded(prefix)), dryRun: checkBoolean('dryRun', dryRun) };
}

export function mergePrefixDeletions(answers: readonly PrefixDeletionAnswer[]): PrefixDeletionAnswer {
  const sumOf = (field: 'deleted' | 'shared' | 'refused'): number => answers.reduce((sum, one) => sum + one[field], 0);
  return {
    deleted: sumOf('deleted'),
    shared: sumOf('shared'),
    more: answers.some(({ more }) => more),
    refused: sumOf('refused'),
    unreachable: [...new Set(answers.flatMap(({ unreachable }) => unreachable))].sort(),
  };
}

/** Call it once all partitions have answered. Errors: MEMBER_DOWN if the last part of a deletion has left keys. */
export function checkPrefixDeletion({ deleted, more, refused, unreachable }: PrefixDeletionAnswer): void {
  if (more || unreachable.length + refused === 0) return;
  const causes = [
    unreachable.length > 0 && `${unreachable.join(', ')} could not be reached, and may have further keys`,
    refused > 0 && `${refused} bounded counters stay while a member is down`,
  ];
  const cause = `the deletion is incomplete after ${deleted} keys: ${causes.filter(Boolean).join('; ')}`;
  throw new MerganserError('MEMBER_DOWN', `${cause}. Repeat it when all members are reachable`);
}
