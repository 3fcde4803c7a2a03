/**
 * Remembers which bytes this node's latest edits of long strings have changed, so that a frame can send only those
 * (sync/wire/value-patches.ts). Nothing depends on it: without a record, the whole value is sent.
 *
 * A *version* of a value is the dot of the write that has made it (`valueDotOf` in crdt/register/register-expiry.ts).
 */

/** All records together take a few megabytes. */
const MAX_RANGES = 32_768;

export type ByteRange = readonly [start: number, end: number];

interface Edit {
  readonly before: number;
  readonly after: number;
  readonly ranges: readonly ByteRange[];
}

/** Edits of which each has changed the result of the previous one. */
interface Chain {
  readonly actor: number;
  edits: Edit[];
  version: number;
}

export class StringEdits {
  /** By cell. A dot names one write, so the chain of a dropped cell matches no later value. */
  readonly #chains = new Map<number, Chain>();
  /** The number of ranges in the newer half of the edits, and the first dot of that half. */
  #ranges = 0;
  #halfway = 0;

  get isEmpty(): boolean {
    return this.#chains.size === 0;
  }

  /** @param ranges include all bytes that differ between the two versions, and those that were added */
  note(cell: number, actor: number, before: number, after: number, ranges: readonly ByteRange[]): void {
    this.#ranges += Math.max(1, ranges.length);
    if (this.#ranges > MAX_RANGES / 2) this.#forgetOlderHalf(after);
    const known = this.#chains.get(cell);
    const chain = known?.actor === actor && known.version === before ? known : { actor, edits: [], version: before };
    chain.edits.push({ before, after, ranges });
    chain.version = after;
    this.#chains.set(cell, chain);
  }

  /** The newer half stays, because peers have not acknowledged all of it. */
  #forgetOlderHalf(dot: number): void {
    for (const [cell, chain] of this.#chains) {
      chain.edits = chain.edits.filter(({ after }) => after >= this.#halfway);
      if (chain.edits.length === 0) this.#chains.delete(cell);
    }
    [this.#ranges, this.#halfway] = [0, dot];
  }

  /** Must be called if a noted edit is rolled back, because another write will get its dot. */
  readonly clear = (): void => {
    this.#chains.clear();
    this.#ranges = 0;
  };

  /**
   * The ranges in which `version` differs from the last version up to the dot `seen`, and from all in between. They are
   * sorted and do not touch. Undefined if the edits are not known.
   */
  since(cell: number, actor: number, version: number, seen: number): { base: number; ranges: ByteRange[] } | undefined {
    const chain = this.#chains.get(cell);
    if (chain?.actor !== actor || chain.version !== version) return undefined;
    const first = chain.edits.findLastIndex(({ before }) => before <= seen);
    if (first < 0) return undefined;
    const edits = chain.edits.slice(first);
    const ranges: [number, number][] = [];
    for (const [start, end] of edits.flatMap((edit) => edit.ranges).sort((a, b) => a[0] - b[0])) {
      const last = ranges.at(-1);
      if (last !== undefined && start <= last[1]) last[1] = Math.max(last[1], end);
      else ranges.push([start, end]);
    }
    return { base: (edits[0] as Edit).before, ranges };
  }
}
