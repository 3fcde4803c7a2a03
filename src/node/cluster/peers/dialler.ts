/**
 * Keeps this node connected to others. It dials the seeds, the nodes that it was configured to join, for as long as the
 * node runs. It dials other members for as long as member-dialler.ts selects them.
 *
 * After each failure and interruption it dials again, with a jittered back-off. Example: a seed is down. This node
 * dials it again after at most 50, 100 and 200 ms, then every 250 ms, and after 240 attempts twice a second.
 *
 * Each address is a `DialTarget`, which cycles through three states:
 *
 *   dialling    `#dial` has begun an attempt (dial-attempt.ts)
 *   connected   the socket is open, and was passed to `opened`
 *   waiting     the attempt has failed or the connection has ended; `#scheduleRedial` has set a timer
 *
 * A target also records how its last connection ended (the error `code`, and `trouble` as text). Its `cancel` stops the
 * current attempt or timer. A *link* is a connection to another node, dialled by either side.
 *
 * If one side refused the other, the error code of the refusal selects the pause (`#pauseMs`). The most common case:
 * two nodes dial each other, and the replicator closes one of the two connections with DUPLICATE_LINK. The node that
 * has dialled the closed connection pauses until the remaining connection ends.
 */
import type { WebSocket } from 'ws';
import type { NodeLog } from '../../runtime/log.js';
import { type DialFailure, isRedundant, REPORT_DIAL_FAILURE_AFTER_MS, type SeedStatus } from '../status.js';
import type { Timers } from '../../runtime/timers.js';
import { DialAttempt, type DialCredentials } from './dial-attempt.js';
import { DialTarget } from './dial-target.js';
import { TRANSIENT_CODES } from './refusals.js';
import { backoff } from '../../../base/backoff.js';

/** The pause after the first failure. It doubles with each further one. */
const FIRST_PAUSE_MS = 50;
/**
 * The longest pause during the first QUICK_ATTEMPTS. A restarted node is back within seconds and may not know the other
 * nodes, so it depends on being dialled soon.
 */
const QUICK_PAUSE_MS = 250;
const QUICK_ATTEMPTS = 240;
/**
 * The longest pause after the first QUICK_ATTEMPTS. A restarted server waits one second to be dialled (`returnMs`),
 * and this pause must be shorter. Otherwise a server without seeds would become ready while it is still empty.
 */
const MAX_PAUSE_MS = 500;
/**
 * The pause after DUPLICATE_LINK if this node has no link. Only the other node knows the remaining connection, so
 * `noteLinkEnd` will not report its end, and this node must poll.
 */
const UNKNOWN_LINK_PAUSE_MS = 5_000;
/**
 * The pause after DUPLICATE_LINK if this node has a link; `noteLinkEnd` cuts it short. Also the longest pause for an
 * address that leads to this node itself. It is long so that an idle cluster causes no traffic.
 */
const LONG_PAUSE_MS = 600_000;

export interface DiallerOptions {
  readonly timers: Timers;
  readonly log: NodeLog;
  readonly credentials: DialCredentials | undefined;
  /** Called with each new connection, and with the names of the nodes that the certificate of the other side is for. */
  opened(socket: WebSocket, target: DialTarget, certifiedNodes?: ReadonlySet<string>): void;
  /** Whether this node has a link that can be the reason for DUPLICATE_LINK. */
  hasLinks(): boolean;
}

export class Dialler {
  readonly #options: DiallerOptions;
  readonly #seeds = new Map<string, DialTarget>();
  /** Addresses from the member table. */
  readonly #members = new Map<string, DialTarget>();
  /** Counts the calls of `noteLinkEnd`, so that `#pauseMs` can detect that a link has ended during an attempt. */
  #endedLinks = 0;
  #isStopped = false;

  constructor(options: DiallerOptions) {
    this.#options = options;
  }

  seeds(): SeedStatus[] {
    return Array.from(this.#seeds.values(), ({ status }) => status);
  }

  unmetSeeds(): string[] {
    return [...this.#seeds.values()].flatMap(({ isMet, url }) => (isMet ? [] : url));
  }

  /** Why the node cannot connect to a peer with these addresses; undefined if no attempt has failed. */
  failureAt(addresses: readonly string[]): DialFailure | undefined {
    for (const url of addresses) {
      const target = this.#seeds.get(url) ?? this.#members.get(url);
      if (target === undefined) continue;
      const { code, trouble, failingSince } = target;
      if (failingSince !== undefined && trouble !== undefined)
        return { url, code: code ?? 'CONNECT_FAILED', trouble, forMs: Math.round(performance.now() - failingSince) };
    }
    return undefined;
  }

  isSeed(target: DialTarget): boolean {
    return this.#seeds.get(target.url) === target;
  }

  /** Connects to a seed, now and after every interruption. */
  dialSeed(url: string): void {
    if (!this.#seeds.has(url)) this.#add(url, this.#seeds);
  }

  /**
   * Sets the addresses to dial besides the seeds. An address that is no longer among them is dropped only if it is
   * waiting: a running attempt and an open connection stay.
   */
  dialMembers(urls: ReadonlySet<string>): void {
    for (const [url, target] of this.#members) {
      if (urls.has(url) || target.state !== 'waiting') continue;
      target.cancel?.();
      this.#members.delete(url);
    }
    for (const url of urls) {
      const target = this.#seeds.get(url) ?? this.#members.get(url);
      if (target === undefined) this.#add(url, this.#members);
      // A seed can be a member too. Attempts then announce to the other node that the cluster counts it as a member.
      else target.isMember = true;
    }
  }

  /**
   * Called when a link has ended. Redials all addresses that wait after DUPLICATE_LINK, because the ended link may have
   * been the remaining connection to one of them.
   */
  noteLinkEnd(): void {
    this.#endedLinks += 1;
    for (const target of this.#targets())
      if (target.state === 'waiting' && target.code === 'DUPLICATE_LINK') this.#dialAfter(target, FIRST_PAUSE_MS);
  }

  /** Cancels all attempts. Open connections stay. */
  stop(): void {
    this.#isStopped = true;
    for (const target of this.#targets()) target.cancel?.();
  }

  #targets(): DialTarget[] {
    return [...this.#seeds.values(), ...this.#members.values()];
  }

  #add(url: string, targets: Map<string, DialTarget>): void {
    const target = new DialTarget(url);
    target.isMember = targets === this.#members;
    targets.set(url, target);
    this.#dial(target);
  }

  #dial(target: DialTarget): void {
    if (this.#isStopped) return;
    target.state = 'dialling';
    target.endedLinksBefore = this.#endedLinks;
    const opened = (socket: WebSocket, certifiedNodes?: ReadonlySet<string>): void => {
      target.cancel = undefined;
      target.noteConnected();
      this.#options.opened(socket, target, certifiedNodes);
    };
    const ended = (reason: string): void => this.#scheduleRedial(target, reason);
    try {
      const attempt = new DialAttempt(target, this.#options.credentials, { opened, ended });
      target.cancel = () => attempt.cancel();
    } catch (error) {
      ended((error as Error).message);
    }
  }

  /** Records a failed attempt or an ended connection, and sets the timer for the next attempt. */
  #scheduleRedial(target: DialTarget, reason: string): void {
    target.state = 'waiting';
    target.failures += 1;
    if (reason !== '') target.trouble = reason;
    target.trouble ??= 'the connection was closed';
    // A duplicate connection, or one to this node itself, is no failure to report.
    if (isRedundant(target)) target.failingSince = undefined;
    else target.failingSince ??= performance.now();
    this.#logFailure(target);
    this.#dialAfter(target, this.#pauseMs(target));
  }

  /** Warns once when attempts have failed for REPORT_DIAL_FAILURE_AFTER_MS. All other failures are debug messages. */
  #logFailure(target: DialTarget): void {
    const { url, failures, trouble, failingSince } = target;
    const isLasting = failingSince !== undefined && performance.now() - failingSince > REPORT_DIAL_FAILURE_AFTER_MS;
    if (isLasting && !target.isLogged) {
      target.isLogged = true;
      this.#options.log.warn({ url, trouble }, 'cannot connect to another node');
    } else this.#options.log.debug({ seed: url, failures, trouble }, 'dialling again');
  }

  /** Dials after the pause, with jitter: after 50 to 100 % of `pauseMs`. */
  #dialAfter(target: DialTarget, pauseMs: number): void {
    target.cancel?.();
    if (this.#isStopped) return;
    target.cancel = this.#options.timers.after(pauseMs * (0.5 + Math.random() / 2), () => this.#dial(target));
  }

  /** The pause before the next attempt, which depends on the code with which the last connection was closed. */
  #pauseMs({ code, failures, endedLinksBefore }: DialTarget): number {
    if (code === undefined || TRANSIENT_CODES.has(code))
      return backoff(failures - 1, FIRST_PAUSE_MS, failures < QUICK_ATTEMPTS ? QUICK_PAUSE_MS : MAX_PAUSE_MS);
    if (code === 'DUPLICATE_LINK') {
      // Retry soon if a link has ended since the attempt began: it may be the link that made this one a duplicate.
      const hasLinkEnded = endedLinksBefore !== this.#endedLinks;
      if (hasLinkEnded) return FIRST_PAUSE_MS;
      return this.#options.hasLinks() ? LONG_PAUSE_MS : UNKNOWN_LINK_PAUSE_MS;
    }
    // Short pauses first: a DNS name of the whole cluster can resolve to this node several times, and then to another.
    if (code === 'SELF_LINK') return backoff(failures, FIRST_PAUSE_MS, LONG_PAUSE_MS);
    // A refusal that an operator can remedy at any time, such as a wrong secret or name.
    return MAX_PAUSE_MS;
  }
}
