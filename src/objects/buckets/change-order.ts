/**
 * Tells which waiting changes of a bucket must reach its backing store first: those that were acknowledged before
 * another change began. The loss of a node then leaves a state that a crash of its clients could have left too.
 *
 * Times are hybrid timestamps. A change begins before it is acknowledged, so the waits form no cycle.
 */

interface Entry {
  readonly key: string;
  readonly time: number;
}

/** Entries by key, sorted by time. */
class Timeline<T extends Entry> {
  readonly sorted: T[] = [];
  readonly byKey = new Map<string, T>();

  set(entry: T): void {
    this.delete(entry.key);
    this.byKey.set(entry.key, entry);
    this.sorted.splice(this.#positionOf(entry), 0, entry);
  }

  delete(key: string): void {
    const entry = this.byKey.get(key);
    if (entry !== undefined) this.sorted.splice(this.#positionOf(entry), 1);
    this.byKey.delete(key);
  }

  #positionOf({ time, key }: Entry): number {
    let [low, high] = [0, this.sorted.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      const other = this.sorted[middle] as T;
      if (other.time < time || (other.time === time && other.key < key)) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

export class ChangeOrder {
  /** The oldest waiting change of each key. `time` is its acknowledgement if that is known, and else its timestamp. */
  readonly #waiting = new Timeline<Entry & { readonly timestamp: number }>();
  readonly #held = new Timeline<Entry & { readonly resume: () => void }>();

  /** The key for which other changes wait, and their number. */
  get blocking(): { key: string; held: number } | undefined {
    const [key, held] = [this.#waiting.sorted[0]?.key, this.#held.sorted.length];
    return key === undefined || held === 0 ? undefined : { key, held };
  }

  /** @param timestamp of the oldest waiting change of the key; undefined if none waits */
  set(key: string, timestamp: number | undefined): void {
    if (this.#waiting.byKey.get(key)?.timestamp === timestamp) return;
    if (timestamp === undefined) this.#waiting.delete(key);
    else this.#waiting.set({ key, timestamp, time: timestamp });
    this.#resume();
  }

  /** Lets the changes that began before `time` run beside this one. */
  acknowledge(key: string, timestamp: number, time: number): void {
    const oldest = this.#waiting.byKey.get(key);
    // A change that was never acknowledged stands in for the next one of its key.
    if (oldest === undefined || (oldest.timestamp !== timestamp && oldest.time !== Infinity)) return;
    this.#waiting.set({ ...oldest, time: Math.max(time, timestamp) });
    this.#resume();
  }

  /** The first key that a change must wait for. */
  before(began: number, ownKey?: string): string | undefined {
    const [first, second] = this.#waiting.sorted;
    const other = first?.key === ownKey ? second : first;
    return other !== undefined && other.time < began ? other.key : undefined;
  }

  /** Calls `resume` once nothing precedes `began`. Replaces an earlier call with this name. */
  hold(name: string, began: number, resume: () => void): void {
    this.#held.set({ key: name, time: began, resume });
  }

  #resume(): void {
    const { sorted } = this.#held;
    for (let [next] = sorted; next !== undefined && this.before(next.time) === undefined; [next] = sorted) {
      this.#held.delete(next.key);
      queueMicrotask(next.resume);
    }
  }
}
