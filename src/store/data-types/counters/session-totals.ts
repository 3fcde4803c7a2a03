/** Keeps the total of each map of session entries (session-entries.ts). It must exist before the first such map does. */
import { map } from '../../../crdt/containers/map.js';
import { register } from '../../../crdt/register/register.js';
import type { Replica } from '../../replica/replica.js';
import { contributionOf, isSumsName, readEntry, SessionTotal } from './session-entries.js';

export class SessionTotals {
  /** By the cell of the map. */
  readonly byMap: Map<number, SessionTotal> = new Map();

  constructor({ cells, slots, containerObservers, onDrop, onReservedCreation }: Replica) {
    const noteEntry = (sums: number, entry: number, isLive: boolean): void => {
      if (cells.tag(entry) !== register.tag) return;
      this.byMap.get(sums)?.update(entry, isLive ? contributionOf(readEntry(slots, cells.head(entry))) : 0);
    };
    onReservedCreation.add((cell) => {
      if (cells.tag(cell) !== map.tag || !isSumsName(cells.name(cell))) return;
      this.byMap.set(cell, new SessionTotal());
      containerObservers.set(cell, noteEntry);
    });
    onDrop.add((dropped) => {
      if (this.byMap.size === 0) return;
      for (const cell of dropped) if (this.byMap.delete(cell)) containerObservers.delete(cell);
    });
  }
}

/** Whether any counter has entries of sessions. In most stores, this needs no look-up. */
export function hasSessionTotals({ containerObservers, parts }: Replica): boolean {
  return containerObservers.size > 0 && parts.of(SessionTotals).byMap.size > 0;
}
