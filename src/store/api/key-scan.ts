/**
 * Lists keys in the order of their *positions*. The position of a key is the hash of its name, so it is the same on all
 * nodes and for every type, and a scan needs no memory between two calls.
 */
import { HASHES } from '../replica/indexes/key-index.js';
import type { CommandApi } from './command-api.js';

/** Positions run from 0 to this number − 1. */
export const KEY_POSITIONS: number = HASHES;
/** Each visited key costs a CPU cache miss. */
const MAX_VISITED_KEYS = 4000;
/** The index is read in ranges. Their size doubles from `FIRST_RANGE` up to `LARGEST_RANGE` cells. */
const FIRST_RANGE = 16;
const LARGEST_RANGE = 512;

interface ScannedKeys {
  readonly found: { readonly position: number; readonly name: string }[];
  /** The position at which to go on; undefined after the last key. */
  readonly next: number | undefined;
}

/**
 * The keys of all databases from a position on. It stops once it has more than `wanted`, or has visited many.
 * @param accepts whether to list the key with this cell
 */
export function keysFrom(
  commands: CommandApi,
  from: number,
  wanted: number,
  accepts: (cell: number) => boolean,
): ScannedKeys {
  const found: ScannedKeys['found'] = [];
  let next = from;
  let rangeSize = FIRST_RANGE;
  for (let visited = 0; next < HASHES && visited < MAX_VISITED_KEYS && found.length <= wanted;) {
    const range = commands.keysByHash(next, rangeSize);
    for (const { cell, hash } of range.cells)
      if (accepts(cell)) found.push({ position: hash, name: commands.nameOf(cell) });
    next = range.end;
    visited += range.visited;
    rangeSize = Math.min(2 * rangeSize, LARGEST_RANGE);
  }
  return { found, next: next < HASHES ? next : undefined };
}
