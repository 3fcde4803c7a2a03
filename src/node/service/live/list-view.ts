/**
 * Incremental maintenance of all values of a list. Its rows lack the identifiers of their elements, so the view keeps
 * those beside them. They are sorted, and a binary search finds the row of a changed element.
 */
import type { Steps } from '../../../base/steps.js';
import { compareUtf8 } from '../../../base/text-order.js';
import type { List } from '../../../store/data-types/handles/list.js';
import type { ChangedElements } from '../../../store/replica/changes/watch.js';
import type { RowList } from './row-list.js';
import { encodeRow, type View } from './sorted-view.js';

/** Approximate memory of an identifier. */
const ID_BYTES = 48;

export class ListView implements View {
  readonly #list: List;
  readonly #changes: ChangedElements;
  #ids: string[] = [];

  constructor(list: List, changes: ChangedElements) {
    this.#list = list;
    this.#changes = changes;
  }

  get usedBytes(): number {
    return this.#ids.length * ID_BYTES;
  }

  /** The whole read follows without a pause, so it has the values of exactly these elements. */
  restart(): void {
    this.#changes.take();
    this.#ids = this.#list.listIds().toArray();
  }

  end(): void {
    this.#changes.end();
  }

  // oxlint-disable-next-line require-yield
  *update(list: RowList): Steps<boolean> {
    const changed = this.#changes.take();
    if (changed === undefined || list.length !== this.#ids.length) return false;
    const rows = changed.map((id) => {
      const value = this.#list.lazyGet(id);
      return [id, value === undefined ? undefined : encodeRow(value)] as const;
    });
    for (const [id, row] of rows) this.#apply(list, id, row);
    return true;
  }

  #apply(list: RowList, id: string, row: string | undefined): void {
    const ids = this.#ids;
    let [index, high] = [0, ids.length];
    while (index < high) {
      const middle = (index + high) >>> 1;
      if (compareUtf8(ids[middle] as string, id) < 0) index = middle + 1;
      else high = middle;
    }
    if (ids[index] === id && row !== undefined) list.replace(index, row);
    else if (ids[index] === id) {
      ids.splice(index, 1);
      list.remove(index);
    } else if (row !== undefined) {
      ids.splice(index, 0, id);
      list.insert(index, row);
    }
  }
}
