/**
 * Lists the keys with a prefix, in no particular order. If they are a large part of the store, a sequential scan beats
 * the index of keys, which may first have to sort them all.
 */
import type { Steps } from '../../../base/steps.js';
import { compareUtf8 } from '../../../base/text-order.js';
import { utf8 } from '../../../base/text.js';
import { type Cells, CHILD, INTERNAL, LIVE } from '../../replica/cells/cells.js';
import type { Replica } from '../../replica/replica.js';
import type { Listing } from './terms.js';

export const PAGE = 128;
const MIN_SCANNED_CELLS = 4096;
const SAMPLES = 32;
const MIN_SHARE = 1 / 4;

export function isLiveKey(cells: Cells, cell: number, prefix: Uint8Array): boolean {
  return (
    cells.exists(cell) && (cells.flags(cell) & (LIVE | CHILD | INTERNAL)) === LIVE && cells.keyStartsWith(cell, prefix)
  );
}

export function keyListing(replica: Replica, prefix: string): Listing {
  const start = utf8(prefix);
  return isDense(replica, start) ? byScan(replica.cells, start) : byIndex(replica, prefix);
}

function byScan(cells: Cells, start: Uint8Array): Listing {
  const { end } = cells;
  let from = 1;
  return {
    nextPage() {
      if (from >= end) return undefined;
      const page: number[] = [];
      cells.forEach((cell) => void (isLiveKey(cells, cell, start) && page.push(cell)), from, (from += PAGE));
      return page;
    },
    isAhead: (cell) => cell >= from,
  };
}

function byIndex({ cells, keyOrder }: Replica, prefix: string): Listing {
  let after: string | undefined = '';
  let steps: Steps<string[]> | undefined;
  return {
    nextPage() {
      if (after === undefined) return undefined;
      const step = (steps ??= keyOrder.page(prefix, after, PAGE)).next();
      if (step.done !== true) return [];
      [steps, after] = [undefined, step.value[PAGE - 1]];
      return step.value.flatMap((key) => cells.cellsOfKey(key));
    },
    isAhead: (cell) => after !== undefined && compareUtf8(cells.name(cell), after) > 0,
  };
}

function isDense(replica: Replica, start: Uint8Array): boolean {
  const { cells } = replica;
  if (cells.end < MIN_SCANNED_CELLS) return false;
  let found = 0;
  for (let i = 0; i < SAMPLES; i++) {
    const cell = Math.floor(((i + 0.5) * cells.end) / SAMPLES);
    cells.records.packIfDue();
    if (cells.exists(cell) && cells.keyStartsWith(replica.keyCellOf(cell), start)) found++;
  }
  return found >= MIN_SHARE * SAMPLES;
}
