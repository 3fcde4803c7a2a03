/** The last slow commands of clients, the newest first. The card is hidden until there are any. */
import { type ReactNode, useEffect, useState } from 'react';
import type { SlowCommands } from '../../node/service/slow-commands.js';
import { brief, count } from '../format.js';
import { fetchJson } from '../status.js';
import { Card, StackingTable } from '../ui/cards.js';

const TITLES = ['command', 'key', 'duration', 'began', 'client'] as const;
const MAX_ROWS = 10;

/** The status only counts the slow commands, so a new `total` triggers a fetch. */
export function SlowCard({ total }: { readonly total: number }): ReactNode {
  const [slow, setSlow] = useState<SlowCommands>();
  useEffect(() => {
    // Without an answer, the node is unreachable, or the access token lacks the permission `admin`.
    if (total > 0) void fetchJson<SlowCommands>('./v1/admin/slowlog').then((answer) => answer && setSlow(answer));
  }, [total]);
  if (total === 0 || slow === undefined) return undefined;
  const rows = slow.commands.slice(0, MAX_ROWS).map(({ type, method, key, durationMs, at, from }, i) => ({
    key: i,
    cells: [
      `${type}.${method}`,
      brief(key),
      `${count(Math.round(durationMs))} ms`,
      new Date(at).toLocaleTimeString('en-GB'),
      from,
    ],
  }));
  return (
    <Card title="Slow commands">
      <StackingTable name="slow" titles={TITLES} rows={rows} />
      <p className="note">{`${count(slow.count)} commands took ${slow.thresholdMs} ms or longer since the node started.`}</p>
    </Card>
  );
}
