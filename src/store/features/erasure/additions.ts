/**
 * Decides what a line of an export adds to a key that exists with the same type.
 *
 *   amounts    counts, scores, sums and entries. Adding them twice would be wrong, so they need a fate (deleted-writes.ts)
 *   members    whatever can be merged any number of times
 *   values     a register, or such a field. The one that exists is the newer one, and stays
 */
import { stringify } from '../../../base/json/json-text.js';
import { fromJson, toLazyJson } from '../../../base/json/json-value.js';
import { map as mapType } from '../../../crdt/containers/map.js';
import { sorted as sortedType } from '../../../crdt/containers/sorted.js';
import { isScore } from '../../../crdt/containers/sorted-slots.js';
import { NO_SLOT } from '../../../crdt/memory/slots.js';
import { register } from '../../../crdt/register/register.js';
import { isInitial } from '../../../crdt/register/register-sums.js';
import { listOf, pairsIn, type PlainKey } from '../../data-types/formats/key-format.js';
import { mapFormat } from '../../data-types/formats/map-format.js';
import { HandleSource } from '../../data-types/handle-source.js';
import type { Access } from '../../writes/access.js';
import type { Fate } from './deleted-writes.js';

type Field = readonly [name: string, typed: Readonly<Record<string, unknown>>];

/** `nothing`: the key has it all. `unknown`: it may have some of the amounts, or its content does not fit. */
export type Addition = PlainKey | 'nothing' | 'unknown';

const WITHOUT_AMOUNTS: readonly string[] = ['register', 'set', 'flag', 'peak', 'unique', 'doc'];

export function hasAmounts({ type, value }: PlainKey): boolean {
  return type === 'map' ? fieldsIn(value).some(([, typed]) => 'counter' in typed) : !WITHOUT_AMOUNTS.includes(type);
}

/** For the lines of one key, in order. */
export class Additions {
  readonly #access: Access;
  readonly #handles: HandleSource;
  readonly #fateOf: (element?: string) => Fate;
  readonly #fateOfSetScores: Fate;
  /** The consumer groups that the stream had before. They keep their positions. */
  #ownGroups: readonly string[] | undefined;

  /**
   * @param fateOf whether the key, or one of its elements, still has the amounts of the lines
   * @param hasCopiedScores whether another copy has set scores, which may stand for sums
   */
  constructor(access: Access, fateOf: (element?: string) => Fate, hasCopiedScores: boolean) {
    this.#fateOfSetScores = hasCopiedScores ? 'unknown' : 'kept';
    this.#access = access;
    this.#handles = new HandleSource(access);
    this.#fateOf = fateOf;
  }

  /** Errors: BAD_ARGUMENT. */
  of(plain: PlainKey): Addition {
    const { key, type, value } = plain;
    if (type === 'map') return this.#ofMap(plain);
    if (type === 'sorted') return this.#ofSorted(plain);
    if (type === 'register') return this.#isSum(this.#access.readableCell(register.tag, key)) ? 'unknown' : 'nothing';
    if (type === 'flag') return 'nothing';
    if (type === 'peak') return (value as number) > this.#handles.peak(key).value() ? plain : 'nothing';
    if (type === 'set') {
      const set = this.#handles.set(key);
      return withElements(
        plain,
        listOf<string>(value).filter((element) => !set.has(element)),
      );
    }
    if (!hasAmounts(plain)) return plain;
    const fate = this.#fateOf();
    if (fate !== 'deleted') return fate === 'kept' ? 'nothing' : 'unknown';
    return type === 'stream' ? this.#ofStream(plain) : plain;
  }

  /** A number that only increments have made, as INCRBYFLOAT does, has not replaced the earlier one. */
  #isSum(cell: number): boolean {
    const { cells, slots } = this.#access.replica;
    return isInitial(slots, cells.head(cell));
  }

  #ofMap(plain: PlainKey): Addition {
    const { key } = plain;
    const map = this.#handles.map(key);
    const added: Field[] = [];
    for (const [name, typed] of Object.entries(plain.value as Record<string, Field[1]>)) {
      const type = map.type(name);
      if (type === undefined) added.push([name, typed]);
      else if (!(type in typed)) return 'unknown';
      else if (type === 'counter') {
        const fate = this.#fateOf(name);
        if (fate === 'unknown') return fate;
        if (fate === 'deleted') added.push([name, typed]);
      } else if (type === 'set') {
        const present = new Set(map.get(name) as readonly string[]);
        const set = listOf<string>(typed['set']).filter((element) => !present.has(element));
        if (set.length > 0) added.push([name, { set }]);
      } else if (type === 'register' && /^"?-?\d/.test(stringify(typed['register']))) {
        const parent = this.#access.readableCell(mapType.tag, key);
        if (this.#isSum(this.#access.elementCell(register.tag, parent, name))) return 'unknown';
      }
    }
    return added.length === 0 ? 'nothing' : { ...plain, value: Object.fromEntries(added) };
  }

  #ofSorted(plain: PlainKey): Addition {
    const sorted = this.#handles.sorted(plain.key);
    const added: unknown[] = [];
    for (const pair of pairsIn<string, unknown>(plain.value)) {
      const [member] = pair;
      let fate: Fate = 'deleted';
      if (sorted.has(member))
        fate = this.#hasSetScore(plain.key, member) ? this.#fateOfSetScores : this.#fateOf(member);
      if (fate === 'unknown') return fate;
      if (fate === 'deleted') added.push(pair);
    }
    return withElements(plain, added);
  }

  /** Like a register, a score that was set is the newer one. */
  #hasSetScore(key: string, member: string): boolean {
    const { cells, slots } = this.#access.replica;
    let slot = cells.head(
      this.#access.elementCell(sortedType.tag, this.#access.readableCell(sortedType.tag, key), member),
    );
    while (slot !== NO_SLOT && !isScore(slots, slot)) slot = slots.next(slot);
    return slot !== NO_SLOT;
  }

  /** Two streams can have different entries under one identifier. */
  #ofStream(plain: PlainKey): Addition {
    const stream = this.#handles.stream(plain.key);
    const groups = (this.#ownGroups ??= stream.groups());
    const added: unknown[] = [];
    for (const element of listOf(plain.value)) {
      if (!Array.isArray(element)) {
        const { group } = Object(element) as { group?: string };
        if (group !== undefined && !groups.includes(group)) added.push(element);
        continue;
      }
      const present = stream.lazyGet(element[0] as string);
      if (present === undefined) added.push(element);
      else if (stringify(JSON.parse(stringify(toLazyJson(present)))) !== stringify(element[1])) return 'unknown';
    }
    return withElements(plain, added);
  }
}

/** Puts the elements of a line before those that a list had, but after the `offset` elements of the earlier lines. */
export function insertIntoList(access: Access, { key, value }: PlainKey, offset: number): void {
  const list = new HandleSource(access).list(key);
  const [next] = list.range(offset, offset + 1);
  const values = listOf(value).map((element) => fromJson(element));
  if (next === undefined) for (const one of values) list.append(one);
  else if (offset === 0) for (const one of values.toReversed()) list.prepend(one);
  else for (const one of values) list.insertBefore(next.id, one);
}

function fieldsIn(value: unknown): readonly Field[] {
  return mapFormat.elements?.parse(value) as readonly Field[];
}

function withElements(plain: PlainKey, value: readonly unknown[]): Addition {
  return value.length === 0 ? 'nothing' : { ...plain, value };
}
