/**
 * A test bench for checking the laws of a data type (laws.ts): several replicas of one cell, without a store or
 * network. Each replica has a state, a version vector and its own numbering of actors. States are exchanged as bytes,
 * as between nodes: `pack`, then `unpack` and `merge`.
 *
 * The *subject* is the type under test. It provides the implementation (`crdt`) and a *model*, which computes the
 * expected value from the recorded operations and the version vectors of their authors.
 */
import { ActorTable } from '../base/actor.js';
import { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { joinDotsInto } from '../crdt/merge/chain.js';
import type { Crdt } from '../crdt/crdt.js';
import { NO_SLOT, Slots } from '../crdt/memory/slots.js';
import { VersionVector } from '../crdt/version-vector.js';
import { LawBroken, must } from './law-broken.js';
import type { Event } from './models/event.js';
import type { Subject } from './subject.js';

/**
 * The names of the replicas. Their alphabetical order differs from that of their numbers, to find code that confuses
 * the two.
 */
const NODES = ['mu', 'alpha', 'zeta', 'beta'];

/** The law that a decoding failure violates; the prefix of its error message. */
const READABLE = 'other replicas can decode an encoded state';
/** `canonical` converts this many bytes per call, because the number of arguments of a call is limited. */
const BYTES_PER_CALL = 4096;
/** In its own version vector, each replica is actor 0. */
const OWN_ACTOR = 0;
/** These replicas never restart, so each has only one incarnation. */
const INCARNATION = 1;

/** The current state of a replica, or a copy for experiments. */
export interface State {
  /** Index in `Replicas.states`. In its own version vector, each replica is actor 0. */
  readonly replica: number;
  readonly slots: Slots;
  /** The first slot of the cell's state; NO_SLOT for the empty state. */
  head: number;
  readonly vv: VersionVector;
  /** Covers the dots of all tombstones (*ghosts*) that were dropped. */
  readonly ghostFloor: VersionVector;
}

/** An encoded state. If `base` is set, it is a delta with only the changes after that version vector. */
export interface Packet {
  readonly from: number;
  readonly bytes: Uint8Array;
  /** The sender's version vector. Like `base`, it uses the sender's actor numbers. */
  readonly top: VersionVector;
  readonly base: VersionVector | undefined;
  readonly ghostFloor: VersionVector;
}

/** A decoded packet. */
interface Arrival {
  /** Holds the decoded state, which begins at `head`, apart from the receiver's own slots. */
  readonly staging: Slots;
  readonly head: number;
  /** In the receiver's actor numbers. */
  readonly top: VersionVector;
}

export class Replicas<Op> {
  readonly subject: Subject<Op>;
  readonly states: State[];
  /** All operations; `context` and `actor` use replica numbers. */
  readonly events: Event<Op>[] = [];

  constructor(subject: Subject<Op>, count: number) {
    this.subject = subject;
    this.states = Array.from({ length: count }, (_, replica) => {
      const actors = new ActorTable();
      actors.intern(NODES[replica] as string, INCARNATION);
      return {
        replica,
        slots: new Slots(actors),
        head: NO_SLOT,
        vv: new VersionVector([0]),
        ghostFloor: new VersionVector(),
      };
    });
  }

  /** Translates a version vector from the actor numbers of one replica to those of another. */
  translate(vv: VersionVector, from: number, to: number): VersionVector {
    const { actors } = (this.states[from] as State).slots;
    const theirs = (this.states[to] as State).slots.actors;
    const translated = new VersionVector();
    vv.dots.forEach((n, i) => {
      const { node, incarnation } = actors.get(i);
      if (n > 0) translated.set(theirs.intern(node, incarnation), n);
    });
    return translated;
  }

  /** Returns the version vector of a state, indexed by replica number instead of by its own actor numbers. */
  seen(state: State): number[] {
    const seen = NODES.map(() => 0);
    state.vv.dots.forEach((n, i) => {
      seen[NODES.indexOf(state.slots.actors.get(i).node)] = n;
    });
    return seen;
  }

  /**
   * Executes a local operation. Returns false, and uses no dot, if the operation changes nothing.
   * @param isRecorded whether to add the operation to `events`, from which the model computes the expected value
   */
  perform(state: State, op: Op, isRecorded: boolean): boolean {
    const dot = state.vv.get(OWN_ACTOR) + 1;
    const head = this.subject.perform(state.slots, state.head, OWN_ACTOR, dot, op);
    if (head === undefined) return false;
    if (isRecorded) this.events.push({ actor: state.replica, dot, context: this.seen(state), op });
    state.head = head;
    state.vv.set(OWN_ACTOR, dot);
    return true;
  }

  /** If the state is only a tombstone, frees it and adds its dots to `ghostFloor`. */
  dropGhost(state: State): void {
    const { crdt } = this.subject;
    if (!crdt.isGhost(state.slots, state.head)) return;
    joinDotsInto(state.slots, state.head, state.ghostFloor);
    crdt.free(state.slots, state.head);
    state.head = NO_SLOT;
  }

  /**
   * Encodes the delta since `base`, or the whole state if there is no `base`. Also encodes the whole state if `base`
   * does not cover the dropped tombstones, because a delta can no longer convey those removals.
   */
  pack(state: State, base?: VersionVector): Packet {
    const w = new Writer();
    const top = state.vv.clone();
    const usableBase = base !== undefined && base.covers(state.ghostFloor) ? base.clone() : undefined;
    this.subject.crdt.write(state.slots, state.head, w, top, usableBase);
    return { from: state.replica, bytes: w.finish(), top, base: usableBase, ghostFloor: state.ghostFloor.clone() };
  }

  /** Encodes an empty state with the version vector of `state`, as if everything in it had been removed. */
  packNothing(state: State): Packet {
    const w = new Writer();
    const top = state.vv.clone();
    this.subject.crdt.write(state.slots, NO_SLOT, w, top, undefined);
    return { from: state.replica, bytes: w.finish(), top, base: undefined, ghostFloor: new VersionVector() };
  }

  /** Decodes a packet into the actor numbers of `to`, without merging it. Throws LawBroken if decoding fails. */
  unpack(packet: Packet, to: State): Arrival {
    const { actors } = (this.states[packet.from] as State).slots;
    const ours = to.slots.actors;
    const top = this.translate(packet.top, packet.from, to.replica);
    const staging = new Slots(ours);
    const actor = (wire: number): number => {
      const { node, incarnation } = actors.get(wire);
      return ours.intern(node, incarnation);
    };
    const r = new Reader(packet.bytes);
    try {
      const head = this.subject.crdt.read(staging, r, { actor, top });
      must(r.done, `${READABLE}: bytes remain`);
      return { staging, head, top };
    } catch (error) {
      throw error instanceof MerganserError ? new LawBroken(`${READABLE}: ${error.message}`) : error;
    }
  }

  merge(into: State, arrival: Arrival): void {
    const { slots, vv } = into;
    // The merge sets this flag if it brings an unseen operation. Clear it first, as the store does.
    slots.hasNewDots = false;
    into.head = this.subject.crdt.merge(slots, into.head, vv, arrival.staging, arrival.head, arrival.top);
    vv.join(arrival.top);
  }

  /** Decodes and merges a packet. */
  receive(into: State, packet: Packet): void {
    const ghostFloor = this.translate(packet.ghostFloor, packet.from, into.replica);
    // If the receiver learns of removals without their tombstones, it cannot pass them on in a delta either. So it
    // adopts the sender's ghost floor.
    if (!into.vv.covers(ghostFloor)) into.ghostFloor.join(ghostFloor);
    this.merge(into, this.unpack(packet, into));
  }

  /** Returns whether the replica covers the base of the packet. */
  canApply(into: State, packet: Packet): boolean {
    return packet.base === undefined || into.vv.covers(this.translate(packet.base, packet.from, into.replica));
  }

  copy(state: State): State {
    const head = this.subject.crdt.clone(state.slots, state.head);
    return { ...state, head, vv: state.vv.clone(), ghostFloor: state.ghostFloor.clone() };
  }

  /** Returns the value of the model for the operations that the state has seen. */
  expected(state: State): unknown {
    const seen = this.seen(state);
    const visible = this.events.filter(({ actor, dot }) => dot <= (seen[actor] as number));
    return this.subject.model(visible, compareByName);
  }
}

/** Orders replica numbers by the names of the replicas. */
function compareByName(a: number, b: number): number {
  if (a === b) return 0;
  return (NODES[a] as string) < (NODES[b] as string) ? -1 : 1;
}

/** Returns a text that is the same for equal states on any replica: `Crdt.canonical`, with one character per byte. */
export function canonical(type: Crdt, slots: Slots, head: number): string {
  const w = new Writer();
  type.canonical(slots, head, w);
  const bytes = w.finish();
  let text = '';
  for (let i = 0; i < bytes.length; i += BYTES_PER_CALL)
    text += String.fromCharCode(...bytes.subarray(i, i + BYTES_PER_CALL));
  return text;
}
