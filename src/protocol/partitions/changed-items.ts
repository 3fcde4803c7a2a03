/** Finds what has changed in the lists that several partitions push. Unchanged items keep their identity (../list-patch.ts). */

export class ChangedItems<T> {
  readonly #first: number;
  readonly #lists: (readonly unknown[])[] = [];

  /** @param first the index of the first item in each list */
  constructor(first = 0) {
    this.#first = first;
  }

  /** Compares the lists with those of the last call. */
  next(lists: readonly (readonly unknown[])[]): { removed: T[]; added: T[] } {
    const [removed, added]: [T[], T[]] = [[], []];
    for (const [i, list] of lists.entries()) {
      const former = this.#lists[i] ?? [];
      if (former === list) continue;
      this.#lists[i] = list;
      let start = this.#first;
      while (start < former.length && start < list.length && former[start] === list[start]) start++;
      const left = new Set(former.slice(start));
      for (const item of list.slice(start)) if (!left.delete(item)) added.push(item as T);
      for (const item of left) removed.push(item as T);
    }
    return { removed, added };
  }
}
