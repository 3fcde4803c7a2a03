/**
 * Writes to one partition, and checks its copies against these writes. A write adds its number to a set, and
 * increments a counter in the same transaction. It also creates a key, or deletes the key of an earlier write.
 * The set thus shows which writes a copy has, and they determine all other data.
 */
import { partitionOfKey } from '../../../src/base/hash-slot.js';
import type { Store } from '../../../src/store/api/store.js';
import type { Random } from '../../../src/testing/random.js';
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import type { Owner } from '../environment/event-loop.js';
import { excuse } from '../excuses.js';
import type { World } from '../world.js';

interface Write {
  readonly id: string;
  readonly by: Owner;
  /** The write whose key this one has deleted. */
  readonly deletes: string | undefined;
  /** Whether the disk of its copy has confirmed it. */
  isOnDisk: () => boolean;
  /** Whether its process has crashed before that. */
  isUnsaved: boolean;
  /** Whether a crash has taken it, which no design could prevent. */
  mayBeLost: boolean;
}

export class Ledger {
  readonly partition: number;
  readonly writes: Write[] = [];
  /** The number of first writes that all copies had before the faults. */
  initial = 0;
  readonly #tag: string;

  constructor(partition: number, count: number) {
    let tag = 0;
    while (partitionOfKey(`${tag}`, count) !== partition) tag++;
    this.partition = partition;
    this.#tag = `{${tag}}`;
  }

  /** Errors: those of the store. */
  write(store: Store, by: Owner, random: Random): Write {
    const id = `${this.writes.length}`;
    const earlier = `${random.below(this.writes.length + 1)}`;
    const deletes = random.chance(40) && this.#hasKey(store, earlier) ? earlier : undefined;
    store.transaction(() => {
      store.set(`${this.#tag}writes`).add(id);
      store.counter(`${this.#tag}count`).increment();
      if (deletes === undefined) store.register(this.#tag + id).set(id);
      else store.register(this.#tag + deletes).delete();
    });
    const write = { id, by, deletes, isOnDisk: () => false, isUnsaved: false, mayBeLost: false };
    this.writes.push(write);
    return write;
  }

  has(store: Store, { id }: Write): boolean {
    return store.set(`${this.#tag}writes`).has(id);
  }

  /** The checks that hold for a serving copy at every moment. */
  checkServing(store: Store, node: string): void {
    const [size, count] = [store.set(`${this.#tag}writes`).size(), store.counter(`${this.#tag}count`).value()];
    if (count !== size) this.#fail('doubled', node, `counts ${count} for ${size} writes`);
    const last = this.writes[this.initial - 1];
    if (last !== undefined && (size < this.initial || !this.has(store, last)))
      this.#fail('empty', node, `serves ${size} writes, without the first ${this.initial}`);
  }

  /** The checks that hold after the cluster has settled. */
  checkFinal(world: World, store: Store, node: string): void {
    this.checkServing(store, node);
    const present = new Set(this.writes.filter((write) => this.has(store, write)));
    const deleted = new Set([...present].map(({ deletes }) => deletes));
    for (const write of this.writes) {
      const { id, by, deletes, mayBeLost } = write;
      if (!present.has(write) && !excuse(world, 'unsaved write', `write ${this.#tag}${id}`, mayBeLost))
        this.#fail('lost', node, `lacks write ${id} of ${by.name}`);
      const isExpected = present.has(write) && deletes === undefined && !deleted.has(id);
      if (this.#hasKey(store, id) === isExpected) continue;
      if (isExpected) this.#fail('lost', node, `lacks the key of write ${id}`);
      this.#fail('returned', node, `has the deleted key of write ${id}`);
    }
  }

  #hasKey(store: Store, id: string): boolean {
    return store.register(this.#tag + id).get() !== undefined;
  }

  #fail(check: string, node: string, finding: string): never {
    throw new CheckFailed(`${check}: partition ${this.partition} at ${node} ${finding}`);
  }
}
