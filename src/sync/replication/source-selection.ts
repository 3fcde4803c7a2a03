/**
 * Selects one peer as the *source* of the changes of each other node (the *writer*), because each change would
 * otherwise arrive from every peer. A WANT message tells each peer the writers to omit (`lazy`), or to send nothing
 * (`hold`).
 *
 * The first of these rules that applies decides:
 *
 *   1. If this node lacked changes of the writer for longer than `lateAfterMs`, the peer with most of them is the
 *      source for a while.
 *   2. A writer in this node's region is the source itself, if there is a link to it.
 *   3. Every other writer has a *relay*, one node of this region. The relay is the source, so a change crosses into a
 *      region once, regardless of the number of nodes there. Rendezvous hashing assigns the relays. A peer that is
 *      still joining is no relay, because it may lack the data or the memory.
 *   4. If this node is the relay, or the relay requests these changes from this node, the writer is the source, if
 *      there is a link to it.
 *   5. Without that link, the peer with most of the writer's changes is the source, until a link opens or ends. Peers
 *      in other regions are preferred.
 *
 * Example: e1 and e2 are nodes in `eu`, u1 is one in `us`, and all are connected. The hash makes e1 the relay for u1.
 * e2 therefore requests u1 to omit its own changes, and receives them from e1.
 *
 * In two situations, one peer sends the changes of all nodes:
 *
 *   - This node is far behind. The other peers are then on hold, or send only their own changes (catch-up.ts).
 *   - Frames of a peer wait for changes that do not arrive. That peer then sends everything for a short time
 *     (send-all-request.ts).
 *
 * A wrong source costs time but never loses a change: after `lateAfterMs`, other peers send it too (lazy-push.ts),
 * unless they are on hold. The selection is therefore only repeated after a relevant change, and a few times per
 * `lateAfterMs` (`isDue`).
 */
import { hashText, mix } from '../../base/hash.js';
import type { ActorTable } from '../../base/actor.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Want } from '../wire/message.js';
import { CatchUp, type Candidate } from './catch-up.js';
import { SendAllRequest } from './send-all-request.js';

/** The request to one peer: `hold` to send nothing, or else `lazy`, the names of the writers to omit. */
export type Selection = Omit<Want, 'version'>;

export function isSameSelection(one: Selection, two: Selection): boolean {
  return one.hold === two.hold && isSameSet(one.lazy, two.lazy) && isSameSet(one.only, two.only);
}

function isSameSet(one: ReadonlySet<string> | undefined, two: ReadonlySet<string> | undefined): boolean {
  if (one === two) return true;
  return one !== undefined && one.size === two?.size && [...one].every((node) => two.has(node));
}

/** The minimum time for which a source chosen by rule 1 is kept, as a multiple of `lateAfterMs`. */
const PINNED_LATE_PERIODS = 30;
/** Number of selections per `lateAfterMs`. */
const SELECTIONS_PER_LATE_PERIOD = 4;
/** At most this many equally good peers are hashed to choose one of them. */
const MAX_TIED = 64;
const NO_NODES: ReadonlySet<string> = new Set();

export class SourceSelection {
  readonly #ownName: string;
  readonly #region: string;
  readonly #actors: ActorTable;
  readonly #regionOf: (node: string) => string | undefined;
  /** Returns whether a peer requests the changes of a writer from this node. */
  readonly #isSourceFor: (peer: string, writer: string) => boolean;
  readonly #hasFinishedJoining: (peer: string) => boolean;
  /** Chooses a single source for all changes while this node is far behind. */
  readonly #catchUp: CatchUp;
  /**
   * Writer → its source by rule 1 or 5, which is kept (*pinned*) until the given time. An entry expires only while
   * there are writes: a new source needs WANT messages, and an idle cluster should send nothing but heartbeats.
   */
  readonly #pinned = new Map<string, { readonly source: string; readonly until: number }>();
  /** The peer, if any, that sends the changes of all nodes for a short time: see `requestAll`. */
  readonly #sendAll = new SendAllRequest();
  /** The nodes of this region that can be relays, and the relay of each writer among them. */
  #relays = { among: NO_NODES, byWriter: new Map<string, string>() };
  /** The actors of each node, as of `#actorsVersion`. */
  readonly #actorsByNode = new Map<string, number[]>();
  /** The sum of this node's version vector at the last selection. `#expirePinned` detects new writes with it. */
  #dotsAtSelection = 0;
  /** Whether a link has changed, or a peer was requested to send everything, since the last selection. */
  #isOutdated = true;
  #selectedAt = Number.NEGATIVE_INFINITY;
  /** Version of the actor table at the last selection. */
  #actorsVersion = -1;
  /** For each actor, the highest dot that any peer had at `#offeredAt`, when rule 1 was last checked. */
  #offered = new VersionVector();
  #offeredAt = Number.NEGATIVE_INFINITY;

  constructor(
    ownName: string,
    region: string,
    actors: ActorTable,
    regionOf: (node: string) => string | undefined,
    isSourceFor: (peer: string, writer: string) => boolean,
    hasFinishedJoining: (peer: string) => boolean,
  ) {
    this.#hasFinishedJoining = hasFinishedJoining;
    this.#isSourceFor = isSourceFor;
    this.#ownName = ownName;
    this.#region = region;
    this.#catchUp = new CatchUp(region);
    this.#actors = actors;
    this.#regionOf = regionOf;
  }

  /** Resets the selection after a link changed. @param node the newly connected peer */
  noteLinkChange(node?: string): void {
    this.#pinned.clear();
    this.#sendAll.end();
    this.#isOutdated = true;
    if (node !== undefined) this.#catchUp.noteConnected(node);
  }

  /**
   * Makes a peer send the changes of all nodes for a while. Called when frames of the peer cannot be applied, because
   * they depend on changes that the peer has omitted and that have not arrived from their source.
   */
  requestAll(peer: string, now: number, lateAfterMs: number): void {
    if (this.#sendAll.begin(peer, now, lateAfterMs)) this.#isOutdated = true;
  }

  /** Whether `select` could return a different result now. Always true while catching up. */
  isDue(now: number, lateAfterMs: number): boolean {
    const hasChanged = this.#isOutdated || this.#actorsVersion !== this.#actors.version;
    return hasChanged || this.#catchUp.isActive || now - this.#selectedAt >= lateAfterMs / SELECTIONS_PER_LATE_PERIOD;
  }

  /**
   * Selects the sources, and returns the content of the WANT for each peer, in the order of `peers`.
   * @param peers the connected peers, each with the version vector that it has reported (`acknowledged`)
   * @param vv this node's version vector
   * @param isShort whether to name the writers that each peer should send, instead of those to omit
   */
  select(
    peers: readonly Candidate[],
    vv: VersionVector,
    now: number,
    lateAfterMs: number,
    isShort = false,
  ): Selection[] {
    this.#isOutdated = false;
    this.#selectedAt = now;
    if (this.#actorsVersion !== this.#actors.version) this.#indexActors();
    const onlySource = this.#catchUp.sourceFor(vv, peers, now, lateAfterMs);
    if (onlySource !== undefined) return this.#selectForCatchUp(onlySource, peers, vv, isShort);

    this.#sendAll.expire(now);
    this.#expirePinned(vv, now);
    if (now - this.#offeredAt >= lateAfterMs) this.#pinSourcesOfLateWriters(peers, vv, now, lateAfterMs);
    this.#updateRelays(peers);
    const linked = new Set(peers.map(({ node }) => node));
    const writers = [...this.#writers(peers)];
    const bySource = new Map<string | undefined, Set<string>>();
    for (const writer of writers) {
      const source = this.#chooseSource(writer, linked.has(writer), peers);
      bySource.set(source, (bySource.get(source) ?? new Set<string>()).add(writer));
    }
    return peers.map(({ node: peer }) => {
      if (peer === this.#sendAll.peer) return { hold: false, lazy: new Set() };
      const only = bySource.get(peer) ?? NO_NODES;
      // Any peer may have writes of an earlier process of this node, and the long form never omits those either.
      if (isShort) return { hold: false, lazy: NO_NODES, only: new Set([this.#ownName, ...only]) };
      return { hold: false, lazy: new Set(writers.filter((writer) => !only.has(writer))) };
    });
  }

  #indexActors(): void {
    this.#actorsVersion = this.#actors.version;
    this.#actorsByNode.clear();
    for (let actor = 0; actor < this.#actors.size; actor++) {
      const { node } = this.#actors.get(actor);
      const actors = this.#actorsByNode.get(node);
      if (actors === undefined) this.#actorsByNode.set(node, [actor]);
      else actors.push(actor);
    }
  }

  #updateRelays(peers: readonly Candidate[]): void {
    const near = peers.filter(({ node, region }) => region === this.#region && this.#hasFinishedJoining(node));
    const among = new Set([this.#ownName, ...near.map(({ node }) => node)]);
    const hasFormerPeers = this.#relays.byWriter.size > peers.length + this.#actors.size;
    if (hasFormerPeers || !isSameSet(among, this.#relays.among)) this.#relays = { among, byWriter: new Map() };
  }

  #relayOf(writer: string): string {
    const { among, byWriter } = this.#relays;
    const relay =
      byWriter.get(writer) ??
      rendezvous(
        writer,
        [...among].filter((node) => node !== writer),
      );
    byWriter.set(writer, relay);
    return relay;
  }

  /**
   * While this node is far behind, `source` sends everything. Peers that could send the same backlog are put on hold,
   * and the remaining peers send only their own changes.
   */
  #selectForCatchUp(source: string, peers: readonly Candidate[], vv: VersionVector, isShort: boolean): Selection[] {
    return peers.map((peer) => {
      if (peer.node === source) return { hold: false, lazy: new Set() };
      if (this.#catchUp.mustHold(peer, vv)) return { hold: true, lazy: new Set() };
      if (isShort) return { hold: false, lazy: NO_NODES, only: new Set([this.#ownName, peer.node]) };
      const lazy = this.#writers(peers);
      lazy.delete(peer.node);
      return { hold: false, lazy };
    });
  }

  /** Removes the expired entries of `#pinned`. Does nothing if there was no write since the last selection. */
  #expirePinned(vv: VersionVector, now: number): void {
    const dots = vv.dots.reduce((sum, n) => sum + n, 0);
    if (dots === this.#dotsAtSelection) return;
    this.#dotsAtSelection = dots;
    for (const [writer, { until }] of this.#pinned) if (now >= until) this.#pinned.delete(writer);
  }

  /**
   * Rule 1: a writer is late if this node still lacks some of its changes that a peer had at the previous call. For
   * each late writer, pins the peer that has most of the writer's changes as the source.
   */
  #pinSourcesOfLateWriters(peers: readonly Candidate[], vv: VersionVector, now: number, lateAfterMs: number): void {
    this.#offered.dots.forEach((offeredDot, actor) => {
      if (offeredDot <= vv.get(actor)) return;
      const writer = this.#actors.get(actor).node;
      const source = this.#peerWithMostWrites(writer, peers);
      if (source !== undefined && writer !== this.#ownName)
        this.#pinned.set(writer, { source, until: now + PINNED_LATE_PERIODS * lateAfterMs });
    });
    this.#offered = new VersionVector();
    for (const { acknowledged } of peers) this.#offered.join(acknowledged);
    this.#offeredAt = now;
  }

  /** All other nodes that are connected or have written something. */
  #writers(peers: readonly Candidate[]): Set<string> {
    const writers = new Set(peers.map(({ node }) => node));
    for (let actor = 0; actor < this.#actors.size; actor++) writers.add(this.#actors.get(actor).node);
    writers.delete(this.#ownName);
    return writers;
  }

  /** Chooses a writer's source by the rules in the header, and pins it under rule 5. Undefined if there is no peer. */
  #chooseSource(writer: string, isLinked: boolean, peers: readonly Candidate[]): string | undefined {
    // Rule 1, or an earlier choice by rule 5.
    const pinned = this.#pinned.get(writer);
    if (pinned !== undefined) return pinned.source;
    // Rule 2: a connected writer in this region sends its changes itself.
    if (isLinked && this.#regionOf(writer) === this.#region) return writer;
    // Rule 3: the writer's relay in this region forwards the changes.
    const relay = this.#relayOf(writer);
    // Skip a relay that requests these changes from this node, as it may if it has no link to the writer. Otherwise the
    // two nodes would wait for each other.
    if (relay !== this.#ownName && !this.#isSourceFor(relay, writer)) return relay;
    // Rule 4: no other node relays the changes, so get them directly from the writer.
    if (isLinked) return writer;
    // Rule 5: there is no link to the writer. Keep the best peer as the source until a link changes.
    const otherRegions = peers.filter((peer) => peer.region !== this.#region);
    const source = this.#peerWithMostWrites(writer, otherRegions.length > 0 ? otherRegions : peers);
    if (source !== undefined) this.#pinned.set(writer, { source, until: Number.POSITIVE_INFINITY });
    return source;
  }

  #peerWithMostWrites(writer: string, peers: readonly Candidate[]): string | undefined {
    const actors = this.#actorsByNode.get(writer) ?? [];
    const writes = peers.map(({ acknowledged }) => actors.reduce((sum, actor) => sum + acknowledged.get(actor), 0));
    const most = Math.max(...writes);
    const tied = peers
      .filter((_, i) => writes[i] === most)
      .slice(0, MAX_TIED)
      .map(({ node }) => node);
    // Break ties by hashing. The key includes this node's name, so that different nodes choose different peers.
    return tied.length === 0 ? undefined : rendezvous(writer + this.#ownName, tied);
  }
}

/**
 * Returns the name that has the highest hash together with `key` (rendezvous hashing; Thaler, Ravishankar, 1998). Nodes
 * that know the same names therefore choose the same name, without coordination.
 */
function rendezvous(key: string, names: readonly string[]): string {
  let best = '';
  let highest = -1;
  for (const name of names) {
    const weight = mix(hashText(`${key} ${name}`)) >>> 0;
    const loses = weight < highest || (weight === highest && name > best);
    if (name === '' || loses) continue;
    best = name;
    highest = weight;
  }
  return best;
}
