/**
 * Translates actor numbers between two nodes. An *actor* is the author of a numbered sequence of writes (*dots*). Its
 * name is a node and the incarnation (run of that node) that began the sequence. A restarted node can continue its
 * actor, so an actor has a list of *issuers*: the incarnations that have written as this actor.
 *
 * Messages refer to actors by the sender's numbers ("remote" here). The sender *defines* each number by sending the
 * actor's name and issuers. It repeats a definition until the peer has confirmed it, so lost messages do no harm. It
 * defines an actor again when another issuer becomes known, so a dot never arrives before its issuer.
 *
 * Example: the sender has the number 3 for the actor of `eu`, and this node has the number 1. After the definition "3
 * is `eu`", the dot (3, 20) in a message means the dot (1, 20) here.
 *
 * A node numbers its definitions from 0; this number is the *index*, and `ActorTable.version` is their total count.
 * Each message contains the definitions that the peer has not confirmed, usually none:
 *
 *   definitions = number of confirmed definitions, number of all definitions, count, definition…
 *   definition  = actor number, index − confirmed, node, incarnation, issuers
 *   issuers     = 0                  the usual case: only the incarnation that names the actor
 *               | count, issuer…
 *   issuer      = incarnation, last dot before its own; both as distances from the previous issuer
 *
 * The issuers reveal *diverged writes*. Example: `eu` restarts and continues after dot 7, but a peer still has a dot 8
 * of the previous run. Two different writes now share dot 8. The checks here throw DIVERGED_WRITES in that case.
 *
 * Invariants: an actor that is defined but has written nothing takes no local number. Every claim of the peer to have
 * dots of an actor is compared with the issuers known here before it is used (diverged-writes.ts).
 */
import type { Actor, ActorTable } from '../../base/actor.js';
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_ACTORS, MAX_DOT } from '../../base/limits.js';
import { areSameIssuers, type Issuer, type Issuers, MAX_ISSUERS } from '../../base/issuers.js';
import { readName } from '../../base/name.js';
import type { VersionVector } from '../../crdt/version-vector.js';
import {
  checkClaim,
  checkNewIssuers,
  checkPendingReuse,
  type Claim,
  type ReplicaView,
} from '../replication/diverged-writes.js';

/** Minimum length of a definition, and of an issuer in it. */
const MIN_DEFINITION_BYTES = 5;
const MIN_ISSUER_BYTES = 2;

/** A definition by the peer. */
interface DefinedActor {
  actor: Actor;
  issuers: Issuers;
  /** Index among the sender's definitions. */
  index: number;
  /** The local number; undefined until the actor is known to have written something. */
  local: number | undefined;
}

/** Translates the peer's actor numbers into local ones, and counts the local definitions that it has confirmed. */
export class ActorNumbers {
  readonly #replica: ReplicaView;
  readonly #wall: (() => number) | undefined;
  /** Indexed by the sender's numbers. */
  readonly #byRemote: DefinedActor[] = [];
  /** Indexed by the local numbers. */
  readonly #byLocal: DefinedActor[] = [];
  /** Number of the peer's definitions that were received without a gap; an ACK confirms them. */
  receivedDefinitions = 0;
  /** Number of local definitions that the peer has confirmed; later ones are repeated in every message. */
  confirmedDefinitions = 0;
  /** Name of the peer, for errors. */
  peer = '';
  /** Version of the local actor table at the last `recheckDivergedWrites`. */
  #checkedVersion = 0;

  /**
   * @param wall returns the wall clock time, which is needed to validate the issuers in a peer's definitions. It is
   * omitted when the node reads its own files, which need no validation
   */
  constructor(replica: ReplicaView, wall?: () => number) {
    this.#replica = replica;
    this.#wall = wall;
  }

  /**
   * Translates one of the sender's actor numbers. The first call for an actor adds it to the local actor table.
   * Errors: MALFORMED_MESSAGE for an undefined number; DIVERGED_WRITES; the errors of `ActorTable.intern`.
   */
  toLocal(remote: number): number {
    const defined = this.#byRemote[remote];
    if (defined === undefined) throw new MerganserError('MALFORMED_MESSAGE', `actor ${remote} was not defined`);
    if (defined.local === undefined) {
      const { node, incarnation } = defined.actor;
      defined.local = this.#replica.actors.intern(node, incarnation);
      this.#byLocal[defined.local] = defined;
      // Every link has a definition of every actor, so they share the objects of the table where these are equal.
      defined.actor = this.#replica.actors.get(defined.local);
      if (!this.#mayDiverge(defined)) defined.issuers = this.#replica.actors.issuers(defined.local);
      else this.#addIssuers(defined);
    }
    return defined.local;
  }

  /**
   * Checks the peer's claim to have the dots 1 to `n` of an actor. Errors: DIVERGED_WRITES if either node has a write
   * with a dot that a restarted process has issued again.
   */
  checkClaimed(remote: number, n: number): void {
    const defined = this.#byRemote[remote] as DefinedActor;
    if (this.#mayDiverge(defined)) checkClaim(this.#replica, this.peer, claimOf(defined, n));
  }

  /**
   * Called before a frame raises the actor's entry in the version vector to `n`. Like `checkClaimed`, but also refuses
   * dots that a restarted process has announced it will issue again. Errors: DIVERGED_WRITES.
   */
  checkRaised(local: number, n: number): void {
    const claim = claimOf(this.#byLocal[local] as DefinedActor, n);
    checkClaim(this.#replica, this.peer, claim);
    checkPendingReuse(this.#replica, this.peer, claim);
  }

  /**
   * Repeats the check for diverged writes if the local actor table has changed, because a newly known issuer can
   * invalidate claims that passed before. Errors: DIVERGED_WRITES.
   * @param peerVector the peer's version vector, in local numbers
   */
  recheckDivergedWrites(peerVector: VersionVector): void {
    const { actors } = this.#replica;
    if (this.#checkedVersion === actors.version) return;
    this.#checkedVersion = actors.version;
    this.#byLocal.forEach((defined, local) => {
      // Writes diverge only if the lists differ.
      if (defined.issuers === actors.issuers(local)) return;
      if (this.#mayDiverge(defined)) checkClaim(this.#replica, this.peer, claimOf(defined, peerVector.get(local)));
    });
  }

  /** False in the usual case, in which neither node knows of a reuse of the actor, and so all checks would pass. */
  #mayDiverge({ issuers, local }: DefinedActor): boolean {
    return local === undefined || !isNeverReused(issuers) || !isNeverReused(this.#replica.actors.issuers(local));
  }

  /** Records that the peer's ACK has confirmed the first `count` local definitions. */
  noteConfirmed(count: number): void {
    this.confirmedDefinitions = Math.max(this.confirmedDefinitions, Math.min(count, this.#replica.actors.version));
  }

  /** Reads the actor definitions of a message. Errors: MALFORMED_MESSAGE, DIVERGED_WRITES, DUPLICATE_NODE. */
  read(r: Reader): void {
    const { from, until, definitions } = readDefinitions(r);
    if (from > this.receivedDefinitions) throw new MerganserError('MALFORMED_MESSAGE', 'actors are defined with a gap');
    for (const definition of definitions) this.#define(definition);
    this.receivedDefinitions = Math.max(this.receivedDefinitions, until);
  }

  /**
   * Stores a definition, which either updates the issuers of a known actor or introduces a new actor. The sender may
   * reassign a number to another actor only if `toLocal` has never translated that number.
   */
  #define({ remote, index, actor, issuers }: Definition): void {
    const existing = this.#byRemote[remote];
    // Ignore a repeated or outdated definition.
    if (existing !== undefined && index <= existing.index) return;
    const isSameActor = existing?.actor.node === actor.node && existing.actor.incarnation === actor.incarnation;
    if (isSameActor) {
      existing.issuers = issuers;
      existing.index = index;
      if (existing.local !== undefined) this.#addIssuers(existing);
      return;
    }
    if (existing?.local !== undefined)
      throw new MerganserError('MALFORMED_MESSAGE', `number ${remote} is defined for two actors`);
    this.#byRemote[remote] = { actor, issuers, index, local: undefined };
  }

  /**
   * Validates the issuers of a definition, and adds them to the local actor table. The checks receive a claim of 0
   * dots, because a definition does not state which writes the peer has.
   */
  #addIssuers(defined: DefinedActor): void {
    if (this.#wall !== undefined) checkNewIssuers(this.#replica, this.#wall(), claimOf(defined, 0));
    // A new issuer may reveal that this node itself has diverged writes.
    checkClaim(this.#replica, this.peer, claimOf(defined, 0));
    this.#replica.actors.addIssuers(defined.local as number, defined.issuers);
    const known = this.#replica.actors.issuers(defined.local as number);
    if (areSameIssuers(known, defined.issuers)) defined.issuers = known;
  }
}

/** Whether only the incarnation that names the actor has written as it. */
function isNeverReused(issuers: Issuers): boolean {
  return issuers.length === 1 && issuers[0]!.since === 0;
}

/** The claim to have all dots of an actor up to `n`. */
function claimOf({ actor, issuers }: DefinedActor, n: number): Claim {
  return { actor, issuers, n };
}

/** Writes the local actor definitions, except for the first `confirmed`, which the peer already has. */
export function writeActors(w: Writer, table: ActorTable, confirmed: number): void {
  w.uint(confirmed);
  w.uint(table.version);
  const unconfirmed: number[] = [];
  if (confirmed < table.version) {
    // `definedAt` is the index of the actor's latest definition.
    for (let actor = 0; actor < table.size; actor++) if (table.definedAt(actor) >= confirmed) unconfirmed.push(actor);
  }
  w.uint(unconfirmed.length);
  for (const actor of unconfirmed) {
    const { node, incarnation } = table.get(actor);
    w.uint(actor);
    w.uint(table.definedAt(actor) - confirmed);
    w.string(node);
    w.uint(incarnation);
    writeIssuers(w, incarnation, table.issuers(actor));
  }
}

interface Definition {
  /** The sender's number. */
  readonly remote: number;
  /** Index among the sender's definitions. */
  readonly index: number;
  readonly actor: Actor;
  readonly issuers: Issuers;
}

/**
 * Reads the output of `writeActors`. The indexes of the definitions lie in the range [`from`, `until`).
 * Errors: MALFORMED_MESSAGE.
 */
export function readDefinitions(r: Reader): {
  readonly from: number;
  readonly until: number;
  readonly definitions: readonly Definition[];
} {
  const from = r.uint();
  const until = r.uint();
  const definitions: Definition[] = [];
  for (let left = r.count(MIN_DEFINITION_BYTES); left > 0; left--) {
    const remote = r.uint();
    const index = from + r.uint();
    const actor = { node: readName(r), incarnation: r.uint() };
    if (remote >= MAX_ACTORS || index >= until)
      throw new MerganserError('MALFORMED_MESSAGE', 'too many actors are defined');
    definitions.push({ remote, index, actor, issuers: readIssuers(r, actor.incarnation) });
  }
  return { from, until, definitions };
}

/** Writes a list of issuers in the format shown in the header. `first` is the incarnation in the actor's name. */
export function writeIssuers(w: Writer, first: number, issuers: Issuers): void {
  w.uint(issuers.length === 1 ? 0 : issuers.length);
  if (issuers.length === 1) return;
  let previous: Issuer = { incarnation: first, since: 0 };
  for (const issuer of issuers) {
    w.uint(issuer.incarnation - previous.incarnation);
    w.uint(issuer.since - previous.since);
    previous = issuer;
  }
}

/** Reads the output of `writeIssuers`. Errors: MALFORMED_MESSAGE for an invalid list. */
export function readIssuers(r: Reader, first: number): Issuers {
  const count = r.count(MIN_ISSUER_BYTES);
  if (count === 0) return [{ incarnation: first, since: 0 }];
  if (count === 1) throw new MerganserError('MALFORMED_MESSAGE', 'a list of issuers has only one entry');
  const issuers: Issuer[] = [];
  let previous: Issuer = { incarnation: first, since: 0 };
  for (let i = 0; i < count; i++) {
    const issuer = { incarnation: previous.incarnation + r.uint(), since: previous.since + r.uint() };
    // Both numbers must increase strictly. Only the first entry may instead be the actor's original incarnation.
    const isLater = issuer.incarnation > previous.incarnation && issuer.since > previous.since;
    const isFirst = i === 0 && issuer.incarnation === first && issuer.since === 0;
    const isInRange = issuer.since <= MAX_DOT && Number.isSafeInteger(issuer.incarnation);
    if (!(isLater || isFirst) || !isInRange)
      throw new MerganserError('MALFORMED_MESSAGE', 'the issuers of an actor are not in order');
    issuers.push(issuer);
    previous = issuer;
  }
  if (count > MAX_ISSUERS)
    throw new MerganserError('MALFORMED_MESSAGE', `an actor with ${count} issuers; the limit is ${MAX_ISSUERS}`);
  return issuers;
}
