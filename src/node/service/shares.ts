/**
 * The shares of one client: the amounts that it has added to gauges, and the members that it has added to presences.
 * They end with the client, however its connection ends. Example: a gauge of running calls stops counting the calls of
 * a crashed program.
 */
import type { TypeName } from '../../crdt/crdt.js';
import type { Share } from '../../store/data-types/data-type.js';
import { PresenceShare } from '../../store/data-types/handles/presence-share.js';
import type { ShareRemoval } from './share-removal.js';

export class Shares {
  readonly #removal: ShareRemoval;
  readonly #session: string | undefined;
  /** The non-empty shares, by the type and name of their key. */
  readonly #shares = new Map<string, { readonly key: string; readonly share: Share }>();

  /** @param session the id of a client that can restore its shares */
  constructor(removal: ShareRemoval, session?: string) {
    this.#session = session;
    this.#removal = removal;
  }

  get size(): number {
    return this.#shares.size;
  }

  /** The number of operations with which the client restores its shares: one per gauge, and one per member. */
  countOperations(): number {
    let count = 0;
    for (const { share } of this.#shares.values()) count += share instanceof PresenceShare ? share.size : 1;
    return count;
  }

  all(): Iterable<{ readonly key: string; readonly share: Share }> {
    return this.#shares.values();
  }

  has(type: TypeName, key: string): boolean {
    return this.#shares.has(`${type} ${key}`);
  }

  /**
   * Changes the client's share of a key. Errors: those of `open` and `change`.
   * @param open creates an empty share, if the client has none in this key
   */
  change<S extends Share, Result>(type: TypeName, key: string, open: () => S, change: (share: S) => Result): Result {
    const id = `${type} ${key}`;
    const before = this.#shares.get(id);
    const share = (before?.share as S | undefined) ?? open();
    const result = change(share);
    share.guard.onRollback(() => (before === undefined ? this.#shares.delete(id) : this.#shares.set(id, before)));
    if (share.isEmpty) this.#shares.delete(id);
    else this.#shares.set(id, { key, share });
    return result;
  }

  /**
   * Removes all shares, because the client has gone.
   * @param isClosed whether the client has said so itself, and so continues at no other node
   */
  drop(isClosed = false): void {
    for (const { key, share } of this.#shares.values())
      if (isClosed) this.#removal.close(key, share);
      else this.#removal.remove(key, share, this.#session);
    this.#shares.clear();
  }
}
