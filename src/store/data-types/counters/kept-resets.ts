/**
 * Keeps the tombstones of sums to which an evicted server has added, while it is awaited (forgetting/frontier.ts). With one
 * more increment it would bring its whole sum, and only the tombstone tells how much of that was reset (cells/ghosts.ts).
 *
 * Cost: at most one tombstone for each sum that existed at the eviction.
 */
import { isActorKind, NO_SLOT } from '../../../crdt/memory/slots.js';
import type { Replica } from '../../replica/replica.js';

/** Whether one of these nodes has written the state. */
export function isWrittenBy({ actors, slots }: Replica, head: number, nodes: readonly string[]): boolean {
  for (let slot = head; slot !== NO_SLOT; slot = slots.next(slot))
    if (isActorKind(slots.actor(slot)) && nodes.includes(actors.get(slots.actor(slot)).node)) return true;
  return false;
}
