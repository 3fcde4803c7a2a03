/**
 * Slows down the guessing of credentials: each wrong attempt from a network is answered later than the one before.
 * Correct credentials are never delayed, so an attacker cannot lock out clients behind the same address. Example: the
 * first three wrong attempts are answered at once, the next ones after 100, 200 and 400 ms.
 */
import type { NodeLog } from '../runtime/log.js';
import { backoff } from '../../base/backoff.js';

const FIRST_DELAY_MS = 100;
/** The longest delay. It is below the handshake timeout of a dialling node, so that such a node learns the reason. */
const MAX_DELAY_MS = 3_000;
/** Number of attempts without a delay, because people make mistakes. */
const FREE_ATTEMPTS = 3;
/** After this time without another attempt, a network is forgotten. */
const QUIET_MS = 60_000;
const MAX_NETWORKS = 10_000;
/**
 * The maximum number of log lines per QUIET_MS. An attacker with many addresses could otherwise flood the system log
 * until it drops the audit entries.
 */
const MAX_LINES = 100;
const IPV6_GROUPS = 8;

/** Wrong attempts of one network with pauses of less than QUIET_MS. */
interface Burst {
  readonly count: number;
  /** The codes of their errors. */
  readonly codes: Set<string>;
  /** The time of the last attempt. */
  readonly at: number;
}

export class FailedAttempts {
  readonly #log: NodeLog;
  readonly #now: () => number;
  /** By network (`networkOf`), in LRU order: the network that has been quiet longest comes first. */
  readonly #bursts = new Map<string, Burst>();
  /** The current period of the log's rate limit: its number of lines, including suppressed ones, and its end time. */
  #period = { lines: 0, end: Number.NEGATIVE_INFINITY };

  /** @param now a monotonic clock, in milliseconds */
  constructor(log: NodeLog, now: () => number) {
    this.#log = log;
    this.#now = now;
  }

  /**
   * Counts a wrong attempt, and returns the delay for its answer in milliseconds. Logs the attempts 1, 10, 100 and so
   * on of a burst, and the first one with each code.
   * @param audit the administrative action that was attempted
   */
  noteFailure(address: string, code: string, audit?: string): number {
    const now = this.#now();
    const network = networkOf(address);
    this.#forgetOldBursts(now);
    const { count: before = 0, codes = new Set<string>() } = this.#bursts.get(network) ?? {};
    const count = before + 1;
    const isNewCode = !codes.has(code);
    // Delete and reinsert, to move the network to the end of the LRU order.
    this.#bursts.delete(network);
    this.#bursts.set(network, { count, codes: codes.add(code), at: now });
    const isPowerOfTen = Number.isInteger(Math.log10(count));
    if (isNewCode || isPowerOfTen)
      this.#logAttempt({ ...(audit !== undefined && { audit }), code, from: address, count }, now);
    if (count <= FREE_ATTEMPTS) return 0;
    const doublings = count - FREE_ATTEMPTS - 1;
    return backoff(doublings, FIRST_DELAY_MS, MAX_DELAY_MS);
  }

  /** Forgets quiet networks, and the oldest ones if there are too many. */
  #forgetOldBursts(now: number): void {
    for (const [oldest, { at }] of this.#bursts) {
      if (at > now - QUIET_MS && this.#bursts.size < MAX_NETWORKS) break;
      this.#bursts.delete(oldest);
    }
  }

  #logAttempt(fields: Readonly<Record<string, unknown>>, now: number): void {
    if (now >= this.#period.end) this.#period = { lines: 0, end: now + QUIET_MS };
    const line = ++this.#period.lines;
    if (line > MAX_LINES) return;
    const rest = line === MAX_LINES ? ', and further ones are not logged for up to a minute' : '';
    this.#log.warn(fields, `refused missing or wrong credentials; repeated attempts are slowed down${rest}`);
  }
}

/**
 * The unit by which senders are counted: a whole IPv4 address, or the /64 prefix of an IPv6 address. One subscriber
 * usually controls all addresses of a /64.
 */
export function networkOf(address: string): string {
  if (address.includes('.') || !address.includes(':')) return address;
  // `::` stands for as many groups of zeros as are missing.
  const [front = [], back = []] = address.split('::').map((part) => part.split(':').filter((group) => group !== ''));
  const groups = [...front, ...Array.from({ length: IPV6_GROUPS - front.length - back.length }, () => '0'), ...back];
  return groups.slice(0, IPV6_GROUPS / 2).join(':');
}
