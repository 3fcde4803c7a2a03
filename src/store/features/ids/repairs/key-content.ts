/** What the rules of supersession.ts need to know about the rest of a key: its expiry, and the writes that it consists of. */
import { NEVER } from '../../../../base/expiry-time.js';
import { NO_SLOT } from '../../../../crdt/memory/slots.js';
import { touchOf } from '../../../../crdt/register/register-writes.js';
import { register } from '../../../../crdt/register/register.js';
import { expiry, isNewLife } from '../../../../crdt/scalars/expiry.js';
import { LIVE } from '../../../replica/cells/cells.js';
import type { Replica } from '../../../replica/replica.js';
import { type CellVersions, type Dot, dotsAt, type Place, versionsAt } from '../../../data-types/versions.js';

/** It reads the store only when it is asked, and must not outlive the next write. */
export class KeyContent {
  readonly #replica: Replica;
  readonly #key: string;
  #cells: readonly CellVersions[] | undefined;

  constructor(replica: Replica, key: string) {
    this.#replica = replica;
    this.#key = key;
  }

  /** The writes that make up a place, with increments but without expiries; undefined if it is too large to search. */
  at(place: Place): readonly Dot[] | undefined {
    return dotsAt(this.#replica, place);
  }

  /** Whether a field or element has a version that the actor has written up to this dot. */
  hasFieldOf(actor: number, dot: number): boolean {
    return this.#fields.some(({ changes }) =>
      changes.some((one) => one.isLive && one.actor === actor && one.dot <= dot),
    );
  }

  /** Whether a field or element has a version of this actor beside a concurrent one. */
  hasRivalOf({ actor }: Dot): boolean {
    return this.#fields.some(({ changes }) => {
      const live = changes.filter(({ isLive }) => isLive);
      return live.length > 1 && live.some((one) => one.actor === actor);
    });
  }

  /** When the key expires, or NEVER. */
  get until(): number {
    const { cells, expiryIndex } = this.#replica;
    return Math.min(NEVER, ...cells.cellsOfKey(this.#key).map((cell) => expiryIndex.timeOf(cell)));
  }

  /** Whether somebody has created the key anew, which hides its earlier expiries. */
  get hasNewLife(): boolean {
    const { cells, slots } = this.#replica;
    return isNewLife(slots, cells.head(cells.findKey(expiry.tag, this.#key)));
  }

  hasExpiry(): boolean {
    return this.#expiries().length > 0;
  }

  /** Whether somebody has set an expiry, or "never", in place of the known one of some version. */
  isRenewed(isKnown: (write: Dot) => boolean): boolean {
    const expiries = this.#expiries();
    const known = expiries.filter(isKnown);
    if (known.length === expiries.length) return false;
    // "renewed beside a twin": with three nodes, a renewal replaces only the expiries that have reached its node.
    const hasLostExpiry = (one: Dot): boolean => isKnown(one) && !known.some(({ actor }) => actor === one.actor);
    const versions = this.#fields.flatMap(({ changes }) => changes.filter(({ isLive }) => isLive));
    return known.length === 0 || versions.some(hasLostExpiry);
  }

  get #fields(): readonly CellVersions[] {
    return (this.#cells ??= versionsAt(this.#replica, [this.#key], /* isDeep */ true).filter(
      ({ place, isExpiry }) => place.length > 1 && !isExpiry,
    ));
  }

  #expiries(): Dot[] {
    const { cells, expiryIndex, slots } = this.#replica;
    const cell = cells.findKey(register.tag, this.#key);
    if (!cells.hasFlag(cell, LIVE))
      return versionsAt(this.#replica, [this.#key], /* isDeep */ false).flatMap(({ changes, isExpiry }) =>
        changes.filter(({ isLive }) => isExpiry && isLive),
      );
    const slot = expiryIndex.expirySlotOf(cell);
    const isSet = slot !== NO_SLOT && (expiryIndex.timeOf(cell) !== NEVER || touchOf(slots, slot) !== undefined);
    return isSet ? [{ actor: slots.actor(slot), dot: slots.dot(slot) }] : [];
  }
}
