/**
 * Injects faults into a simulated cluster (a *world*). Each function chooses a target at random and applies one fault;
 * the plan determines which faults occur.
 *
 * A simulated connection has two *ends*, one per process. An end has the messages in transit to it (`incoming`), and
 * the messages already delivered (`arrived`). The first byte of a message is its kind, after `plain` has decompressed
 * it. Times are virtual milliseconds, and `random.chance` takes a percentage.
 */
import { CHUNK, COMMIT, FRAME, HELLO, PROOF } from '../../sync/wire/message.js';
import type { Random } from '../random.js';
import { plain } from './codec.js';
import { beginEnd, type ConnectionEnd, type Ending, type Network } from './network.js';
import type { Fault } from './plan.js';

/** The operations of the simulation that faults use. Each returns false if it was not possible, as for a dead node. */
export interface World {
  readonly network: Network;
  readonly random: Random;
  readonly now: number;
  readonly nodes: number;
  /** Kills the process. Its peers see their connections close, unless `ending` is `half-open`. */
  crash(node: number, ending?: Ending): boolean;
  /** Cuts some nodes off for a long time (absences.ts). */
  beginAbsence(): boolean;
  /** Shuts the process down gracefully. */
  stop(node: number): boolean;
  /**
   * Starts a second process of a running node. The first process continues until the world heals.
   * @param aloneMs milliseconds for which the first process has no links
   */
  twin(node: number, aloneMs: number): boolean;
  /** Starts to leave the cluster for good. The process ends when all members have its writes, or at `deadline`. */
  leave(node: number, deadline: number): boolean;
  /** Simulates an operator's command at the node `by` to evict `node`, which may be up or down. */
  evict(by: number, node: number): boolean;
  /** Saves the node's state. Its next `startsToSkip` restarts are empty; the following restart restores the state. */
  takeSnapshot(node: number, startsToSkip: number): boolean;
  /** Takes a backup of the node's data folder, which `crashWithOldDisk` may restore. */
  copyDisk(node: number): boolean;
  /** Kills the process, and makes the node restart with an outdated state of its data folder. */
  crashWithOldDisk(node: number): boolean;
  /** Freezes the process until the virtual time `until`. Its connections stay open. */
  pause(node: number, until: number): boolean;
  /** Sets the error of the node's wall clock to `offset` milliseconds. */
  jumpClock(node: number, offset: number): void;
  /** Simulates backpressure: a process sends no frames over a connection that is not writable. */
  setWritable(end: ConnectionEnd, isWritable: boolean): void;
}

const HOUR = 3_600_000;
/** Values for `startsToSkip` of `World.takeSnapshot`. */
const AT_NEXT_START = 0;
const AFTER_ONE_EMPTY_START = 1;

/** Applies the fault once. Returns false if there was no suitable target. */
export function applyFault(fault: Fault, world: World): boolean {
  const { random } = world;
  const randomNode = (): number => random.below(world.nodes);
  switch (fault) {
    case 'drop':
    case 'duplicate':
    case 'replay':
    case 'reorder':
      return disturbMessage(fault, world);
    case 'break':
      return breakConnection(world);
    case 'cut':
    case 'one-way cut':
      return cutOrHeal(fault, world);
    case 'long absence':
      return world.beginAbsence();
    case 'slow link': {
      const end = randomOpenEnd(world);
      if (end === undefined) return false;
      world.setWritable(end, random.chance(50));
      return true;
    }
    case 'stall in a transfer':
      return stallInTransfer(world);
    case 'pause':
      return world.pause(randomNode(), world.now + random.between(20, 400));
    case 'crash':
      return world.crash(randomNode());
    case 'half-open crash':
      return world.crash(randomNode(), 'half-open');
    case 'crash in a transfer':
      return crashInTransfer(world);
    case 'stop':
      return world.stop(randomNode());
    case 'twin':
      return world.twin(randomNode(), /* aloneMs */ random.chance(50) ? random.between(100, 1500) : 0);
    case 'leave':
      return world.leave(randomNode(), world.now + random.between(50, 1000));
    case 'evict':
      return world.evict(randomNode(), randomNode());
    case 'stale snapshot':
      return world.takeSnapshot(randomNode(), AT_NEXT_START);
    case 'old disk':
      return random.chance(50) ? world.copyDisk(randomNode()) : world.crashWithOldDisk(randomNode());
    case 'crash after snapshot':
      return crashAfterSnapshot(world);
    case 'nack storm':
      return loseFrames(world);
    case 'clock jump':
    case 'clock refused':
      // The two faults differ only in the plan: with `clock refused`, peers do not tolerate a skew of an hour.
      world.jumpClock(randomNode(), random.pick([-HOUR, HOUR, 0]));
      return true;
    case 'rollback':
      return false; // workload.ts injects this fault, by throwing inside a transaction
  }
}

/**
 * Stalls a bulk transfer (a large batch of changes, sent as CHUNK messages) by applying backpressure to its sender.
 * First unblocks 30 % of all connection ends, so that earlier stalls end eventually.
 */
function stallInTransfer(world: World): boolean {
  const { network, random } = world;
  const ends = allEnds(network);
  const receiving = ends.filter(({ incoming }) => incoming.some(({ bytes }) => plain(bytes)[0] === CHUNK));
  if (receiving.length === 0) return false;
  for (const end of ends) if (random.chance(30)) world.setWritable(end, true);
  world.setWritable(network.other(random.pick(receiving)), false);
  return true;
}

function allEnds(network: Network): ConnectionEnd[] {
  return network.connections.flatMap(({ ends }) => ends);
}

function randomOpenEnd({ network, random }: World): ConnectionEnd | undefined {
  const ends = allEnds(network).filter((end) => end.state !== 'closed');
  return ends.length === 0 ? undefined : random.pick(ends);
}

/** Picks `percent` % of the connection ends, and turns backpressure on or off at random for each of them. */
export function congest(world: World, percent: number): void {
  const { network, random } = world;
  for (const end of allEnds(network)) if (random.chance(percent)) world.setWritable(end, random.chance(50));
}

/** Counts the messages at the front of `incoming` that belong to the handshake, which is HELLO followed by PROOF. */
function handshakeInTransit({ incoming, arrived }: ConnectionEnd): number {
  // The handshake is over once another message than HELLO has arrived. A replay can deliver HELLO more than once.
  if (arrived.some(([kind]) => kind !== HELLO)) return 0;
  const proofAt = incoming.findIndex(({ bytes }) => bytes[0] === PROOF);
  return proofAt < 0 ? incoming.length : proofAt + 1;
}

/** Loses, repeats, replays or reorders one message, except for the handshake. */
function disturbMessage(fault: Fault, world: World): boolean {
  const { network, random, now } = world;
  const end = randomOpenEnd(world);
  if (end === undefined) return false;
  const { incoming, arrived } = end;
  const handshakeMessages = handshakeInTransit(end);
  if (fault === 'replay') {
    if (arrived.length === 0) return false;
    incoming.push({ at: now, bytes: random.pick(arrived) });
    return true;
  }
  if (incoming.length <= handshakeMessages) return false;
  const at = random.between(handshakeMessages, incoming.length - 1);
  if (fault === 'duplicate') {
    incoming.splice(at, 0, incoming[at] as never);
    return true;
  }
  // A real transport never continues after a lost or reordered message, so make the connection break soon.
  network.damage(end.connection, now);
  if (fault === 'drop') incoming.splice(at, 1);
  else {
    const [message] = incoming.splice(at, 1);
    incoming.splice(random.between(handshakeMessages, incoming.length), 0, message as never);
  }
  return true;
}

/** Drops one frame on each link to a random node. The node sees the gaps, and sends NACKs on all these links. */
function loseFrames({ network, random, nodes, now }: World): boolean {
  const node = random.below(nodes);
  let lost = false;
  for (const { connection, incoming, process } of allEnds(network)) {
    if (process.index !== node) continue;
    const at = incoming.findIndex(({ bytes }) => plain(bytes)[0] === FRAME);
    if (at === -1) continue;
    incoming.splice(at, 1);
    network.damage(connection, now);
    lost = true;
  }
  return lost;
}

/**
 * Saves the state of a node and crashes it together with another node. Some writes of that other node may then exist
 * only in the saved state.
 */
function crashAfterSnapshot(world: World): boolean {
  const { random, nodes } = world;
  const saved = random.below(nodes);
  if (!world.takeSnapshot(saved, AFTER_ONE_EMPTY_START)) return false;
  const other = (saved + random.between(1, nodes - 1)) % nodes;
  world.crash(other);
  return world.crash(saved);
}

/** Crashes either end of a link during the transfer of a large frame. */
function crashInTransfer(world: World): boolean {
  const { network, random } = world;
  const transferring = allEnds(network).filter(({ incoming }) =>
    incoming.some(({ bytes }) => [CHUNK, COMMIT].includes(plain(bytes)[0] as number)),
  );
  if (transferring.length === 0) return false;
  const end = random.pick(transferring);
  const { process } = random.chance(50) ? end : network.other(end);
  return world.crash(process.index, random.chance(20) ? 'half-open' : 'noticed');
}

/** Breaks a connection. In each direction, the last messages in transit are lost. */
function breakConnection({ network, random }: World): boolean {
  if (network.connections.length === 0) return false;
  for (const end of random.pick(network.connections).ends) {
    end.incoming.length = random.between(0, end.incoming.length);
    // The process receives the remaining messages, and then sees the connection close.
    beginEnd(end);
  }
  return true;
}

/** Creates or heals a network partition between two random nodes. Healing always affects both directions. */
function cutOrHeal(fault: 'cut' | 'one-way cut', { network, random, nodes }: World): boolean {
  const from = random.below(nodes);
  const to = random.below(nodes);
  if (from === to) return false;
  if (network.isCut(from, to) || random.chance(40)) {
    network.heal(from, to);
    network.heal(to, from);
  } else {
    network.cut(from, to);
    if (fault === 'cut') network.cut(to, from);
  }
  return true;
}
