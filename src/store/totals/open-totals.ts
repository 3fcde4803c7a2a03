/**
 * The totals that are being read or followed in a store. Equal ones share a view, which ends with its last reader.
 * Views are derived from the changes feed, so nothing is replicated or stored.
 */
import { describeValue } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import { MAX_TOTALS, MAX_TOTALS_OF_PREFIX } from '../../base/limits.js';
import type { Steps } from '../../base/steps.js';
import type { Access } from '../access.js';
import { ChangeRouter, isSelective } from './change-router.js';
import { type Answer, type CheckedTotals, checkTotals } from './checked-totals.js';
import { TotalsMemory } from './totals-memory.js';
import type { TotalsRequest } from './totals-request.js';
import { scanTotals, type TotalsHost } from './totals-scan.js';
import { TotalsView } from './totals-view.js';

export interface TotalsReader {
  read(): Steps<Answer>;
  end(): void;
}

interface Shared {
  readonly view: TotalsView;
  readonly readers: Map<TotalsReader, (() => void) | undefined>;
}

const POLL_MS = 100;

export class OpenTotals implements TotalsHost {
  readonly access: Access;
  readonly router: ChangeRouter;
  readonly memory: TotalsMemory = new TotalsMemory();
  scannedKeys = 0;
  readonly #byId = new Map<string, Shared>();
  /** Those whose readers must be notified. */
  readonly #changed = new Set<Shared>();
  #polledAt = 0;

  constructor(access: Access) {
    this.access = access;
    this.router = new ChangeRouter(access);
  }

  /** Uses the view of subscribers if there is one. Errors: those of `checkTotals`, `scanTotals` and `TotalsView.read`. */
  *read(request: TotalsRequest, mayPause = true): Steps<Answer> {
    const checked = checkTotals(this.access, request);
    // A shared view must not see writes that may be undone.
    if (this.#byId.get(checked.id)?.view.isBuilt !== true || this.access.guard.isInTransaction) {
      this.access.replica.leasedMembers?.refresh();
      return yield* scanTotals(this, checked, mayPause);
    }
    const reader = this.#open(checked);
    try {
      return yield* reader.read();
    } finally {
      reader.end();
    }
  }

  /** Calls `changed` after each step that may have changed the total. Errors: TOO_MANY_SUBSCRIPTIONS, those of `checkTotals`. */
  follow(request: TotalsRequest, changed: () => void): TotalsReader {
    return this.#open(checkTotals(this.access, request), changed);
  }

  /** Errors: the first error of a listener, after all of them were called. */
  notify(): void {
    const { clock, overlay } = this.access.replica;
    if (this.#byId.size === 0 || overlay !== undefined) return;
    this.router.catchUp();
    if (Math.abs(clock.wall - this.#polledAt) >= POLL_MS) {
      this.#polledAt = clock.wall;
      for (const { view } of this.#byId.values()) view.poll();
    }
    const errors: unknown[] = [];
    for (const shared of Array.from(this.#changed)) {
      this.#changed.delete(shared);
      for (const changed of shared.readers.values()) {
        try {
          changed?.();
        } catch (error) {
          errors.push(error);
        }
      }
    }
    if (errors.length > 0) throw errors[0];
  }

  /** Frees half of the memory of views, from the largest on, because writes need it. Returns false if they have little. */
  shrink(): boolean {
    if (this.memory.usedBytes <= this.memory.uncheckedBytes) return false;
    const views = Array.from(this.#byId.values(), ({ view }) => view).sort((a, b) => b.usedBytes - a.usedBytes);
    let excess = views.reduce((sum, { usedBytes }) => sum + usedBytes, 0) / 2;
    if (2 * excess <= this.memory.uncheckedBytes) return false;
    for (const view of views) {
      if (excess <= 0) break;
      excess -= view.usedBytes;
      view.release();
    }
    return true;
  }

  #open(checked: CheckedTotals, changed?: () => void): TotalsReader {
    const shared = this.#byId.get(checked.id) ?? this.#create(checked);
    const { view, readers } = shared;
    const reader: TotalsReader = {
      read: () => {
        this.access.replica.leasedMembers?.refresh();
        view.poll();
        return view.read(checked);
      },
      end: () => {
        if (!readers.delete(reader) || readers.size > 0) return;
        view.end();
        this.#byId.delete(checked.id);
        this.#changed.delete(shared);
      },
    };
    readers.set(reader, changed);
    return reader;
  }

  #create(checked: CheckedTotals): Shared {
    const { prefix, filters } = checked.source;
    const isCrowded = !isSelective(filters) && this.router.countUnconditional(prefix) >= MAX_TOTALS_OF_PREFIX;
    if (this.#byId.size >= MAX_TOTALS || isCrowded)
      throw new MerganserError(
        'TOO_MANY_SUBSCRIPTIONS',
        `a node follows ${MAX_TOTALS} different totals, and ${MAX_TOTALS_OF_PREFIX} of ${describeValue(prefix)} without conditions; end some, or replace them by one with groups`,
      );
    const shared: Shared = { view: new TotalsView(this, checked, () => this.#changed.add(shared)), readers: new Map() };
    this.#byId.set(checked.id, shared);
    return shared;
  }
}

const OPEN = new WeakMap<Access, OpenTotals>();

export function openTotalsOf(access: Access): OpenTotals {
  if (!OPEN.has(access)) OPEN.set(access, new OpenTotals(access));
  return OPEN.get(access) as OpenTotals;
}
