/**
 * A hash table from 32-bit integers to positive ones, with linear probing and backward-shift deletion.
 * Cost: 11 to 21 bytes per entry, where a `Map` takes 28 to 56.
 */
import { mix } from '../../../../base/hash.js';

export class IntMap {
  /** Keys and values alternate. The value 0 marks a free place. */
  #table = new Int32Array(8);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get bytes(): number {
    return this.#table.byteLength;
  }

  /** 0 for a missing key. */
  get(key: number): number {
    return this.#table[this.#placeOf(key) + 1] as number;
  }

  /** Adds to the value of a key, and returns the result. A result of 0 deletes the key. */
  add(key: number, n: number): number {
    const table = this.#table;
    const at = this.#placeOf(key);
    const before = table[at + 1] as number;
    table[at] = key;
    table[at + 1] = before + n;
    if (before + n === 0) this.#closeGap(at);
    else if (before === 0 && 8 * ++this.#size > 3 * table.length) this.#grow();
    return before + n;
  }

  forEach(visit: (key: number, value: number) => void): void {
    const table = this.#table;
    for (let at = 0; at < table.length; at += 2)
      if (table[at + 1] !== 0) visit(table[at] as number, table[at + 1] as number);
  }

  #placeOf(key: number): number {
    const table = this.#table;
    const mask = table.length - 2;
    let at = mix(key) & mask;
    while (table[at + 1] !== 0 && table[at] !== key) at = (at + 2) & mask;
    return at;
  }

  #closeGap(freed: number): void {
    const table = this.#table;
    const mask = table.length - 2;
    this.#size--;
    for (let gap = freed, at = (gap + 2) & mask; table[at + 1] !== 0; at = (at + 2) & mask) {
      const home = mix(table[at] as number) & mask;
      if (((at - home) & mask) < ((at - gap) & mask)) continue;
      table.copyWithin(gap, at, at + 2);
      table[at + 1] = 0;
      gap = at;
    }
  }

  #grow(): void {
    const old = this.#table;
    this.#table = new Int32Array(2 * old.length);
    this.#size = 0;
    for (let at = 0; at < old.length; at += 2)
      if (old[at + 1] !== 0) this.add(old[at] as number, old[at + 1] as number);
  }
}
