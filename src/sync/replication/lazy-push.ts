/**
 * The sending side of lazy push: decides for each actor whether this node sends its changes to a peer immediately
 * (*eager*), or only if they are late (*lazy*).
 *
 * If every node forwarded every change at once, a mesh of eight nodes would send each change over each link about six
 * times (hole H2 in docs/internals/replication.md). So the receiver sends a WANT message, which lists as `lazy` the nodes whose
 * changes it gets from another peer. This node omits those changes from its frames, but names them as a precondition
 * (the frame's *base*), so the receiver delays the frame until it has them. If the receiver does not acknowledge a
 * change within `lateAfterMs`, this node sends it after all. A wrong choice therefore costs time but never loses a
 * change.
 *
 * Example: `us` is connected to `eu` and `ap`, which are also connected to each other. `ap` sends `us` the message
 * "lazy: eu". `us` then sends `ap` its own changes only. When the link between `eu` and `ap` breaks, `us` notices
 * that `ap` no longer acknowledges new changes of `eu`, and sends them as well.
 *
 * Invariant: if the peer may have other sources, a new link sends nothing until the first WANT arrives or `lateAfterMs`
 * has passed.
 * Source: eager and lazy push of Plumtree (Leitão, Pereira, Rodrigues, SRDS 2007), with the version vector as the lazy
 * advertisement.
 */
import type { Actor, ActorTable } from '../../base/actor.js';
import { VersionVector } from '../../crdt/version-vector.js';
import type { Want } from '../wire/message.js';
import { type ActorFilter, EVERY_ACTOR } from './sent-changes.js';

/**
 * A *hold* is the peer's request to send nothing, because another node sends it everything. The hold ends after this
 * many milliseconds unless it is renewed.
 */
export const HOLD_MS = 3000;

export class LazyPush {
  readonly #actors: ActorTable;
  readonly #peer: Actor | undefined;
  readonly #hasOtherSources: boolean;
  readonly #startedAt: number;
  /** The last request of the peer. */
  #want: Want | undefined;
  /** The end of the hold that the peer has requested; 0 if there is none. */
  #heldUntil = 0;
  /** For each actor, whether the peer has lacked some of its changes for longer than `lateAfterMs`. */
  #late: boolean[] = [];
  /**
   * The time and this node's version vector at the last check by `findLate`. A change in this vector is late if the
   * peer still lacks it at the next check.
   */
  #lastCheck: { readonly at: number; readonly vv: VersionVector };
  /** Whether the next frame omits no actor. The sender sets this after a NACK, and `SendStream.noteSent` clears it. */
  includesAll = false;
  /** The result of `fewEagerActors`, and the version of the actor table from which it was computed. */
  #few: { readonly actors: readonly number[]; readonly version: number } | undefined;

  /**
   * @param peer the connected process
   * @param hasOtherSources whether the peer may also receive changes from a third node
   */
  constructor(actors: ActorTable, peer: Actor | undefined, hasOtherSources: boolean, now: number) {
    this.#actors = actors;
    this.#peer = peer;
    this.#hasOtherSources = hasOtherSources;
    this.#startedAt = now;
    this.#lastCheck = { at: now, vv: new VersionVector() };
  }

  /** Processes a WANT. Outdated messages are ignored. */
  receive(want: Want, now: number): void {
    if (this.#want !== undefined && want.version <= this.#want.version) return;
    this.#want = want;
    this.#few = undefined;
    this.#heldUntil = want.hold ? now + HOLD_MS : 0;
  }

  /** Whether the peer expects the changes of the node `writer` from this node, according to its last WANT. */
  isSourceOf(writer: string): boolean {
    return this.#want?.hold === false && isWanted(this.#want, writer);
  }

  /** Whether the peer wants to receive nothing at the moment. */
  isOnHold(now: number, lateAfterMs: number): boolean {
    if (this.#want !== undefined) return now < this.#heldUntil;
    // A new link waits for the first WANT.
    return this.#hasOtherSources && now - this.#startedAt < lateAfterMs;
  }

  /**
   * Must be called regularly. Finds changes that the peer has lacked for longer than `lateAfterMs`.
   * @param acknowledged the peer's version vector
   */
  findLate(vv: VersionVector, acknowledged: VersionVector, now: number, lateAfterMs: number): void {
    if (now - this.#lastCheck.at < lateAfterMs) return;
    const { vv: earlier } = this.#lastCheck;
    this.#setLate(acknowledged.covers(earlier) ? [] : earlier.dots.map((n, actor) => n > acknowledged.get(actor)));
    this.#lastCheck = { at: now, vv: vv.clone() };
  }

  /** Delays the next check by the time for which this process was blocked, because it could not read ACKs meanwhile. */
  excludeStall(stallMs: number): void {
    this.#lastCheck = { at: this.#lastCheck.at + stallMs, vv: this.#lastCheck.vv };
  }

  /** Makes no change count as late. Called while the peer acknowledges nothing, because sending more would not help. */
  restartWaiting(now: number): void {
    this.#setLate([]);
    this.#lastCheck = { at: now, vv: this.#lastCheck.vv };
  }

  /** Selects the actors whose changes the next frame includes. */
  eagerActors(): ActorFilter {
    const want = this.#want;
    if (this.includesAll || want === undefined) return EVERY_ACTOR;
    // The peer's own writes are never sent back to it.
    const peerActor = this.#peer && this.#actors.actorOfIncarnation(this.#peer.node, this.#peer.incarnation);
    return (actor) => {
      if (actor === peerActor) return false;
      const isLate = this.#late[actor] === true;
      return isLate || isWanted(want, this.#actors.get(actor).node);
    };
  }

  /** The actors that `eagerActors` selects, if the peer has named the few that it wants; otherwise undefined. */
  fewEagerActors(): readonly number[] | undefined {
    if (this.includesAll || this.#want?.only === undefined) return undefined;
    const { size, version } = this.#actors;
    if (this.#few?.version === version) return this.#few.actors;
    const isEager = this.eagerActors();
    const actors: number[] = [];
    for (let actor = 0; actor < size; actor++) if (isEager(actor)) actors.push(actor);
    this.#few = { actors, version };
    return actors;
  }

  #setLate(late: boolean[]): void {
    if (late.length > 0 || this.#late.length > 0) this.#few = undefined;
    this.#late = late;
  }
}

function isWanted({ lazy, only }: Want, writer: string): boolean {
  return only?.has(writer) ?? !lazy.has(writer);
}
