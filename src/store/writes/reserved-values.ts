/** Reads and writes the reserved registers of escrow. Handles cannot serve here, because they depend on the rights. */
import { toStorable } from '../../base/value.js';
import { NO_SLOT } from '../../crdt/memory/slots.js';
import { assign, clear, register, values } from '../../crdt/register/register.js';
import { NO_CELL, NO_PARENT } from '../replica/cells/cells.js';
import type { Replica } from '../replica/replica.js';
import type { CellWriter } from './cell-writer.js';

export function headOfReserved({ cells, overlay }: Replica, key: string): number {
  const cell = cells.findKey(register.tag, key);
  if (cell === NO_CELL) return NO_SLOT;
  overlay?.resolve(cell);
  return cells.head(cell);
}

/** All concurrent values. */
export function readReserved<T>(replica: Replica, key: string): T[] {
  return values(replica.slots, headOfReserved(replica, key)) as unknown as T[];
}

/** @param content undefined deletes the register */
export function writeReserved(replica: Replica, writer: CellWriter, key: string, content: object | undefined): void {
  const { cells, clock, self, slots } = replica;
  const value = content && toStorable(content);
  const cell = replica.findOrCreate(register.tag, cells.encode(key, NO_PARENT), NO_PARENT);
  writer.mutate(cell, (head, dot) =>
    value === undefined ? clear(slots, head, self, dot) : assign(slots, head, self, dot, clock.next(), value),
  );
}
