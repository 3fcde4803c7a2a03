/**
 * Reads a total once, without remembering its terms.
 *
 * Invariant: the result is that of the moment at which the listing began. A snapshot is taken before the first pause, and
 * the keys that change before the scan has reached them are read from it at the end.
 * Cost: memory for the groups, and for the keys that change meanwhile.
 */
import type { Steps } from '../../../base/steps.js';
import type { Access } from '../../writes/access.js';
import { SnapshotView } from '../snapshots/snapshot-view.js';
import type { ChangeRouter, Route } from './change-router.js';
import type { Answer, CheckedTotals } from './checked-totals.js';
import { PAGE } from './key-listing.js';
import type { Tally } from './tally.js';
import { type Listing, type Reach, untilReadable } from './terms.js';
import { noRoomFor, type TotalsMemory } from './totals-memory.js';

export interface TotalsHost {
  readonly access: Access;
  readonly router: ChangeRouter;
  readonly memory: TotalsMemory;
  /** The keys that the running scans have read. */
  scannedKeys: number;
}

const LATE_KEY_BYTES = 120;

/**
 * Errors: OUT_OF_MEMORY, SNAPSHOT_CLOSED, and those of the source and the tally.
 * @param mayPause false if the caller runs all steps at once
 */
export function* scanTotals(
  host: TotalsHost,
  checked: CheckedTotals,
  mayPause: boolean,
): Steps<{ answer: Answer; keys: number }> {
  for (;;) {
    try {
      yield* untilReadable(host.access);
      const scan = new Scan(host, checked);
      return { answer: yield* scan.run(mayPause), keys: scan.keys };
    } catch (error) {
      if (checked.source.settle === undefined) throw error;
      yield* checked.source.settle(error);
    }
  }
}

class Scan {
  readonly #host: TotalsHost;
  readonly #checked: CheckedTotals;
  readonly #tally: Tally;
  readonly #reach: Reach | undefined;
  /** The keys that must be read from the snapshot, by their cells. */
  readonly #late = new Map<number, { readonly key: string; readonly tag: number }>();
  #paused: { readonly snapshot: SnapshotView; readonly route: Route } | undefined;
  #bytes = 0;
  keys = 0;

  constructor(host: TotalsHost, checked: CheckedTotals) {
    const span = checked.source.period?.at(host.access.replica.clock.wall);
    this.#host = host;
    this.#checked = checked;
    this.#tally = checked.newTally(/* isLive */ false);
    this.#reach = span && { ...span, horizon: span.to };
  }

  *run(mayPause: boolean): Steps<Answer> {
    const listing = yield* this.#checked.source.list(this.#reach);
    try {
      for (let pages = 1; this.#readPage(listing); pages++) {
        // A total of one page needs no snapshot.
        if (mayPause && pages > 1) yield* this.#pause(listing);
        else if (!mayPause) yield;
      }
      if (this.#paused !== undefined) yield* this.#readLateKeys(this.#paused.snapshot);
      yield* this.#checked.source.survey?.run(this.#host.router, this.#tally) ?? [];
      return this.#checked.answerOf(this.#tally, this.#reach);
    } finally {
      this.#host.memory.resize(this.#bytes, 0);
      this.#host.scannedKeys -= this.keys;
      this.#paused?.route.end();
      this.#paused?.snapshot.close();
    }
  }

  #readPage(listing: Listing): boolean {
    const { access } = this.#host;
    const page = listing.nextPage();
    if (page === undefined) return false;
    this.keys += page.length;
    this.#host.scannedKeys += page.length;
    access.replica.moment.run(() => {
      for (let i = 0; i < page.length; i++)
        if (!this.#late.has(page[i] as number)) this.#add(access, page[i] as number);
    });
    this.#checkMemory();
    return true;
  }

  *#pause(listing: Listing): Steps<void> {
    const { access, router } = this.#host;
    const { cells } = access.replica;
    this.#paused ??= {
      snapshot: new SnapshotView(access),
      route: router.add(this.#checked.source.prefix, (cell) => {
        if (cells.exists(cell) && !cells.isChild(cell) && listing.isAhead(cell))
          this.#late.set(cell, { key: cells.name(cell), tag: cells.tag(cell) });
      }),
    };
    yield;
    yield* untilReadable(access);
    router.catchUp();
  }

  *#readLateKeys(snapshot: SnapshotView): Steps<void> {
    for (const [i, { key, tag }] of Array.from(this.#late.values()).entries()) {
      const access = yield* snapshot.accessInSteps(key);
      this.#add(access, access.replica.cells.findKey(tag, key));
      if (i % (PAGE / 8) !== 0) continue;
      this.#checkMemory();
      yield;
    }
  }

  #add(access: Access, cell: number): void {
    access.replica.cells.records.packIfDue();
    const term = this.#checked.source.termOf(access, cell, this.#reach);
    if (term === undefined) return;
    if (term.key !== undefined) this.#tally.add(term.key, term.inputs);
    this.#tally.notes.add(term.notes, 1);
  }

  #checkMemory(): void {
    const before = this.#bytes;
    this.#bytes = this.#tally.bytes + LATE_KEY_BYTES * this.#late.size;
    if (!this.#host.memory.resize(before, this.#bytes)) throw noRoomFor(this.#checked.source.prefix);
  }
}
