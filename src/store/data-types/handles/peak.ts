/** Peak: the highest number reported in any region until it is cleared (crdt/scalars/peak.ts). */
import { checkWhole } from '../../../base/argument.js';
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import { type NoOptions, refuseOptions } from '../../../base/known-options.js';
import * as type from '../../../crdt/scalars/peak.js';
import type { Access } from '../../writes/access.js';
import { Handle } from './handle.js';

export class Peak extends Handle {
  constructor(access: Access, key: string) {
    super(access, key, type.peak.tag);
  }

  /** Raises the peak to `n`, a whole number, if the peak is lower. Errors: BAD_ARGUMENT, TYPE_CONFLICT. */
  report(n: number, options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.report(n));
    checkWhole('n', n, 0);
    if (n > this.value()) this.#write(this.writableCell(), n);
  }

  /** Resets the peak to 0. A concurrent report survives. Errors: TYPE_CONFLICT. */
  clear(options?: NoOptions): void {
    refuseOptions(options);
    if (this.value() > 0) this.#write(this.readableCell(), 0);
  }

  /** The highest number since the last clear, or 0. */
  value(options?: NoOptions): number {
    refuseOptions(options);
    return type.highest(this.access.replica.slots, this.head);
  }

  #write(cell: number, n: number): void {
    const { slots, self } = this.access.replica;
    this.access.mutate(cell, (head, dot) => type.report(slots, head, self, dot, n));
  }
}
