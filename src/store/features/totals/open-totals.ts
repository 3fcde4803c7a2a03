/**
 * The totals that are being read or followed in a store. Equal ones share a view. A large one stays *idle* for a while
 * after its last reader, for a reloaded page or the next poll, but yields to anything that needs its place or memory.
 * Views are derived from the changes feed, so nothing is replicated or stored.
 */
import { describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { MAX_TOTALS, MAX_TOTALS_OF_PREFIX } from '../../../base/limits.js';
import type { Steps } from '../../../base/steps.js';
import type { Access } from '../../writes/access.js';
import { ChangeRouter, isSelective } from './change-router.js';
import { type Answer, type CheckedTotals, checkTotals } from './checked-totals.js';
import { TotalsMemory } from './totals-memory.js';
import type { TotalsRequest } from './totals-request.js';
import { scanTotals, type TotalsHost } from './totals-scan.js';
import { TotalsView } from './totals-view.js';
import { LINGER_MS, PolledTotals } from './polled-totals.js';
import { LeasedMembers } from '../../data-types/shares/leased-members.js';

export interface TotalsReader {
  read(): Steps<Answer>;
  end(): void;
}

interface Shared {
  readonly id: string;
  readonly view: TotalsView;
  readonly readers: Map<TotalsReader, (() => void) | undefined>;
}

const POLL_MS = 100;
const CLOSE_MS = 400;
/** A total of fewer keys is quickly read again. */
const LARGE_KEYS = 1000;
/** Each idle view still notes each change. */
const MAX_IDLE = 64;

export class OpenTotals implements TotalsHost {
  readonly access: Access;
  readonly router: ChangeRouter;
  readonly memory: TotalsMemory = new TotalsMemory();
  scannedKeys = 0;
  readonly #byId = new Map<string, Shared>();
  /** Those whose readers must be notified. */
  readonly #changed = new Set<Shared>();
  /** The time at which each lost its last reader, oldest first. */
  readonly #idle = new Map<Shared, number>();
  readonly #polled = new PolledTotals();
  #polledAt = 0;
  #readCloselyAt = Number.NEGATIVE_INFINITY;

  constructor(access: Access) {
    this.access = access;
    this.router = new ChangeRouter(access);
  }

  /** Whether a subscriber takes changes as they come. A throttled one gains nothing from urgent replication. */
  get isFollowedClosely(): boolean {
    return this.#byId.size > 0 && Math.abs(this.access.replica.clock.wall - this.#readCloselyAt) < CLOSE_MS;
  }

  /** Uses a view if there is one, or the total is polled. Errors: those of `checkTotals`, `scanTotals` and `TotalsView.read`. */
  *read(request: TotalsRequest, mayPause = true): Steps<Answer> {
    const checked = checkTotals(this.access, request);
    const { guard, replica } = this.access;
    const shared = this.#byId.get(checked.id);
    const isPolled = this.#polled.isPolled(checked.id, replica.clock.wall) && this.#idle.size < MAX_IDLE;
    // A shared view must not see writes that may be undone.
    const triesView =
      (shared?.view.isBuilt === true || isPolled) &&
      !guard.isInTransaction &&
      ((shared?.readers.size ?? 0) > 0 || this.#hideExpired());
    const ofView = triesView ? yield* this.#tryView(checked) : undefined;
    if (ofView !== undefined) return ofView;
    replica.parts.find(LeasedMembers)?.refresh();
    const { answer, keys } = yield* scanTotals(this, checked, mayPause);
    if (keys >= LARGE_KEYS) this.#polled.noteScan(checked.id, replica.clock.wall, triesView);
    return answer;
  }

  /** A view notices expired keys only once they are hidden. Returns whether all of them are. */
  #hideExpired(): boolean {
    const { expiryIndex, overlay } = this.access.replica;
    return overlay === undefined ? expiryIndex.hideAllDue() : !expiryIndex.isDueWithin(0);
  }

  /** Undefined if the view is refused. A scan needs less, and reports the other errors itself. */
  *#tryView(checked: CheckedTotals): Steps<Answer | undefined> {
    let reader: TotalsReader | undefined;
    try {
      reader = this.#open(checked);
      return yield* reader.read();
    } catch (error) {
      if (error instanceof MerganserError) return undefined;
      throw error;
    } finally {
      reader?.end();
    }
  }

  /** Returns whether there were any. */
  endIdleViews(): boolean {
    const hadIdle = this.#idle.size > 0;
    for (const shared of this.#idle.keys()) this.#end(shared);
    return hadIdle;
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
      for (const [shared, since] of this.#idle) if (Math.abs(clock.wall - since) >= LINGER_MS) this.#end(shared);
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
    if (this.endIdleViews()) return true;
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
    let readAt = Number.NEGATIVE_INFINITY;
    const reader: TotalsReader = {
      read: () => {
        const { wall } = this.access.replica.clock;
        if (wall - readAt < CLOSE_MS) this.#readCloselyAt = wall;
        readAt = wall;
        this.access.replica.parts.find(LeasedMembers)?.refresh();
        view.poll();
        return view.read(checked);
      },
      end: () => {
        if (readers.delete(reader) && readers.size === 0) this.#retire(shared);
      },
    };
    readers.set(reader, changed);
    this.#idle.delete(shared);
    return reader;
  }

  #retire(shared: Shared): void {
    if (shared.view.listedKeys < LARGE_KEYS) return this.#end(shared);
    this.#idle.set(shared, this.access.replica.clock.wall);
    if (this.#idle.size > MAX_IDLE) this.#end(this.#idle.keys().next().value as Shared);
  }

  #end(shared: Shared): void {
    shared.view.end();
    this.#byId.delete(shared.id);
    this.#changed.delete(shared);
    this.#idle.delete(shared);
  }

  #create(checked: CheckedTotals): Shared {
    const { prefix, filters } = checked.source;
    const isCrowded = !isSelective(filters) && this.router.countUnconditional(prefix) >= MAX_TOTALS_OF_PREFIX;
    const isFull = this.#byId.size >= MAX_TOTALS || isCrowded;
    if (isFull && this.endIdleViews()) return this.#create(checked);
    if (isFull)
      throw new MerganserError(
        'TOO_MANY_SUBSCRIPTIONS',
        `a node follows ${MAX_TOTALS} different totals, and ${MAX_TOTALS_OF_PREFIX} of ${describeValue(prefix)} without conditions; end some, or replace them by one with groups`,
      );
    const shared: Shared = {
      id: checked.id,
      view: new TotalsView(this, checked, () => this.#changed.add(shared)),
      readers: new Map(),
    };
    this.#byId.set(checked.id, shared);
    return shared;
  }
}

export function openTotalsOf(access: Access): OpenTotals {
  return access.parts.of(OpenTotals);
}
