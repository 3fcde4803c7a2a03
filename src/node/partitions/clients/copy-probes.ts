/**
 * Tests for one client whether copies have the writes of its sessions. A copy at another node gets the probe of a plain
 * client (frontends/sdk/requests.ts) on a channel. These channels have relays of their own, because a connection has
 * only one channel per partition.
 */
import { randomUUID } from 'node:crypto';
import { readGreeting } from '../../../protocol/answer.js';
import { CLOSE, DATA, encodeOpening, OPEN } from '../../../protocol/partitions/frames.js';
import { CLIENT_PROTOCOL, encodeHello } from '../../../protocol/request.js';
import { within } from '../../../system/within.js';
import type { Partitions } from '../partitions.js';
import { Relay } from './relay.js';

/** The SDK waits no longer for a probe. */
const PROBE_MS = 1000;
/** The relays outlast their last probe by this time, because the other partitions of the client soon follow. */
const LINGER_MS = 20_000;

export class CopyProbes {
  readonly #partitions: Partitions;
  /** By the name of the other node, with the access token of the relay. */
  readonly #relays = new Map<string, { readonly relay: Relay; readonly token: string | undefined }>();
  /** By channel: receives whether a message says that the copy is ready. */
  readonly #waiting = new Map<number, (isReady: boolean) => void>();
  #probes = 0;
  #lingering: NodeJS.Timeout | undefined;

  constructor(partitions: Partitions) {
    this.#partitions = partitions;
  }

  /**
   * Whether the copy at a node has the writes of a session token, now or within PROBE_MS.
   * @param accessToken that of the client
   */
  async hasWrites(node: string, partition: number, probe: string, accessToken: string | undefined): Promise<boolean> {
    if (node !== this.#partitions.self) return this.#ask(node, partition, probe, accessToken);
    const waiting = this.#partitions.local(partition)?.parts.waits.waitForToken(probe, { timeoutMs: PROBE_MS });
    return waiting !== undefined && (await Promise.allSettled([waiting]))[0].status === 'fulfilled';
  }

  close(): void {
    clearTimeout(this.#lingering);
    for (const { relay } of this.#relays.values()) relay.close();
    this.#relays.clear();
  }

  async #ask(node: string, partition: number, probe: string, accessToken: string | undefined): Promise<boolean> {
    const { count } = this.#partitions;
    const { relay, token } = this.#relays.get(node) ?? this.#connect(node, accessToken);
    clearTimeout(this.#lingering);
    this.#lingering = setTimeout(() => this.close(), LINGER_MS).unref();
    const id = this.#probes++ * count + partition;
    const hello = encodeHello({
      version: CLIENT_PROTOCOL,
      session: randomUUID(),
      acked: 0,
      isResumed: false,
      probe,
      token,
    });
    relay.frames.add(OPEN, id, encodeOpening({ count, lastNode: '', attempt: 0, hello }));
    // The first message is the greeting, and the second one the answer.
    let messages = 0;
    const answer = new Promise<boolean>((resolve) =>
      this.#waiting.set(id, (isReady) => (!isReady || ++messages === 2) && resolve(isReady)),
    );
    const isCovered = (await within(PROBE_MS, answer)) === true;
    this.#waiting.delete(id);
    if (this.#relays.get(node)?.relay === relay) relay.frames.add(CLOSE, id);
    return isCovered;
  }

  #connect(node: string, token: string | undefined): { relay: Relay; token: string | undefined } {
    const relay: Relay = new Relay(this.#partitions.requests, node, token, {
      frame: (kind, id, bytes) => {
        if (kind === DATA || kind === CLOSE)
          this.#waiting.get(id)?.(kind === DATA && readGreeting(bytes) === undefined);
      },
      closed: () => this.#relays.get(node)?.relay === relay && this.#relays.delete(node),
    });
    this.#relays.set(node, { relay, token });
    return { relay, token };
  }
}
