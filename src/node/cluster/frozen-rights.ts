/** Lists and recovers the rights of bounded counters that crashes of this node, or evictions, have frozen. */
import { MerganserError } from '../../base/error.js';
import type { Steps } from '../../base/steps.js';
import type { Engine } from '../../store/engine.js';
import type { Lost } from '../../store/data-types/handles/bounded.js';
import { Turn } from '../../system/turn.js';
import type { Waits } from './waits.js';

const MAX_LISTED = 10_000;
const LIST_MS = 10_000;
const RECOVERY_MS = 60_000;
const INCOMPLETE = 'the node is still looking for frozen rights: check merganser status, and repeat the command';

export interface FrozenRights {
  /** The number of counters. */
  readonly count: number;
  /** Up to MAX_LISTED of them. */
  readonly counters: readonly (Lost & { readonly key: string; readonly value: number })[];
  /** Rights that this node cannot list or recover, with the remedy. */
  readonly elsewhere?: readonly string[];
  /** The evicted nodes that a recovery has declared off. Their heirs free their rights. */
  readonly declaredOff?: readonly string[];
}

/** Errors: SHUTTING_DOWN; with `recovers`, those of writes, and TIMEOUT if it may have missed rights. */
export async function findFrozenRights(
  own: Engine,
  stores: () => readonly Engine[],
  waits: Waits,
  prefix: string,
  recovers: boolean,
): Promise<FrozenRights> {
  const isComplete = await awaitExamination(own, stores(), waits, recovers ? RECOVERY_MS : LIST_MS);
  const found = await new Turn().run(frozenRights(own, stores(), prefix, recovers));
  if (isComplete) return found;
  if (recovers)
    throw new MerganserError('TIMEOUT', `recovered the rights of ${found.count} counters, but ${INCOMPLETE}`);
  return { ...found, elsewhere: [...(found.elsewhere ?? []), INCOMPLETE] };
}

/** Right after a restore and a bootstrap, the node has yet to find the frozen rights. Returns false after a timeout. */
async function awaitExamination(own: Engine, stores: readonly Engine[], waits: Waits, ms: number): Promise<boolean> {
  const { cluster: whole } = own.replica;
  if (!whole.knowsAllNodes() || !whole.isServing() || !whole.isLinkedToAll()) return true;
  const knowsMembers = ({ isFenced, replica: { cluster }, rights }: Engine): boolean =>
    isFenced || (cluster.knowsAllNodes() && !rights.isTakingOver && cluster.confirmEarlierWrites());
  const awaitEach = async (tests: (() => boolean)[]): Promise<boolean> => {
    await waits.waitUntil(() => (tests = tests.filter((test) => !test())).length === 0, ms);
    return tests.length === 0;
  };
  const areMembersKnown = await awaitEach(stores.map((store) => () => knowsMembers(store)));
  return (await awaitEach(stores.map(({ rights }) => rights.trackExamination()))) && areMembersKnown;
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
