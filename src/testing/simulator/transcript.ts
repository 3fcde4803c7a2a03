/**
 * Records the last events of a simulation, one line each, so that a person can see how it failed. Messages between
 * nodes are decoded just far enough to describe them; sync/wire defines their fields.
 */
import { Reader } from '../../base/bytes.js';
import type { Issuers } from '../../base/issuers.js';
import type { Replica } from '../../store/replica/replica.js';
import { DIGEST_KINDS } from '../../sync/scrub/digest-message.js';
import * as wire from '../../sync/wire/message.js';
import { readHello } from '../../sync/wire/handshake.js';
import { readFragment } from '../../sync/wire/fragment-message.js';
import { plain } from './codec.js';
import { describeFrame, readFrameStart } from './described-frame.js';
import { readTable } from '../../sync/membership/table-message.js';
import { readDefinitions } from '../../sync/wire/actor-numbers.js';

/** The second byte of a BARRIER message that is a request. */
const BARRIER_REQUEST = 0;

export class Transcript {
  readonly #lines: string[] = [];
  readonly #maxLines: number;
  /** The fragments sent so far of a frame (a batch of changes) that is too long for one message. */
  #fragments: Uint8Array[] = [];

  /** @param maxLines 0 disables the transcript */
  constructor(maxLines: number) {
    this.#maxLines = maxLines;
  }

  /** Adds a line. `line` is a callback, so that no text is built while the transcript is disabled. */
  note(line: () => string): void {
    if (this.#maxLines === 0) return;
    this.#lines.push(line());
    if (this.#lines.length > this.#maxLines) this.#lines.shift();
  }

  /**
   * Returns the description of an outgoing message, without adding a line. Unlike `describeMessage`, it also lists the
   * cells of a frame. For a fragmented frame, it lists them with the last fragment.
   * @param wireBytes the message, possibly compressed
   * @param replica the sender's replica, which resolves the cell and actor numbers in the frame
   */
  describeOutgoing(wireBytes: Uint8Array, replica: Replica): string {
    const bytes = plain(wireBytes);
    // `plain` has decompressed the message. `whole` is undefined while fragments are still missing.
    const whole = bytes[0] === wire.FRAGMENT ? this.#addFragment(bytes) : bytes;
    const line = describeMessage(bytes);
    if (whole?.[0] !== wire.FRAME) return line;
    const r = new Reader(whole);
    r.byte(); // the kind of the message
    try {
      const frame = describeFrame(r, replica);
      return bytes === whole ? frame : `${line}, the last: ${frame}`;
    } catch {
      // Decoding can fail if another release has encoded the frame, or if `replica` has changed since the encoding.
      return line;
    }
  }

  get lines(): readonly string[] {
    return this.#lines;
  }

  /** Collects a fragment. Returns the reassembled frame if this was its last fragment, and undefined otherwise. */
  #addFragment(bytes: Uint8Array): Uint8Array | undefined {
    const r = new Reader(bytes);
    r.byte(); // the kind of the message
    const fragment = readFragment(r);
    if (fragment.index === 0) this.#fragments = [];
    this.#fragments.push(fragment.bytes);
    const whole = Uint8Array.from(this.#fragments.flatMap((piece) => [...piece]));
    return whole.length === fragment.length ? whole : undefined;
  }
}

/**
 * Describes a message between nodes in one line. Actors (authors of writes) appear with the sender's numbers. Each use
 * of `r` consumes a field, so the expressions in the templates must stay in the order of the wire format.
 */
export function describeMessage(wireBytes: Uint8Array): string {
  const bytes = plain(wireBytes);
  const r = new Reader(bytes);
  const kind = r.byte();
  switch (kind) {
    case wire.HELLO: {
      const hello = readHello(r);
      const vv = hello.vv.map((has) => `${has.node}@${has.incarnation}${describeIssuers(has.issuers)}:${has.n}`);
      return `HELLO ${hello.node}@${hello.incarnation} has ${vv.join(' ') || 'nothing'}`;
    }
    case wire.FRAME: {
      const { place, isFull } = readFrameStart(r);
      return `FRAME ${place}${isFull ? ' full' : ''}${describeActors(r)} top ${describeTop(r)} (${bytes.length} bytes)`;
    }
    case wire.ACK: {
      const defined = describeActors(r);
      return `ACK${defined} knows ${r.uint()} actors, epoch ${r.uint()} next ${r.uint()}, has ${describeDots(r)}`;
    }
    case wire.NACK: {
      const defined = describeActors(r);
      return `NACK${defined} epoch ${r.uint()}, has ${describeDots(r)}`;
    }
    case wire.HEARTBEAT:
      return 'HEARTBEAT';
    case wire.INQUIRY:
      return `INQUIRY ${r.byte() === 0 ? 'question' : 'answer'} ${r.uint()}`;
    case wire.DIGEST:
      return `DIGEST ${DIGEST_KINDS[r.byte()]} of comparison ${r.uint()}`;
    case wire.GOODBYE: {
      const { code, message } = wire.readGoodbye(r);
      return `GOODBYE ${code}: ${message}`;
    }
    case wire.WANT: {
      const { hold, lazy, only } = wire.readWant(r);
      if (only !== undefined) return `WANT only ${[...only].join(' ')}`;
      return hold ? 'WANT nothing' : `WANT all${lazy.size === 0 ? '' : ` but ${[...lazy].join(' ')}`}`;
    }
    case wire.BARRIER:
      return `BARRIER ${r.byte() === BARRIER_REQUEST ? 'request' : 'answer'} ${r.uint()}`;
    case wire.FRAGMENT: {
      const fragment = readFragment(r);
      return `FRAGMENT ${fragment.index} of epoch ${fragment.epoch} seq ${fragment.messageId}`;
    }
    case wire.TABLE: {
      // A row has `reuses` if its process continues to write as the actor of an earlier run.
      const rows = readTable(r).rows.map(
        ({ node, incarnation, version, state, reuses }) =>
          `${node}@${incarnation} ${state} ${version}${reuses ? ` after ${reuses.actorIncarnation}:${reuses.since}` : ''}`,
      );
      return `TABLE ${rows.join(', ')}`;
    }
    case wire.BEGIN: {
      r.uint(); // the partition
      const place = `epoch ${r.uint()} seq ${r.uint()}`;
      const full = r.byte() === 1 ? ' full' : '';
      return `BEGIN ${place}${full}${describeActors(r)} transfer ${r.uint()}, ${r.uint()} chunks kept, ${r.uint()} cells`;
    }
    case wire.CHUNK:
      return `CHUNK epoch ${r.uint()} seq ${r.uint()} index ${r.uint()} (${bytes.length} bytes)`;
    case wire.COMMIT: {
      const chunks = r.uint();
      r.uint(); // the partition
      return `COMMIT of ${chunks} chunks, epoch ${r.uint()} seq ${r.uint()} (${bytes.length} bytes)`;
    }
    case wire.RESUME:
      return `RESUME transfer ${r.uint()}, has ${r.uint()} chunks`;
    default:
      return `kind ${kind}`;
  }
}

/** Reads the actor numbers that a message introduces, and formats each as `number=node@incarnation`. */
function describeActors(r: Reader): string {
  const defined = readDefinitions(r).definitions.map(
    (one) => `${one.remote}=${one.actor.node}@${one.actor.incarnation}${describeIssuers(one.issuers)}`,
  );
  return defined.length === 0 ? '' : ` (${defined.join(' ')})`;
}

/** If several incarnations have written as one actor, formats each as `incarnation>dot after which it took over`. */
function describeIssuers(issuers: Issuers): string {
  return issuers.length < 2 ? '' : `[${issuers.map(({ incarnation, since }) => `${incarnation}>${since}`).join(' ')}]`;
}

/**
 * Reads the version vector that a frame leads to. `2:+5(-3)` means that the last dot of actor 2 is 5 higher than in the
 * previous frame, and that the receiver must already have all but the last 3 of its dots.
 */
function describeTop(r: Reader): string {
  const entries: string[] = [];
  for (let left = r.uint(); left > 0; left--) entries.push(`${r.uint()}:+${r.uint()}(-${r.uint()})`);
  return entries.join(' ');
}

/** Describes a list of `actor:dot`. */
function describeDots(r: Reader): string {
  const entries: string[] = [];
  for (let left = r.uint(); left > 0; left--) entries.push(`${r.uint()}:${r.uint()}`);
  return entries.join(' ') || 'nothing new';
}
