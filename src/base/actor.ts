/**
 * Numbers the actors whose dots this replica knows. An *actor* is one numbered sequence of writes (*dots*) of one node.
 * Its name is the node and the *incarnation* (one run of the node) that began the sequence. A restarted node may
 * continue an earlier sequence of its own, so several incarnations can have written as one actor: its *issuers*
 * (issuers.ts).
 *
 * Example: `eu` starts as incarnation 10 and makes 7 writes: dots 1 to 7 of the actor `eu@10`. After a restart,
 * incarnation 20 continues with dot 8 of `eu@10`. The issuers of that actor are then 10 (since 0) and 20 (since 7).
 *
 * Inside a replica an actor is a small integer; only codecs and comparisons use its name. Codecs send peers the
 * *definition* of each number: the actor's name and its issuers. When an actor gets another issuer, it is defined
 * again.
 *
 * Gauges and presences leave out *hidden* actors. An actor is hidden if its newest issuer has ended or is down
 * (node-states.ts).
 *
 * Invariants: number 0 is the actor that this process began. A number refers to the same actor for ever.
 */
import { MerganserError } from './error.js';
import { MAX_ACTORS, MAX_RELAYED_ACTORS } from './limits.js';
import { mergeIssuers, type Issuer, type Issuers } from './issuers.js';
import { NodeStates } from './node-states.js';

export interface Actor {
  readonly node: string;
  /** The incarnation that began the sequence: a safe integer, larger for each start of the node. */
  readonly incarnation: number;
}

/** The number of the actor that this process began. It writes as this actor, unless it reuses an earlier one. */
export const INITIAL_ACTOR = 0;

export class ActorTable {
  /** Which incarnations run, in this replica's view. */
  readonly nodes: NodeStates = new NodeStates(
    (node) => this.#updateHidden(node),
    () => this.visibilityVersion++,
  );
  /**
   * Incremented whenever `isHidden` or `since` of any actor may have changed. Watches and presences compare it with the
   * value that they saw last, to detect that their results are stale.
   */
  visibilityVersion = 0;
  /** The grants of leases whose members are visible here (store/data-types/shares/leased-members.ts). */
  validGrants: Set<string> = new Set();
  /**
   * Incremented each time an actor is defined or redefined. A peer confirms the version that it has received, and is
   * then sent only the newer definitions (see `definedAt`).
   */
  version = 0;
  /** The name of an actor (its node and first incarnation) → the actor's number. */
  #byName = new ActorIndex();
  /** An incarnation → the number of the actor that it writes as, whether it began or continued that actor. */
  #byIncarnation = new ActorIndex();

  // Parallel arrays, indexed by actor number.

  #actors: Actor[] = [];
  #issuers: Issuers[] = [];
  /** Caches `since` of each actor's newest issuer. */
  #takeoverDots: number[] = [];
  /** Caches `nodes.isHidden` of each actor's newest issuer. `#updateHidden` keeps it current. */
  #hidden: boolean[] = [];
  /** The table's version at the actor's last definition. */
  #definedAt: number[] = [];

  get size(): number {
    return this.#actors.length;
  }

  /** The incarnation of this process. */
  get incarnation(): number {
    return this.nodes.own?.incarnation ?? 0;
  }

  get(actor: number): Actor {
    return this.#actors[actor] as Actor;
  }

  /** The number of the actor with this name; undefined if unknown. */
  actorNamed({ node, incarnation }: Actor): number | undefined {
    return this.#byName.get(node, incarnation);
  }

  /** The number of the actor as which this incarnation writes; undefined if unknown. */
  actorOfIncarnation(node: string, incarnation: number): number | undefined {
    return this.#byIncarnation.get(node, incarnation);
  }

  /** A total order of actors that is the same on all replicas: by node, then by incarnation. */
  compare(a: number, b: number): number {
    if (a === b) return 0;
    const [actorA, actorB] = [this.get(a), this.get(b)];
    if (actorA.node !== actorB.node) return actorA.node < actorB.node ? -1 : 1;
    return actorA.incarnation - actorB.incarnation;
  }

  /** How many more *relayed* actors fit into the table: actors that a peer reports on behalf of other nodes. */
  get room(): number {
    return Math.max(0, MAX_RELAYED_ACTORS - this.size);
  }

  /**
   * Returns the number of an actor, and assigns the next free number if the actor is new. The first call must be for
   * this process, which thereby gets INITIAL_ACTOR. Errors: TOO_MANY_ACTORS.
   * @param isLinked whether the actor belongs to a directly connected peer. The numbers from MAX_RELAYED_ACTORS up are
   *   reserved for these peers, so that a faulty peer cannot lock them out by relaying too many actors
   */
  intern(node: string, incarnation: number, isLinked = false): number {
    const existing = this.#byName.get(node, incarnation);
    if (existing !== undefined) return existing;
    const actor = this.size;
    const limit = isLinked ? MAX_ACTORS : MAX_RELAYED_ACTORS;
    if (actor >= limit) throw new MerganserError('TOO_MANY_ACTORS', `${this.size} actors are known`);
    if (actor === INITIAL_ACTOR) this.nodes.setOwn({ node, incarnation });
    this.#byName.set(node, incarnation, actor);
    this.#actors.push({ node, incarnation });
    this.#define(actor, [{ incarnation, since: 0 }]);
    return actor;
  }

  /**
   * Gives this process a later incarnation, for example after a peer has refused the present one as too old. This
   * renames INITIAL_ACTOR, so it is allowed only while no other replica has any write of this process.
   */
  beginIncarnation(incarnation: number): void {
    const { node, incarnation: previous } = this.get(INITIAL_ACTOR);
    // `#byIncarnation` keeps the previous incarnation, because session tokens that clients already hold refer to it.
    this.#byName.delete(node, previous);
    this.nodes.setOwn({ node, incarnation });
    this.#byName.set(node, incarnation, INITIAL_ACTOR);
    this.#actors[INITIAL_ACTOR] = { node, incarnation };
    this.#define(INITIAL_ACTOR, [{ incarnation, since: 0 }]);
  }

  /**
   * Returns a point-in-time copy for a snapshot. Actors keep their numbers, but in the copy no actor appears, ends or
   * goes down. Cost: copies four arrays.
   */
  frozen(): ActorTable {
    const copy = new ActorTable();
    copy.#actors = this.#actors.slice();
    copy.#issuers = this.#issuers.slice();
    copy.#takeoverDots = this.#takeoverDots.slice();
    copy.validGrants = new Set(this.validGrants);
    copy.#hidden = this.#hidden.slice();
    // The maps are shared instead of copied. Actor numbers never change, so entries added later do no harm.
    copy.#byName = this.#byName;
    copy.#byIncarnation = this.#byIncarnation;
    copy.nodes.setOwn(this.nodes.own);
    copy.nodes.copyLingering(this.nodes);
    return copy;
  }

  /** The incarnations that issued the actor's dots. */
  issuers(actor: number): Issuers {
    return this.#issuers[actor] as Issuers;
  }

  newestIssuer(actor: number): Issuer {
    return newestOf(this.issuers(actor));
  }

  /** The actor's last dot before its newest issuer took over; 0 if no later incarnation has continued the actor. */
  since(actor: number): number {
    return this.#takeoverDots[actor] as number;
  }

  /** The table's version when the actor was last defined. */
  definedAt(actor: number): number {
    return this.#definedAt[actor] as number;
  }

  /** Adds incarnations to the list of those that issued the actor's dots. */
  addIssuers(actor: number, more: Issuers): void {
    const previous = this.issuers(actor);
    const merged = mergeIssuers(previous, more);
    if (merged === previous) return;
    const { node } = this.get(actor);
    // The merge may have dropped some previous issuers. Remove the entries of all of them; `#define` adds back the
    // issuers that remain.
    for (const { incarnation } of previous) {
      if (this.#byIncarnation.get(node, incarnation) === actor) this.#byIncarnation.delete(node, incarnation);
    }
    this.#define(actor, merged);
    this.visibilityVersion++;
  }

  /** Sets the issuers of an actor, updates the state derived from them, and marks the definition as new for peers. */
  #define(actor: number, issuers: Issuers): void {
    const { node } = this.get(actor);
    const newest = newestOf(issuers);
    this.#issuers[actor] = issuers;
    this.#takeoverDots[actor] = newest.since;
    this.#definedAt[actor] = this.version++;
    for (const { incarnation, since } of issuers) {
      // A continued actor takes precedence: if incarnation 20 continues `eu@10`, `#byIncarnation` must map 20 to
      // `eu@10`, even if a peer later defines an actor `eu@20`.
      const continuesActor = since > 0;
      if (continuesActor || this.#byIncarnation.get(node, incarnation) === undefined)
        this.#byIncarnation.set(node, incarnation, actor);
    }
    this.#hidden[actor] = this.#hides(node, newest.incarnation);
  }

  #hides(node: string, incarnation: number): boolean {
    return this.nodes.isHidden(node, incarnation) || this.nodes.isPresumedEnded(node, incarnation);
  }

  /** Whether the actor's newest issuer has ended or is down. */
  isHidden(actor: number): boolean {
    return this.#hidden[actor] as boolean;
  }

  /**
   * The newest incarnation of a node: the one in the member table, or else the newest that has written. Undefined if
   * none is known.
   */
  newestIncarnation(node: string): number | undefined {
    const member = this.nodes.newest(node);
    if (member !== undefined) return member;
    const written = this.#actors.flatMap((actor, i) => (actor.node === node ? this.issuers(i) : []));
    return written.length === 0 ? undefined : Math.max(...written.map(({ incarnation }) => incarnation));
  }

  /**
   * Whether `issuers`, received from a peer, claims that an actor of `node` was continued by a later incarnation than
   * the one that is still running. The caller then reports that two processes use the same node name.
   */
  contradictsRunning(node: string, issuers: Issuers): boolean {
    if (issuers.length === 1) return false;
    const running = this.nodes.running(node);
    // The first issuer began the actor, so only a longer list claims that it was continued.
    return running !== undefined && newestOf(issuers).incarnation > running;
  }

  /** Recomputes `#hidden` for the actors of the node `changed`, or for all actors if `changed` is undefined. */
  #updateHidden(changed: string | undefined): void {
    this.#actors.forEach(({ node }, i) => {
      if (changed !== undefined && node !== changed) return;
      const isHidden = this.#hides(node, this.newestIssuer(i).incarnation);
      if (isHidden === this.#hidden[i]) return;
      this.#hidden[i] = isHidden;
      this.visibilityVersion++;
    });
  }
}

function newestOf(issuers: Issuers): Issuer {
  return issuers.at(-1) as Issuer;
}

/** Finds actor numbers by node and incarnation. It builds no text as a key, because each frame needs several lookups. */
class ActorIndex {
  readonly #byNode = new Map<string, Map<number, number>>();

  get(node: string, incarnation: number): number | undefined {
    return this.#byNode.get(node)?.get(incarnation);
  }

  set(node: string, incarnation: number, actor: number): void {
    this.#byNode.set(node, (this.#byNode.get(node) ?? new Map<number, number>()).set(incarnation, actor));
  }

  delete(node: string, incarnation: number): void {
    this.#byNode.get(node)?.delete(incarnation);
  }
}
