/**
 * Checks the version vectors that peers claim, and detects diverged writes.
 *
 * A node writes as an *actor*, and numbers its writes (*dots*). After a restart, the new process (*incarnation*) may
 * *reuse* the actor, and continue its numbering after the dot `since`. The incarnations that have written as an actor
 * are its *issuers*. A write has *diverged* if a later issuer has used the same dot for another write. Diverged writes
 * exist in an old process that wakes up, and in the nodes that received them before learning of the new process.
 *
 * Example: a process of `eu-1` has made the writes 1 to 9, and `us-1` has received 7 of them when `eu-1` is suspended.
 * Another process replaces it, continues after the 7th write, and makes other writes 8 and 9. When the first process
 * wakes up, its writes 8 and 9 are diverged.
 *
 * Two nodes must not replicate while one of them has diverged writes: their version vectors would become equal, but
 * their data would not. The list of issuers always shows which node has them, and the error names that node. An
 * operator must restart it without its data; a node never discards data on the word of a single peer.
 *
 * When each check runs:
 *
 *   `checkNewIssuers`     a peer lists the issuers of an actor, in its handshake or later
 *   `checkClaim`          at the same times, and when a peer claims dots of an actor
 *   `checkPendingReuse`   received writes would raise this replica's version vector
 *   `checkOwnWrites`      a peer sends a version vector, for example in a frame or an ACK
 */
import { type Actor, INITIAL_ACTOR } from '../../base/actor.js';
import { MerganserError } from '../../base/error.js';
import { areSameIssuers, issuerOf, type Issuer, type Issuers, firstDivergedDot } from '../../base/issuers.js';
import { MAX_START_AHEAD_MS } from '../../base/limits.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import type { Replica } from '../../store/replica/replica.js';

/** The part of a replica that the checks read. */
export type ReplicaView = Pick<Replica, 'actors' | 'node' | 'vv'>;

/** A peer's statement that it has the writes 1 to `n` of an actor. */
export interface Claim {
  readonly actor: Actor;
  /** The incarnations that have written as this actor, as far as the peer knows, and the dot after which each began. */
  readonly issuers: Issuers;
  readonly n: number;
}

export class DivergedWrites extends MerganserError {
  /** The node that has the diverged writes. */
  readonly holder: string;

  constructor(holder: string, { node, incarnation }: Actor, dot: number) {
    const cause = `${holder} has write ${dot} of ${node}@${incarnation}, which a later incarnation replaced`;
    super(
      'DIVERGED_WRITES',
      `${cause}: if ${holder} has no other writes that you need, or you have its backup, restart ${holder} without data (merganser reset)`,
    );
    this.holder = holder;
  }
}

/**
 * Compares the issuers in a peer's claim with those known here.
 * Errors: DIVERGED_WRITES if one of the two nodes has diverged writes; DUPLICATE_NODE if the claim implies that a
 * running process was replaced.
 */
export function checkClaim({ actors, node, vv }: ReplicaView, peer: string, { actor, issuers, n }: Claim): void {
  if (actors.contradictsRunning(actor.node, issuers))
    throw new MerganserError(
      'DUPLICATE_NODE',
      `${peer} names a later incarnation of ${actor.node} than the one that runs`,
    );
  const actorNumber = actors.actorNamed(actor);
  // This replica has never seen the actor, so there is nothing to compare.
  if (actorNumber === undefined) return;
  const knownIssuers = actors.issuers(actorNumber);
  // The usual case: neither side knows of a reuse of this actor.
  if (knownIssuers.length === 1 && issuers.length === 1) return;
  if (areSameIssuers(knownIssuers, issuers)) return;
  const divergedAtPeer = firstDivergedDot(issuers, n, knownIssuers);
  if (divergedAtPeer !== undefined) throw new DivergedWrites(peer, actor, divergedAtPeer);
  const divergedHere = firstDivergedDot(knownIssuers, vv.get(actorNumber), issuers);
  if (divergedHere !== undefined) throw new DivergedWrites(node, actor, divergedHere);
}

/**
 * Validates the newest issuer in a claim, which states that a restarted process has *reused* the actor and continues
 * after the dot `since`. The dots up to `since` belong to an ended process, which cannot deny them. So an invented
 * reuse would let the peer claim any number of writes.
 * Errors: MALFORMED_MESSAGE; CLOCK_SKEW if the incarnation (a start time) lies too far in the future, because
 * every later process of the node needs a still higher one.
 * @param wall milliseconds since 1970
 */
export function checkNewIssuers({ actors, node: ownName, vv }: ReplicaView, wall: number, claim: Claim): void {
  const { node } = claim.actor;
  const { incarnation, since } = claim.issuers.at(-1) as Issuer;
  // The actor was never reused.
  if (since === 0) return;
  const actorNumber = actors.actorNamed(claim.actor);
  const knownIssuer =
    actorNumber === undefined ? undefined : actors.issuers(actorNumber).find((one) => one.incarnation === incarnation);
  // This reuse is already known here.
  if (knownIssuer?.since === since) return;
  const latestCredibleStart = Math.max(wall + MAX_START_AHEAD_MS, actors.nodes.newest(node) ?? 0);
  if (incarnation > latestCredibleStart)
    throw new MerganserError('CLOCK_SKEW', `the peer names a process of ${node} that starts in more than 100 years`);
  // The remaining checks apply only to the running process of the node.
  if (incarnation !== actors.nodes.running(node)) return;
  // The claim is false in three cases:
  // - It is about this process, which would have known of its own reuse before any peer.
  // - The process is known to continue after a different dot, and a process reuses an actor only once.
  // - The process has written as a new actor, and a reuse is possible only before the first write.
  const initialActor = actors.actorNamed({ node, incarnation });
  const hasWrittenAsNewActor = initialActor !== undefined && vv.get(initialActor) > 0;
  if (node === ownName || knownIssuer !== undefined || hasWrittenAsNewActor)
    throw new MerganserError(
      'MALFORMED_MESSAGE',
      `the peer claims wrongly that ${node} continues after write ${since}`,
    );
}

/**
 * Refuses writes that an announced reuse of an actor has excluded (actor-reuse.ts). Example: a new process has
 * announced that it continues after dot 7. Dot 8 of the earlier process is then refused. Errors: DIVERGED_WRITES.
 */
export function checkPendingReuse({ actors, vv }: ReplicaView, peer: string, { actor, issuers, n }: Claim): void {
  const reuse = actors.nodes.pendingReuse(actor.node);
  // There is no conflict unless a reuse of this very actor is announced, and the claim goes beyond its `since`.
  if (reuse?.actorIncarnation !== actor.incarnation || n <= reuse.since) return;
  const actorNumber = actors.actorNamed(actor);
  const isAlreadyHere = actorNumber !== undefined && n <= vv.get(actorNumber);
  if (isAlreadyHere) return;
  const issuer = issuerOf(issuers, n);
  const isFromEarlierProcess = issuer !== undefined && issuer.incarnation < reuse.incarnation;
  if (isFromEarlierProcess) throw new DivergedWrites(peer, actor, reuse.since + 1);
}

/**
 * Refuses a version vector with dots of this node that it has never sent: no peer can have received them. If the claim
 * were believed, these writes could be removed, or count as replicated. Errors: MALFORMED_MESSAGE.
 */
export function checkOwnWrites(vv: VersionVector, { actors, self, sentDot }: Replica): void {
  // If this process has reused an actor, the dots up to `since` were sent by earlier processes.
  const lastSent = Math.max(sentDot, actors.since(self));
  const claimed = vv.get(self);
  // Each process begins with a new actor, INITIAL_ACTOR. If it has switched to a reused actor, it did so before its
  // first write, so INITIAL_ACTOR has no dots.
  const claimsUnused = self !== INITIAL_ACTOR && vv.get(INITIAL_ACTOR) > 0;
  if (claimed <= lastSent && !claimsUnused) return;
  throw new MerganserError(
    'MALFORMED_MESSAGE',
    `the peer claims write ${claimed} of this node, which has sent ${lastSent}`,
  );
}
