/**
 * Extends FLUSHDB, FLUSHALL and the deletion of a prefix to the values that their node has evicted (caches.ts). That node
 * no longer knows the keys, so it stores its version vector instead, and each replica deletes the cached values that the
 * vector covers.
 *
 * Cost: each replica visits its keys once per flush, and once per start if there has ever been a flush.
 */
import { DATABASES, databaseOfWord } from '../../../base/databases.js';
import { hasDotsBeyond } from '../../../crdt/merge/chain.js';
import { register } from '../../../crdt/register/register.js';
import type { VersionVector } from '../../../crdt/version-vector.js';
import type { Access } from '../../writes/access.js';
import { Register } from '../../data-types/handles/register.js';
import { KeyCursor } from '../../replica/cells/key-cursor.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import { vectorOf, writeToken } from '../../replica/tokens/session-token.js';
import { utf8 } from '../../../base/text.js';
import { hashesOfPrefixes, seenByDeletions } from '../erasure/deleted-prefixes.js';
import { mayWriteInBackground } from '../../writes/background-writes.js';

/** The reserved register of each database has this name, and then its number. */
const FLUSHED = reservedKey(RESERVED.flushed);
const KEYS_PER_STEP = 2000;

export class CacheFlushes {
  readonly #access: Access;
  #hasChanged = false;
  #hasDeletedPrefix = false;
  #scan: { readonly cursor: KeyCursor; readonly flushed: readonly VersionVector[][] } | undefined;

  constructor(access: Access) {
    this.#access = access;
    const { cells, onReservedChange } = access.replica;
    const [flushed, deletedPrefix] = [utf8(FLUSHED), utf8(reservedKey(RESERVED.deletedPrefix))];
    onReservedChange.add((cell) => {
      if (cells.keyStartsWith(cell, deletedPrefix)) this.#hasDeletedPrefix = this.#hasChanged = true;
      else this.#hasChanged ||= cells.keyStartsWith(cell, flushed);
    });
  }

  /** Deletes, at every replica, the values of a database that were evicted here. */
  flush(database: number): void {
    const { guard, replica } = this.#access;
    if (replica.caches === undefined) return;
    guard.withoutMemoryCheck(() => this.#registerOf(database).set(writeToken(replica.vv, replica.actors)));
  }

  /** One step of the background work. */
  run(): void {
    if (!this.#hasChanged && this.#scan === undefined) return;
    const { replica } = this.#access;
    const { cells, slots } = replica;
    if (!mayWriteInBackground(replica, this.#access, 'serving')) return;
    if (this.#hasChanged) {
      const flushed = Array.from({ length: DATABASES }, (_, database) => this.#vectorsOf(database));
      this.#scan =
        this.#hasDeletedPrefix || flushed.flat().length > 0 ? { cursor: new KeyCursor(cells), flushed } : undefined;
      this.#hasChanged = false;
    }
    if (this.#scan === undefined) return;
    const { cursor, flushed } = this.#scan;
    for (const cell of cursor.next(KEYS_PER_STEP)) {
      if (cells.tag(cell) !== register.tag) continue;
      const head = cells.head(cell);
      if (register.cache?.isEvictable(slots, head) !== true) continue;
      const vectors = flushed[databaseOfWord(cells.keyWord(cell, 0))] ?? [];
      if (this.#isCovered(cell, vectors) || (this.#hasDeletedPrefix && this.#isCovered(cell, this.#deletionsOf(cell))))
        new Register(this.#access, cells.name(cell)).delete();
    }
    if (cursor.isDone) this.#scan = undefined;
    else replica.changes.requestStep();
  }

  #isCovered(cell: number, vectors: readonly VersionVector[]): boolean {
    const { cells, slots } = this.#access.replica;
    return vectors.some((vv) => !hasDotsBeyond(slots, cells.head(cell), vv));
  }

  #deletionsOf(cell: number): VersionVector[] {
    return seenByDeletions(this.#access, hashesOfPrefixes(this.#access.replica.cells.name(cell)));
  }

  /** One vector for each of the concurrent flushes. */
  #vectorsOf(database: number): VersionVector[] {
    const { actors } = this.#access.replica;
    return this.#registerOf(database)
      .values()
      .map((token) => vectorOf(token, actors));
  }

  #registerOf(database: number): Register<string> {
    return new Register(this.#access, FLUSHED + database);
  }
}
