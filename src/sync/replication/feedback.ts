/**
 * Sends the two messages with which a receiver of frames steers each sending peer:
 *
 *   ACK    the writes that have arrived here, as entries of this node's version vector
 *   WANT   the nodes whose changes the peer may omit, because another peer sends them; or a *hold*: "send nothing"
 *
 * The peer still sends an omitted change if it is *late*: not acknowledged within `lateAfterMs`. ACKs for the changes
 * of third nodes only have to meet that deadline. So these changes are reported just a few times per
 * `lateAfterMs`, which keeps most ACKs short. The peer's own changes are acknowledged at once.
 *
 * Example: `eu` and `us` send changes to `ap`. Each change of `eu` is acknowledged to `eu` at once, and reported to
 * `us` a little later, together with others.
 *
 * A `ReceiveStream` is the state of the incoming frames of one link: their epoch, their sequence number and their
 * queue.
 */
import { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';
import type { ClusterSize } from '../membership/cluster-size.js';
import type { Links } from '../links.js';
import type { Link } from '../link.js';
import { PerLink } from '../per-link.js';
import { type Want, writeAck, writeWant } from '../wire/message.js';
import { HOLD_MS } from './lazy-push.js';
import type { ReceiveStream } from './receive-stream.js';
import { isSameSelection, type Selection, type SourceSelection } from './source-selection.js';

/** How often an ACK includes the changes of third nodes ("others" in this file), per `lateAfterMs`. */
const REPORTS_OF_OTHERS = 4;
/** A hold expires at the peer after HOLD_MS, so it is renewed this many times per HOLD_MS. */
const HOLD_RENEWALS = 3;

/** The state of the ACKs and WANTs to one peer. */
interface Reported {
  /** Whether an ACK is to be sent at the end of this step. */
  isAckDue: boolean;
  /** The union of the version vectors in the ACKs so far. The next ACK lists only the entries that have grown. */
  vv: VersionVector;
  /** When an ACK last included the changes of third nodes. */
  othersReportedAt: number;
  /** The last WANT, and when it was sent. */
  want: Want | undefined;
  wantAt: number;
}

export class Feedback {
  readonly #replica: Replica;
  readonly #options: { readonly lateAfterMs: number };
  readonly #size: ClusterSize;
  readonly #links: Links;
  readonly #sources: SourceSelection;
  readonly #reported = new PerLink<Reported>(() => ({
    isAckDue: false,
    vv: new VersionVector(),
    othersReportedAt: 0,
    want: undefined,
    wantAt: 0,
  }));

  constructor(
    replica: Replica,
    options: { readonly lateAfterMs: number },
    links: Links,
    sources: SourceSelection,
    size: ClusterSize,
  ) {
    this.#replica = replica;
    this.#options = options;
    this.#size = size;
    this.#links = links;
    this.#sources = sources;
  }

  /** Requests an ACK at the end of this step. */
  ackSoon(link: Link): void {
    this.#reported.of(link).isAckDue = true;
  }

  /** Makes the next ACKs repeat the entries that were already reported, because earlier ACKs may have been lost. */
  repeatAll(link: Link): void {
    this.#reported.of(link).vv = new VersionVector();
  }

  /** Sends an ACK if one was requested, or if it is time to report new changes of third nodes. */
  tick(link: Link, stream: ReceiveStream, now: number): void {
    const reported = this.#reported.of(link);
    const areOthersDue = now - reported.othersReportedAt >= this.#options.lateAfterMs / REPORTS_OF_OTHERS;
    if (areOthersDue) {
      const hasNews = reported.isAckDue || !reported.vv.covers(this.#replica.vv);
      if (hasNews) this.#sendAck(link, stream, 'all nodes', now);
      // Long vectors are not compared again in every tick.
      else if (this.#size.isLarge) reported.othersReportedAt = now;
    } else if (reported.isAckDue) this.#sendAck(link, stream, 'the peer', now);
  }

  /** Sends an ACK with the whole version vector. */
  ackAll(link: Link, stream: ReceiveStream, now: number): void {
    this.repeatAll(link);
    this.#sendAck(link, stream, 'all nodes', now);
  }

  /** Sends an ACK with the entries of the version vector that have grown. `writers` selects the entries to consider. */
  #sendAck(link: Link, stream: ReceiveStream, writers: 'the peer' | 'all nodes', now: number): void {
    const includesOthers = writers === 'all nodes';
    const { vv, actors } = this.#replica;
    const reported = this.#reported.of(link);
    const { node, incarnation } = link.admittedMember;
    const peerActor = actors.actorOfIncarnation(node, incarnation);
    const isIncluded = (actor: number): boolean => includesOthers || actor === peerActor;
    // An entry of 0 is left out of the message.
    const changed = vv.map((n, actor) => (n > reported.vv.get(actor) && isIncluded(actor) ? n : 0));
    // Messages refer to actors by numbers, and each side repeats the definition of a number until it is confirmed. So
    // the ACK counts the peer's definitions that have arrived, and carries this node's unconfirmed definitions.
    const { receivedDefinitions, confirmedDefinitions } = link.actors;
    const { epoch, firstUnapplied } = stream;
    const message = { receivedDefinitions, epoch, nextSeq: firstUnapplied, vv: changed };
    reported.vv.join(message.vv);
    if (includesOthers) reported.othersReportedAt = now;
    reported.isAckDue = false;
    this.#links.send(link, writeAck(message, actors, confirmedDefinitions));
  }

  /** Selects anew which peer sends the changes of each node (source-selection.ts), and tells the peers. */
  requestSources(streams: ReadonlyMap<Link, ReceiveStream>, now: number): void {
    if (!this.#sources.isDue(now, this.#options.lateAfterMs)) return;
    const peers = [...streams];
    const candidates = peers.map(([link, { parked, postponed, receivedAt }]) => {
      const { node, region, acknowledged } = link.admittedMember;
      // `dataAt` shows whether the peer still delivers frames. Count the peer as delivering while its frames are queued
      // here (`parked`) or refused for lack of memory (`postponed`), because another source would not help.
      const dataAt = parked.length > 0 || postponed !== undefined ? now : receivedAt;
      return { node, region, acknowledged, bytes: this.#links.traffic(link).receivedBytes, dataAt };
    });
    const selections = this.#sources.select(
      candidates,
      this.#replica.vv,
      now,
      this.#options.lateAfterMs,
      this.#size.isLarge,
    );
    for (const [i, [link, stream]] of peers.entries())
      this.#sendWantIfNeeded(link, stream, selections[i] as Selection, now);
  }

  /** Sends a WANT if the selection for the peer has changed, or if a hold must be renewed. */
  #sendWantIfNeeded(link: Link, stream: ReceiveStream, selection: Selection, now: number): void {
    const reported = this.#reported.of(link);
    const last = reported.want;
    const isUnchanged = last !== undefined && isSameSelection(last, selection);
    const mustRenewHold = selection.hold && now - reported.wantAt > HOLD_MS / HOLD_RENEWALS;
    if (isUnchanged && !mustRenewHold) return;
    // When a hold ends, first acknowledge everything. Otherwise the peer would send the changes that other peers have
    // delivered during the hold.
    const endsHold = last?.hold === true && !selection.hold;
    if (endsHold) this.ackAll(link, stream, now);
    // The version lets the peer ignore an outdated WANT.
    reported.want = { version: (last?.version ?? 0) + 1, ...selection };
    reported.wantAt = now;
    this.#links.send(link, writeWant(reported.want));
  }
}
