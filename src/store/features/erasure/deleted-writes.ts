/**
 * Tells whether the amounts that a key has in a backup still count in the key of that name, or were deleted. It compares
 * the dots of the writes, since values cannot tell 782 that grew to 790 from 790 that came after a deletion.
 */
import { generationOf } from '../../../crdt/bounded/bounded-state.js';
import { isScore } from '../../../crdt/containers/sorted-slots.js';
import type { TypeName } from '../../../crdt/crdt.js';
import { cellObject } from '../../../crdt/memory/cell-object.js';
import { baseKindOf, isActorKind, NO_SLOT } from '../../../crdt/memory/slots.js';
import { hasWrites, markOf } from '../../../crdt/merge/deletion-marks.js';
import { hasUnresetSum } from '../../../crdt/merge/resettable-sums.js';
import { counter } from '../../../crdt/scalars/counter.js';
import { hasAddition, keepOf } from '../../../crdt/window/window.js';
import type { WindowState } from '../../../crdt/window/window-state.js';
import { DEFAULT_KEEP_MS } from '../../../base/limits.js';
import { ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import { dataTypeOf } from '../../data-types/data-type.js';
import { LIVE } from '../../replica/cells/cells.js';
import { sumsName } from '../../data-types/counters/session-entries.js';
import type { Access } from '../../writes/access.js';
import { actorNamed, nameOfActor } from '../ids/repairs/executions.js';
import { wasDeletedWithPrefix } from './deleted-prefixes.js';
import { mayHaveUnmarkedCopy } from './unmarked-copies.js';

/** `unknown` also stands for a part of each. */
export type Fate = 'kept' | 'deleted' | 'unknown';

/** The state of a cell in the backup, and in the store. */
type Heads = readonly [before: number, now: number];

const NO_ACTOR = -1;

export class DeletedWrites {
  readonly #backup: Access;
  readonly #store: Access;
  readonly #marksCopies: boolean;

  /** @param marksCopies from the header of the backup */
  constructor(backup: Access, store: Access, marksCopies: boolean) {
    this.#backup = backup;
    this.#store = store;
    this.#marksCopies = marksCopies;
  }

  /** Whether the key may have got its deleted amounts back as new writes, and no mark would tell. */
  mayHaveUnmarkedCopy(key: string): boolean {
    return mayHaveUnmarkedCopy(this.#backup, this.#marksCopies, this.#store, key);
  }

  /** For a key that both have with this type. Undefined if it has no amounts, or has them in its elements. */
  *ofKey(type: TypeName, key: string): Steps<Fate | undefined> {
    const { tag } = dataTypeOf(type).crdt;
    if (type === 'list' || type === 'stream') return yield* this.#ofEntries(tag, key);
    const heads = this.#heads((access) => access.readableCell(tag, key));
    if (type === 'counter') return this.#hasSessionSums(key) ? 'unknown' : this.#ofSums(heads, false);
    if (type === 'window') return this.#ofWindow(key, heads);
    if (type === 'log' || type === 'quantiles' || type === 'top') return this.#ofMarks(heads);
    if (type !== 'bounded') return undefined;
    const isLater =
      generationOf(this.#store.replica.slots, heads[1]) > generationOf(this.#backup.replica.slots, heads[0]);
    return isLater ? 'deleted' : 'kept';
  }

  /** For a counter field of a map, or a member of a sorted set. */
  ofElement(type: TypeName, key: string, name: string): Fate {
    const { tag } = dataTypeOf(type).crdt;
    const heads = this.#heads((access) =>
      access.elementCell(type === 'map' ? counter.tag : tag, access.readableCell(tag, key), name),
    );
    return this.#ofSums(heads, type === 'sorted');
  }

  #heads(cellIn: (access: Access) => number): Heads {
    const headIn = (access: Access): number => access.replica.cells.head(cellIn(access));
    return [headIn(this.#backup), headIn(this.#store)];
  }

  /** The number that the store has for an actor of the backup. */
  #actorInStore(actor: number): number {
    return actorNamed(this.#store.replica, nameOfActor(this.#backup.replica, actor)) ?? NO_ACTOR;
  }

  /** The increments of sessions with `exactlyOnce` move between this map and the counter. */
  #hasSessionSums(key: string): boolean {
    const { cells } = this.#backup.replica;
    return cells.cellsOfKey(sumsName(key)).some((cell) => cells.hasFlag(cell, LIVE));
  }

  /** A reset copies the dot of each sum into its base, and so does the first increment after a dropped tombstone. */
  #ofSums([before, now]: Heads, hasScores: boolean): Fate {
    const [old, present] = [this.#backup.replica.slots, this.#store.replica.slots];
    const fates: Fate[] = [];
    for (let slot = before; slot !== NO_SLOT; slot = old.next(slot)) {
      if (!isActorKind(old.actor(slot))) continue;
      const oldBase = old.find(before, baseKindOf(old.actor(slot)));
      const hasScore = hasScores && oldBase !== NO_SLOT && isScore(old, oldBase);
      if (!hasScore && !hasUnresetSum(old, before, slot)) continue;
      const actor = this.#actorInStore(old.actor(slot));
      if (actor === NO_ACTOR || present.find(now, actor) === NO_SLOT) {
        fates.push('deleted');
        continue;
      }
      const base = present.find(now, baseKindOf(actor));
      const resetAt = base === NO_SLOT ? 0 : present.dot(base);
      if (resetAt >= old.dot(slot)) fates.push('deleted');
      else fates.push(!hasScore && resetAt <= (oldBase === NO_SLOT ? 0 : old.dot(oldBase)) ? 'kept' : 'unknown');
    }
    return commonFate(fates);
  }

  #ofMarks([before, now]: Heads): Fate {
    const [old, present] = [this.#backup.replica.slots, this.#store.replica.slots];
    const fates: Fate[] = [];
    for (let slot = before; slot !== NO_SLOT; slot = old.next(slot)) {
      if (!hasWrites(old, slot)) continue;
      const actor = this.#actorInStore(old.actor(slot));
      const mark = actor === NO_ACTOR ? Number.POSITIVE_INFINITY : markOf(present, now, actor);
      if (mark >= old.dot(slot)) fates.push('deleted');
      else fates.push(mark === old.value(slot) ? 'kept' : 'unknown');
    }
    return commonFate(fates);
  }

  /**
   * A sum that has changed may have grown, or begun anew. It has grown if an earlier sum of its actor is intact. It has
   * begun anew if there was a deletion and it is smaller now; a sum survives a concurrent deletion as a whole.
   */
  #ofWindow(key: string, [before, now]: Heads): Fate {
    const [old, { slots: present, clock }] = [this.#backup.replica.slots, this.#store.replica];
    const expiredBefore = clock.wall - (keepOf(present, now) ?? DEFAULT_KEEP_MS);
    const fates: Fate[] = [];
    const shrunk: boolean[] = [];
    for (const [oldActor, { sums }] of cellObject<WindowState>(old, before)?.contributions ?? []) {
      const actor = this.#actorInStore(oldActor);
      const later = cellObject<WindowState>(present, now)?.contributions.get(actor)?.sums;
      const changed: { start: number; dot: number; isSmaller: boolean }[] = [];
      let firstIntact = Number.POSITIVE_INFINITY;
      sums.forEachIn(Number.NEGATIVE_INFINITY, Number.POSITIVE_INFINITY, (start, n) => {
        const [{ dot }, sum] = [sums.get(start) as { dot: number }, later?.get(start)];
        if (sum?.dot === dot) firstIntact = Math.min(firstIntact, dot);
        else if (sum !== undefined) changed.push({ start, dot, isSmaller: Math.abs(sum.n) < Math.abs(n) });
        else if (start >= expiredBefore) fates.push('deleted');
      });
      if (Number.isFinite(firstIntact)) fates.push('kept');
      for (const { start, dot, isSmaller } of changed.filter((one) => one.dot < firstIntact)) {
        shrunk.push(isSmaller);
        if (!hasAddition(present, now, actor, dot, start) || wasDeletedWithPrefix(this.#store, key, actor, dot))
          fates.push('deleted');
      }
    }
    const isCertain = shrunk.length === 0 || (fates.includes('deleted') && !shrunk.includes(false));
    return isCertain ? commonFate(fates) : 'unknown';
  }

  /** While one entry is left, the others were consumed or trimmed, and must not return. */
  *#ofEntries(tag: number, key: string): Steps<Fate> {
    const { cells, containers } = this.#backup.replica;
    const [store, present] = [this.#store, this.#store.replica.cells];
    for (const [i, cell] of [...containers.candidates(this.#backup.readableCell(tag, key))].entries()) {
      if (i % ITEMS_PER_STEP === 0) yield;
      cells.records.packIfDue();
      if (!cells.hasFlag(cell, LIVE)) continue;
      const same = store.elementCell(cells.tag(cell), store.readableCell(tag, key), cells.name(cell));
      if (present.hasFlag(same, LIVE)) return 'kept';
    }
    return 'deleted';
  }
}

function commonFate([first = 'kept', ...others]: readonly Fate[]): Fate {
  return others.every((fate) => fate === first) ? first : 'unknown';
}
