/**
 * Keeps a gauge exact while its partition moves. The previous copy shows the shares of its clients until it ends, and
 * the clients restore them at the next copy before that. The next copy notes each restored amount in a companion key, in
 * the same frame. Readers subtract these amounts for as long as they count the previous copy.
 *
 * The companion is a presence, so a note is hidden together with the share that it corrects.
 */
import type { Actor } from '../../../base/actor.js';
import type { Access } from '../../writes/access.js';
import type { Share } from '../data-type.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import { Presence } from './presence.js';

/** The copy of a partition that clients have left. */
export type PreviousCopy = readonly [node: string, incarnation: number];
type Note = readonly [...PreviousCopy, amount: number];

export function movedSharesName(key: string): string {
  return reservedKey(RESERVED.movedShares, key);
}

/** The part of a gauge that two copies count. */
export function countedTwice(access: Access, key: string): number {
  const { actors } = access.replica;
  let sum = 0;
  for (const { meta } of new Presence(access, movedSharesName(key)).page(undefined, Number.POSITIVE_INFINITY)) {
    const [node, incarnation, amount] = meta as Note;
    const actor = actors.actorOfIncarnation(node, incarnation);
    if (actor !== undefined && !actors.isHidden(actor) && actors.newestIssuer(actor).incarnation === incarnation)
      sum += amount;
  }
  return sum;
}

/** Adds an amount to this copy's note. Returns the note if it is new; the caller must end it after the previous copy. */
export function noteMovedShare(access: Access, key: string, from: PreviousCopy, amount: number): Share | undefined {
  const notes = new Presence(access, movedSharesName(key));
  const member = JSON.stringify([...from, access.replica.node]);
  const earlier = notes.get(member) as Note | undefined;
  notes.join(member, [...from, (earlier?.[2] ?? 0) + amount]);
  return earlier === undefined ? { isEmpty: true, guard: access.guard, end: () => notes.leave(member) } : undefined;
}

/**
 * Notes an amount that several copies add to their shares, and that must count once; 0 ends that. One note per copy
 * subtracts it. A second one adds it again, and counts once because all copies write it under the same `name`.
 */
export function noteCommonShare(notes: Presence, { node, incarnation }: Actor, name: string, amount: number): void {
  for (const [member, subtracted] of [
    [`${name} ${node}`, amount],
    [name, -amount],
  ] as const) {
    if (amount === 0) notes.leave(member);
    else notes.join(member, [node, incarnation, subtracted] satisfies Note);
  }
}
