/**
 * Tells a reloaded browser tab from a duplicated one. Both connect with the `page` of an earlier session (sessions.ts),
 * but only after a duplication does the client of that session still answer a ping, the *challenge*.
 */
import type { Timers } from '../runtime/timers.js';
import type { ClientSession } from './session.js';

/** The time that a client has to answer. */
const CHALLENGE_MS = 3000;
/** A new session challenges at most this many others. This bounds the cost if many clients use the same `page`. */
const MAX_TABS = 8;

export class ConnectedTabs {
  readonly #timers: Timers;
  /** Page → its newest connected sessions, up to MAX_TABS. */
  readonly #byPage = new Map<string, readonly ClientSession[]>();
  /** The last challenge of each session. */
  readonly #challenges = new Map<ClientSession, { disconnectIfSilent(): boolean; cancel(): void }>();

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  add(session: ClientSession): void {
    const { page } = session;
    const others = this.#byPage.get(page) ?? [];
    this.#byPage.set(page, [...others, session].slice(-MAX_TABS));
    for (const other of others) if (other.hasShares && other.hasSameOwner(session)) this.#challenge(other);
  }

  /** Needed because after a reload, the old socket may close late, or never. */
  #challenge(session: ClientSession): void {
    // `disconnectIfSilent` only closes the connection. That leads to `ClientSessions.detach`, which ends the session.
    const disconnectIfSilent = session.connection?.challenge?.();
    if (disconnectIfSilent === undefined) return;
    this.#challenges.get(session)?.cancel();
    // Split the timeout over two timers. If this process freezes past the deadline, the second timer gives it time to
    // read a pong that has already arrived.
    let cancel = this.#timers.after(CHALLENGE_MS / 2, () => {
      cancel = this.#timers.after(CHALLENGE_MS / 2, disconnectIfSilent);
    });
    this.#challenges.set(session, { disconnectIfSilent, cancel: () => cancel() });
  }

  /** Closes the connection of a session with an unanswered challenge. Returns whether there was one. */
  disconnectIfSilent(session: ClientSession): boolean {
    return this.#challenges.get(session)?.disconnectIfSilent() ?? false;
  }

  delete(session: ClientSession): void {
    const others = this.#byPage.get(session.page)?.filter((other) => other !== session) ?? [];
    if (others.length === 0) this.#byPage.delete(session.page);
    else this.#byPage.set(session.page, others);
    this.#challenges.get(session)?.cancel();
    this.#challenges.delete(session);
  }
}
