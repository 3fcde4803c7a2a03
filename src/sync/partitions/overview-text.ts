/** Describes the state of the partitions in words. The node, the command line and the console share these texts. */
import type { PartitionsStatus } from './overview.js';
import { COPY_STATES } from './partition-map.js';

const MAX_LISTED = 8;

/** Example: `partitions 3, 7, 12`. */
export function listPartitions(partitions: readonly number[]): string {
  const rest = partitions.length > MAX_LISTED ? ` and ${partitions.length - MAX_LISTED} more` : '';
  return `${partitions.length === 1 ? 'partition' : 'partitions'} ${partitions.slice(0, MAX_LISTED).join(', ')}${rest}`;
}

/** Example: `64 partitions with 1 copy (--copies 2 needs 2 machines)`. */
export function describeLayout({ count, copies, possibleCopies }: PartitionsStatus): string {
  const shortage = possibleCopies < copies ? ` (--copies ${copies} needs ${copies} machines)` : '';
  return `${count} partitions with ${possibleCopies} ${possibleCopies === 1 ? 'copy' : 'copies'}${shortage}`;
}

/** Example: `rebalancing, 40 % done, 12 moves left; 3 with too few copies`. */
export function describeBalance(status: PartitionsStatus): string {
  const { isBalanced, paused, moves, progress, lost, unavailable, underReplicated } = status;
  const left = `${moves.length} ${moves.length === 1 ? 'move' : 'moves'} left`;
  const moving = paused ? left : `rebalancing, ${Math.floor(100 * progress)} % done, ${left}`;
  const resting = isBalanced ? 'balanced' : 'not balanced';
  const faults = Object.entries({ lost, unavailable, 'with too few copies': underReplicated })
    .filter(([, { length }]) => length > 0)
    .map(([fault, { length }]) => `${length} ${fault}`);
  return [moves.length > 0 ? moving : resting, ...(paused ? ['moves are paused'] : []), ...faults].join('; ');
}

/** The copies of a partition in all regions. `state` is that of the copy, or `down`. */
export function copiesOf(
  { nodes }: PartitionsStatus,
  partition: number,
): { node: string; region: string; state: string }[] {
  return nodes.flatMap(({ node, region, isUp, partitions }) => {
    const state = COPY_STATES.find((one) => partitions[one].includes(partition));
    return state === undefined ? [] : [{ node, region, state: isUp ? state : 'down' }];
  });
}

/** The partitions of which only this node has a complete copy. */
export function soleCopiesOf({ nodes }: PartitionsStatus, name: string): number[] {
  const completeAt = (isNamed: boolean): number[] =>
    nodes
      .filter(({ node }) => (node === name) === isNamed)
      .flatMap(({ partitions: { loading, serving, dropping } }) => [...loading, ...serving, ...dropping]);
  const elsewhere = new Set(completeAt(false));
  return completeAt(true).filter((one) => !elsewhere.has(one));
}

/** The flags with which a further node takes a share of this region. */
export function flagsToShare({ count, copies }: Pick<PartitionsStatus, 'count' | 'copies'>, region: string): string {
  return `--region ${region} --partitions ${count} --copies ${copies}`;
}
