/**
 * The changes that one peer has, or will have once it has applied all frames sent so far. A *frame* is a batch of
 * changes. It omits the changes of an *actor* (a writing node) if the peer should receive them from another node. This
 * class remembers the omissions, so that a later frame can make up for them. For each frame, the sender calls `baseOf`
 * and `scanFrom` before encoding, and `noteSent` afterwards.
 *
 * A frame is encoded by scanning the *changes feed*, the list of cells in the order of their last change. Its `top` is
 * this node's version vector at that time, and its *base* is what the peer must have before it can apply the frame.
 *
 * Example: the peer has us:5 and eu:3, and this node has us:9 and eu:4. The first frame omits `eu`, so its base is us:5
 * and eu:4: the peer must receive eu:4 elsewhere. If that does not happen in time, the next frame includes `eu`, and
 * the feed is scanned again from before eu:4.
 *
 * Invariant: when a frame includes an actor that earlier frames omitted, the scan of the feed begins before the first
 * omitted change that the peer still lacks.
 */
import { assert } from '../../base/assert.js';
import { nextAhead, NO_ACTOR, VersionVector } from '../../crdt/version-vector.js';
import type { FeedCheckpoints } from './feed-checkpoints.js';

/** Selects the actors whose changes a frame includes. */
export type ActorFilter = (actor: number) => boolean;

export const EVERY_ACTOR: ActorFilter = () => true;

export class SentChanges {
  #vv = new VersionVector();
  /** For each actor, the last dot (write number) that a frame has omitted and the peer may still lack. */
  #omitted = new VersionVector();

  /** The version vector that the peer will have. */
  get vv(): VersionVector {
    return this.#vv;
  }

  /** Starts again with the version vector that the peer has. */
  reset(peerVector: VersionVector): void {
    this.#vv = peerVector.clone();
    this.#omitted = new VersionVector();
  }

  /** Records that the peer has these changes, from whichever node. */
  notePeerHas(vv: VersionVector): void {
    this.#vv.join(vv);
  }

  /** Records that a frame with the changes of some actors was encoded at `top`. */
  noteSent(isIncluded: ActorFilter, top: VersionVector): void {
    for (let actor = nextAhead(top, this.#vv, 0); actor !== NO_ACTOR; actor = nextAhead(top, this.#vv, actor + 1)) {
      const dot = top.get(actor);
      if (isIncluded(actor)) {
        this.#vv.raise(actor, dot);
        this.#omitted.set(actor, 0);
      } else this.#omitted.set(actor, dot);
    }
  }

  /**
   * Whether a replica at `top` has changes of these actors that were not sent. Without this check two replicas would
   * answer each other with empty frames for ever (hole H10 in docs/internals/replication.md).
   */
  isMissingAny(isIncluded: ActorFilter, top: VersionVector): boolean {
    for (let actor = nextAhead(top, this.#vv, 0); actor !== NO_ACTOR; actor = nextAhead(top, this.#vv, actor + 1))
      if (isIncluded(actor)) return true;
    return false;
  }

  /**
   * Returns the base of a frame that is encoded at `top`. For an included actor, the base is the dot that the peer will
   * already have. For an omitted actor it is the dot in `top`, so the peer must first get these changes elsewhere.
   */
  baseOf(isIncluded: ActorFilter, top: VersionVector): VersionVector {
    const base = top.clone();
    for (let actor = nextAhead(top, this.#vv, 0); actor !== NO_ACTOR; actor = nextAhead(top, this.#vv, actor + 1))
      if (isIncluded(actor)) base.set(actor, this.#vv.get(actor));
    return base;
  }

  /**
   * Returns the position in the changes feed at which the scan for the next frame begins. Usually that is `lastScan`,
   * the end of the previous scan. If the frame includes changes that were omitted before, the scan goes back to a
   * checkpoint that `base` covers. A checkpoint is a position in the feed, with this node's version vector at that
   * time.
   */
  scanFrom(lastScan: number, isIncluded: ActorFilter, base: VersionVector, checkpoints: FeedCheckpoints): number {
    if (!this.isMissingAny(isIncluded, this.#omitted)) return lastScan;
    assert(
      base.dots.every((dot, actor) => dot <= this.#vv.get(actor) || !isIncluded(actor)),
      'the scan begins before the first omitted change that the peer lacks',
    );
    return Math.min(lastScan, checkpoints.positionFor(base));
  }
}
