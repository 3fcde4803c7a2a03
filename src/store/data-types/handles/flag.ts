/** Flag: on or off; an enable wins over a concurrent disable (crdt/scalars/flag.ts). */
import { type NoOptions, refuseOptions } from '../../../base/known-options.js';
import * as type from '../../../crdt/scalars/flag.js';
import type { Access } from '../../writes/access.js';
import { NO_CELL } from '../../replica/cells/cells.js';
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import { Handle } from './handle.js';

export class Flag extends Handle {
  constructor(access: Access, key: string) {
    super(access, key, type.flag.tag);
  }

  /**
   * Switches the flag on. This is a write even if the flag is on already, so that it wins over a concurrent disable.
   * Errors: TYPE_CONFLICT.
   */
  enable(options?: ExpiryOptions): void {
    if (options !== undefined) return this.expiring(options, () => this.enable());
    const { slots, self } = this.access.replica;
    this.access.mutateActive(this.writableCell(), (head, dot) => type.enable(slots, head, self, dot));
  }

  /** Switches the flag off. A concurrent enable that this replica has not seen survives. Errors: TYPE_CONFLICT. */
  disable(options?: NoOptions): void {
    refuseOptions(options);
    const cell = this.liveCell;
    if (cell === NO_CELL) return;
    const { slots, self } = this.access.replica;
    this.access.mutate(cell, (head, dot) => type.disable(slots, head, self, dot));
  }

  /** Whether the flag is on. A flag that was never enabled is off. */
  enabled(options?: NoOptions): boolean {
    refuseOptions(options);
    return this.liveCell !== NO_CELL;
  }
}
