/**
 * Decides whether a background task may write now. Each task asks for itself, because many have other work that must go
 * on meanwhile.
 */
import type { Replica } from '../replica/replica.js';
import type { CellWriter } from './cell-writer.js';

/**
 * When in the life of its node a task writes. Most wait for the join, because an earlier write would keep the node from
 * reusing its previous actor.
 *
 *   `serving`   from the join until the node begins to stop, drain or leave
 *   `joined`    from the join on
 *   `always`    also before the join
 */
type Phase = 'serving' | 'joined' | 'always';

/** No task writes to a fenced store, or while a large frame is partly merged: it would decide by half a frame. */
export function mayWriteInBackground({ cluster, overlay }: Replica, writer: CellWriter, phase: Phase): boolean {
  if (writer.isFenced || overlay !== undefined) return false;
  return phase === 'always' || cluster.isServing() || (phase === 'joined' && cluster.isEnding());
}
