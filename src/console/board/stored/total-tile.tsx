/** A tile with one figure of a total, its rows or its plot. */
import type { ReactNode } from 'react';
import { Skipped } from '../tiles.js';
import type { BoardTile, TotalTile } from './board-document.js';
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
  return tile.show === 'series' ? <PlotTile tile={tile} /> : <TotalFigure tile={tile} />;
}

function TotalFigure({ tile }: { readonly tile: TotalTile }): ReactNode {
  const { value: result, error } = useTotal(tile.total);
  const value = result && figureOf('rows' in result ? result : { ...result, values: { sum: result.sum } }, tile.value);
  return (
    <FigureTile tile={tile} error={error} period={periodText(tile.total)} value={value}>
      <Skipped {...result} />
    </FigureTile>
  );
}
