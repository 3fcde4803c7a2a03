/**
 * Remembers why connections between nodes were refused, for three consumers:
 *
 *   the node's status     shows the connections that this node has refused: `noteIncoming` → `recent`
 *   the readiness check   needs the last *exclusion*, a refusal that keeps this node out of its cluster:
 *                         `note` → `exclusion`. It also needs evidence that the node belongs to a cluster:
 *                         `noteDiallingMember` → `diallingMember`
 *   the log               rate-limits its warnings with `needsWarning`
 */
import type { ErrorCode } from '../../../base/error.js';
import type { Refusal } from '../readiness.js';

/** These codes close an unneeded connection: a duplicate link, a link to this node itself, or one to a non-member. */
export const SURPLUS_CODES: ReadonlySet<string> = new Set(['DUPLICATE_LINK', 'SELF_LINK', 'NOT_A_MEMBER']);
/**
 * After these codes, the node retries soon. STALE_INCARNATION is transient too: the refused node may have a newer
 * incarnation (the number of its run) by the next attempt.
 */
export const TRANSIENT_CODES: ReadonlySet<string> = new Set([
  'NOT_READY',
  'PEER_LEFT',
  'PEER_SILENT',
  'STALE_INCARNATION',
]);
/** With these codes, nodes of one cluster refuse each other until an operator removes the cause. */
const EXCLUDING_CODES: ReadonlySet<string> = new Set([
  'BAD_CERTIFICATE',
  'CLOCK_SKEW',
  'DUPLICATE_NODE',
  'TOO_MANY_ACTORS',
  'TOO_MANY_MEMBERS',
  'UNSUPPORTED_VERSION',
]);

/** Refusals that are repeated at each attempt for as long as their cause lasts. */
const LASTING_CODES: ReadonlySet<string> = new Set([...EXCLUDING_CODES, 'DIVERGED_WRITES', 'WRONG_CLUSTER']);

/** How long `exclusion` and `diallingMember` report an event. Longer than the interval between two dial attempts. */
const READINESS_MEMORY_MS = 5_000;
/** How many refusals `status` shows, and for how long. */
const MAX_REFUSALS = 8;
const STATUS_MEMORY_MS = 60_000;
/** A node that dials again after each refusal is logged once in this time. */
const LOG_INTERVAL_MS = 600_000;
/** The most entries of `#loggedAt`. It is limited because any stranger can cause new entries. */
const MAX_LOGGED = 100;

export class Refusals {
  /**
   * The last refused connection for each code and address, oldest first. The message is not part of the key, because it
   * may contain the time and then differs with each attempt.
   */
  readonly #incoming = new Map<string, { readonly code: string; readonly description: string; readonly at: number }>();
  #exclusion: (Refusal & { readonly at: number }) | undefined;
  #diallingMember: { readonly from: string; readonly at: number } | undefined;
  /** When the last warning was logged for each code and address, oldest first. */
  readonly #loggedAt = new Map<string, number>();

  /** Records why this node or a peer closed a connection, if the reason is an exclusion. */
  note(code: string, message: string): void {
    if (EXCLUDING_CODES.has(code)) this.#exclusion = { code: code as ErrorCode, message, at: performance.now() };
  }

  /**
   * Returns whether the caller should log a warning for a closed connection, and if so, counts the warning as logged. A
   * persistent refusal gets one warning per LOG_INTERVAL_MS, because two nodes that refuse each other for days would
   * otherwise write tens of megabytes.
   * @param now in milliseconds
   */
  needsWarning(code: string, address: string, now: number = performance.now()): boolean {
    if (SURPLUS_CODES.has(code)) return false;
    if (TRANSIENT_CODES.has(code)) return true;
    const cause = `${code} ${address}`;
    if (now - (this.#loggedAt.get(cause) ?? Number.NEGATIVE_INFINITY) < LOG_INTERVAL_MS) return false;
    setNewest(this.#loggedAt, cause, now, MAX_LOGGED);
    return true;
  }

  /** Records that this node refused a connection that another one had opened. */
  noteIncoming(code: string, message: string, from: string): void {
    // Refusing an evicted process is the intended result, not a problem.
    if (SURPLUS_CODES.has(code) || TRANSIENT_CODES.has(code) || code === 'EVICTED') return;
    const refusal = { code, description: `${code}: ${message} (from ${from})`, at: performance.now() };
    setNewest(this.#incoming, `${code} ${from}`, refusal, MAX_REFUSALS);
  }

  /**
   * Forgets the lasting refusals, because the new link may be the one that was refused. An address does not tell: this
   * node may have dialled the link itself. A node that is still refused is listed again at its next attempt.
   */
  noteNewLink(): void {
    for (const [cause, { code }] of this.#incoming) if (LASTING_CODES.has(code)) this.#incoming.delete(cause);
  }

  /** Records that a dialling node knows this node as a member. Called before either side can refuse the link. */
  noteDiallingMember(from: string): void {
    this.#diallingMember = { from, at: performance.now() };
  }

  /** The address of a node that has recently dialled this node and knows it as a member of its cluster. */
  get diallingMember(): string | undefined {
    const last = this.#diallingMember;
    return last !== undefined && performance.now() - last.at < READINESS_MEMORY_MS ? last.from : undefined;
  }

  /** Describes the recently refused connections of other nodes. */
  recent(): string[] {
    const since = performance.now() - STATUS_MEMORY_MS;
    for (const [cause, { at }] of this.#incoming) if (at < since) this.#incoming.delete(cause);
    return [...this.#incoming.values()].map(
      ({ description }) => `refused a connection of another node: ${description}`,
    );
  }

  /** The reason why another node of the cluster and this one cannot link, if they tried recently. */
  get exclusion(): Refusal | undefined {
    const last = this.#exclusion;
    return last !== undefined && performance.now() - last.at < READINESS_MEMORY_MS ? last : undefined;
  }
}

/** Makes an entry the newest one of a map, and removes the oldest entries beyond `maxSize`. */
function setNewest<Value>(map: Map<string, Value>, key: string, value: Value, maxSize: number): void {
  map.delete(key);
  map.set(key, value);
  for (const oldest of map.keys()) if (map.size > maxSize) map.delete(oldest);
}
