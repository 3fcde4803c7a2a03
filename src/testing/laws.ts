/**
 * Checks the laws of crdt/crdt.ts for any data type. Several replicas of one cell execute operations and merge each
 * other's states, whole or as deltas, late, repeatedly and in any order. After each step, the value of a replica must
 * equal that of the model for the operations that the replica has seen. Finally the algebraic laws are checked with the
 * resulting states, because only reachable states matter.
 *
 * Example: two replicas each add 1 to a counter, and then merge the state of the other. Both must show 2, as the model
 * does. If one shows 1, merging has lost an operation.
 *
 * A `Subject` (subject.ts) describes the type. A `Random` determines the run, so that a failure can be repeated and
 * shrunk.
 *
 * `Replicas` (replicas.ts) provides the mechanics:
 *
 *   State       one replica: the CRDT state (`slots` and `head`) and its version vector (`vv`)
 *   pack        encodes a state as a `Packet`. Given a version vector, the *base*, it encodes only the later changes
 *   receive     decodes a packet into separate staging slots (`unpack`), and merges it
 *   translate   converts a version vector for another replica, because each replica numbers the actors differently
 */
import { inspect, isDeepStrictEqual } from 'node:util';
import { LawBroken, must } from './law-broken.js';
import { canonical, type Packet, Replicas, type State } from './replicas.js';
import type { Random } from './random.js';
import type { Subject } from './subject.js';
import { NO_SLOT } from '../crdt/memory/slots.js';
import { VersionVector } from '../crdt/version-vector.js';

const REPLICA_COUNT = 3;
/** In its own version vector, each replica is actor 0. */
const OWN_ACTOR = 0;
/** Arguments of `Replicas.perform`: whether the model takes the operation into account. */
const RECORDED = true;
const UNRECORDED = false;

export interface LawRun {
  /** Number of random operations, merges and deliveries. */
  readonly steps: number;
}

/**
 * Runs one random scenario. Throws LawBroken with the violated law and the states, and passes on exceptions of the
 * type.
 */
export function checkLaws<Op>(subject: Subject<Op>, random: Random, run: LawRun): void {
  const world = new World(subject, random);
  for (let i = 0; i < run.steps; i++) world.step();
  world.checkAlgebra();
  world.checkConsecutiveDeltas();
  world.converge();
  if (subject.crdt.hasGhosts === true) checkDroppedGhosts(subject, random, run);
}

/**
 * Runs a scenario in which replicas drop their tombstones (*ghosts*) at any time, without waiting for each other. The
 * algebraic laws are not checked here, because their checks do not allow for dropped tombstones.
 */
function checkDroppedGhosts<Op>(subject: Subject<Op>, random: Random, run: LawRun): void {
  const world = new World(subject, random);
  for (let i = 0; i < run.steps; i++) {
    world.step();
    world.dropGhost();
  }
  world.converge();
}

/** One random scenario with three replicas. */
class World<Op> {
  readonly #replicas: Replicas<Op>;
  readonly #subject: Subject<Op>;
  readonly #random: Random;
  /** Packets in transit, which may be delivered late and more than once. */
  readonly #inTransit: Packet[] = [];
  /** All earlier version vectors of each replica. */
  readonly #pastVectors: VersionVector[][];
  /**
   * For each replica, its history as a chain of deltas. Each delta begins at the version vector where the last ended.
   */
  readonly #deltaChains: Packet[][];

  constructor(subject: Subject<Op>, random: Random) {
    this.#subject = subject;
    this.#random = random;
    this.#replicas = new Replicas(subject, REPLICA_COUNT);
    this.#pastVectors = this.#replicas.states.map(() => [new VersionVector()]);
    this.#deltaChains = this.#replicas.states.map(() => []);
  }

  /** Lets a random replica perform an operation, send its state, or receive a packet. Then checks its value. */
  step(): void {
    const random = this.#random;
    const state = this.#randomReplica();
    const dice = random.below(100);
    if (dice < 45) this.#replicas.perform(state, this.#subject.draw(random), RECORDED);
    // Simulate an operation on another cell: it uses up a dot, but leaves this cell unchanged.
    else if (dice < 50) state.vv.raise(OWN_ACTOR, state.vv.get(OWN_ACTOR) + 1);
    else if (dice < 70) this.#inTransit.push(this.#replicas.pack(state, this.#randomBase(state)));
    else if (this.#inTransit.length > 0) this.#deliver(state);
    (this.#pastVectors[state.replica] as VersionVector[]).push(state.vv.clone());
    if (random.chance(15)) this.#extendDeltaChain(state);
    this.#checkValue(state, 'a replica shows the result of its visible operations');
  }

  /** Lets a random replica drop its state, if that is a ghost. */
  dropGhost(): void {
    this.#replicas.dropGhost(this.#randomReplica());
  }

  /**
   * Checks that merging is commutative, associative, idempotent and monotone, that it does not modify the received
   * state, and that deltas and the codec lose nothing.
   */
  checkAlgebra(): void {
    const [a, b, c] = this.#replicas.states as [State, State, State];
    const pairs = [[a, b] as const, [b, c] as const, [c, a] as const];
    // Check independence first, because the other checks assume that changing a copy leaves the original intact.
    for (const [left, right] of pairs) this.#checkIndependence(left, right);
    this.#checkEqual('merge is commutative', this.#merged(a, b), this.#merged(b, a));
    const bc = this.#merged(b, c);
    this.#checkEqual('merge is associative', this.#merged(this.#merged(a, b), c), this.#merged(a, bc));
    this.#checkEqual('merge is idempotent', this.#merged(a, a), a);
    const ab = this.#merged(a, b);
    this.#checkEqual('merging the same state twice changes nothing', this.#merged(ab, b), ab);
    this.#checkEqual('merge is monotone', this.#merged(ab, a), ab);
    for (const [left, right] of pairs) {
      this.#checkDelta(left, right);
      this.#checkForget(left, right);
      this.#checkNewDots(left, right);
    }
    for (const state of [a, b, c]) this.#checkCodec(state);
  }

  /** Checks that consecutive deltas, some applied twice, reproduce the state. */
  checkConsecutiveDeltas(): void {
    for (const state of this.#replicas.states) {
      this.#extendDeltaChain(state);
      const receiver = this.#replicas.copy(this.#empty(state));
      for (const packet of this.#deltaChains[state.replica] as Packet[]) {
        this.#replicas.receive(receiver, packet);
        if (this.#random.chance(20)) this.#replicas.receive(receiver, packet);
      }
      this.#checkEqual('consecutive deltas make the whole state', receiver, state);
    }
  }

  /** Sends everything to all replicas and checks that they are equal. */
  converge(): void {
    const { states } = this.#replicas;
    // Every replica sends twice. The second round brings nothing new, and so must change nothing.
    for (const from of [...states, ...states])
      for (const to of states) if (from !== to) this.#replicas.receive(to, this.#replicas.pack(from));
    for (const state of states) {
      this.#checkValue(state, 'replicas that have seen everything equal the model');
      this.#checkEqual('equal version vectors mean equal states', state, states[0] as State);
    }
  }

  #randomReplica(): State {
    return this.#random.pick(this.#replicas.states);
  }

  /**
   * Chooses the base of a delta: a present or earlier version vector of some replica, in the actor numbers of `state`.
   * Undefined stands for the whole state.
   */
  #randomBase(state: State): VersionVector | undefined {
    const other = this.#randomReplica();
    if (this.#random.chance(20)) return undefined;
    const vv = this.#random.chance(50)
      ? other.vv
      : this.#random.pick(this.#pastVectors[other.replica] as VersionVector[]);
    return this.#replicas.translate(vv, other.replica, state.replica);
  }

  /** Delivers a random packet if the replica has its base. The packet may stay in transit and arrive again. */
  #deliver(to: State): void {
    const at = this.#random.below(this.#inTransit.length);
    const packet = this.#inTransit[at] as Packet;
    if (!this.#replicas.canApply(to, packet)) return;
    this.#replicas.receive(to, packet);
    if (this.#random.chance(60)) this.#inTransit.splice(at, 1);
  }

  /** Appends a delta with all changes of the replica base the previous delta in its chain. */
  #extendDeltaChain(state: State): void {
    const chain = this.#deltaChains[state.replica] as Packet[];
    chain.push(this.#replicas.pack(state, chain.at(-1)?.top ?? new VersionVector()));
  }

  #empty(state: State): State {
    return {
      replica: state.replica,
      slots: state.slots,
      head: NO_SLOT,
      vv: new VersionVector(),
      ghostFloor: new VersionVector(),
    };
  }

  /** Merges `right` into a copy of `left`. */
  #merged(left: State, right: State): State {
    const copy = this.#replicas.copy(left);
    this.#replicas.receive(copy, this.#replicas.pack(right));
    return copy;
  }

  /**
   * Checks that merging a delta of `right` into `left` equals merging all of `right`. Tries two bases for the delta:
   * the present version vector of `left`, and an older one.
   */
  #checkDelta(left: State, right: State): void {
    const presentBase = this.#replicas.translate(left.vv, left.replica, right.replica);
    const older = this.#random.pick(this.#pastVectors[left.replica] as VersionVector[]);
    const olderBase = this.#replicas.translate(older, left.replica, right.replica);
    const joined = this.#merged(left, right);
    for (const base of [presentBase, olderBase]) {
      const copy = this.#replicas.copy(left);
      const delta = this.#replicas.pack(right, base);
      this.#replicas.receive(copy, delta);
      this.#checkEqual('a delta gives the same result as the whole state', copy, joined);
      this.#replicas.receive(copy, delta);
      this.#checkEqual('repeating a delta changes nothing', copy, joined);
    }
  }

  /** Checks for aliasing: operations on a merged copy must change neither the received state nor the original. */
  #checkIndependence(left: State, right: State): void {
    const copy = this.#replicas.copy(left);
    const arrival = this.#replicas.unpack(this.#replicas.pack(right), copy);
    const before = this.#canonical({ ...copy, slots: arrival.staging, head: arrival.head });
    const original = this.#canonical(left);
    this.#replicas.merge(copy, arrival);
    for (let i = 0; i < 3; i++) this.#replicas.perform(copy, this.#subject.draw(this.#random), UNRECORDED);
    const after = this.#canonical({ ...copy, slots: arrival.staging, head: arrival.head });
    must(before === after, 'merge does not change its right side, and later operations do not either');
    this.#subject.crdt.free(copy.slots, copy.head);
    must(this.#canonical(left) === original, 'a copy is independent of the original');
  }

  /** Checks `Crdt.forget`, which removes the operations that a version vector covers. */
  #checkForget(left: State, right: State): void {
    const merged = this.#replicas.copy(left);
    // `packNothing` sends an empty state with the version vector of `right`, as if `right` had removed everything.
    this.#replicas.receive(merged, this.#replicas.packNothing(right));
    const forgot = this.#replicas.copy(left);
    const context = this.#replicas.translate(right.vv, right.replica, left.replica);
    forgot.head = this.#subject.crdt.forget(forgot.slots, forgot.head, context);
    this.#checkEqual('forgetting equals merging with an empty state', forgot, merged);
  }

  /**
   * Checks that a merge sets `slots.hasNewDots` if and only if it brings an operation that the receiver had not seen.
   * The store relies on this flag to forward the cell to other peers.
   */
  #checkNewDots(left: State, right: State): void {
    const copy = this.#replicas.copy(left);
    const seenByLeft = this.#replicas.seen(left);
    const seenByRight = this.#replicas.seen(right);
    const expected = this.#replicas.events.some(
      ({ actor, dot }) => dot > (seenByLeft[actor] as number) && dot <= (seenByRight[actor] as number),
    );
    this.#replicas.receive(copy, this.#replicas.pack(right));
    const isCorrect = copy.slots.hasNewDots === expected;
    must(isCorrect, `a merge reports new dots exactly if it brings one that was not covered (expected ${expected})`);
  }

  #checkCodec(state: State): void {
    const { staging, head } = this.#replicas.unpack(this.#replicas.pack(state), state);
    const decoded = this.#canonical({ ...state, slots: staging, head });
    must(decoded === this.#canonical(state), 'decoding reverses encoding');
  }

  #checkValue(state: State, law: string): void {
    const expected = this.#replicas.expected(state);
    const shown = this.#subject.value(state.slots, state.head);
    if (!isDeepStrictEqual(shown, expected)) {
      // JSON hides some differences, such as -0 and the contents of a Map.
      const isHidden = JSON.stringify(shown) === JSON.stringify(expected);
      const text = (value: unknown): string => (isHidden ? inspect(value, { depth: null }) : JSON.stringify(value));
      throw new LawBroken(`${law}: it shows ${text(shown)}, the model ${text(expected)}`);
    }
  }

  #checkEqual(law: string, one: State, other: State): void {
    if (this.#canonical(one) !== this.#canonical(other)) {
      const values = [one, other].map((state) => JSON.stringify(this.#subject.value(state.slots, state.head)));
      throw new LawBroken(`${law}: ${values.join(' against ')}`);
    }
  }

  /** An encoding that is the same for equal states, however their replicas number the actors. */
  #canonical(state: State): string {
    return canonical(this.#subject.crdt, state.slots, state.head);
  }
}
