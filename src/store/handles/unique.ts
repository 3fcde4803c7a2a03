/** Unique: an estimate of the number of distinct elements (crdt/unique.ts). */
import { type NoOptions, refuseOptions } from '../../base/known-options.js';
import { checkElement } from '../../base/element.js';
import * as type from '../../crdt/unique.js';
import type { Access } from '../access.js';
import type { ExpiryOptions } from '../../base/expiry-time.js';
import { NO_CELL } from '../cells.js';
import { Handle } from './handle.js';

export class Unique extends Handle {
  constructor(access: Access, key: string) {
    super(access, key, type.unique.tag);
  }

  /** Counts an element. Adding it again has no effect. Errors: BAD_ARGUMENT, KEY_TOO_LONG, TYPE_CONFLICT. */
  add(element: string, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.add(element));
    const text = checkElement(element);
    const cell = this.writableCell();
    const { slots, cells, self } = this.access.replica;
    // Most elements do not change the HyperLogLog sketch, and then nothing needs to be replicated.
    if (!type.wouldRaiseRegister(slots, cells.head(cell), text)) return;
    this.access.mutate(cell, (head, dot) => type.add(slots, head, self, dot, text));
  }

  /** The number of distinct elements, ± 0.8 % (one standard error). */
  count(options?: NoOptions): number {
    refuseOptions(options);
    return type.count(this.access.replica.slots, this.head);
  }

  /** Deletes the estimate, including elements that are added concurrently elsewhere. */
  clear(options?: NoOptions): void {
    refuseOptions(options);
    const { slots, self } = this.access.replica;
    const { liveCell } = this;
    if (liveCell !== NO_CELL) this.access.mutate(liveCell, (head, dot) => type.clear(slots, head, self, dot));
  }
}

/**
 * Adds all elements of another estimate to a key. Errors: MALFORMED_MESSAGE, TYPE_CONFLICT, OUT_OF_MEMORY.
 * @param registers the encoded sketch of the other estimate (`registersOf` in crdt/unique.ts)
 */
export function addEstimate(access: Access, key: string, registers: Uint8Array): void {
  const { slots, self } = access.replica;
  access.guard.checkMemory();
  const cell = access.writableCell(type.unique.tag, key);
  access.mutate(cell, (head, dot) => type.addRegisters(slots, head, self, dot, registers));
}
