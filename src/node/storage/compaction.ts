/**
 * Removes deleted data from the files of one store, at all of its members.
 *
 *   purge        waits until the traces of deleted keys have left the memory (store/features/erasure/traces.ts)
 *   compaction   a purge, and then a checkpoint, the scrub of the spill file and the removal of deleted objects
 *
 * A request for either is a replicated register with a timestamp, its *ticket*. So a member that is down acts when it
 * returns. Members report on a compaction in a replicated map. Each store also compacts by itself, twice a day.
 */
import { MerganserError } from '../../base/error.js';
import { toMilliseconds } from '../../base/hlc.js';
import { accessOf } from '../../store/api/store.js';
import type { Engine } from '../../store/engine.js';
import { addedMarksOf } from '../../store/features/erasure/added-marks.js';
import { Traces } from '../../store/features/erasure/traces.js';
import { RESERVED } from '../../store/replica/reserved-names.js';
import { mayWriteInBackground } from '../../store/writes/background-writes.js';
import { Turn } from '../../system/turn.js';
import { eraseRepliesInSessions } from './erased-replies.js';

const HOUR_MS = 3_600_000;
/** The first run is early, so that a node that restarts daily compacts too. Each begins up to an hour later. */
const ROUTINE: Routine = { firstMs: HOUR_MS, everyMs: 10 * HOUR_MS, staggerMs: HOUR_MS };
/** The routine has done the work of an older request. */
const REQUEST_MS = 24 * HOUR_MS;
/** A purge ends if no trace has gone for this long. */
const PATIENCE_MS = 5000;
/** The same for a backup while a member is away, when some traces are likely to stay. */
const SHORT_PATIENCE_MS = 1500;
/** A member that has not begun within this time is not awaited. */
const BEGIN_MS = 30_000;
const POLL_MS = 50;
const NAME = RESERVED.compaction.prefix;

type Routine = Readonly<Record<'firstMs' | 'everyMs' | 'staggerMs', number>>;
type Kind = 'purge' | 'files';

/** A member's report; without `waiting`, it has only begun. */
interface Report {
  readonly ticket: number;
  readonly waiting?: readonly string[];
}

export interface CompactionResult {
  /** What is left of deleted data, and why, in sentences. */
  readonly waiting: readonly string[];
}

export interface CompactionOptions {
  readonly store: Engine;
  /** Monotonic time in milliseconds. */
  readonly now: () => number;
  /** Errors: SHUTTING_DOWN. */
  readonly pause: (ms: number) => Promise<void>;
  /** Rewrites the files. Returns what is left in them. */
  readonly rewriteFiles: () => Promise<readonly string[]>;
  /** Names the files that only the operator may delete. */
  readonly setAside: () => Promise<readonly string[]>;
  readonly onError: (error: unknown) => void;
  readonly routine?: Routine | undefined;
}

export class Compaction {
  readonly #options: CompactionOptions;
  readonly #store: Engine;
  readonly #marks: ReturnType<typeof addedMarksOf>;
  #hasNewRequest = true;
  #purgedTicket = 0;
  #purging: Promise<unknown> | undefined;
  #isCompacting = false;
  #routineAt: number | undefined;
  /** The number of writes at the last compaction that has left nothing. */
  #cleanAtWrites = 0;

  constructor(options: CompactionOptions) {
    this.#options = options;
    this.#store = options.store;
    this.#marks = addedMarksOf(accessOf(options.store));
    options.store.watchReservedNames(NAME.slice(0, 3), (name) => (this.#hasNewRequest ||= name.startsWith(NAME)));
  }

  /** Call it after each step of a ready node. */
  step(now: number): void {
    this.#marks.run();
    const { firstMs, everyMs, staggerMs } = this.#options.routine ?? ROUTINE;
    this.#routineAt ??= now + firstMs + Math.random() * staggerMs;
    const isRoutineDue = now >= this.#routineAt;
    if (!(this.#hasNewRequest || isRoutineDue) || this.#isCompacting || !this.#mayWrite) return;
    const [purge, files] = [this.#ticket('purge'), this.#ticket('files')];
    const report = this.#reportOf(this.#store.replica.node);
    if (files > (report?.waiting === undefined ? 0 : report.ticket)) return this.#begin(() => this.#answer(files));
    if (isRoutineDue) {
      this.#routineAt = now + everyMs + Math.random() * staggerMs;
      if (this.#writes !== this.#cleanAtWrites) this.#begin(() => this.#compact(/* isRequested */ false));
    } else if (this.#purging === undefined) {
      this.#hasNewRequest = false;
      if (purge <= this.#purgedTicket) return;
      this.#purgedTicket = purge;
      this.#purging = this.#inBackground(this.#purge(false, true)).finally(() => (this.#purging = undefined));
    }
  }

  /** Has all members hurry to remove the traces of the keys that are deleted now. Errors: those of writes. */
  requestPurge(): void {
    this.#request('purge');
  }

  /**
   * Before a backup: resolves once it would not name a key whose deletion all members have. Returns the obstacles, if
   * traces stay.
   */
  async purge(): Promise<string[]> {
    if (!this.#mayWrite) return [];
    const patienceMs = this.obstacles().length > 0 ? SHORT_PATIENCE_MS : PATIENCE_MS;
    if (patienceMs === PATIENCE_MS) await this.#purging;
    let size = 0;
    await this.#inBackground(this.#purge(false, false, patienceMs).then((traces) => ({ size } = traces)));
    return size > 0 ? this.obstacles() : [];
  }

  /** Compacts at all members, and waits for those that are up. Errors: SHUTTING_DOWN, and those of writes. */
  async compact(): Promise<CompactionResult> {
    const { now, pause } = this.#options;
    const { cluster, node: self } = this.#store.replica;
    const members = (): string[] => [self, ...cluster.otherRuns().map(({ node }) => node)];
    for (const node of Object.keys(this.#reports.value())) if (!members().includes(node)) this.#reports.delete(node);
    const [ticket, began] = [this.#request('files'), now()];
    const reportOf = (node: string): Report | undefined =>
      [this.#reportOf(node)].find((report) => report !== undefined && report.ticket >= ticket);
    const isAwaited = (node: string): boolean => {
      if (cluster.absent().includes(node)) return false;
      return reportOf(node) === undefined ? now() - began < BEGIN_MS : reportOf(node)?.waiting === undefined;
    };
    while (members().some(isAwaited)) await pause(POLL_MS);
    const reported = members().flatMap((node) => {
      const unanswered = 'it has not answered, and compacts when it serves again';
      return (reportOf(node)?.waiting ?? [unanswered]).map((text) => `${node}: ${text}`);
    });
    const evicted = this.#store.frontier.evicted.map(
      (node) => `${node}: it is evicted; erase its data folder, and then run merganser rights --recover`,
    );
    return { waiting: [...reported, ...evicted] };
  }

  /** The members and evicted servers for which the traces of deleted keys stay. */
  obstacles(): string[] {
    return [...new Set([...this.#store.replica.cluster.absent(), ...this.#store.frontier.evicted])];
  }

  get #mayWrite(): boolean {
    return mayWriteInBackground(this.#store.replica, accessOf(this.#store), 'joined');
  }

  get #writes(): number {
    return this.#store.replica.vv.dots.reduce((sum, dot) => sum + dot, 0);
  }

  get #reports(): ReturnType<Engine['reservedMap']> {
    return this.#store.reservedMap(`${NAME}reports`);
  }

  #reportOf(node: string): Report | undefined {
    return this.#reports.get(node) as Report | undefined;
  }

  #ticket(kind: Kind): number {
    const ticket = Math.max(0, ...this.#store.reservedRegister<number>(NAME + kind).values());
    return toMilliseconds(ticket) + REQUEST_MS > this.#store.replica.clock.wall ? ticket : 0;
  }

  #request(kind: Kind): number {
    const ticket = this.#store.replica.clock.next();
    this.#store.withoutMemoryCheck(() => this.#store.reservedRegister(NAME + kind).set(ticket));
    return ticket;
  }

  #begin(work: () => Promise<unknown>): void {
    this.#isCompacting = true;
    void this.#inBackground(work()).finally(() => (this.#isCompacting = false));
  }

  async #inBackground(work: Promise<unknown>): Promise<void> {
    await work.catch((error: unknown) => {
      const hasEnded = this.#store.isFenced || (error instanceof MerganserError && error.code === 'SHUTTING_DOWN');
      if (!hasEnded) this.#options.onError(error);
    });
  }

  async #answer(ticket: number): Promise<void> {
    const report = (content: Report): void =>
      this.#store.withoutMemoryCheck(() => this.#reports.set(this.#store.replica.node, { ...content }));
    report({ ticket });
    const waiting = await this.#compact(/* isRequested */ true).catch((error: unknown) => {
      if (error instanceof MerganserError && error.code === 'SHUTTING_DOWN') throw error;
      return [(error as Error).message];
    });
    report({ ticket, waiting });
  }

  async #compact(isRequested: boolean): Promise<string[]> {
    const writes = this.#writes;
    const { size, held } = await this.#purge(/* isThorough */ true, isRequested);
    const obstacles = this.obstacles();
    const cause = obstacles.length > 0 ? `wait for ${obstacles.join(', ')}` : 'are still needed; repeat this later';
    const holders = 'a subscription, a snapshot, a session with exactlyOnce, or a failover within the last hour';
    const waiting = [
      ...(size > 0 ? [`${size} traces of deleted keys ${cause}`] : []),
      ...(held > 0 ? [`the names of ${held} deleted keys stay for ${holders}`] : []),
      ...(await this.#options.rewriteFiles()),
    ];
    if (waiting.length === 0) this.#cleanAtWrites = writes;
    return [...waiting, ...(await this.#options.setAside())];
  }

  /** @param isRequested whether the other members purge too */
  async #purge(isThorough: boolean, isRequested: boolean, patienceMs = PATIENCE_MS): Promise<Traces> {
    const { now, pause } = this.#options;
    const traces = new Traces(accessOf(this.#store), this.#store.ids);
    await new Turn().run(traces.find(isThorough));
    if (traces.needsOthers && !isRequested && this.#mayWrite) this.#purgedTicket = this.#request('purge');
    for (let [size, shrunkAt] = [traces.size, now()]; traces.size > 0 && now() - shrunkAt < patienceMs;) {
      // The pause grows with the work of an update.
      await pause(POLL_MS + traces.size / 200);
      await new Turn().run(traces.update());
      if (traces.size < size) [size, shrunkAt] = [traces.size, now()];
    }
    if (this.#mayWrite) await new Turn().run(eraseRepliesInSessions(this.#store));
    return traces;
  }
}
