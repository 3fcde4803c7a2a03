/**
 * A program in each node's process keeps a counter alive with a sliding `ttl`, and calls with a lease. Whatever the other
 * side of a cut has seen expire, nothing is missing afterwards, also if an operator has evicted the node meanwhile.
 */
import { partitionOfKey } from '../../../src/base/hash-slot.js';
import { excuse } from '../excuses.js';
import { hasCode, holdingsOf, type Process, type World } from '../world.js';
import { findOutside, type Workload } from './workload.js';

const ROUND_MS = 500;
const SHORT_MS = 3_000;
const LONG_MS = 3_600_000;

class Holder {
  readonly #world: World;
  readonly #process: Process;
  readonly #key: string;
  #booked = 0;
  #expiresAt = Infinity;
  #hasLapsed = false;
  #wasCutOff = false;

  constructor(world: World, process: Process) {
    this.#world = world;
    this.#process = process;
    this.#key = `{${process.name}}usage`;
  }

  /** Renews for long as soon as its node is cut off, because the successor of an evicted node takes a while to serve. */
  renew(): void {
    const [world, key, { name, node }] = [this.#world, this.#key, this.#process];
    const isCutOff = [...world.network.cuts].some((sides) => sides.some((side) => side.includes(name)));
    this.#wasCutOff ||= isCutOff && this.#booked > 0;
    const ttl = isCutOff || world.isHealed ? LONG_MS : SHORT_MS;
    const partition = partitionOfKey(key, this.#process.partitions?.count ?? 1);
    const store = holdingsOf(this.#process).find((one) => one.partition === partition)?.node.store;
    if (store === undefined || node === undefined) return;
    this.#hasLapsed ||= world.loop.now > this.#expiresAt - ROUND_MS;
    try {
      node.parts.engine.lease(name, ttl);
      if (this.#booked === 0) store.presence(`${key}/calls`).join('call', {}, { lease: name });
      store.counter(key).increment(1, { ttl });
      [this.#booked, this.#expiresAt] = [this.#booked + 1, world.loop.now + ttl];
    } catch (error) {
      if (!hasCode(error)) throw error;
      this.#hasLapsed ||= ttl === SHORT_MS && this.#expiresAt - world.loop.now > SHORT_MS;
    }
  }

  async check(): Promise<void> {
    const [world, key] = [this.#world, this.#key];
    const { incidents } = world;
    // Otherwise the key has rightly expired: its holder has ended, or came too late.
    if (!this.#process.isAlive || this.#hasLapsed || this.#expiresAt < world.loop.now + LONG_MS / 2) return;
    if (this.#booked === 0 || excuse(world, 'crashed relay', this.#wasCutOff && incidents.hasCrashSince(0))) return;
    if (excuse(world, 'given up', world.evicted.size > 0 && world.mayHaveBeenFull(0))) return;
    await world.eventually(
      'renewed',
      () =>
        findOutside(world, key, (store) => store.counter(key).value(), this.#booked) ??
        findOutside(world, `${key}/calls`, (store) => store.presence(`${key}/calls`).count(), 1),
    );
    if (this.#wasCutOff) world.noteTrial('renewed in a cut');
  }
}

export const renewals: Workload = async (world) => {
  const holders = world.running.map((process) => {
    const holder = new Holder(world, process);
    world.onFault.add(() => world.runIn(process, () => holder.renew()));
    world.runIn(process, async () => {
      for (let isLast = false; !isLast; await world.loop.pass(ROUND_MS)) {
        isLast = world.isHealed;
        holder.renew();
      }
    });
    return holder;
  });
  return async () => {
    for (const holder of holders) await holder.check();
  };
};
