/** The texts about partitions that `merganser status` and `merganser partitions` print. */
import { styleText } from 'node:util';
import { hashSlotsOf } from '../base/hash-slot.js';
import { formatBytes } from '../base/units.js';
import type { PartitionHolder, PartitionsStatus } from '../sync/partitions/overview.js';
import { copiesOf, describeBalance, describeLayout } from '../sync/partitions/overview-text.js';
import { bar } from './progress-line.js';
import { table } from './table.js';

/** The region as one: its totals, its nodes and the running moves. */
export function describeRegion(status: PartitionsStatus, region: string): string {
  const { isBalanced, keys, moves, nodes } = status;
  const size = `${keys} ${keys === 1 ? 'key' : 'keys'} in ${describeLayout(status)}, ${formatBytes(status.bytes)} in all`;
  const balance = styleText(isBalanced ? 'green' : 'yellow', describeBalance(status));
  const holders = table(
    ['node', 'state', 'weight', 'partitions', 'keys', 'memory'],
    nodes.filter((one) => one.region === region).map(holderRow),
  );
  const running = moves
    .filter(({ state }) => state === 'copying')
    .map(({ partition, from, to, progress }) => [`${partition}`, from, to, bar(progress)]);
  return `  region ${region}: ${size}; ${balance}\n${holders}${running.length === 0 ? '' : table(['moving', 'from', 'to', 'progress'], running)}`;
}

function holderRow({ node, isUp, ending, weight, partitions, keys, ...holder }: PartitionHolder): string[] {
  const state = isUp ? (ending ?? 'up') : 'down';
  const held = Object.values(partitions).flat().length;
  return [
    node,
    styleText(state === 'up' ? 'green' : 'yellow', state),
    `${weight}`,
    `${held}`,
    `${keys}`,
    formatBytes(holder.bytes),
  ];
}

/** A table with the copies of these partitions in all regions. */
export function describePartitions(status: PartitionsStatus, partitions: readonly number[]): string {
  const rows = partitions.map((partition) => {
    const copies = copiesOf(status, partition).map(({ node, state }) =>
      state === 'serving' ? node : styleText('yellow', `${node} (${state})`),
    );
    if (status.lost.includes(partition)) copies.unshift(styleText('red', 'LOST'));
    return [`${partition}`, hashSlotsOf(partition, status.count).join('-'), copies.join(', ')];
  });
  return table(['partition', 'hash slots', 'nodes'], rows);
}
