/** Lists and recovers the rights of bounded counters that crashes of this node, or evictions, have frozen. */
import type { Steps } from '../../base/steps.js';
import type { Engine } from '../../store/engine.js';
import type { Lost } from '../../store/handles/bounded.js';
import type { Waits } from './waits.js';

const MAX_LISTED = 10_000;
const MEMBERS_MS = 5_000;
const EXAMINATION_MS = 30_000;

export interface FrozenRights {
  /** The number of counters. */
  readonly count: number;
  /** Up to MAX_LISTED of them. */
  readonly counters: readonly (Lost & { readonly key: string; readonly value: number })[];
  /** Rights of former members that this node cannot recover, with the remedy. */
  readonly elsewhere?: readonly string[];
  /** The evicted nodes that a recovery has declared off. Their heirs free their rights. */
  readonly declaredOff?: readonly string[];
}

/** Right after a restore and a bootstrap, the node has yet to find the frozen rights. Errors: SHUTTING_DOWN. */
export async function awaitFrozenRights(own: Engine, stores: readonly Engine[], waits: Waits): Promise<void> {
  const { cluster: whole } = own.replica;
  if (!whole.knowsAllNodes() || !whole.isServing() || !whole.isLinkedToAll()) return;
  const knowsMembers = ({ replica: { cluster }, rights }: Engine): boolean =>
    cluster.knowsAllNodes() && !rights.isTakingOver && cluster.confirmEarlierWrites();
  const awaitEach = (tests: (() => boolean)[], ms: number): Promise<void> =>
    waits.waitUntil(() => (tests = tests.filter((test) => !test())).length === 0, ms);
  await awaitEach(
    stores.map((store) => () => knowsMembers(store)),
    MEMBERS_MS,
  );
  await awaitEach(
    stores.map(({ rights }) => rights.trackExamination()),
    EXAMINATION_MS,
  );
}

/** Errors: with `recovers`, those of writes. */
export function* frozenRights(
  own: Engine,
  stores: readonly Engine[],
  prefix: string,
  recovers: boolean,
): Steps<FrozenRights> {
  const counters: FrozenRights['counters'][number][] = [];
  let count = 0;
  for (const store of stores) {
    for (const cell of store.rights.frozen.cells) {
      yield;
      const key = store.replica.cells.name(cell);
      if (!key.startsWith(prefix) || (store.type(key) ?? 'bounded') !== 'bounded') continue;
      const counter = store.bounded(key);
      const { down, up } = counter.lost();
      if (down + up === 0) continue;
      if (count++ < MAX_LISTED) counters.push({ key, value: counter.value(), down, up });
      if (recovers && down > 0) counter.recover(down);
      if (recovers && up > 0) counter.recoverUp(up);
    }
  }
  const declaredOff = recovers && prefix === '' ? own.rights.evicted.declareOff() : [];
  if (declaredOff.length > 0) return { count, counters, declaredOff };
  const elsewhere = stores.flatMap(({ rights }) => rights.leftBehind ?? []);
  return { count, counters, ...(elsewhere.length > 0 && { elsewhere }) };
}
