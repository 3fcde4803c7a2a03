/**
 * A node that leaves while a member is away has not taken over the rights of its earlier processes, and its logs leave
 * with it. So it lists, in a reserved register, the processes since which no use was lost. Its heir then freezes nothing.
 */
import { MAX_ISSUERS } from '../../../base/issuers.js';
import type { Replica } from '../../replica/replica.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import type { CellWriter } from '../../writes/cell-writer.js';
import { readReserved, writeReserved } from '../../writes/reserved-values.js';

export function hasCompleteLog(replica: Replica, node: string, incarnation: number): boolean {
  return readCompleteLogs(replica, node).includes(incarnation);
}

function readCompleteLogs(replica: Replica, node: string): number[] {
  return readReserved<number[]>(replica, reservedKey(RESERVED.completeLogs, node)).flat();
}

/** The process must spend nothing after this write. */
export function publishCompleteLogs(replica: Replica, writer: CellWriter, incarnations: readonly number[]): void {
  const all = new Set([...readCompleteLogs(replica, replica.node), ...incarnations]);
  writeReserved(replica, writer, reservedKey(RESERVED.completeLogs, replica.node), [...all].slice(-MAX_ISSUERS));
}
