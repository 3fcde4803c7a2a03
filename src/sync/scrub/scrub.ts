/**
 * Compares replicas pairwise (comparison.ts), in the background and on request, to detect memory corruption and bugs
 * that the protocol cannot notice. A difference raises an alarm with the names of the affected cells (keys, or their
 * elements). In a comparison, both sides hash their cells into buckets, and narrow down the buckets whose digests
 * differ. This file only schedules comparisons and keeps their results.
 *
 * There are two kinds of comparisons:
 *
 *                 background                                  requested (`merganser verify`), also called *urgent*
 *   started by    the node with the lower name in each pair   the node that received the request
 *   when          about once per minute and peer; ten times   at once; it cancels a comparison in the background
 *                 less often if nothing was written since.
 *                 The most overdue peer comes first
 *   speed         10,000 cells per second, about 1 % of a     all idle time
 *                 processor
 *   repairs       cells of which one side clearly lost data   nothing. With `--repair`: these cells, and those for
 *                                                             which it must guess the right side
 *
 * Example: of the nodes `a`, `b` and `c`, `a` starts the background comparisons with `b` and `c`, and `b` starts the
 * one with `c`. If `a` and `b` cannot decide which of them is right, the alarm remains until an operator allows a
 * guess.
 *
 * A node takes part in at most two comparisons at a time: `#startedHere` (requester.ts) and `#startedByPeer`
 * (responder.ts). `tick` starts and ends them, `run` reads their cells, `receive` passes messages to them, and
 * `agreement` reports the last result for `status`.
 */
import type { Reader } from '../../base/bytes.js';
import type { HasTime } from '../../base/steps.js';
import { fromUtf8 } from '../../base/text.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import { type CellPath, type ReadableName, readableNameOf } from '../../store/replica/cells/cell-path.js';
import type { Replica } from '../../store/replica/replica.js';
import type { Agreement } from './agreement.js';
import type { Ask, Comparison, ComparisonResult } from './comparison.js';
import { type DigestMessage, readDigestMessage, writeDigestMessage } from './digest-message.js';
import type { Links } from '../links.js';
import { isLinked, type Member } from '../membership/member.js';
import type { Link } from '../link.js';
import { checkOwnWrites } from '../replication/diverged-writes.js';
import { type RepairMode, Requester } from './requester.js';
import { Responder } from './responder.js';
import { listNames } from './name-list.js';

/** Speed of comparisons in the background. */
const CELLS_PER_MS = 10;
/** The most cells that a comparison saves up, or reads in one call. */
const MAX_CELLS = 4_000;
/** Cells that are read before the time is checked again. */
const PORTION_CELLS = 100;
/** A comparison is given up if the other side sends nothing for this long, plus the time needed to read all cells. */
const TIMEOUT_MS = 60_000;
/** If nothing was written since the last comparison, the next one is delayed by this factor. */
const IDLE_FACTOR = 10;
/**
 * The pause after a comparison is `scrubMs` for each this many cells that it has read, up to MAX_REST_MS. By default, a
 * large store so rests ten times as long as it compares.
 */
const CELLS_PER_INTERVAL = 60_000;
const MAX_REST_MS = 3_600_000;
/** After a difference or a failed attempt, the next comparison follows this many times sooner. */
const RETRY_FACTOR = 4;
/** Number of differing cells whose names are kept for `status`. */
const KEPT_NAMES = 100;
/** The reason that is reported if a comparison is refused or cancelled in favour of another one. */
const BUSY = 'it is being compared with another node';

/** The result of the last comparison with a peer. */
interface Verdict {
  /** Time of the comparison by the driver's clock. */
  readonly at: number;
  /** The fraction of the data that could be compared. The rest was being written. */
  readonly share: number;
  /** The first differing cells, and whether there are more of them. */
  readonly differing: readonly ReadableName[];
  readonly more: boolean;
}

export interface ScrubOptions {
  /** The usual interval between two background comparisons with the same peer. */
  readonly scrubMs: number;
}

/** A requested comparison; `outcome` is set when it has finished. */
export interface RequestedComparison {
  readonly member: Member;
  /** Whether to repair the differences, even if that requires guessing which replica is right. */
  readonly repair: boolean;
  outcome: ComparisonResult | undefined;
}

/** A comparison in progress. */
interface Running {
  readonly comparison: Comparison;
  /** Undefined for a background comparison, and for a comparison that a peer has started. */
  readonly request: RequestedComparison | undefined;
  /** The start of the timeout: when the other side last sent a message, or this side last read a long cell. */
  activeAt: number;
  /** The cells that it may read now. An urgent comparison has no limit. */
  allowedCells: number;
}

export class Scrub {
  readonly #replica: Replica;
  readonly #options: ScrubOptions;
  readonly #links: Links;
  readonly #verdicts = new WeakMap<Member, Verdict>();
  /** When the next comparison with each member is due. */
  readonly #nextAt = new WeakMap<Member, number>();
  /** This node's version vector at the last comparison with each member. */
  readonly #comparedVectors = new WeakMap<Member, VersionVector>();
  /** Requested comparisons that have not started yet, oldest first. */
  #requests: RequestedComparison[] = [];
  #startedHere: Running | undefined;
  #startedByPeer: Running | undefined;
  /** Counts the comparisons that this node has started. */
  #lastId = 0;
  #tickedAt = 0;

  constructor(replica: Replica, options: ScrubOptions, links: Links) {
    this.#replica = replica;
    this.#options = options;
    this.#links = links;
    // A tombstone that is dropped during a comparison would look like a lost cell, so the comparison must skip it.
    replica.onDrop.add((dropped) => {
      for (const running of this.#running) running.comparison.noteDropped(dropped);
    });
    replica.rows.onEnd.add((cell) => {
      for (const running of this.#running) running.comparison.noteDropped(new Set([cell]));
    });
  }

  /** Queues a comparison with a peer, ahead of all background comparisons. Its result will appear in `outcome`. */
  request(member: Member, repair: boolean): RequestedComparison {
    const request: RequestedComparison = { member, repair, outcome: undefined };
    this.#requests.push(request);
    return request;
  }

  /** Ends a request whose result is no longer awaited, so that it repairs nothing later. */
  withdraw(request: RequestedComparison): void {
    this.#requests = this.#requests.filter((other) => other !== request);
    if (this.#startedHere?.request === request) this.#startedHere.comparison.cancel('the request was withdrawn');
  }

  /** Whether the next `tick` would start a requested comparison. */
  get canStartRequest(): boolean {
    return this.#requests.length > 0 && this.#startedHere?.request === undefined;
  }

  /** Whether `run` has cells to read. */
  get hasWork(): boolean {
    return this.#running.some(mayRead);
  }

  /** Whether someone waits for the result of `run`. */
  get isUrgent(): boolean {
    return this.#running.some(({ comparison }) => comparison.isUrgent && comparison.hasWork);
  }

  /** The cells that the running requested comparison has read here. */
  get requestedWork(): number {
    return this.#startedHere?.request === undefined ? 0 : this.#startedHere.comparison.work;
  }

  /** The comparison result for a peer. */
  agreement(member: Member, now: number): Agreement {
    const verdict = this.#verdicts.get(member);
    return {
      state: stateOf(member, verdict, this.#replica.vv),
      comparedAgeMs: verdict === undefined ? undefined : Math.max(0, now - verdict.at),
      comparedShare: verdict?.share,
      differing: verdict?.differing ?? [],
      more: verdict?.more ?? false,
    };
  }

  /** Processes a DIGEST message, or ignores it if its comparison has ended. Errors: MALFORMED_MESSAGE. */
  receive(link: Link, r: Reader, now: number): void {
    const message = readDigestMessage(r, link.actors);
    // Throws if the peer claims writes of this node that this node has never sent.
    if ('vv' in message) checkOwnWrites(message.vv, this.#replica);
    if (message.kind === 'ask') return this.#serve(link, message, now);
    const running = this.#running.find(({ comparison }) => comparison.link === link && comparison.id === message.id);
    if (running === undefined) return;
    running.activeAt = now;
    running.comparison.receive(message);
    if (running.comparison.outcome !== undefined) this.#finish(running, now);
  }

  /** Allows the running comparisons further cells, ends those that have failed, and starts the next one. */
  tick(now: number): void {
    const earnedCells = Math.ceil((now - this.#tickedAt) * CELLS_PER_MS);
    // `cells.end` is an upper bound for the number of cells.
    const timeoutMs = TIMEOUT_MS + (this.#replica.cells.end + this.#replica.slots.foldedFields) / CELLS_PER_MS;
    this.#tickedAt = now;
    if (this.#requests.length > 0) this.#cancelBackground(this.#startedHere, now);
    for (const running of this.#running) {
      const { comparison } = running;
      running.allowedCells = Math.min(MAX_CELLS, running.allowedCells + earnedCells);
      const isLinkOpen = this.#links.get(comparison.link.id) === comparison.link;
      // The other side reads the same cells, and may begin when this side has ended.
      if (comparison.hasWork) running.activeAt = now;
      if (!isLinkOpen) comparison.abortLocally('the connection is lost');
      else if (now - running.activeAt > timeoutMs + comparison.work / CELLS_PER_MS)
        comparison.abortLocally('it took too long');
      else comparison.step(0);
      if (comparison.outcome !== undefined) this.#finish(running, now);
    }
    if (this.#startedHere === undefined) this.#startNext(now);
  }

  /** Reads a portion of cells for each comparison, and more while there is time. */
  run(now: number, hasTime: HasTime): void {
    for (const running of this.#running)
      for (let left = MAX_CELLS; left > 0 && mayRead(running); left -= PORTION_CELLS) {
        const cells = running.comparison.isUrgent ? PORTION_CELLS : Math.min(PORTION_CELLS, running.allowedCells);
        running.allowedCells = Math.max(0, running.allowedCells - cells);
        running.comparison.step(cells);
        if (running.comparison.outcome !== undefined) this.#finish(running, now);
        if (!hasTime()) break;
      }
  }

  get #running(): Running[] {
    return [this.#startedHere, this.#startedByPeer].filter((running) => running !== undefined);
  }

  /** Cancels `running` if it is a background comparison, to make room for an urgent one. */
  #cancelBackground(running: Running | undefined, now: number): void {
    if (running === undefined || running.comparison.isUrgent) return;
    running.comparison.cancel(BUSY);
    this.#finish(running, now);
  }

  #startNext(now: number): void {
    const request = this.#requests.shift();
    if (request === undefined) this.#startMostOverdue(now);
    else this.#startRequested(request, now);
  }

  #startRequested(request: RequestedComparison, now: number): void {
    const link = this.#links.to(request.member);
    if (link !== undefined) return this.#start(link, request, now);
    request.outcome = {
      compared: false,
      reason: 'there is no connection',
      share: 0,
      differing: [],
      differingCount: 0,
      repaired: 0,
    };
  }

  #startMostOverdue(now: number): void {
    let next: { readonly link: Link; readonly due: number } | undefined;
    for (const link of this.#links.all()) {
      const { member } = link;
      // A member with a lower name starts the comparisons with this node itself.
      if (member === undefined || member.node < this.#replica.node) continue;
      const due = this.#nextAt.get(member);
      // A new member has no due time yet. Its first comparison follows after one interval.
      if (due === undefined) this.#nextAt.set(member, now + this.#options.scrubMs);
      else if (now >= due && (next === undefined || due < next.due)) next = { link, due };
    }
    if (next !== undefined) this.#start(next.link, undefined, now);
  }

  #start(link: Link, request: RequestedComparison | undefined, now: number): void {
    // Both sides may start at the same time, so their ids must differ: the node with the higher name uses odd ids.
    const hasHigherName = this.#replica.node > link.admittedMember.node;
    this.#lastId++;
    const id = 2 * this.#lastId + (hasHigherName ? 1 : 0);
    // The seed differs for each comparison (0x9e3779b1 scatters consecutive ids), so that the cells are distributed
    // differently over the buckets.
    const seed = (Math.imul(this.#lastId, 0x9e3779b1) ^ (now * 1000)) >>> 0;
    const options = { id, urgent: request !== undefined, mode: modeOf(request), seed };
    const comparison = new Requester(this.#replica, link, options, (message) => this.#send(link, message));
    this.#startedHere = { comparison, request, activeAt: now, allowedCells: 0 };
  }

  /** Takes part in a comparison that a peer has started. */
  #serve(link: Link, ask: Ask, now: number): void {
    if (ask.urgent) this.#cancelBackground(this.#startedByPeer, now);
    if (this.#startedByPeer !== undefined) {
      this.#send(link, { kind: 'later', id: ask.id, reason: BUSY });
      return;
    }
    const comparison = new Responder(this.#replica, link, ask, (message) => this.#send(link, message));
    this.#startedByPeer = { comparison, request: undefined, activeAt: now, allowedCells: 0 };
  }

  #send(link: Link, message: DigestMessage): void {
    this.#links.send(link, writeDigestMessage(message, this.#replica.actors, link.actors.confirmedDefinitions));
  }

  /** Handles a comparison that has ended. */
  #finish(running: Running, now: number): void {
    const { comparison, request } = running;
    const outcome = comparison.outcome as ComparisonResult;
    const wasStartedHere = running === this.#startedHere;
    if (wasStartedHere) this.#startedHere = undefined;
    else this.#startedByPeer = undefined;
    if (request !== undefined) request.outcome = outcome;
    const { member } = comparison.link;
    if (member === undefined) return;
    if (wasStartedHere) this.#schedule(member, outcome, comparison.work, now);
    if (outcome.compared) this.#recordVerdict(member, outcome, now);
  }

  /** Keeps the result for `status`, and reports differences and repairs. */
  #recordVerdict(member: Member, outcome: ComparisonResult, now: number): void {
    const differing = outcome.differing.slice(0, KEPT_NAMES).map((name: CellPath) => readableNameOf(name, readable));
    const more = outcome.differingCount > differing.length;
    this.#verdicts.set(member, { at: now, share: outcome.share, differing, more });
    const names = listNames(differing, outcome.differingCount);
    if (differing.length > 0)
      this.#links.report('different', member.node, `${member.node} has different data: ${names}`);
    if (outcome.repaired > 0)
      this.#links.report('repaired', member.node, `${outcome.repaired} of these were repaired: ${names}`);
  }

  /** Determines when the next comparison with a member is due. @param cells the number that the last one has read */
  #schedule(member: Member, { compared, differing }: ComparisonResult, cells: number, now: number): void {
    const { vv } = this.#replica;
    const { scrubMs } = this.#options;
    const lastCompared = this.#comparedVectors.get(member);
    this.#comparedVectors.set(member, vv.clone());
    const isIdle = compared && lastCompared?.covers(vv) === true;
    const restMs = Math.min(MAX_REST_MS, (scrubMs * Math.max(1, cells)) / CELLS_PER_INTERVAL);
    let waitMs = Math.max(scrubMs, restMs);
    if (differing.length > 0 || !compared) waitMs = scrubMs / RETRY_FACTOR;
    else if (isIdle) waitMs = Math.max(waitMs, IDLE_FACTOR * scrubMs);
    this.#nextAt.set(member, now + waitMs);
  }
}

function mayRead({ comparison, allowedCells }: Running): boolean {
  return comparison.hasWork && (comparison.isUrgent || allowedCells > 0);
}

function stateOf(member: Member, verdict: Verdict | undefined, vv: VersionVector): Agreement['state'] {
  if (verdict !== undefined && verdict.differing.length > 0) return 'DIFFERENT';
  if (!isLinked(member)) return 'unknown';
  const hasSameWrites = member.acknowledged.covers(vv) && vv.covers(member.acknowledged);
  return hasSameWrites ? 'equal' : 'catching up';
}

/** The row "repairs" of the table in the header: `repair` fixes clear losses, `guess` all cells, and `report` none. */
function modeOf(request: RequestedComparison | undefined): RepairMode {
  if (request === undefined) return 'repair';
  return request.repair ? 'guess' : 'report';
}

/** Decodes a name as UTF-8. If the name is not valid UTF-8, returns its bytes as numbers. */
export function readable(bytes: Uint8Array): string {
  try {
    return fromUtf8(bytes);
  } catch {
    return bytes.join(' ');
  }
}
