/**
 * Remembers what restores and imports have added to a key, so that none adds it again. A *mark* is written in the
 * transaction of its amounts. How long it lasts depends on their source:
 *
 *   the same key   as long as that life of the key, since a later deletion removes what the copy has brought back
 *   another key    until a prefix of the key is deleted, since a `take` or a worker may empty the key meanwhile. It
 *                  outlasts the key, so its name is a hash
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
import { actorNamed, nameOfActor } from '../ids/repairs/executions.js';
import { wasDeletedWithPrefix } from './deleted-prefixes.js';

/** How many lines of a source were added, and a digest of them. */
export type Mark = readonly [lines: number, digest: string];
/** With the write that has made it. */
type MovedMark = readonly [...Mark, actor: string, dot: number];

const OWN = reservedKey(RESERVED.added);
const MOVED = reservedKey(RESERVED.addedFromOthers);

export function addedMarksOf(access: Access): AddedMarks {
  return access.parts.of(AddedMarks);
}

class AddedMarks {
  readonly #access: Access;
  /** The keys whose marks belong to an earlier life, and have yet to be removed. */
  readonly #ended = new Set<string>();
  #hasMoved = false;

  constructor(access: Access) {
    this.#access = access;
    const { cells, onReservedChange } = access.replica;
    const [own, moved] = [utf8(OWN), utf8(MOVED)];
    onReservedChange.add((cell) => {
      this.#hasMoved ||= cells.keyStartsWith(cell, moved);
      if (access.onNewLife === undefined && cells.keyStartsWith(cell, own))
        access.onNewLife = (key) => this.#noteNewLife(key);
    });
  }

  /** @param source the name that the key has in its backup or export */
  get(key: string, source: string): Mark | undefined {
    if (source === key)
      return this.#ended.has(key) || this.#access.typeOf(key) === undefined ? undefined : this.#own(key).get();
    const mark = this.#movedInto(key)[printableHashOf(source)];
    // A source that was erased since then may have got new amounts that look the same, so no digest may match.
    return mark && [mark[0], this.#wasErasedAfter(source, mark) ? '' : mark[1]];
  }

  /** Whether a copy from another source has written to the key. */
  hasOther(key: string, source: string): boolean {
    const others = Object.keys(this.#movedInto(key)).filter((hash) => hash !== printableHashOf(source));
    return others.length > 0 || (source !== key && this.get(key, key) !== undefined);
  }

  set(key: string, source: string, mark: Mark): void {
    const { guard, replica } = this.#access;
    if (source === key) {
      if (this.#ended.delete(key)) guard.onRollback(() => this.#ended.add(key));
      return this.#own(key).set(mark);
    }
    const moved: MovedMark = [...mark, nameOfActor(replica, replica.self), replica.vv.get(replica.self)];
    this.#moved(key).set({ ...this.#movedInto(key), [printableHashOf(source)]: moved });
  }

  /** Call it when a key is erased or replaced. */
  forgetSources(key: string): void {
    if (this.#hasMoved) this.#moved(key).delete();
  }

  /** Has the mark of a key removed that another release, or an expiry, has ended. */
  noteMissing(key: string): void {
    this.#ended.add(key);
  }

  /** The background work. */
  run(): void {
    if (this.#ended.size === 0 || !mayWriteInBackground(this.#access.replica, this.#access, 'joined')) return;
    for (const key of this.#ended) this.#own(key).delete();
    this.#ended.clear();
  }

  #noteNewLife(key: string): void {
    // A mark that arrives later belongs to the life that a concurrent copy has added to.
    if (this.#ended.has(key) || this.#access.replica.cells.findKey(register.tag, OWN + key) === NO_CELL) return;
    this.#ended.add(key);
    this.#access.guard.onRollback(() => this.#ended.delete(key));
  }

  /** By the hash of their source. A key that was empty when its prefix was deleted still has its former marks. */
  #movedInto(key: string): Readonly<Record<string, MovedMark>> {
    const versions = this.#moved(key).values();
    const marks = versions.flatMap((version) => Object.entries(version));
    return Object.fromEntries(marks.filter(([, mark]) => !this.#wasErasedAfter(key, mark)));
  }

  #wasErasedAfter(key: string, [, , name, dot]: MovedMark): boolean {
    const actor = actorNamed(this.#access.replica, name);
    return actor !== undefined && wasDeletedWithPrefix(this.#access, key, actor, dot);
  }

  #own(key: string): Register<Mark> {
    return new Register(this.#access, OWN + key);
  }

  #moved(key: string): Register<Readonly<Record<string, MovedMark>>> {
    return new Register(this.#access, MOVED + printableHashOf(key));
  }
}
