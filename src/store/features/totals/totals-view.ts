/**
 * One total, maintained incrementally. It remembers the term of each key. A change only marks its key as dirty, and the
 * next read replaces the terms of the dirty keys. The first read lists all keys, page by page.
 *
 * Invariant: an answer is taken when no key is dirty, so it is that of one moment, however often the read has paused.
 */
import { describeValue } from '../../../base/argument.js';
import type { Span } from '../../../base/calendar.js';
import { MerganserError } from '../../../base/error.js';
import { MAX_TOTAL_TERMS } from '../../../base/limits.js';
import { ITEMS_PER_STEP, type Steps } from '../../../base/steps.js';
import type { Route } from './change-router.js';
import type { Answer, CheckedTotals } from './checked-totals.js';
import { IntMap } from './figures/int-map.js';
import { KeptTerms } from './kept-terms.js';
import { type Listing, type Reach, type Term, type TermSource, untilReadable } from './terms.js';
import { noRoomFor } from './totals-memory.js';
import type { TotalsHost } from './totals-scan.js';
import { ageingTime } from './window-terms.js';

/** Approximate memory of an entry in a set or map. */
const ENTRY_BYTES = 40;
const MAX_KEYS_PER_STEP = 4096;
/** With this many more dirty keys than terms, as when no subscriber reads, the view starts again. */
const MAX_BACKLOG = 100_000;
/** A view that has failed is not built again for this long. The time doubles each time that it was too large. */
const RETRY_MS = 30_000;
/** A span keeps the documents that will enter it within its length, or this time. Then the view starts again. */
const MIN_LOOKAHEAD_MS = 3_600_000;

/** All that a restart discards. */
interface State {
  readonly terms: KeptTerms;
  readonly dependants: Readonly<Record<'clock' | 'liveness', Set<number>>>;
  /** The same cells twice, as a set and in an order. */
  readonly dirty: IntMap;
  readonly stack: number[];
  reach: Reach | undefined;
  /** Undefined until it has begun, and null after its end. */
  listing: Listing | null | undefined;
  listedKeys: number;
}

export class TotalsView {
  readonly #host: TotalsHost;
  readonly #checked: CheckedTotals;
  readonly #source: TermSource;
  readonly #route: Route;
  readonly #onChange: () => void;
  #state: State;
  #usedBytes = 0;
  #visibilityVersion = 0;
  #agedAt: number;
  #retryMs = RETRY_MS;
  #refusal: { readonly error: unknown; readonly bytes: number; at: number } | undefined;

  /** @param onChange is called whenever the answer may have changed */
  constructor(host: TotalsHost, checked: CheckedTotals, onChange: () => void) {
    const { source } = checked;
    this.#host = host;
    this.#checked = checked;
    this.#source = source;
    this.#onChange = onChange;
    this.#agedAt = ageingTime(host.access.replica.clock.wall);
    this.#state = this.#newState();
    this.#route = host.router.add(source.prefix, (cell) => this.#noteChange(cell), source.filters);
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** About as many keys as a new view would have to read; 0 after a failure. */
  get listedKeys(): number {
    return Math.max(this.#state.listedKeys, this.#state.terms.size);
  }

  get isBuilt(): boolean {
    return this.#state.listing === null;
  }

  /** Notes the changes that no write causes. */
  poll(): void {
    const { clock, actors } = this.#host.access.replica;
    const now = clock.wall;
    if (this.#refusal !== undefined) return this.#retryIfDue(now);
    const { dependants, reach } = this.#state;
    if (actors.visibilityVersion !== this.#visibilityVersion)
      for (const cell of dependants.liveness) this.#noteChange(cell);
    this.#visibilityVersion = actors.visibilityVersion;
    const span = this.#source.period?.at(now);
    if (span === undefined && this.#agedAt !== ageingTime(now))
      for (const cell of dependants.clock) this.#noteChange(cell);
    this.#agedAt = ageingTime(now);
    if (span !== undefined && reach !== undefined && span.to !== reach.to) this.#move(reach, span);
  }

  /** Several readers can run it side by side. Errors: VALUE_TOO_LARGE, OUT_OF_MEMORY, and those of the source. */
  *read(checked: CheckedTotals): Steps<Answer> {
    const { access, router } = this.#host;
    for (let left = Number.POSITIVE_INFINITY; ; yield) {
      yield* untilReadable(access);
      router.catchUp();
      if (this.#refusal !== undefined) throw this.#refusal.error;
      if (this.#source.forgetUnfounded?.() === true) this.#restart();
      const state = this.#state;
      if (state.listing === undefined) {
        const listing = yield* this.#source.list(state.reach);
        if (state.listing === undefined) state.listing = listing;
        continue;
      }
      try {
        // Outrun the writes of the pause, so that the read ends.
        this.#refresh(Math.min(MAX_KEYS_PER_STEP, ITEMS_PER_STEP + 2 * Math.max(0, state.stack.length - left)));
      } catch (error) {
        yield* this.#recover(error);
        continue;
      }
      if (state.stack.length === 0) this.#listPage(state);
      left = state.stack.length;
      if (left > 0 || state.listing !== null) continue;
      const { survey } = this.#source;
      if (survey !== undefined && (yield* survey.run(router, state.terms.tally, this.#onChange))) continue;
      this.#retryMs = RETRY_MS;
      return checked.answerOf(state.terms.tally, state.reach);
    }
  }

  /** Frees the memory. Reads fail until the view is built again. */
  release(error: unknown = noRoomFor(this.#source.prefix)): void {
    this.#refusal = { error, bytes: this.#usedBytes, at: this.#host.access.replica.clock.wall };
    this.#restart();
  }

  end(): void {
    this.release(new MerganserError('DISCONNECTED', 'the subscription has ended'));
    this.#route.end();
    this.#source.survey?.end();
  }

  #newState(): State {
    const { period, filters } = this.#source;
    const span = period?.at(this.#host.access.replica.clock.wall);
    const slides = filters !== undefined && period !== undefined && period.timeZone === undefined;
    return {
      terms: new KeptTerms(this.#checked.newTally(/* isLive */ true), slides),
      dependants: { clock: new Set(), liveness: new Set() },
      dirty: new IntMap(),
      stack: [],
      reach: span && { ...span, horizon: span.to + (slides ? Math.max(period.length, MIN_LOOKAHEAD_MS) : 0) },
      listing: undefined,
      listedKeys: 0,
    };
  }

  #restart(): void {
    const { hold } = this.#route;
    if (hold !== undefined) this.#state.terms.forEach((cell) => hold(cell, false));
    this.#host.memory.resize(this.#usedBytes, (this.#usedBytes = 0));
    this.#state = this.#newState();
    this.#onChange();
  }

  #retryIfDue(now: number): void {
    const refusal = this.#refusal;
    if (refusal === undefined || Math.abs(now - refusal.at) < this.#retryMs) return;
    refusal.at = now;
    if (refusal.bytes > 0 && !this.#host.memory.hasRoom(2 * refusal.bytes)) return;
    if (refusal.error instanceof MerganserError && refusal.error.code !== 'BAD_ARGUMENT') this.#retryMs *= 2;
    this.#refusal = undefined;
    this.#restart();
  }

  *#recover(error: unknown): Steps<void> {
    if (this.#refusal !== undefined || this.#source.settle === undefined) throw error;
    try {
      yield* this.#source.settle(error);
    } catch (final) {
      // Each change would repeat a search that has failed.
      if (final !== error) this.release(final);
      throw final;
    }
  }

  #move(before: Reach, span: Span): void {
    const state = this.#state;
    const hasDocuments = this.#source.filters !== undefined;
    if (hasDocuments && (span.to < before.to || span.to > before.horizon)) return this.#restart();
    state.reach = { ...span, horizon: before.horizon };
    for (const cell of state.dependants.clock) this.#markDirty(cell);
    if (hasDocuments)
      state.terms.forEach((cell, time) => {
        if (time < span.from || (time >= before.to && time < span.to)) this.#markDirty(cell);
      });
    if (state.stack.length > 0 || this.#source.period?.step !== undefined) this.#onChange();
  }

  #noteChange(cell: number): void {
    if (this.#refusal !== undefined) return;
    if (this.#state.stack.length > this.#state.terms.size + MAX_BACKLOG) this.#restart();
    this.#markDirty(cell);
    this.#onChange();
  }

  #markDirty(cell: number): void {
    const { dirty, stack } = this.#state;
    if (dirty.get(cell) !== 0) return;
    dirty.add(cell, 1);
    stack.push(cell);
  }

  #listPage(state: State): void {
    const page = state.listing?.nextPage();
    state.listedKeys += page?.length ?? 0;
    if (page === undefined) state.listing = null;
    else for (let i = page.length - 1; i >= 0; i--) this.#markDirty(page[i] as number);
  }

  #refresh(count: number): void {
    const { access } = this.#host;
    const { dirty, stack, reach } = this.#state;
    access.replica.moment.run(() => {
      for (let left = count; left > 0 && stack.length > 0; left--) {
        const cell = stack.at(-1) as number;
        access.replica.cells.records.packIfDue();
        // If this fails, the key stays dirty, and the view recovers with the key.
        this.#replace(cell, this.#source.termOf(access, cell, reach));
        dirty.add(stack.pop() as number, -1);
      }
    });
    this.#checkSize();
  }

  #replace(cell: number, term: Term | undefined): void {
    const { terms, dependants } = this.#state;
    const wasHeld = terms.has(cell);
    if (wasHeld && term?.dependsOn !== 'clock') dependants.clock.delete(cell);
    if (wasHeld && term?.dependsOn !== 'liveness') dependants.liveness.delete(cell);
    if (term?.dependsOn !== undefined) dependants[term.dependsOn].add(cell);
    if (wasHeld === (term === undefined)) this.#route.hold?.(cell, !wasHeld);
    try {
      if (term !== undefined) terms.set(cell, term);
      else if (wasHeld) terms.delete(cell);
    } catch (error) {
      this.#fail(error);
    }
  }

  #checkSize(): void {
    const { terms, dependants, dirty } = this.#state;
    const { prefix } = this.#source;
    const entries = dependants.clock.size + dependants.liveness.size + (this.#route.hold ? terms.size : 0);
    const before = this.#usedBytes;
    this.#usedBytes = terms.bytes + dirty.bytes + ENTRY_BYTES * entries;
    if (!this.#host.memory.resize(before, this.#usedBytes)) this.#fail(noRoomFor(prefix));
    if (terms.size <= MAX_TOTAL_TERMS) return;
    const cause = `the total of ${describeValue(prefix)} has more than ${MAX_TOTAL_TERMS} keys or documents`;
    this.#fail(
      new MerganserError('VALUE_TOO_LARGE', `${cause}; narrow its prefix or query, or read it without a subscription`),
    );
  }

  #fail(error: unknown): never {
    this.release(error);
    throw error;
  }
}
