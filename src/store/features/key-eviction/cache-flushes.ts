/**
 * Extends FLUSHDB and FLUSHALL to the values that their node has evicted (caches.ts). That node no longer knows the
 * keys, so it stores its version vector instead, and each replica deletes the cached values that the vector covers.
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
import { mayWriteInBackground } from '../../writes/background-writes.js';

/** The reserved register of each database has this name, and then its number. */
const FLUSHED = reservedKey(RESERVED.flushed);
const KEYS_PER_STEP = 2000;

export class CacheFlushes {
  readonly #access: Access;
  #hasChanged = false;
  #scan: { readonly cursor: KeyCursor; readonly flushed: readonly VersionVector[][] } | undefined;

  constructor(access: Access) {
    this.#access = access;
    const { cells, onReservedChange } = access.replica;
    const prefix = utf8(FLUSHED);
    onReservedChange.add((cell) => (this.#hasChanged ||= cells.keyStartsWith(cell, prefix)));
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
      this.#scan = flushed.flat().length > 0 ? { cursor: new KeyCursor(cells), flushed } : undefined;
      this.#hasChanged = false;
    }
    if (this.#scan === undefined) return;
    const { cursor, flushed } = this.#scan;
    for (const cell of cursor.next(KEYS_PER_STEP)) {
      if (cells.tag(cell) !== register.tag) continue;
      const head = cells.head(cell);
      const isCovered = flushed[databaseOfWord(cells.keyWord(cell, 0))]?.some((vv) => !hasDotsBeyond(slots, head, vv));
      if (isCovered === true && register.cache?.isEvictable(slots, head) === true)
        new Register(this.#access, cells.name(cell)).delete();
    }
    if (cursor.isDone) this.#scan = undefined;
    else replica.changes.requestStep();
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
