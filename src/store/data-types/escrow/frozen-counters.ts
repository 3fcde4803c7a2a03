/** The bounded counters in which crashes of this node have left lost rights, with a running total for `status`. */

export class FrozenCounters {
  /** By cell. */
  readonly #rights = new Map<number, bigint>();
  #total = 0n;

  get cells(): number[] {
    return [...this.#rights.keys()];
  }

  get size(): number {
    return this.#rights.size;
  }

  get total(): bigint {
    return this.#total;
  }

  has(cell: number): boolean {
    return this.#rights.has(cell);
  }

  set(cell: number, rights: number): void {
    if (rights === 0 && !this.has(cell)) return;
    this.#total += BigInt(rights) - (this.#rights.get(cell) ?? 0n);
    if (rights === 0) this.#rights.delete(cell);
    else this.#rights.set(cell, BigInt(rights));
  }

  /** The sum over several stores; undefined if it is 0. */
  static describe(all: readonly FrozenCounters[]): string | undefined {
    const count = all.reduce((sum, one) => sum + one.#rights.size, 0);
    const total = all.reduce((sum, one) => sum + one.#total, 0n);
    return count === 0 ? undefined : `${total} rights of ${count} bounded counter${count === 1 ? '' : 's'}`;
  }

  /** One line for all stores of a node, or none. */
  static problems(all: readonly FrozenCounters[]): string[] {
    const frozen = FrozenCounters.describe(all);
    if (frozen === undefined) return [];
    return [
      `INSUFFICIENT_RIGHTS: ${frozen} are frozen, because they may have been used before a crash or an eviction: once you have checked for lost debits, run merganser rights --recover`,
    ];
  }
}
