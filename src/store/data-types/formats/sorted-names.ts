/**
 * Lists the elements of a set, or the fields of a map, in the order of their names. The names of a large key may not
 * fit into the heap together. So the cells are sorted in *runs* of up to some thousands, and the runs are then merged.
 *
 * Source: external merge sort (Knuth, The Art of Computer Programming, volume 3, section 5.4).
 * Cost: 8 bytes per element, the names of one run, and one name of each other run.
 */
import { type Batches, forEachInSteps, ITEMS_PER_STEP, sortInSteps, type Steps } from '../../../base/steps.js';
import { compareUtf16 } from '../../../base/text-order.js';
import { type Cells, LIVE } from '../../replica/cells/cells.js';
import type { CellNumbers } from '../../replica/indexes/containers.js';
import type { Replica } from '../../replica/replica.js';

/** The maximum size of a run: its number of cells, and the total bytes of their names. */
const RUN_CELLS = 8192;
const RUN_BYTES = 1 << 20;

/** A list of cells, sorted by name. */
interface Run {
  readonly cells: Int32Array;
  /** The index of the next cell to merge; −1 before the first `advanceAndEnqueue`. */
  at: number;
  /** The name of `cells[at]`. */
  name: string;
}

/**
 * Yields the names of the elements or fields in sorted batches, without tombstones and duplicates. The replica must not
 * change between the batches, so it should belong to a snapshot.
 * @param container the cell of the set or map
 */
export function* sortedNames({ cells, containers, rows }: Replica, container: number): Batches<string> {
  const row = rows.read(container);
  if (row !== undefined) return yield row.names().sort();
  const children = containers.children(container);
  // Phase 1: sort the children run by run. `runs` is a priority queue: the run with the smallest next name is last.
  const runs: Run[] = [];
  for (let from = 0, to = 0; from < children.length; from = to) {
    // Extend the run [from, to) until it reaches RUN_CELLS or RUN_BYTES.
    const end = Math.min(from + RUN_CELLS, children.length);
    for (let nameBytes = 0; to < end && nameBytes < RUN_BYTES; to++)
      nameBytes += cells.keyLength(children[to] as number);
    const sorted = yield* sortedLiveCells(cells, children.slice(from, to));
    advanceAndEnqueue(cells, { cells: sorted, at: -1, name: '' }, runs);
  }
  // Phase 2: merge the runs, by repeatedly taking the smallest name.
  let batch: string[] = [];
  let previous: string | undefined;
  for (let run = runs.pop(); run !== undefined; run = runs.pop()) {
    // Skip duplicates. If regions have created a field with different types, it has one cell per type.
    if (run.name !== previous) batch.push(run.name);
    previous = run.name;
    advanceAndEnqueue(cells, run, runs);
    if (batch.length < ITEMS_PER_STEP) continue;
    yield batch;
    batch = [];
  }
  yield batch;
}

function* sortedLiveCells(cells: Cells, unsorted: CellNumbers): Steps<Int32Array> {
  const named: { readonly cell: number; readonly name: string }[] = [];
  yield* forEachInSteps(unsorted, (cell) => {
    cells.records.packIfDue();
    if (cells.hasFlag(cell, LIVE)) named.push({ cell, name: cells.name(cell) });
  });
  yield* sortInSteps(named, (a, b) => compareUtf16(a.name, b.name));
  return new Int32Array(named.map(({ cell }) => cell));
}

/** Moves `run` to its next cell and inserts it into the queue `runs`. An exhausted run is not inserted. */
function advanceAndEnqueue(cells: Cells, run: Run, runs: Run[]): void {
  run.at++;
  const cell = run.cells[run.at];
  if (cell === undefined) return;
  cells.records.packIfDue();
  run.name = cells.name(cell);
  // Binary search in `runs`, which is sorted by descending name.
  let [low, high] = [0, runs.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareUtf16((runs[middle] as Run).name, run.name) > 0) low = middle + 1;
    else high = middle;
  }
  runs.splice(low, 0, run);
}
