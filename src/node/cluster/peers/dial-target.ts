/** An address that this node dials, with the result of the last attempt. `Dialler` and `DialAttempt` update it. */
import { isRedundant, type SeedStatus } from '../status.js';
import { OwnAddresses } from './own-addresses.js';

/**
 * A node that is starting answers NOT_READY. `code` keeps that value until this many later attempts have failed without
 * an error code.
 */
const GRACE_ATTEMPTS = 3;

export class DialTarget implements SeedStatus {
  readonly url: string;
  /** Whether the other node requires TLS, although the URL does not begin with wss://. */
  isEncrypted = false;
  /** Whether a member of the cluster has had this address. If so, each attempt announces that to the other node. */
  isMember = false;
  state: SeedStatus['state'] = 'dialling';
  /** Whether all data that the other node had at the first contact has arrived. */
  synced = false;
  /** The number of attempts and connections that have ended since `noteSynced`. Determines the back-off. */
  failures = 0;
  /** The error code with which either side refused or closed the last connection. */
  code: string | undefined;
  /** Why the last connection failed or ended, as text for the operator. */
  trouble: string | undefined;
  /** Whether the other node accepts TCP connections without answering: its process may be busy or suspended. */
  isSilent = false;
  /** The time of the first failed attempt since the last success, on a steady clock; undefined if none has failed. */
  failingSince: number | undefined;
  /** Whether the present series of failures was logged as a warning. */
  isLogged = false;
  /**
   * The dialler's count of ended links when the last attempt began. After DUPLICATE_LINK, the dialler retries soon if
   * its count has risen, because the link that made this one a duplicate may be gone.
   */
  endedLinksBefore = 0;
  /** Resolves the host name of `url`, and avoids IP addresses that have led this node to itself. */
  readonly ownAddresses: OwnAddresses = new OwnAddresses();
  /** The IP address that the last attempt reached. */
  ipAddress: string | undefined;
  /** Cancels the current attempt, or the pause before the next one. */
  cancel: (() => void) | undefined;

  /** Counts down from GRACE_ATTEMPTS after each NOT_READY. */
  #graceAttemptsLeft = 0;
  /** Whether the other node has had another link to this one. Later failures, as after its departure, do not undo that. */
  #wasLinked = false;

  constructor(url: string) {
    this.url = url;
  }

  /** The URL to which connections are opened. */
  get actualUrl(): string {
    return this.isEncrypted ? this.url.replace(/^ws:/, 'wss:') : this.url;
  }

  /** Whether this node has met the other one, or is that node itself. */
  get isMet(): boolean {
    return this.synced || this.#wasLinked || isRedundant(this);
  }

  get status(): SeedStatus {
    const { url, state, synced, failures, code, trouble, isSilent } = this;
    return { url, state, synced, failures, code, trouble, isSilent };
  }

  /** Records that an attempt has ended before its connection was open. @param code the error code, if it was refused */
  noteFailedAttempt(code: string | undefined): void {
    if (code === 'NOT_READY') this.#graceAttemptsLeft = GRACE_ATTEMPTS;
    if (this.code === 'NOT_READY' && code === undefined) {
      // An attempt can fail just as the other node completes its start. Keep NOT_READY, so that this node keeps
      // waiting.
      this.#graceAttemptsLeft--;
      if (this.#graceAttemptsLeft > 0) return;
    }
    this.code = code;
  }

  /** Records that a connection is open. Attempts made while the other node was starting do not count as failures. */
  noteConnected(): void {
    if (this.code === 'NOT_READY') this.failures = 0;
    this.state = 'connected';
    this.code = undefined;
  }

  /** Records that all data of the other node has arrived. */
  noteSynced(): void {
    this.synced = true;
    this.isMember = true;
    // The back-off is reset here and not when the connection opens. Otherwise a node that answers and then refuses this
    // one would be dialled without a pause.
    this.failures = 0;
    this.failingSince = undefined;
    this.isLogged = false;
  }

  /** Records why this node or the other one closed the connection. */
  noteRefusal(code: string, message: string): void {
    // PEER_LEFT only says that the other side has closed the connection, so it does not replace a known reason.
    if (this.code !== undefined && code === 'PEER_LEFT') return;
    this.code = code;
    this.trouble = `${code}: ${message}`;
    this.#wasLinked ||= code === 'DUPLICATE_LINK';
    // SELF_LINK: the host name has led this node to itself. Avoid that IP address in later attempts.
    if (code === 'SELF_LINK' && this.ipAddress !== undefined) this.ownAddresses.add(this.ipAddress);
  }
}
