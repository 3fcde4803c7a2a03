/** What all workloads share. */
import { isDeepStrictEqual } from 'node:util';
import { partitionOfKey } from '../../../src/base/hash-slot.js';
import type { Store } from '../../../src/store/api/store.js';
import { DEFAULTS } from '../../../src/sync/options.js';
import { holdingsOf, type World } from '../world.js';

/**
 * Starts the clients of one promise in a healthy cluster. Returns the check that runs once the cluster has recovered from
 * the faults. Both run as the operator, and report a broken promise with `CheckFailed`.
 */
export type Workload = (world: World) => Promise<() => Promise<void>>;

/** Reads a key at each node that serves it. */
export function readEverywhere<T>(world: World, key: string, read: (store: Store) => T): { node: string; value: T }[] {
  return world.running.flatMap((process) =>
    world.loop.inspect(process, () =>
      holdingsOf(process)
        .filter(({ partition }) => partition === partitionOfKey(key, process.partitions?.count ?? 1))
        .map(({ node }) => ({ node: process.name, value: read(node.store) })),
    ),
  );
}

/** Names a node at which a number lies outside its range. */
export function findOutside(
  world: World,
  key: string,
  read: (store: Store) => number,
  min: number,
  max = min,
): string | undefined {
  const wrong = readEverywhere(world, key, read).find(({ value }) => value < min || value > max);
  return wrong && `${key} is ${wrong.value} at ${wrong.node}, instead of ${min === max ? min : `${min} to ${max}`}`;
}

/** Describes the first field in which two objects differ. */
export function describeDifference(shown: object, expected: object): string | undefined {
  for (const name of Object.keys({ ...shown, ...expected })) {
    const [is, should] = [shown, expected].map((one): unknown => Reflect.get(one, name));
    if (!isDeepStrictEqual(is, should))
      return `shows ${name} as ${JSON.stringify(is)}, instead of ${JSON.stringify(should)}`;
  }
  return undefined;
}

/** Makes a new copy of a hash tag's partition need a bulk transfer. Only that carries chunks as they are stored. */
export function writeManyKeys(world: World, tag: string): Promise<void> {
  const { sliceCells = DEFAULTS.sliceCells } = world.plan.replication;
  const [first] = readEverywhere(world, tag, (store) => store);
  return world.loop.call(world.processes.get(first!.node)!, () => {
    for (let i = 0; i <= sliceCells; i++) first!.value.increment(`{${tag}}${i}`);
  });
}
