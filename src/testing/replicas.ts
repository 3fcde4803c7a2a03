/**
 * Several replicas of one cell of a data type. Each has a state, a version vector and its own numbering of actors. All
 * operations are recorded with the version vectors of their authors, for the model. States are exchanged as bytes, as
 * between nodes.
 */
import { ActorTable } from '../base/actor.js';
import { Reader, Writer } from '../base/bytes.js';
import { MerganserError } from '../base/error.js';
import { joinDotsInto } from '../crdt/chain.js';
import type { Crdt } from '../crdt/crdt.js';
import { Slots } from '../crdt/slots.js';
import { VersionVector } from '../crdt/version-vector.js';
import { LawBroken, must } from './law-broken.js';
import type { Event } from './models/event.js';
import type { Subject } from './subject.js';

/**
 * The names of the replicas. Their alphabetical order differs from that of their numbers, to find code that confuses
 * the two.
 */
const NODES = ['mu', 'alpha', 'zeta', 'beta'];

/** The law with which errors of the codec begin. */
const READABLE = 'other replicas can decode an encoded state';
/** Maximum number of arguments of one function call. */
const CHUNK = 4096;

/** The current state of a replica, or a copy for experiments. */
export interface State {
  /** Index in `Replicas.states`. In its own version vector, each replica is actor 0. */
  readonly replica: number;
  readonly slots: Slots;
  /** The first slot of the cell's state; 0 for the empty state. */
  head: number;
  readonly vv: VersionVector;
  /** Covers the dots of dropped ghosts. A replica that may lack them receives the whole state. */
  readonly ghostFloor: VersionVector;
}

/** An encoded state, or the part of it that a replica covering `since` lacks. */
export interface Packet {
  readonly from: number;
  readonly bytes: Uint8Array;
  /** The sender's version vector. Like `since`, it uses the sender's actor numbers. */
  readonly top: VersionVector;
  readonly since: VersionVector | undefined;
  readonly ghostFloor: VersionVector;
}

/** A decoded packet. */
interface Arrival {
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
      actors.intern(NODES[replica] as string, 1);
      return {
        replica,
        slots: new Slots(actors),
        head: 0,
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

  /** Returns the version vector of a state by replica number. */
  seen(state: State): number[] {
    const seen = NODES.map(() => 0);
    state.vv.dots.forEach((n, i) => {
      seen[NODES.indexOf(state.slots.actors.get(i).node)] = n;
    });
    return seen;
  }

  /** Executes a local operation. @param isRecorded whether the model takes it into account */
  perform(state: State, op: Op, isRecorded: boolean): boolean {
    const dot = state.vv.get(0) + 1;
    const head = this.subject.perform(state.slots, state.head, 0, dot, op);
    if (head === undefined) return false;
    if (isRecorded) this.events.push({ actor: state.replica, dot, context: this.seen(state), op });
    state.head = head;
    state.vv.set(0, dot);
    return true;
  }

  /** Frees the state if it is a ghost. */
  dropGhost(state: State): void {
    const { crdt } = this.subject;
    if (!crdt.isGhost(state.slots, state.head)) return;
    joinDotsInto(state.slots, state.head, state.ghostFloor);
    crdt.free(state.slots, state.head);
    state.head = 0;
  }

  /** Encodes a state, or with `base` the delta from this version vector on. */
  pack(state: State, base?: VersionVector): Packet {
    const w = new Writer();
    const top = state.vv.clone();
    const since = base?.covers(state.ghostFloor) === true ? base.clone() : undefined;
    this.subject.crdt.write(state.slots, state.head, w, top, since);
    return { from: state.replica, bytes: w.finish(), top, since, ghostFloor: state.ghostFloor.clone() };
  }

  /** Encodes an empty state with the version vector of `state`, as if everything in it had been removed. */
  packNothing(state: State): Packet {
    const w = new Writer();
    const top = state.vv.clone();
    this.subject.crdt.write(state.slots, 0, w, top, undefined);
    return { from: state.replica, bytes: w.finish(), top, since: undefined, ghostFloor: new VersionVector() };
  }

  /** Throws LawBroken if the bytes cannot be decoded. */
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
    slots.hasNewDots = false;
    into.head = this.subject.crdt.merge(slots, into.head, vv, arrival.staging, arrival.head, arrival.top);
    vv.join(arrival.top);
  }

  receive(into: State, packet: Packet): void {
    const ghostFloor = this.translate(packet.ghostFloor, packet.from, into.replica);
    if (!into.vv.covers(ghostFloor)) into.ghostFloor.join(ghostFloor);
    this.merge(into, this.unpack(packet, into));
  }

  /** Returns whether the replica covers the base of the packet. */
  canApply(into: State, packet: Packet): boolean {
    return packet.since === undefined || into.vv.covers(this.translate(packet.since, packet.from, into.replica));
  }

  copy(state: State): State {
    const head = this.subject.crdt.clone(state.slots, state.head);
    return { ...state, head, vv: state.vv.clone(), ghostFloor: state.ghostFloor.clone() };
  }

  /** Returns the value of the model for the operations that the state has seen. */
  expected(state: State): unknown {
    const seen = this.seen(state);
    const visible = this.events.filter(({ actor, dot }) => dot <= (seen[actor] as number));
    return this.subject.model(visible, (a, b) => ((NODES[a] as string) < (NODES[b] as string) ? -1 : a === b ? 0 : 1));
  }
}

/** Returns the canonical bytes as text, one character per byte. */
export function canonical(type: Crdt, slots: Slots, head: number): string {
  const w = new Writer();
  type.canonical(slots, head, w);
  const bytes = w.finish();
  let text = '';
  for (let i = 0; i < bytes.length; i += CHUNK) text += String.fromCharCode(...bytes.subarray(i, i + CHUNK));
  return text;
}
