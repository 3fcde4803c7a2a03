/**
 * A *take* reads and removes a number. Its record stays until all concurrent writes have arrived, for two corrections:
 *
 * - A duplicate that was taken is subtracted from the rest, unlike one that was merely deleted (take-back.ts).
 * - The first decimal increment moves a counter into a register (strings/numbers.ts). What a concurrent take has also
 *   got would count twice, so the taker subtracts it.
 */
import { actorsInOrder } from '../../crdt/merge/chain.js';
import { baseKindOf, NO_SLOT } from '../../crdt/memory/slots.js';
import type { Replica } from '../replica.js';

/** An actor's cumulative sum at a dot. */
type Position = readonly [dot: number, sum: number];
export type Part = readonly [actor: string, from: Position, to: Position];

/** The content of a take or a conversion. `until` is the expiry of the key. */
export type Removal = readonly [field: string | null, until: number | null, parts: readonly Part[]];

/** The increments of a counter that no reset has removed. */
export function unresetParts({ actors, cells, slots }: Replica, counter: number): Part[] {
  const head = cells.head(counter);
  const positionOf = (slot: number): Position => (slot === NO_SLOT ? [0, 0] : [slots.dot(slot), slots.value(slot)]);
  return actorsInOrder(slots, head).map((actor) => {
    const { node, incarnation } = actors.get(actor);
    const [base, sum] = [slots.find(head, baseKindOf(actor)), slots.find(head, actor)];
    return [`${node}@${incarnation}`, positionOf(base), positionOf(sum)];
  });
}

/** The amount that both a take and any of the conversions have removed, and the other parts of the take. */
export function overlapOf(
  [field, , parts]: Removal,
  conversions: readonly Removal[],
): { sum: bigint; rest: readonly Part[] } {
  let sum = 0n;
  let rest = parts;
  for (const [converter, start, end] of conversions.flatMap(([other, , moved]) => (other === field ? moved : [])))
    rest = rest.flatMap((part): Part[] => {
      const [actor, from, to] = part;
      const [low, high] = [start[0] > from[0] ? start : from, end[0] < to[0] ? end : to];
      if (actor !== converter || low[0] >= high[0]) return [part];
      sum += BigInt(high[1]) - BigInt(low[1]);
      return [
        [actor, from, low],
        [actor, high, to],
      ];
    });
  return { sum, rest };
}
