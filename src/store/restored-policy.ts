/**
 * Restores the policy of a collection (collections/policy.ts) that a client repeats after a reconnect. The node may
 * have restarted without its data, or the declaration may not have reached this region.
 *
 * The client's policy can be outdated, and the node cannot know whether a newer one exists elsewhere. So the node
 * writes a *fallback*: a write with the smallest timestamp, which readers of a reserved register ignore as soon as the
 * register has any other write. Fallbacks replicate like other writes.
 *
 * Example: a client declares a `ttl` in `us`, and an operator removes it there with `configure`. The client moves to
 * `eu`, which has received neither write. `eu` applies the `ttl` until the operator's policy arrives.
 *
 * Invariant: a repetition never changes a policy that was declared or configured, in any region. But a later
 * declaration builds on the fallback, as it would on an outdated policy that had arrived here.
 */
import { FIRST_TIMESTAMP } from '../base/hlc.js';
import { toStorable } from '../base/value.js';
import { assign, ordinaryWrites } from '../crdt/register.js';
import type { Access } from './access.js';
import {
  checkPolicy,
  type CollectionPolicy,
  POLICY_PREFIX,
  readPolicy,
  type StoredPolicy,
} from './collections/policy.js';
import { Register } from './handles/register.js';

/**
 * Adds a repeated policy to the fallback, unless the collection has a policy of its own. If clients repeat different
 * policies, all indexes apply, the longest expiry, and the first backing store. Errors: BAD_ARGUMENT, OUT_OF_MEMORY.
 */
export function restorePolicy(access: Access, name: string, repeated: CollectionPolicy): void {
  const register = new FallbackRegister(access, POLICY_PREFIX + name);
  if (register.hasOrdinaryWrite) return;
  const present = readPolicy(access, name);
  const joined = join(present, checkPolicy(repeated));
  // Thousands of clients may repeat the same policy.
  if (JSON.stringify(joined) === JSON.stringify(present)) return;
  // As for a declaration: the client must be able to query and delete while memory is full.
  access.guard.withLastMemory(() => {
    access.guard.checkMemory();
    register.setFallback(joined);
  });
}

/** Errors: BAD_ARGUMENT if the result has too many indexes. */
function join(present: StoredPolicy, repeated: StoredPolicy): StoredPolicy {
  const ttl = Math.max(present.ttl ?? 0, repeated.ttl ?? 0);
  const backing = present.backing ?? repeated.backing;
  return checkPolicy({
    indexes: distinct([...present.indexes, ...repeated.indexes]),
    unique: distinct([...(present.unique ?? []), ...(repeated.unique ?? [])]),
    // A stored policy without an expiry has no `ttl`.
    ...(ttl > 0 && ttl < Number.POSITIVE_INFINITY && { ttl }),
    ...(backing !== undefined && { backing }),
  });
}

function distinct(indexes: StoredPolicy['indexes']): StoredPolicy['indexes'] {
  return [...new Map(indexes.map((index) => [JSON.stringify(index), index])).values()];
}

class FallbackRegister extends Register<StoredPolicy> {
  get hasOrdinaryWrite(): boolean {
    return ordinaryWrites(this.access.replica.slots, this.head).length > 0;
  }

  setFallback(policy: StoredPolicy): void {
    const { slots, self } = this.access.replica;
    const value = toStorable(policy);
    this.access.mutate(this.writableCell(), (head, dot) => assign(slots, head, self, dot, FIRST_TIMESTAMP, value));
  }
}
