/**
 * An ordered stream to a linked node, with a sliding window. It uses the link, so it needs no address or credentials of
 * its own. Segments are kept until they are acknowledged, because healthy nodes replace their link when both have dialled.
 */
import type { RelayItem, Segment, Signal } from './relay-message.js';

const SEGMENT_BYTES = 64 << 10;
const WINDOW_BYTES = 512 << 10;
/** The memory of a segment besides its content. */
const OVERHEAD_BYTES = 200;
const NOTHING = new Uint8Array();

export interface TunnelUser {
  received(signal: Signal, bytes: Uint8Array): void;
  /** `unsentBytes` has fallen to 0. */
  drained(): void;
  /** @param isComplete whether the other end has closed the tunnel, and all that it sent has arrived */
  closed(isComplete: boolean): void;
}

export interface Carrier {
  readonly isWritable: boolean;
  readonly tunnels: Map<number, Tunnel>;
  add(item: RelayItem): void;
}

export class Tunnel {
  user: TunnelUser | undefined;
  unsentBytes = 0;
  readonly #id: number;
  readonly #carrier: Carrier;
  readonly #unsent: Segment[] = [];
  readonly #inFlight: Segment[] = [];
  #inFlightBytes = 0;
  #nextSeq = 0;
  #expectedSeq = 0;
  #acknowledgedSeq = 0;
  #unacknowledgedBytes = 0;
  #isPaused = false;
  #isClosed = false;

  constructor(id: number, carrier: Carrier) {
    this.#id = id;
    this.#carrier = carrier;
    carrier.tunnels.set(id, this);
  }

  /** Copies the bytes. Long ones arrive in several parts, each with the signal. */
  send(signal: Signal, bytes: Uint8Array = NOTHING): void {
    if (this.#isClosed) return;
    const isBacklogged = this.#unsent.length > 0;
    for (let at = 0; at === 0 || at < bytes.length; at += SEGMENT_BYTES) {
      const part = Buffer.from(bytes.subarray(at, at + SEGMENT_BYTES));
      this.#unsent.push({ kind: 'segment', tunnel: this.#id, seq: this.#nextSeq++, signal, bytes: part });
      this.unsentBytes += part.length + OVERHEAD_BYTES;
    }
    // Only `tick` clears a backlog, because it tells the user.
    if (!isBacklogged) this.#transmit();
  }

  /** Withholds acknowledgements. Up to one window still arrives. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    if (this.#unacknowledgedBytes >= SEGMENT_BYTES) this.#acknowledge();
  }

  /** Ends the tunnel after what was sent so far. */
  close(): void {
    this.send('close');
    this.#isClosed = true;
    this.resume();
  }

  /** Ends the tunnel now. */
  destroy(isComplete = false): void {
    if (!this.#carrier.tunnels.delete(this.#id)) return;
    this.#isClosed = true;
    this.unsentBytes = this.#unsent.length = this.#inFlight.length = 0;
    this.#carrier.add({ kind: 'reset', tunnel: this.#id });
    this.user?.closed(isComplete);
  }

  receive({ seq, signal, bytes }: Segment): void {
    if (seq !== this.#expectedSeq) return;
    this.#expectedSeq++;
    this.#unacknowledgedBytes += bytes.length + OVERHEAD_BYTES;
    if (signal === 'close') return this.destroy(/* isComplete */ true);
    if (signal !== 'open' && !this.#isClosed) this.user?.received(signal, bytes);
    if (this.#unacknowledgedBytes >= SEGMENT_BYTES) this.#acknowledge();
  }

  receiveAck(seq: number): void {
    for (const { bytes } of this.#inFlight.splice(0, seq - (this.#inFlight[0]?.seq ?? seq)))
      this.#inFlightBytes -= bytes.length + OVERHEAD_BYTES;
    this.tick();
  }

  /** Sends a delayed acknowledgement, and the segments that have waited for the link. */
  tick(): void {
    if (this.#unacknowledgedBytes > 0) this.#acknowledge();
    if (this.#unsent.length === 0) return;
    this.#transmit();
    if (this.unsentBytes === 0) this.user?.drained();
  }

  /** Repeats what the previous link may have lost. */
  retransmit(): void {
    for (const segment of this.#inFlight) this.#carrier.add(segment);
    this.#carrier.add({ kind: 'ack', tunnel: this.#id, seq: this.#acknowledgedSeq });
  }

  #acknowledge(): void {
    if (this.#isPaused) return;
    this.#unacknowledgedBytes = 0;
    this.#acknowledgedSeq = this.#expectedSeq;
    this.#carrier.add({ kind: 'ack', tunnel: this.#id, seq: this.#expectedSeq });
  }

  #transmit(): void {
    for (let next = this.#unsent[0]; next !== undefined; next = this.#unsent[0]) {
      // Tunnels must open in the order of their numbers, so `open` never waits.
      if (next.signal !== 'open' && (this.#inFlightBytes >= WINDOW_BYTES || !this.#carrier.isWritable)) return;
      this.#unsent.shift();
      this.#inFlight.push(next);
      this.unsentBytes -= next.bytes.length + OVERHEAD_BYTES;
      this.#inFlightBytes += next.bytes.length + OVERHEAD_BYTES;
      this.#carrier.add(next);
    }
  }
}

/** Passes everything that arrives in one tunnel on to another, with backpressure. Call it for both directions. */
export function forward(from: Tunnel, to: Tunnel, onClosed?: () => void): void {
  from.user = {
    received(signal, bytes) {
      to.send(signal, bytes);
      if (to.unsentBytes > 0) from.pause();
    },
    drained: () => to.resume(),
    closed(isComplete) {
      if (isComplete) to.close();
      else to.destroy();
      onClosed?.();
    },
  };
}
