/**
 * When the operators' recent evictions were ordered. The member table has no times, so a node that starts after an
 * eviction learns from here for how long boards must still miss the evicted node (sync/replication/coverage.ts).
 */
import { MerganserError } from '../../base/error.js';
import type { Engine } from '../../store/engine.js';
import { RESERVED } from '../../store/replica/reserved-names.js';
import type { IncarnationId } from '../../sync/membership/member-table.js';
import { DEPARTED_MS, type Departure } from '../../sync/replication/coverage.js';

const NAME = `${RESERVED.evictions.prefix}/times`;

/** Those of all concurrent writers. */
export function recentEvictions(store: Engine): Departure[] {
  const all = store.reservedRegister(NAME).values().flat() as (Departure | null)[];
  return all.filter((one): one is Departure => Date.now() - Number(one?.at) <= DEPARTED_MS);
}

export function noteEviction(store: Engine, { node, incarnation }: IncarnationId): void {
  const evictions = new Map(recentEvictions(store).map((one) => [one.node, one]));
  evictions.set(node, { node, incarnation, at: Date.now() });
  try {
    store.withoutMemoryCheck(() => store.reservedRegister(NAME).set([...evictions.values()]));
  } catch (error) {
    // The eviction is done, also if this node refuses writes.
    if (!(error instanceof MerganserError)) throw error;
  }
}
