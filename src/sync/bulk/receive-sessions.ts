/**
 * Starts incoming bulk transfers, and keeps interrupted ones so that they can continue over the next link (connection).
 * A *bulk transfer* carries a frame (a batch of changes) that is too large for one message: BEGIN, chunks, COMMIT.
 *
 * This node reports the number of received chunks to the sender in a RESUME message. During a transfer, RESUME
 * acknowledges the chunks. On a new link, it offers to continue the transfer.
 *
 * A running transfer is stored in the receive stream of its link (`stream.transfer`), and an interrupted one here.
 * replication/receiver.ts calls:
 *
 *   a link opens      `open` offers to continue the peer's interrupted transfer
 *   BEGIN arrives     `begin` puts a new or the interrupted transfer into the stream
 *   time passes       `confirm` reports the received chunks, and `expire` drops old interrupted transfers
 *   the link closes   `closed` takes the transfer out of the stream, and keeps it
 *
 * One interrupted transfer per peer is kept for `keepMs`, even if it was complete and waited to be applied. A restarted
 * peer (a new *incarnation*) cannot continue the transfer, because each process numbers its transfers anew. Call
 * `abandon` on each transfer that is dropped, to free the data that it has received.
 *
 * Example: 40 of 100 chunks have arrived when the link breaks. Over the next link, this node reports the 40 chunks, and
 * the sender continues with the others.
 */
import { MerganserError } from '../../base/error.js';
import type { Replica } from '../../store/replica/replica.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import { type Begin, writeResume } from './bulk-message.js';
import { BulkReceive } from './bulk-receive.js';

/**
 * Time between two reports of received chunks, in milliseconds. A report after each chunk would take a tenth of the
 * time of a transfer. The sender may have several megabytes in transit (`maxInFlightBytes`), so it need not wait.
 */
export const CONFIRM_MS: number = 50;

/** A transfer whose link was lost. */
interface Interrupted {
  readonly transfer: BulkReceive;
  /** The incarnation of the sender. */
  readonly incarnation: number;
  readonly expiresAt: number;
}

/** The part of a link's `ReceiveStream` (replication/receive-stream.ts) that this file uses. */
interface Stream {
  /** Whether this node has refused or postponed the peer's current series of frames (its *epoch*). */
  readonly isRefused: boolean;
  transfer: BulkReceive | undefined;
  /** Removes and returns the first unapplied transfer, complete or not. */
  releaseTransfer(): BulkReceive | undefined;
  /** Discards all unapplied frames and transfers that are still in the stream. */
  discard(): void;
}

export class ReceiveSessions {
  readonly #replica: Replica;
  readonly #keepMs: number;
  readonly #links: Links;
  /** By node name. */
  readonly #interrupted = new Map<string, Interrupted>();

  constructor(replica: Replica, { keepMs }: { readonly keepMs: number }, links: Links) {
    this.#replica = replica;
    this.#keepMs = keepMs;
    this.#links = links;
  }

  /** Tells a newly connected peer how many chunks of its interrupted transfer are kept here. */
  open(link: Link): void {
    const transfer = this.#interruptedTransferOf(link);
    if (transfer !== undefined) this.#sendChunkCount(link, transfer);
  }

  /**
   * Handles BEGIN: starts a new transfer, or resumes the interrupted one. Returns false if the sender wants to resume
   * from chunks that this node has not kept. Errors: MALFORMED_MESSAGE.
   */
  begin(link: Link, stream: Stream, begin: Begin): boolean {
    const { transfer } = stream;
    // `epoch` and `seq` identify a frame, and `id` identifies a transfer.
    const isForSameFrame = transfer?.seq === begin.seq && transfer.epoch === begin.epoch;
    if (isForSameFrame) {
      const isRepeated = transfer.id === begin.id;
      if (isRepeated) return true;
      throw new MerganserError('MALFORMED_MESSAGE', 'two bulk transfers for one frame');
    }
    // `keptChunks` is the number of chunks that the sender skips, because this node has reported them.
    const isNew = begin.keptChunks === 0;
    const next = isNew ? new BulkReceive(this.#replica, begin) : this.#resumeInterrupted(link, begin);
    if (next === undefined) return false;
    transfer?.abandon();
    stream.transfer = next;
    return true;
  }

  /** Reports newly received chunks to the sender, at intervals. */
  confirm(link: Link, { transfer }: Stream, now: number): void {
    if (transfer === undefined || transfer.confirmedChunks === transfer.chunks) return;
    if (now - transfer.confirmedAt < CONFIRM_MS) return;
    transfer.confirmedAt = now;
    this.#sendChunkCount(link, transfer);
  }

  /**
   * Keeps the unapplied transfer of a lost link. `process` identifies the peer; it is undefined before the handshake.
   */
  closed({ process }: Link, stream: Stream, now: number): void {
    const transfer = stream.releaseTransfer();
    const isWorthKeeping = transfer !== undefined && transfer.chunks > 0 && !stream.isRefused;
    if (process !== undefined && isWorthKeeping) {
      this.#forget(process.node);
      const expiresAt = now + this.#keepMs;
      this.#interrupted.set(process.node, { transfer, incarnation: process.incarnation, expiresAt });
    } else transfer?.abandon();
    stream.discard();
  }

  /** Drops interrupted transfers that were kept long enough. */
  expire(now: number): void {
    for (const [node, { expiresAt }] of this.#interrupted) if (expiresAt < now) this.#forget(node);
  }

  /** The interrupted transfer of the peer's present incarnation; undefined if there is none. */
  #interruptedTransferOf({ process }: Link): BulkReceive | undefined {
    if (process === undefined) return undefined;
    const interrupted = this.#interrupted.get(process.node);
    return interrupted?.incarnation === process.incarnation ? interrupted.transfer : undefined;
  }

  /** Resumes the interrupted transfer that BEGIN names; undefined if there is none with exactly `keptChunks` chunks. */
  #resumeInterrupted(link: Link, begin: Begin): BulkReceive | undefined {
    const transfer = this.#interruptedTransferOf(link);
    if (transfer?.id !== begin.id || transfer.chunks !== begin.keptChunks) return undefined;
    this.#interrupted.delete(link.admittedMember.node);
    transfer.resume(begin);
    return transfer;
  }

  #sendChunkCount(link: Link, transfer: BulkReceive): void {
    transfer.confirmedChunks = transfer.chunks;
    this.#links.send(link, writeResume({ id: transfer.id, chunks: transfer.chunks }));
  }

  /** Drops the interrupted transfer of a node, if there is one. */
  #forget(node: string): void {
    this.#interrupted.get(node)?.transfer.abandon();
    this.#interrupted.delete(node);
  }
}
