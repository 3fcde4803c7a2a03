/** Tells the operator for which absent members the stores of a node keep expired and deleted data. */
import { absenceRemedy } from '../../base/advice.js';
import type { Engine } from '../../store/engine.js';

/** Fewer tombstones take too little memory to be reported. */
const MIN_REMOVALS = 1000;

/** The cause and its remedy; undefined if nothing waits for an absent member. */
export function describeHeldMemory(engines: Iterable<Engine>): string | undefined {
  const nodes = new Set<string>();
  let [keys, removals] = [0, 0];
  let splitRemedy: string | undefined;
  for (const { blockedExpiredKeys, replica } of engines) {
    const absent = replica.cluster.absent();
    if (absent.length === 0) continue;
    for (const node of absent) nodes.add(node);
    splitRemedy ??= replica.cluster.splitRemedy();
    keys += blockedExpiredKeys;
    removals += replica.ghosts.count;
  }
  if (keys === 0 && removals < MIN_REMOVALS) return undefined;
  const cause = `memory is held for the absent ${[...nodes].join(', ')} (expired keys: ${keys}, removals: ${removals})`;
  return `${cause}: ${splitRemedy ?? absenceRemedy(nodes.size)}`;
}
