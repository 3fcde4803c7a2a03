/**
 * Translates actor numbers between two nodes. Messages refer to actors by the sender's numbers ("remote" here), and the
 * sender defines each number by the actor's name and its *issuers*, the incarnations that have written as this actor
 * (base/issuers.ts). The sender repeats a definition until the peer has confirmed it, so lost messages do no harm. It
 * defines an actor again when another issuer becomes known, so a dot never arrives before its issuer.
 *
 * Example: the sender has the number 3 for the actor of `eu`, and this node has the number 1. After the definition "3
 * is `eu`", the dot (3, 20) in a message means the dot (1, 20) here.
 *
 * A node counts its definitions: the *index* of a definition is the number of earlier ones. Each message contains those
 * that the peer has not confirmed, usually none:
 *
 *   definitions = number of confirmed definitions, number of all definitions, count, definition…
 *   definition  = actor number, index − confirmed, node, incarnation, issuers
 *   issuers     = 0                  the usual case: only the incarnation that names the actor
 *               | count, issuer…
 *   issuer      = incarnation, last dot before its own; both as distances from the previous issuer
 *
 * Invariants: an actor that is defined but has written nothing takes no local number. Every claim of the peer to have
 * dots of an actor is compared with the issuers known here before it is used (diverged-writes.ts).
 */
import type { Actor, ActorTable } from '../../base/actor.js';
import type { Reader, Writer } from '../../base/bytes.js';
import { MerganserError } from '../../base/error.js';
import { MAX_ACTORS, MAX_DOT } from '../../base/limits.js';
import { type Issuer, type Issuers, MAX_ISSUERS } from '../../base/issuers.js';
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
const DEFINITION_BYTES = 5;
const ISSUER_BYTES = 2;

/** A definition by the peer. */
interface DefinedActor {
  readonly actor: Actor;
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
  readonly #defined: DefinedActor[] = [];
  /** Indexed by the local numbers. */
  readonly #byLocal = new Map<number, DefinedActor>();
  /** Number of the peer's definitions that were received without a gap; an ACK confirms them. */
  receivedDefinitions = 0;
  /** Number of local definitions that the peer has confirmed; later ones are repeated in every message. */
  confirmedDefinitions = 0;
  /** Name of the peer, for errors. */
  peer = '';
  /** Version of the local actor table at the last `recheckDivergedWrites`. */
  #checkedVersion = 0;

  /** @param wall the clock, to check the definitions of a peer. Those of the node's own files need no check */
  constructor(replica: ReplicaView, wall?: () => number) {
    this.#replica = replica;
    this.#wall = wall;
  }

  /**
   * The local number for a number of the sender. Errors: MALFORMED_MESSAGE for an undefined number; those of
   * `ActorTable.intern`; DIVERGED_WRITES.
   */
  toLocal(remote: number): number {
    const defined = this.#defined[remote];
    if (defined === undefined) throw new MerganserError('MALFORMED_MESSAGE', `actor ${remote} was not defined`);
    if (defined.local === undefined) {
      const { node, incarnation } = defined.actor;
      defined.local = this.#replica.actors.intern(node, incarnation);
      this.#byLocal.set(defined.local, defined);
      this.#addIssuers(defined);
    }
    return defined.local;
  }

  /** Checks whether the sender can have all dots of a defined actor up to `n`. Errors: DIVERGED_WRITES. */
  checkClaimed(remote: number, n: number): void {
    checkClaim(this.#replica, this.peer, claimOf(this.#defined[remote] as DefinedActor, n));
  }

  /** Checks an actor before a frame that raises it to `n` is applied. Errors: DIVERGED_WRITES. */
  checkRaised(local: number, n: number): void {
    const claim = claimOf(this.#byLocal.get(local) as DefinedActor, n);
    checkClaim(this.#replica, this.peer, claim);
    checkPendingReuse(this.#replica, this.peer, claim);
  }

  /**
   * Compares the peer's writes with the issuers again, if more of them became known. Errors: DIVERGED_WRITES.
   * @param peerVector the peer's version vector, in local numbers
   */
  recheckDivergedWrites(peerVector: VersionVector): void {
    const { version } = this.#replica.actors;
    if (this.#checkedVersion === version) return;
    this.#checkedVersion = version;
    for (const [local, defined] of this.#byLocal)
      checkClaim(this.#replica, this.peer, claimOf(defined, peerVector.get(local)));
  }

  /** The peer has confirmed this number of local definitions. */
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
   * Stores a definition: new issuers of a known actor, or a new actor. A number can be given to another actor only as
   * long as it has no local number.
   */
  #define({ remote, index, actor, issuers }: Definition): void {
    const before = this.#defined[remote];
    // The message is outdated.
    if (before !== undefined && index <= before.index) return;
    const isSameActor = before?.actor.node === actor.node && before.actor.incarnation === actor.incarnation;
    if (isSameActor) {
      before.issuers = issuers;
      before.index = index;
      if (before.local !== undefined) this.#addIssuers(before);
      return;
    }
    if (before?.local !== undefined)
      throw new MerganserError('MALFORMED_MESSAGE', `number ${remote} is defined for two actors`);
    this.#defined[remote] = { actor, issuers, index, local: undefined };
  }

  /** Adds the definition's issuers to those known here. */
  #addIssuers(defined: DefinedActor): void {
    if (this.#wall !== undefined) checkNewIssuers(this.#replica, this.#wall(), claimOf(defined, 0));
    // The definition claims no dots, but its issuers may reveal that this node has diverged writes.
    checkClaim(this.#replica, this.peer, claimOf(defined, 0));
    this.#replica.actors.addIssuers(defined.local as number, defined.issuers);
  }
}

/** The claim to have all dots of an actor up to `n`. */
function claimOf({ actor, issuers }: DefinedActor, n: number): Claim {
  return { actor, issuers, n };
}

/** Writes all definitions that the peer has not confirmed. @param confirmed number of definitions that it has */
export function writeActors(w: Writer, table: ActorTable, confirmed: number): void {
  w.uint(confirmed);
  w.uint(table.version);
  const unconfirmed: number[] = [];
  if (confirmed < table.version) {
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
 * The counterpart of `writeActors`. The message has the definitions with indexes from `from` to before `until`. Errors:
 * MALFORMED_MESSAGE.
 */
export function readDefinitions(r: Reader): {
  readonly from: number;
  readonly until: number;
  readonly definitions: readonly Definition[];
} {
  const from = r.uint();
  const until = r.uint();
  const definitions: Definition[] = [];
  for (let left = r.count(DEFINITION_BYTES); left > 0; left--) {
    const remote = r.uint();
    const index = from + r.uint();
    const actor = { node: readName(r), incarnation: r.uint() };
    if (remote >= MAX_ACTORS || index >= until)
      throw new MerganserError('MALFORMED_MESSAGE', 'too many actors are defined');
    definitions.push({ remote, index, actor, issuers: readIssuers(r, actor.incarnation) });
  }
  return { from, until, definitions };
}

/** @param first the incarnation that names the actor */
export function writeIssuers(w: Writer, first: number, issuers: Issuers): void {
  w.uint(issuers.length === 1 ? 0 : issuers.length);
  if (issuers.length === 1) return;
  let before: Issuer = { incarnation: first, since: 0 };
  for (const issuer of issuers) {
    w.uint(issuer.incarnation - before.incarnation);
    w.uint(issuer.since - before.since);
    before = issuer;
  }
}

/** Errors: MALFORMED_MESSAGE for an invalid list. */
export function readIssuers(r: Reader, first: number): Issuers {
  const count = r.count(ISSUER_BYTES);
  if (count === 0) return [{ incarnation: first, since: 0 }];
  if (count === 1) throw new MerganserError('MALFORMED_MESSAGE', 'a list of issuers has only one entry');
  const issuers: Issuer[] = [];
  let before: Issuer = { incarnation: first, since: 0 };
  for (let i = 0; i < count; i++) {
    const issuer = { incarnation: before.incarnation + r.uint(), since: before.since + r.uint() };
    const isLater = issuer.incarnation > before.incarnation && issuer.since > before.since;
    const isFirst = i === 0 && issuer.incarnation === first && issuer.since === 0;
    const isInRange = issuer.since <= MAX_DOT && Number.isSafeInteger(issuer.incarnation);
    if (!(isLater || isFirst) || !isInRange)
      throw new MerganserError('MALFORMED_MESSAGE', 'the issuers of an actor are not in order');
    issuers.push(issuer);
    before = issuer;
  }
  if (count > MAX_ISSUERS)
    throw new MerganserError('MALFORMED_MESSAGE', `an actor with ${count} issuers; the limit is ${MAX_ISSUERS}`);
  return issuers;
}
