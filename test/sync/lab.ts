/** Nodes in one process under a clock that only the test moves: the real stores and replicators, and wires between them. */
import { OLDEST_PROTOCOL } from '../../src/base/protocol-version.js';
import { MARKS } from '../../src/store/writes/version-gate.js';
import { Engine } from '../../src/store/engine.js';
import { HEARTBEAT } from '../../src/sync/wire/message.js';
import type { Output } from '../../src/sync/events.js';
import type { ReplicatorOptions } from '../../src/sync/options.js';
import { Replicator } from '../../src/sync/replicator.js';
import { testIdentity } from '../../src/testing/identity.js';

export const EPOCH_MS = 1_700_000_000_000;

type Closing = Extract<Output, { kind: 'close' }>;
type Event = Extract<Output, { kind: 'event' }>;

export interface LabNode {
  /** The offset of its clock in milliseconds. */
  ahead: number;
  readonly store: Engine;
  readonly replicator: Replicator;
  /** Codes with which the node closed links, in order. */
  readonly closed: Closing[];
  readonly events: Event[];
}

interface Wire {
  readonly from: LabNode;
  readonly to: LabNode;
  /** Link numbers at both ends. */
  readonly link: number;
  readonly peer: number;
  readonly waiting: Uint8Array[];
  held: boolean;
}

export class Lab {
  now = 0;
  /** Paused nodes, with the end of their pause. */
  readonly #stalled = new Map<LabNode, number>();
  /** Every sent message except heartbeats. */
  readonly sent: Uint8Array[] = [];
  /** Called with each arriving message. */
  onMessage: (to: LabNode, bytes: Uint8Array) => void = () => undefined;
  /** The region of all nodes that start from now on. By default, each has its own. */
  region: string | undefined;
  readonly #nodes: LabNode[] = [];
  readonly #wires: Wire[] = [];
  /** The node that was dialled on each link, also after the link has ended. */
  readonly #dialled = new Map<number, LabNode>();
  #links = 0;
  #started = 0;

  start(
    node: string,
    options: Partial<ReplicatorOptions> & {
      incarnation?: number;
      ahead?: number;
      maxCells?: number;
      /** Nodes without a link to the previous process have not noticed yet that it ended. */
      isEarly?: boolean;
    } = {},
  ): LabNode {
    const { incarnation = 1, ahead = 0, maxCells, isEarly = false, ...rest } = options;
    if (!isEarly) this.#noteEnded(node);
    const clock = { ahead };
    const wall = (): number => EPOCH_MS + this.now + clock.ahead;
    const store = new Engine({ node, incarnation, clock: wall, ...(maxCells !== undefined && { maxCells }) });
    const identity = testIdentity(`${node} ${++this.#started}`);
    const replicator = new Replicator(store, {
      identity,
      cluster: 'lab',
      region: this.region ?? `region of ${node}`,
      wall,
      ...rest,
    });
    const started: LabNode = Object.assign(clock, { store, replicator, closed: [], events: [] });
    this.#nodes.push(started);
    return started;
  }

  /**
   * Lets `a` dial `b`. Returns the numbers of the link at both ends.
   * @param isConfigured whether an operator gave `a` the address, or it comes from the member table
   * @param address the address that `a` has dialled
   */
  link(a: LabNode, b: LabNode, isConfigured = true, address?: string): [number, number] {
    const [link, peer] = [++this.#links, ++this.#links];
    this.#wires.push({ from: a, to: b, link, peer, waiting: [], held: false });
    this.#wires.push({ from: b, to: a, link: peer, peer: link, waiting: [], held: false });
    this.#dialled.set(link, b);
    a.replicator.open(link, true, this.now, isConfigured, undefined, address);
    b.replicator.open(peer, false, this.now);
    return [link, peer];
  }

  /** Breaks the connection between two nodes. Messages in transit are lost. */
  cut(a: LabNode, b: LabNode): void {
    for (const wire of this.#between(a, b)) {
      this.#wires.splice(this.#wires.indexOf(wire), 1);
      wire.from.replicator.closed(wire.link, this.now);
    }
  }

  /** Holds back the messages from one node to another until they are released. */
  hold(from: LabNode, to: LabNode, held: boolean): void {
    for (const wire of this.#between(from, to)) if (wire.from === from) wire.held = held;
  }

  /** Returns the messages in transit from one node to another, for inspection or changes. */
  waiting(from: LabNode, to: LabNode): Uint8Array[] {
    return this.#between(from, to).find((wire) => wire.from === from)?.waiting ?? [];
  }

  /** Pauses a node. Its messages wait. */
  stall(node: LabNode, ms: number): void {
    this.#stalled.set(node, this.now + ms);
  }

  /** Ends a node, and loses its state. */
  kill(node: LabNode): void {
    for (const other of this.#nodes) if (other !== node) this.cut(other, node);
    this.#nodes.splice(this.#nodes.indexOf(node), 1);
  }

  /** Advances the time. */
  run(ms: number, stepMs = 10): void {
    for (const end = this.now + ms; this.now < end;) {
      this.now += stepMs;
      for (const node of this.#running()) {
        node.store.runBackgroundWork(this.now);
        node.replicator.tick(this.now);
      }
      this.deliver();
      for (const node of this.#running()) {
        node.store.replica.runDeferredWork(1000);
        node.replicator.advance(this.now);
        node.store.notifyWatchers();
        node.replicator.collectGhosts(this.now);
      }
    }
  }

  /** Advances the time in longer steps, for minutes in which the nodes mostly wait. */
  wait(ms: number): void {
    this.run(ms, 100);
  }

  /** Returns the pending messages of a node, for a peer that is not part of the lab. */
  takeMessages(node: LabNode): Uint8Array[] {
    return node.replicator.outputs().flatMap((output) => (output.kind === 'send' ? [output.bytes] : []));
  }

  /** Sends and delivers all pending messages. */
  deliver(): void {
    for (const node of this.#running()) {
      for (const output of node.replicator.outputs()) {
        if (output.kind === 'close') this.#close(node, output);
        else if (output.kind === 'event') node.events.push(output);
        else if (output.kind === 'evict') this.#deliverEviction(node, output);
        else if (output.kind === 'fetch-evictions') this.#fetchEvictions(node, output.link);
        else this.#send(node, output.link, output.bytes);
      }
    }
    for (const wire of this.#wires.slice()) {
      if (!wire.held && !this.#isStalled(wire.to)) this.#arrive(wire);
    }
  }

  /** Nodes without a link to a process of this node consider it ended. */
  #noteEnded(node: string): void {
    for (const { replicator } of this.#nodes) {
      const { members } = replicator.membership;
      const member = members.get(node);
      if (member !== undefined && member.linkId === undefined) members.noteStopped(member, this.now);
    }
  }

  /** The administration interface of a peer is reachable while a link to it exists. */
  #deliverEviction(from: LabNode, order: Extract<Output, { kind: 'evict' }>): void {
    const wire = this.#wires.find((one) => one.from === from && one.link === order.link);
    if (wire?.held === false) wire.to.replicator.membership.evictions.carryOut(order, this.now, order.by);
  }

  #fetchEvictions(node: LabNode, link: number): void {
    const orders = this.#dialled.get(link)?.replicator.membership.evictions.orders;
    if (orders !== undefined) node.replicator.membership.evictions.carryOutAll(orders, this.now);
  }

  #arrive({ to, peer, waiting }: Wire): void {
    for (const bytes of waiting.splice(0)) {
      this.onMessage(to, bytes);
      to.replicator.receive(peer, bytes, this.now);
    }
  }

  #isStalled(node: LabNode): boolean {
    return this.now < (this.#stalled.get(node) ?? 0);
  }

  #running(): LabNode[] {
    return this.#nodes.filter((node) => !this.#isStalled(node));
  }

  #send(node: LabNode, link: number, bytes: Uint8Array): void {
    if (bytes[0] !== HEARTBEAT) this.sent.push(bytes);
    this.#wires.find((wire) => wire.from === node && wire.link === link)?.waiting.push(bytes);
  }

  #close(node: LabNode, output: Closing): void {
    node.closed.push(output);
    const wire = this.#wires.find(({ from, link }) => from === node && link === output.link);
    if (wire === undefined) return;
    this.#arrive(wire);
    for (const gone of this.#wires.filter(({ link }) => link === wire.link || link === wire.peer)) {
      this.#wires.splice(this.#wires.indexOf(gone), 1);
    }
    wire.to.replicator.closed(wire.peer, this.now);
  }

  #between(a: LabNode, b: LabNode): Wire[] {
    return this.#wires.filter(({ from, to }) => (from === a && to === b) || (from === b && to === a));
  }
}

/** Returns two linked nodes with equal data. */
export function pair(): { lab: Lab; a: LabNode; b: LabNode } {
  const lab = new Lab();
  const a = lab.start('a');
  const b = lab.start('b');
  lab.link(a, b);
  lab.run(100);
  return { lab, a, b };
}

/** The cells of a node, removed ones included, apart from the mark of the oldest protocol, which stays. */
export function cellsOf({ store }: LabNode): number {
  const { cells } = store.replica;
  return cells.count - cells.cellsOfKey(MARKS[OLDEST_PROTOCOL]).length;
}
