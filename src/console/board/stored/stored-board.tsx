/** Shows the board that a register describes, and follows the changes of that register. */
import { type CSSProperties, memo, type ReactNode, useMemo } from 'react';
import { useClient } from '../../ui/hooks.js';
import { go, hrefOf, type Params } from '../../ui/route.js';
import { Loading, Problem } from '../../ui/widgets.js';
import { BoardFrame } from '../board-frame.js';
import { useSubscription } from '../subscription.js';
import { type Board, type BoardTile, BOARDS, readBoard } from './board-document.js';
import { KeyTileView } from './key-tile.js';
import { FigureTile } from './tile-frame.js';
import { TotalTileView } from './total-tile.js';

export const OVERVIEW_BOARD = `${BOARDS}overview`;

/** The board is null if the key does not exist. */
function useBoard(name: string): { readonly board: Board | null | undefined; readonly error: unknown } {
  const { value, error } = useSubscription<unknown>((db, to, options) =>
    db.register(name).subscribe((stored) => to(stored ?? null), options),
  );
  return { board: useMemo(() => (value === undefined || value === null ? value : readBoard(value)), [value]), error };
}

export function StoredBoard({ name, params }: { readonly name: string; readonly params: Params }): ReactNode {
  const { permissions } = useClient();
  const { board, error } = useBoard(name);
  const title = board?.title ?? name;
  const controls = (
    <>
      <h1>{title}</h1>
      {permissions.allows('write', name) && <button onClick={() => go('board', { key: name, edit: '1' })}>Edit</button>}
    </>
  );
  return (
    <BoardFrame params={params} title={title} controls={controls}>
      {board === undefined && (error === undefined ? <Loading /> : <Problem error={error} />)}
      {board === null && <p className="note">No board is stored under this key yet.</p>}
      {board && <BoardTiles board={board} />}
    </BoardFrame>
  );
}

/** Opens the page "Overview", if that board exists. */
export function OverviewBoard(): ReactNode {
  const { board } = useBoard(OVERVIEW_BOARD);
  return (
    board && (
      <div className="own-board overview-board wide">
        <h2>
          <a href={hrefOf('board', { key: OVERVIEW_BOARD })}>{board.title ?? OVERVIEW_BOARD} ›</a>
        </h2>
        <BoardTiles board={board} />
      </div>
    )
  );
}

function isFigure(tile: BoardTile): boolean {
  return !('show' in tile) || tile.show === 'figure';
}

/** Runs of figures, and pairs of tables and plots. On a wall, the pairs share the room that the figures leave. */
function bandsOf(tiles: readonly BoardTile[]): BoardTile[][] {
  const bands: BoardTile[][] = [];
  for (const tile of tiles) {
    const band = bands.at(-1);
    if (band?.every((other) => isFigure(other) === isFigure(tile)) && (isFigure(tile) || band.length < 2))
      band.push(tile);
    else bands.push([tile]);
  }
  return bands;
}

export const BoardTiles = memo(function BoardTiles({ board: { tiles } }: { readonly board: Board }): ReactNode {
  const figures = tiles.filter(isFigure).length;
  // Beside tables and plots, the figures get fewer rows.
  const rows = figures < tiles.length ? Math.ceil(figures / 6) : Math.min(Math.ceil(figures / 4), 3);
  const columns = Math.min(6, Math.ceil(figures / rows) || 1);
  return (
    <div className="stored-tiles" style={{ '--columns': columns } as CSSProperties}>
      {bandsOf(tiles).map((band, at) => (
        <div key={at} className="tile-band">
          {band.map((tile, i) => {
            if ('mistake' in tile) return <FigureTile key={i} tile={tile} error={tile.mistake} />;
            if ('total' in tile) return <TotalTileView key={i} tile={tile} tiles={tiles} />;
            return <KeyTileView key={JSON.stringify([i, tile])} tile={tile} />;
          })}
        </div>
      ))}
    </div>
  );
});
