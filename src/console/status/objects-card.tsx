/**
 * Shows the node's object storage: its size, its hit rate, and for each bucket the changes that still wait for their
 * upload to the backing store (S3 or a folder). The card is hidden while object storage is unused.
 */
import type { ReactNode } from 'react';
import { formatBytes } from '../../base/units.js';
import { count } from '../format.js';
import type { Status } from '../status.js';
import { Card, StackingTable } from '../ui/cards.js';

const TITLES = ['bucket', 'changes that its backing store lacks', 'since', 'last error'] as const;

export function ObjectsCard({ objects }: Pick<Status, 'objects'>): ReactNode {
  const { bytesInMemory, bytesOnDisk, hits, misses, uploads } = objects;
  const rows = Object.entries(uploads).map(([bucket, { waiting, oldest, problem = '' }]) => {
    const since = oldest === undefined ? '' : new Date(oldest).toLocaleTimeString('en-GB');
    return { key: bucket, cells: [bucket, count(waiting), since, problem] };
  });
  if (bytesInMemory + bytesOnDisk + misses === 0 && rows.length === 0) return undefined;
  const reads = hits + misses;
  const hitRate = reads === 0 ? '' : `; ${Math.round((100 * hits) / reads)} % of reads found their bytes here`;
  return (
    <Card title="Objects">
      {rows.length > 0 && <StackingTable name="objects" titles={TITLES} rows={rows} />}
      <p className="note">{`${formatBytes(bytesInMemory)} in memory, ${formatBytes(bytesOnDisk)} on disk${hitRate}.`}</p>
    </Card>
  );
}
