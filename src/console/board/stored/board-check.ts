/** Finds what a board would show as a mistake, before it is saved. */
import type { Database, MerganserError } from '../../../client/index.js';
import { reasonOf } from '../../format.js';
import { type BoardTile, misfitOf, readBoard } from './board-document.js';
import { totalOf } from './live-total.js';

/** Other errors, such as a timeout, say nothing about the board. */
const MISTAKES: readonly string[] = ['BAD_ARGUMENT', 'BAD_KEY'];

/** Throws the first mistake. A key or a collection that does not exist yet is none. */
export async function checkBoard(db: Database, text: string): Promise<void> {
  const { tiles } = readBoard(text);
  const fromError = (error: unknown): string | undefined =>
    MISTAKES.includes((error as MerganserError).code) ? reasonOf(error) : undefined;
  const mistakes = await Promise.all(tiles.map((tile) => mistakeIn(db, tile).catch(fromError)));
  const at = mistakes.findIndex((mistake) => mistake !== undefined);
  if (at !== -1) throw new Error(`Not saved. ${tiles[at]?.label}: ${mistakes[at]}`);
}

async function mistakeIn(db: Database, tile: BoardTile): Promise<string | undefined> {
  if ('mistake' in tile) return tile.mistake;
  if ('key' in tile) return misfitOf(tile, (await db.settings(tile.key))?.type ?? tile.type);
  return misfitOf(tile) ?? void (await totalOf(db, tile.total).value());
}
