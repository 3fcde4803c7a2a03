/** An address that this node dials, with the result of the last attempt. `SeedStatus` explains the shared fields. */
import type { SeedStatus } from '../status.js';
import { OwnAddresses } from './own-addresses.js';

/** A node that was starting counts as starting until this many further attempts have failed without a known cause. */
const ATTEMPTS_AFTER_START = 3;

export class DialTarget implements SeedStatus {
  readonly url: string;
  /** Whether the node requires TLS, although the URL does not begin with wss://. */
  isEncrypted = false;
  /** Whether a member of the cluster has had this address. */
  isMember = false;
  state: SeedStatus['state'] = 'dialling';
  synced = false;
  failures = 0;
  code: string | undefined;
  trouble: string | undefined;
  isSilent = false;
  /** The time of the first failed attempt since the last success, on a steady clock; undefined if none has failed. */
  failingSince: number | undefined;
  /** Whether the present series of failures was logged as a warning. */
  isLogged = false;
  /** The number of links that had ended before the last attempt (`Dialler.noteLinkEnd`). */
  endedLinksBefore = 0;
  readonly ownAddresses: OwnAddresses = new OwnAddresses();
  /** The IP address that the last attempt reached. */
  ipAddress: string | undefined;
  /** Cancels the current attempt, or the pause before the next one. */
  cancel: (() => void) | undefined;

  #attemptsAfterStart = 0;

  constructor(url: string) {
    this.url = url;
  }

  /** The URL to which connections are opened. */
  get actualUrl(): string {
    return this.isEncrypted ? this.url.replace(/^ws:/, 'wss:') : this.url;
  }

  get status(): SeedStatus {
    const { url, state, synced, failures, code, trouble, isSilent } = this;
    return { url, state, synced, failures, code, trouble, isSilent };
  }

  /** Records that an attempt has ended before its connection was open. @param code that of a refusal */
  noteFailedAttempt(code: string | undefined): void {
    if (code === 'NOT_READY') this.#attemptsAfterStart = ATTEMPTS_AFTER_START;
    const mayHaveJustStarted = this.code === 'NOT_READY' && code === undefined && --this.#attemptsAfterStart > 0;
    if (!mayHaveJustStarted) this.code = code;
  }

  /** Records that a connection is open. The attempts during the start of the node do not count as failures. */
  noteConnected(): void {
    if (this.code === 'NOT_READY') this.failures = 0;
    this.state = 'connected';
    this.code = undefined;
  }

  /** Records that all data of the node has arrived. */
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
    if (code === 'SELF_LINK' && this.ipAddress !== undefined) this.ownAddresses.add(this.ipAddress);
  }
}
