/** A tile with one figure of a total, its rows or its plot. */
import { type ReactNode, useState } from 'react';
import type { Database } from '../../../client/index.js';
import { useClient, useLive } from '../../ui/hooks.js';
import { Skipped } from '../tiles.js';
import type { BoardTile, TotalSpec, TotalTile } from './board-document.js';
import { figureOf, useTotal } from './live-total.js';
import { PlotTile } from './plot-tile.js';
import { RowsTile } from './rows-tile.js';
import { FigureTile, periodText } from './tile-frame.js';

export function TotalTileView({
  tile,
  tiles,
}: {
  readonly tile: TotalTile;
  readonly tiles: readonly BoardTile[];
}): ReactNode {
  if (tile.show === 'rows') return <RowsTile tile={tile} tiles={tiles} />;
  return tile.show === 'series' ? (
    <PlotTile tile={tile} />
  ) : (
    <TotalFigure key={JSON.stringify(tile.total)} tile={tile} />
  );
}

function TotalFigure({ tile }: { readonly tile: TotalTile }): ReactNode {
  const { value: result, error } = useTotal(tile.total);
  const value = result && figureOf('rows' in result ? result : { ...result, values: { sum: result.sum } }, tile.value);
  const { count = 0, skipped = 0, reasons = [] } = result ?? {};
  const exists = useSourceExists(tile.total, result && count > 0);
  const lacksField = reasons.length > 0 && skipped >= count && !value;
  const data = exists === false || lacksField ? 'none' : exists && reasons.length === 0 ? 'all' : 'some';
  return (
    <FigureTile tile={tile} error={error} period={periodText(tile.total)} value={value} data={data}>
      <Skipped {...result} />
    </FigureTile>
  );
}

/**
 * Tells a misspelt collection or prefix from one in which nothing counts now. A source that the page has once found
 * stays known, so a queue may run empty. Undefined until the node has answered.
 */
function useSourceExists(total: TotalSpec, hasCounted: boolean | undefined): boolean | undefined {
  const { db } = useClient();
  const [wasFound, setFound] = useState(false);
  const needsSearch = !wasFound && hasCounted === false;
  const { value: isFound } = useLive(async () => (needsSearch ? hasSource(db, total) : undefined), [needsSearch], 3000);
  if (!wasFound && (hasCounted || isFound)) setFound(true);
  return wasFound || isFound;
}

async function hasSource(db: Database, { collection, prefix }: TotalSpec): Promise<boolean> {
  const name = collection as string | undefined;
  if ((await db.keys(name === undefined ? (prefix as string) : `${name}:`, { limit: 1 })).length > 0) return true;
  const policy = name === undefined ? undefined : await db.collection(name).policy();
  return policy !== undefined && (policy.indexes.length > 0 || (policy.ttl ?? policy.backing) !== undefined);
}
