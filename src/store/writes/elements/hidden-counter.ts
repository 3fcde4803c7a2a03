/**
 * The *hidden counter* of a number: a counter with the name of a register that has an initial write. It holds the
 * increments that were concurrent with its replacement by that register (strings/numbers.ts), and is a part of the value.
 */
import { FIXED_ONE } from '../../../base/fixed-point.js';
import { isInitial, plusDecimal } from '../../../crdt/register/register-sums.js';
import * as counters from '../../../crdt/scalars/counter.js';
import { CONTESTED } from '../../replica/cells/cells.js';
import { examineName } from '../../replica/cells/same-name.js';
import type { Replica } from '../../replica/replica.js';
import type { Access } from './cell-writes.js';

function hiddenCounter(replica: Replica, cell: number): number | undefined {
  const { cells, slots } = replica;
  if (!cells.hasFlag(cell, CONTESTED) || !isInitial(slots, cells.head(cell))) return undefined;
  const parent = cells.parent(cell);
  const { live } = examineName(replica, cells.encodeBytes(cells.keyBytes(cell), parent), parent);
  return live.find((other) => cells.tag(other) === counters.counter.tag);
}

export function resetHiddenCounter(access: Access, cell: number): void {
  const { slots, self } = access.replica;
  const counter = hiddenCounter(access.replica, cell);
  if (counter !== undefined) access.mutate(counter, (head, dot) => counters.reset(slots, head, self, dot));
}

export function withHiddenCounter<V>(replica: Replica, cell: number, value: V): V | number | string {
  if (typeof value !== 'string' && typeof value !== 'number') return value;
  const counter = hiddenCounter(replica, cell);
  if (counter === undefined) return value;
  return plusDecimal(value, counters.exactSum(replica.slots, replica.cells.head(counter)) * FIXED_ONE);
}
