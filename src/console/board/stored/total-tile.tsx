/** A tile with one figure of a total, its rows or its plot. */
import { type ReactNode, useState } from 'react';
import type { Database } from '../../../client/index.js';
import { useClient, useLive } from '../../ui/hooks.js';
import { Skipped } from '../tiles.js';
import type { BoardTile, TotalSpec, TotalTile } from './board-document.js';
import { figureOf, hasGaps, useTotal } from './live-total.js';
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
  const { value: result, error, isOld } = useTotal(tile.total);
  const value = result && figureOf('rows' in result ? result : { ...result, values: { sum: result.sum } }, tile.value);
  const { count = 0, skipped = 0 } = result ?? {};
  const exists = useSourceExists(tile.total, result && count > 0);
  const isWhole = result !== undefined && !hasGaps(result);
  const lacksField = result !== undefined && !isWhole && skipped >= count && !value;
  const data = exists === false || lacksField ? 'none' : exists && isWhole && !isOld ? 'all' : 'some';
  return (
    <FigureTile tile={tile} error={error} period={periodText(tile.total)} value={value} data={data}>
      <Skipped {...result} />
    </FigureTile>
  );
}

/**
 * Tells a misspelt collection, prefix or condition from one in which nothing counts now. A source that the page has once found
 * stays known, so a queue may run empty. Undefined while the node cannot tell.
 */
function useSourceExists(total: TotalSpec, hasCounted: boolean | undefined): boolean | undefined {
  const { db } = useClient();
  const [wasFound, setFound] = useState(false);
  const needsSearch = !wasFound && hasCounted === false;
  const { value: isFound } = useLive(async () => (needsSearch ? hasSource(db, total) : undefined), [needsSearch], 3000);
  if (!wasFound && (hasCounted || isFound)) setFound(true);
  return wasFound || isFound;
}

async function hasSource(db: Database, { collection, prefix, where = {} }: TotalSpec): Promise<boolean> {
  if (collection === undefined) return (await db.keys(prefix as string, { limit: 1 })).length > 0;
  const documents = db.collection(collection as string);
  if ((await documents.keys('', { limit: 1 })).length === 0) {
    const { indexes, ttl, backing } = await documents.policy();
    return indexes.length > 0 || (ttl ?? backing) !== undefined;
  }
  // A total gives up its own search for a field after some documents. A comparison with null expects none.
  const fields = Object.entries(where as object).filter(
    ([, condition]) => !/(?:^|[:,[])null/.test(JSON.stringify(condition)),
  );
  const holders = fields.map(([field]) =>
    documents.find({ where: { [field.replace(/\[\]$/, '')]: { ne: null } }, limit: 1 }),
  );
  return (await Promise.all(holders)).every((found) => found.length > 0);
}
