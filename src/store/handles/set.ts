/** Set of strings. An add wins over a concurrent removal of the same element (crdt/set.ts). */
import { type NoOptions, refuseOptions } from '../../base/known-options.js';
import { listAll, type Batches } from '../../base/steps.js';
import * as type from '../../crdt/set.js';
import type { Access } from '../access.js';
import type { ExpiryOptions } from '../../base/expiry-time.js';
import { NO_CELL } from '../cells.js';
import { ContainerHandle } from './container.js';

export class SetHandle extends ContainerHandle {
  constructor(access: Access, key: string) {
    super(access, key, type.set.tag);
  }

  /**
   * Adds an element. This is a write even if the element exists, so that it wins over a concurrent removal. Errors:
   * BAD_ARGUMENT, KEY_TOO_LONG, TYPE_CONFLICT.
   */
  add(element: string, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.add(element));
    const { slots, self } = this.access.replica;
    const cell = this.writableElementCell(element);
    this.access.mutate(cell, (head, dot) => type.add(slots, head, self, dot));
  }

  /** Removes an element. A concurrent add that this replica has not seen survives. */
  delete(element: string, options?: NoOptions): void {
    refuseOptions(options);
    const cell = this.elementCell(element);
    if (cell !== NO_CELL) this.removeElement(cell);
  }

  has(element: string, options?: NoOptions): boolean {
    refuseOptions(options);
    const cell = this.elementCell(element);
    return cell !== NO_CELL && this.isLive(cell);
  }

  /** All elements, unordered. */
  values(options?: NoOptions): string[] {
    refuseOptions(options);
    return listAll(this.valuesInSteps());
  }

  valuesInSteps(): Batches<string> {
    const { cells, containers } = this.access.replica;
    // `candidates` can include removed elements, which the listing skips.
    const elements = containers.candidates(this.mergedContainer());
    return this.mapCellsInSteps(elements, (cell) => (this.isLive(cell) ? cells.name(cell) : undefined));
  }

  protected override removeElement(cell: number): void {
    if (!this.isLive(cell)) return;
    const { slots, self } = this.access.replica;
    this.access.mutate(cell, (head, dot) => type.remove(slots, head, self, dot));
  }
}
