/** Decides which partitions a read concerns, and how their answers are merged. */
import { Reader, Writer } from '../../base/bytes.js';
import { documentKey, documentPrefix } from '../../base/collection-name.js';
import type { EncodedValue } from '../../base/encoded-value.js';
import { MerganserError } from '../../base/error.js';
import { partitionOfKey } from '../../base/hash-slot.js';
import { MAX_CLIENT_MESSAGE_BYTES } from '../../base/limits.js';
import type { CollectionOperand } from '../../protocol/collections.js';
import { Op } from '../../protocol/methods.js';
import { decodeOperands } from '../../protocol/operand-reader.js';
import { blankOperation, type Operation } from '../../protocol/operands.js';
import { joinTokens, splitToken } from '../../protocol/partitions/compound-token.js';
import { entriesMerger, mergeCounts, mergeExplanations, mergeKeys } from '../../protocol/partitions/merge.js';
import { partitionsOfCollection, partitionsOfPrefix } from '../../protocol/partitions/scope.js';
import { mergePrefixDeletions, type PrefixDeletionRequest } from '../../protocol/prefix-deletion.js';
import { restoreQuery } from '../../protocol/query-reader.js';
import type { SettledOperand } from '../../protocol/settled.js';
import { COLLECTION_READS, STORE_READS } from '../../protocol/snapshot-read.js';
import type { ChangesOperand } from '../../protocol/changes.js';
import { mergeChangePages, splitCursor } from '../../protocol/partitions/compound-cursor.js';
import { totalsMerger } from '../../protocol/partitions/merge-totals.js';
import type { TotalsRequest } from '../../store/features/totals/totals-request.js';

export interface ReadPlan {
  readonly partitions: readonly number[];
  /** Receives the answers in the order of `partitions`. By default, the first one is the result. */
  readonly merge?: (answers: never[]) => unknown;
  /** The operand for a partition, if it differs from that of the caller. */
  readonly operandFor?: (partition: number) => unknown;
}

/** Joins the ids of the partitions' snapshots. */
const SEPARATOR = '\n';

export function operandOf({
  value,
}: Operation): CollectionOperand & { readonly id?: string; readonly method?: string } {
  return (value as EncodedValue).decode() as CollectionOperand;
}

/**
 * Returns undefined for a read of its target's key. Errors: BAD_TOKEN, BAD_KEY, CROSS_PARTITION.
 * @param isLive whether the plan is for a subscription
 */
export function planRead(operation: Operation, count: number, isLive = false): ReadPlan | undefined {
  return PLANS[operation.code]?.(operation, count, isLive);
}

export function hasPlan({ code }: Operation): boolean {
  return code in PLANS;
}

const PLANS: Readonly<Record<number, (operation: Operation, count: number, isLive: boolean) => ReadPlan>> = {
  [Op.store.version]: planKeyOperand,
  [Op.store.elementVersion]: planKeyOperand,
  [Op.store.ttl]: planKeyOperand,
  [Op.store.settings]: planKeyOperand,
  [Op.store.keys]: ({ value, n }, count) => ({
    partitions: partitionsOfPrefix(value as string, count),
    merge: (pages) => mergeKeys(pages, n),
  }),
  [Op.store.leases]: () => ({ partitions: [0] }),
  [Op.store.token]: (_, count) => ({ partitions: all(count), merge: (tokens) => joinTokens(tokens.entries()) }),
  [Op.store.waitFor]: ({ value }, count) => {
    const tokens = splitToken(value as string, count);
    return { partitions: [...tokens.keys()], operandFor: (partition) => tokens.get(partition) };
  },
  // A retry for rights names the key that it waits for.
  [Op.store.fresh]: ({ name }, count) => ({
    partitions: name === '' ? all(count) : [partitionOfKey(name, count)],
    merge: (answers: { unreachable: string[] }[]) => ({
      ...(name !== '' && answers[0]),
      unreachable: [...new Set(answers.flatMap(({ unreachable }) => unreachable))].sort(),
    }),
  }),
  [Op.store.settled]: ({ value }, count) => {
    const { key } = (value as EncodedValue).decode() as SettledOperand;
    return { partitions: key === undefined ? all(count) : [partitionOfKey(key, count)] };
  },
  [Op.store.deletePrefix]: ({ value }, count) => ({
    partitions: partitionsOfPrefix(((value as EncodedValue).decode() as PrefixDeletionRequest).prefix, count),
    merge: mergePrefixDeletions,
  }),
  [Op.store.snapshot]: (_, count) => ({
    partitions: all(count),
    merge: (taken: { id: string; time: number }[]) => ({
      id: taken.map(({ id }) => id).join(SEPARATOR),
      time: Math.max(...taken.map(({ time }) => time)),
    }),
  }),
  [Op.store.closeSnapshot]: ({ value }, count) => {
    const ids = (value as string).split(SEPARATOR);
    return { partitions: all(count), operandFor: (partition) => ids[partition] ?? '' };
  },
  [Op.store.snapshotRead]: planSnapshotRead,
  [Op.store.find]: planQuery,
  [Op.store.findUnique]: planQuery,
  [Op.store.count]: planQuery,
  [Op.store.explain]: planQuery,
  [Op.store.ids]: planQuery,
  [Op.store.policy]: planQuery,
  [Op.store.backing]: planBacking,
  [Op.store.changes]: planChanges,
  [Op.store.totals]: planTotals,
};

function all(count: number): number[] {
  return partitionsOfPrefix('', count);
}

function planKeyOperand({ value }: Operation, count: number): ReadPlan {
  return { partitions: [partitionOfKey(value as string, count)] };
}

function planQuery(operation: Operation, count: number): ReadPlan {
  const { name, query = {}, options } = operandOf(operation);
  const partitions = partitionsOfCollection(name, count);
  if (partitions.length === 1) return { partitions };
  restoreQuery(query);
  const page = query as { order?: string; limit?: number };
  switch (operation.code) {
    case Op.store.find:
      return { partitions, merge: entriesMerger(page) };
    case Op.store.count:
      return { partitions, merge: mergeCounts };
    case Op.store.explain:
      return { partitions, merge: (plans) => mergeExplanations(plans, page.limit) };
    case Op.store.ids:
      return { partitions, merge: (pages) => mergeKeys(pages, options?.limit) };
    case Op.store.findUnique:
      throw needsHashTag('a unique index', name);
    default:
      return { partitions: [partitionOfKey(name, count)] };
  }
}

function planChanges({ value }: Operation, count: number): ReadPlan {
  const { prefix, cursor } = (value as EncodedValue).decode() as ChangesOperand;
  const partitions = partitionsOfPrefix(prefix, count);
  if (partitions.length === 1) return { partitions };
  const cursors = splitCursor(cursor, count);
  return { partitions, merge: mergeChangePages, operandFor: (partition) => ({ prefix, cursor: cursors[partition] }) };
}

function planTotals({ value }: Operation, count: number, isLive: boolean): ReadPlan {
  const request = (value as EncodedValue).decode() as TotalsRequest;
  const partitions = partitionsOfPrefix(String(request.name ?? request.prefix), count);
  if (partitions.length === 1) return { partitions };
  return {
    partitions,
    merge: totalsMerger(request.options.top, isLive),
    operandFor: () => ({ ...request, partial: true }),
  };
}

function planBacking(operation: Operation, count: number): ReadPlan {
  const { name, method, id } = operandOf(operation);
  if (id !== undefined) return { partitions: [partitionOfKey(documentKey(documentPrefix(name), id), count)] };
  const partitions = partitionsOfCollection(name, count);
  // Each partition loads only its own documents.
  return method === 'load' ? { partitions, merge: mergeCounts } : { partitions };
}

/** Plans the read within the operand (protocol/snapshot-read.ts), and gives each partition the id of its snapshot. */
function planSnapshotRead({ value }: Operation, count: number): ReadPlan {
  const reader = new Reader(value as Uint8Array);
  const ids = reader.string(MAX_CLIENT_MESSAGE_BYTES).split(SEPARATOR);
  const read = (value as Uint8Array).subarray(reader.position);
  const operandFor = (partition: number): Uint8Array => {
    const writer = new Writer();
    writer.string(ids[partition] ?? '');
    writer.rest(read);
    return writer.finish();
  };
  const [_tag, key, _options, code] = [
    reader.byte(),
    reader.string(MAX_CLIENT_MESSAGE_BYTES),
    reader.any(),
    reader.byte(),
  ];
  const isOfStore = STORE_READS.includes(code) || COLLECTION_READS.includes(code);
  const operation = { ...blankOperation(), code };
  if (isOfStore) decodeOperands(reader, operation);
  const plan = isOfStore ? planRead(operation, count) : undefined;
  return { partitions: [partitionOfKey(key, count)], ...plan, operandFor };
}

export function needsHashTag(feature: string, name: string): MerganserError {
  return new MerganserError(
    'CROSS_PARTITION',
    `${feature} needs all documents in one partition; give the name of the collection a hash tag, as in {${name}}`,
  );
}
