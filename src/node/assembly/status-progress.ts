/** The progress of work that grows with the data, which commands show while they wait for it. */
import type { NodeParts } from './node-parts.js';
import { sumOver } from './status-report.js';

const KINDS: Readonly<Record<string, (parts: NodeParts) => number>> = {
  'keys read for totals': ({ engine }) => engine.openTotals.scannedKeys,
  'cells left to merge': ({ engine }) => engine.replica.unmergedCells,
  'cells left to hash': ({ digests }) => digests.cellsLeft,
  'cells compared': ({ replicator }) => replicator.scrub.requestedWork,
};

/** Undefined if no such work runs. @param stores the node, or its copies of partitions */
export function describeProgress(stores: readonly NodeParts[]): string | undefined {
  const running = Object.entries(KINDS).flatMap(([kind, countOf]) => {
    const count = Math.round(sumOver(stores, countOf));
    return count > 0 ? `${count} ${kind}` : [];
  });
  return running.join(', ') || undefined;
}
