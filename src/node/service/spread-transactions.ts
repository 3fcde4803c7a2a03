/** Remembers an example of a transaction whose keys have different hash slots, because a split may separate them. */
import { hashSlotOfKey } from '../../base/hash-slot.js';
import type { Engine } from '../../store/engine.js';

const RECENT_MS = 3_600_000;
/** No keys are hashed for this long after an example. */
const PAUSE_MS = 60_000;

const examples = new WeakMap<Engine, { readonly at: number; readonly keys: readonly string[] }>();

export function noteTransaction(store: Engine, keys: readonly string[]): void {
  const at = store.replica.clock.wall;
  if (keys.length < 2 || at - (examples.get(store)?.at ?? 0) < PAUSE_MS) return;
  const first = keys[0] as string;
  const slot = hashSlotOfKey(first);
  const other = keys.find((key) => key !== first && hashSlotOfKey(key) !== slot);
  if (other !== undefined) examples.set(store, { at, keys: [first, other] });
}

export function recentSpreadKeys(store: Engine): readonly string[] | undefined {
  const example = examples.get(store);
  return example !== undefined && store.replica.clock.wall - example.at < RECENT_MS ? example.keys : undefined;
}
