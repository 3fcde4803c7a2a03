/**
 * A program in each node's process keeps a counter alive with a sliding `ttl`, and calls with a lease. Whatever the other
 * side of a cut has seen expire, nothing is missing afterwards, also if an operator has evicted the node meanwhile.
 */
import { partitionOfKey } from '../../../src/base/hash-slot.js';
import { type Excuse, excuse } from '../excuses.js';
import { hasCode, holdingsOf, type Process, type World } from '../world.js';
import { type Doubt, findUnexplained } from './doubts.js';
import { findOutside, readEverywhere, type Workload } from './workload.js';

const ROUND_MS = 500;
const SHORT_MS = 3_000;
const LONG_MS = 3_600_000;

class Holder {
  readonly #world: World;
  readonly #process: Process;
  readonly #key: string;
  /** When each increment was made. */
  readonly #booked: number[] = [];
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
    this.#wasCutOff ||= isCutOff && this.#booked.length > 0;
    const ttl = isCutOff || world.isHealed ? LONG_MS : SHORT_MS;
    const partition = partitionOfKey(key, this.#process.partitions?.count ?? 1);
    const store = holdingsOf(this.#process).find((one) => one.partition === partition)?.node.store;
    if (store === undefined || node === undefined) return;
    this.#hasLapsed ||= world.loop.now > this.#expiresAt - ROUND_MS;
    try {
      node.parts.engine.lease(name, ttl);
      if (this.#booked.length === 0) store.presence(`${key}/calls`).join('call', {}, { lease: name });
      store.counter(key).increment(1, { ttl });
      this.#booked.push(world.loop.now);
      this.#expiresAt = world.loop.now + ttl;
    } catch (error) {
      if (!hasCode(error)) throw error;
      this.#hasLapsed ||= ttl === SHORT_MS && this.#expiresAt - world.loop.now > SHORT_MS;
    }
  }

  /** An expiry removes the first increments, and the call with them. */
  #doubts(): (Doubt & { excuse: Excuse })[] {
    const n = 1 + this.#booked.findLastIndex((at) => this.#world.exposure.mayBeGivenUp({ from: at, until: at + 1 }));
    const what = `the first ${n} renewals of ${this.#key}`;
    return n === 0 ? [] : [{ what, amount: -n, excuse: 'given up', isPartial: true }];
  }

  #findWrong(): string | undefined {
    const [world, key, doubts] = [this.#world, this.#key, this.#doubts()];
    const sums = readEverywhere(world, key, (store) => store.counter(key).value());
    const endless = readEverywhere(world, key, (store) => store.ttl(key)).find(({ value }) => value === Infinity);
    if (endless !== undefined) return `${key} has no expiry at ${endless.node}`;
    const ended = findOutside(world, `${key}/calls`, (store) => store.presence(`${key}/calls`).count(), 1);
    if (ended !== undefined && !doubts.some((one) => excuse(world, one.excuse, `the call of ${key}`))) return ended;
    return findUnexplained(world, key, sums, this.#booked.length, doubts);
  }

  async check(): Promise<void> {
    const world = this.#world;
    // Otherwise the key has rightly expired: its holder has ended, or came too late.
    if (!this.#process.isAlive || this.#hasLapsed || this.#expiresAt < world.loop.now + LONG_MS / 2) return;
    if (this.#booked.length === 0) return;
    await world.eventually('renewed', () => this.#findWrong());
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
