/** Executes the operations on leases and their members (store/data-types/shares/leases.ts). */
import { LATER, type Steps } from '../../base/steps.js';
import { leasedJoinOf } from '../../protocol/leases.js';
import { Op } from '../../protocol/methods.js';
import type { Operation } from '../../protocol/operands.js';
import type { FrontendStore } from '../../store/api/frontend-store.js';
import type { Engine } from '../../store/engine.js';
import { Presence } from '../../store/data-types/handles/presence.js';
import { performance } from '../runtime/real-time.js';

/** With partitions, a client may have created its lease at another node a moment ago. A join waits this long for it. */
export const LEASE_ARRIVAL_MS = 500;

export function mayStillArrive(store: FrontendStore, lease: string): boolean {
  return store.commands.isPartition && !store.leaseSource.has(lease);
}

/** A node that has not seen the end of a lease would add the members of the next one to it. */
export function mustCreateLater(store: FrontendStore, lease: string): boolean {
  return mayStillArrive(store, lease) && store.leaseSource.isEndInTransit;
}

/** The result of a renewal is whether the lease was valid. */
export function writeLease(store: Engine, key: string, operation: Operation): unknown {
  if (operation.code === Op.store.lease) {
    const ms = operation.n;
    return after(
      () => ms > 0 && mustCreateLater(store, key),
      () => store.lease(key, ms),
    );
  }
  if (operation.code === Op.store.leaveLeased)
    return Presence.leaveLeased(store.presence(key), operation.value as string);
  const { member, meta, lease } = leasedJoinOf(operation);
  const join = (): void => store.presence(key).join(member, meta, { lease });
  return after(() => mayStillArrive(store, lease), join);
}

function after(mustWait: () => boolean, write: () => unknown): unknown {
  function* waitAndWrite(): Steps<unknown> {
    const end = performance.now() + LEASE_ARRIVAL_MS;
    while (mustWait() && performance.now() < end) yield LATER;
    return write();
  }
  return mustWait() ? waitAndWrite() : write();
}
