/** The valid leases of presences. The card is hidden while there are none, or if the user may not read all keys. */
import { type ReactNode, useEffect, useState } from 'react';
import { formatSeconds } from '../../base/units.js';
import type { LeaseStatus } from '../../store/data-types/shares/lease-source.js';
import { useClient } from '../ui/hooks.js';
import { count } from '../format.js';
import { Card, StackingTable } from '../ui/cards.js';

const TITLES = ['lease', 'lapses in'] as const;
const MAX_ROWS = 50;
const INTERVAL_MS = 2000;

export function LeasesCard(): ReactNode {
  const { db } = useClient();
  const [leases, setLeases] = useState<readonly LeaseStatus[]>([]);
  useEffect(() => {
    const onError = ({ code }: { readonly code?: string }): void => {
      if (code === 'NOT_ALLOWED') clearInterval(timer);
    };
    const read = (): void => void db.leases().then(setLeases, onError);
    const timer = setInterval(read, INTERVAL_MS);
    read();
    return () => clearInterval(timer);
  }, [db]);
  if (leases.length === 0) return undefined;
  const rows = leases
    .slice(0, MAX_ROWS)
    .map(({ name, ttl }) => ({ key: name, cells: [name, formatSeconds(Math.ceil(ttl / 1000))] }));
  return (
    <Card title="Leases">
      <StackingTable name="leases" titles={TITLES} rows={rows} />
      {leases.length > MAX_ROWS && <p className="note">{`and ${count(leases.length - MAX_ROWS)} more`}</p>}
    </Card>
  );
}
