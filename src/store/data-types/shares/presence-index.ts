/** What a store tracks of the members of all presences. It must exist before the first member does. */
import { countEntries, presence } from '../../../crdt/shares/presence.js';
import { INTERNAL } from '../../replica/cells/cells.js';
import type { Replica } from '../../replica/replica.js';

export class PresenceIndex {
  /**
   * Cell of each presence key → `actors.visibilityVersion` when its visible members were last updated. That version
   * changes when a node goes down or returns, so a different value means that the members must be updated again.
   */
  readonly seenAt: Map<number, number> = new Map();
  /** The members of reserved presences that have entries of several nodes (handles/gauge-ledger.ts). */
  readonly movedSessions: Set<number> = new Set();

  constructor({ actors, cells, slots, onChildChange, onDrop }: Replica) {
    onChildChange.add(presence.tag, (member, isLive) => {
      const key = cells.parent(member);
      if (cells.hasFlag(key, INTERNAL) && countEntries(slots, cells.head(member)) > 1) this.movedSessions.add(member);
      else this.movedSessions.delete(member);
      if (isLive && !this.seenAt.has(key)) this.seenAt.set(key, actors.visibilityVersion);
    });
    onDrop.add((dropped) => {
      if (this.seenAt.size > 0) for (const cell of dropped) this.seenAt.delete(cell);
    });
  }
}
