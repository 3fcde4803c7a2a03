/**
 * A hash table for the end of the one long chain that is being searched again and again, as in the merge of a whole
 * state, which would otherwise be quadratic. Slots may be added before the indexed part. Any other change discards it.
 */
interface Chains {
  actor(slot: number): number;
  next(slot: number): number;
}

/** No slot has this number. */
const NONE = 0;
/** To index a slot costs about as much as this many searches that pass it. */
const SEARCHES_PER_UPDATE = 16;

export class ChainIndex {
  readonly #chains: Chains;
  /** By kind: the slots from `#first` on. */
  readonly #slots = new Map<number, number>();
  #first = NONE;
  #searches = 0;

  constructor(chains: Chains) {
    this.#chains = chains;
  }

  /** Like `Slots.find`. */
  find(start: number, kind: number): number {
    const chains = this.#chains;
    if (++this.#searches === SEARCHES_PER_UPDATE) this.#extendTo(start);
    for (let slot = start; slot !== NONE; slot = chains.next(slot)) {
      if (slot === this.#first) return this.#slots.get(kind) ?? NONE;
      if (chains.actor(slot) === kind) return slot;
    }
    return NONE;
  }

  /** Call it before a slot gets another successor, or is released. */
  noteChange(slot: number): void {
    if (this.#first !== NONE && this.#slots.get(this.#chains.actor(slot)) === slot) this.clear();
  }

  clear(): void {
    if (this.#first !== NONE) this.#slots.clear();
    this.#first = NONE;
  }

  #extendTo(start: number): void {
    const chains = this.#chains;
    let end = start;
    while (end !== NONE && end !== this.#first) end = chains.next(end);
    if (end === NONE) this.clear();
    for (let slot = start; slot !== end; slot = chains.next(slot)) this.#slots.set(chains.actor(slot), slot);
    this.#first = start;
    this.#searches = 0;
  }
}
