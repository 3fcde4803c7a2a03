/** `merganser plan`: reads a workload from the flags, and prints what it needs. It contacts no node. */
import { MerganserError } from '../../base/error.js';
import {
  DEFAULT_LOG_CAP,
  MAX_BUCKETS,
  MAX_DOCUMENT_FIELDS,
  MAX_KEY_BYTES,
  MAX_LOG_CAP,
  MAX_MEMBERS,
  MAX_TOTALS,
  MAX_VALUE_BYTES,
} from '../../base/limits.js';
import { formatBytes, parseBytes } from '../../base/units.js';
import { NODE_WRITES, planFor, type Workload } from './sizing.js';

export interface PlanFlags {
  readonly keys: string;
  readonly regions?: string;
  readonly copies?: string;
  readonly type?: string;
  readonly keySize?: string;
  readonly valueSize?: string;
  readonly entries?: string;
  readonly buckets?: string;
  readonly fields?: string;
  readonly updated?: boolean;
  readonly ids?: string;
  readonly totals?: string;
  readonly writes?: string;
  readonly nodeMemory?: string;
  readonly json?: boolean;
}

/** Without `--writes`, the plan is about memory. So its writes leave a node room to double them. */
const USUAL_WRITES = 10_000;
const EXPONENTS: Readonly<Record<string, number>> = { k: 3, m: 6, b: 9 };

export function plan(flags: PlanFlags): void {
  const workload = workloadOf(flags);
  const result = planFor(workload);
  const { keys, type, regions, copies, nodeBytes, writesPerSecond } = workload;
  const lines = [
    `${keys.toLocaleString('en')} ${type}s of ${formatBytes(result.bytesPerKey)} in memory, ${writesPerSecond.toLocaleString('en')} writes per second`,
    `  nodes     ${result.nodesPerRegion} per region, ${result.nodesPerRegion * regions} in all`,
    `  settings  --partitions ${result.partitions} --copies ${copies} --max-memory ${nodeBytes / 1e9}gb`,
    `  memory    ${formatBytes(result.bytesPerNode)} in use at the fullest node`,
    `  disk      ${formatBytes(result.diskBytesPerNode)} for its data folder`,
    `  traffic   ${formatBytes(result.nodeBytesPerSecond)}/s to that node, ${formatBytes(result.regionBytesPerSecond)}/s to all nodes of a region, before compression`,
    ...result.exceeded.map((text) => `Not supported: ${text}.`),
    ...result.warnings.map((text) => `Note: ${text}.`),
  ];
  process.stdout.write(
    `${flags.json === true ? JSON.stringify({ workload, ...result }, undefined, 2) : lines.join('\n')}\n`,
  );
  if (result.exceeded.length > 0) process.exitCode = 1;
}

/** Errors: BAD_ARGUMENT. */
export function workloadOf(flags: PlanFlags): Workload {
  const type = flags.type?.toLowerCase() ?? 'register';
  if (type !== 'register' && type !== 'counter' && type !== 'log' && type !== 'window' && type !== 'document')
    throw new MerganserError(
      'BAD_ARGUMENT',
      '--type must be register, counter, log, window or document; docs/operate/sizing.md shows how to count other types',
    );
  const hasValue = type === 'register' || type === 'log' || type === 'document';
  const refuse = (flag: string, text: unknown): void => {
    if (text !== undefined) throw new MerganserError('BAD_ARGUMENT', `${flag} does not apply to ${type}s; omit it`);
  };
  if (!hasValue) refuse('--value-size', flags.valueSize);
  if (type !== 'log') refuse('--entries', flags.entries);
  if (type !== 'window') refuse('--buckets', flags.buckets);
  if (type !== 'document') refuse('--fields', flags.fields);
  if (type !== 'document') refuse('--updated', flags.updated);
  return {
    keys: countOf('--keys', flags.keys, 1, 1e15),
    regions: countOf('--regions', flags.regions ?? '1', 1, MAX_MEMBERS),
    copies: countOf('--copies', flags.copies ?? '2', 1, MAX_MEMBERS),
    type,
    ...(type === 'log' && { items: countOf('--entries', flags.entries ?? `${DEFAULT_LOG_CAP}`, 1, MAX_LOG_CAP) }),
    ...(type === 'window' && { items: countOf('--buckets', flags.buckets ?? '3000', 1, 2 * MAX_BUCKETS) }),
    ...(type === 'document' && { items: countOf('--fields', flags.fields ?? '10', 1, MAX_DOCUMENT_FIELDS) }),
    ...(flags.updated === true && { isUpdated: true }),
    ...(flags.ids !== undefined && { ids: countOf('--ids', flags.ids, 0, 1e15) }),
    ...(flags.totals !== undefined && { totals: countOf('--totals', flags.totals, 0, MAX_TOTALS) }),
    keyBytes: sizeOf('--key-size', flags.keySize ?? (type === 'document' ? '42' : '18'), 1, MAX_KEY_BYTES),
    valueBytes: !hasValue ? 0 : sizeOf('--value-size', flags.valueSize ?? '100', 0, MAX_VALUE_BYTES),
    writesPerSecond: countOf('--writes', flags.writes ?? `${Math.min(USUAL_WRITES, NODE_WRITES[type] / 2)}`, 0, 1e12),
    nodeBytes: sizeOf('--node-memory', flags.nodeMemory ?? '16gb', 256e6, 1e13),
  };
}

function countOf(flag: string, text: string, min: number, max: number): number {
  const [, amount, unit = ''] = /^(\d+(?:\.\d+)?)([kmb])?$/.exec(text.toLowerCase()) ?? [];
  const count = Number(`${amount}e${EXPONENTS[unit] ?? 0}`);
  if (Number.isInteger(count) && count >= min && count <= max) return count;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `${flag} must be a whole number from ${min} to ${max}; k, m and b mean thousand, million and billion`,
  );
}

function sizeOf(flag: string, text: string, min: number, max: number): number {
  const size = parseBytes(text);
  if (size !== undefined && size >= min && size <= max) return size;
  throw new MerganserError(
    'BAD_ARGUMENT',
    `${flag} must be a size from ${formatBytes(min)} to ${formatBytes(max)}, with a unit like b, kb or gb`,
  );
}
