/** The members that one session has announced in one presence. */
import { ownText } from '../../../base/text.js';
import type { Share } from '../data-type.js';

/** Members removed per call when a session ends, about a millisecond of work. */
const MEMBERS_PER_CALL = 500;

export class PresenceShare {
  readonly guard: Share['guard'];
  readonly #join: (member: string, meta: unknown) => void;
  readonly #leave: (member: string, isForGood: boolean) => void;
  readonly #metaOf: (member: string) => unknown;
  readonly #leaveLeased: (member: string) => void;
  readonly #members = new Set<string>();
  #isClosed = false;

  constructor(
    guard: Share['guard'],
    join: (member: string, meta: unknown) => void,
    leave: (member: string, isForGood: boolean) => void,
    metaOf: (member: string) => unknown,
    leaveLeased: (member: string) => void,
  ) {
    this.guard = guard;
    this.#join = join;
    this.#leave = leave;
    this.#metaOf = metaOf;
    this.#leaveLeased = leaveLeased;
  }

  /** Errors: as `Presence.join`. */
  join(member: string, meta: unknown): void {
    this.#join(member, meta);
    if (this.#members.has(member)) return;
    // Copy the name, because it may be a slice that keeps a much longer string in memory.
    this.#members.add(ownText(member));
    this.guard.onRollback(() => this.#members.delete(member));
  }

  /** Errors: TYPE_CONFLICT; then the member is still present. */
  leave(member: string): void {
    this.#leave(member, /* isForGood */ true);
    if (this.#members.delete(member)) this.guard.onRollback(() => this.#members.add(ownText(member)));
    // A page that closes must not log out the phone of its user.
    else this.#leaveLeased(member);
  }

  has(member: string): boolean {
    return this.#members.has(member);
  }

  /** The members with their metadata, except those that a deletion of the key has removed. */
  *entries(): Generator<[member: string, meta: unknown]> {
    for (const member of this.#members) {
      const meta = this.#metaOf(member);
      if (meta !== undefined) yield [member, meta];
    }
  }

  get size(): number {
    return this.#members.size;
  }

  get isEmpty(): boolean {
    return this.size === 0;
  }

  close(): boolean {
    this.#isClosed = true;
    return false;
  }

  /** Removes up to MEMBERS_PER_CALL members. Call it repeatedly until `isEmpty`. Errors: TYPE_CONFLICT. */
  end(): void {
    let left = MEMBERS_PER_CALL;
    for (const member of this.#members) {
      if (left-- === 0) return;
      this.#leave(member, this.#isClosed);
      this.#members.delete(member);
    }
  }
}
