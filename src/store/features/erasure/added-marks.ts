/**
 * Remembers what restores and imports have added to a key, so that none adds it again. A *mark* is written in the
 * transaction of its amounts, and lasts as long as that life of the key.
 *
 * Cost: a reserved register for each such key with amounts. Once there is one, a look-up for each key that this node
 * creates or deletes.
 */
import { utf8 } from '../../../base/text.js';
import { register } from '../../../crdt/register/register.js';
import { Register } from '../../data-types/handles/register.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import { RESERVED, reservedKey } from '../../replica/reserved-names.js';
import type { Access } from '../../writes/access.js';
import { mayWriteInBackground } from '../../writes/background-writes.js';
import { printableHashOf } from '../../writes/id-hash.js';

/** How many lines of a source were added, and a digest of them. */
export type Mark = readonly [lines: number, digest: string];
type Stored = Readonly<Record<string, Mark>>;

const PREFIX = reservedKey(RESERVED.added);
const MARKS = new WeakMap<Access, AddedMarks>();

export function addedMarksOf(access: Access): AddedMarks {
  return MARKS.get(access) ?? new AddedMarks(access);
}

class AddedMarks {
  readonly #access: Access;
  /** The keys whose marks belong to an earlier life, and have yet to be removed. */
  readonly #ended = new Set<string>();

  constructor(access: Access) {
    this.#access = access;
    MARKS.set(access, this);
    const { cells, onReservedChange } = access.replica;
    const prefix = utf8(PREFIX);
    const noteReserved = (cell: number): void => {
      if (!cells.keyStartsWith(cell, prefix)) return;
      access.onNewLife = (key) => this.#noteNewLife(key);
      onReservedChange.delete(noteReserved);
    };
    onReservedChange.add(noteReserved);
  }

  /** @param source the name that the key has in its backup or export */
  get(key: string, source: string): Mark | undefined {
    return this.#all(key)[printableHashOf(source)];
  }

  /** @param isFirst whether the transaction has created the key */
  set(key: string, source: string, mark: Mark, isFirst: boolean): void {
    const others = isFirst ? {} : this.#all(key);
    if (this.#ended.delete(key)) this.#access.guard.onRollback(() => this.#ended.add(key));
    this.#registerOf(key).set({ ...others, [printableHashOf(source)]: mark });
  }

  /** Has the marks of a key removed that another release, or an expiry, has ended. */
  noteMissing(key: string): void {
    this.#ended.add(key);
  }

  /** The background work. */
  run(): void {
    if (this.#ended.size === 0 || !mayWriteInBackground(this.#access.replica, this.#access, 'joined')) return;
    for (const key of this.#ended) this.#registerOf(key).delete();
    this.#ended.clear();
  }

  #noteNewLife(key: string): void {
    // A mark that arrives later belongs to the life that a concurrent copy has added to.
    if (this.#ended.has(key) || this.#access.replica.cells.findKey(register.tag, PREFIX + key) === NO_CELL) return;
    this.#ended.add(key);
    this.#access.guard.onRollback(() => this.#ended.delete(key));
  }

  #all(key: string): Stored {
    if (this.#ended.has(key) || this.#access.typeOf(key) === undefined) return {};
    return Object.assign({}, ...this.#registerOf(key).values()) as Stored;
  }

  #registerOf(key: string): Register<Stored> {
    return new Register(this.#access, PREFIX + key);
  }
}
