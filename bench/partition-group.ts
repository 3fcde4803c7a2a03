/** Measures the copies of one partition, with real stores and replicators in virtual time. Checks `merganser plan`. */
import type { Engine } from '../src/store/engine.js';
import { keyOf, randomNumbers } from './keys.js';
import { newStore, VirtualMesh } from './virtual-mesh.js';

export interface Group {
  readonly regions: number;
  readonly copies: number;
  readonly type: 'counter' | 'register';
  readonly valueBytes: number;
}

const STEPS_PER_SECOND = 100;

/** Returns a mesh, and in each region the copy that clients prefer. */
function meshOf({ regions, copies }: Group): { mesh: VirtualMesh; writers: Engine[] } {
  const nodes = Array.from({ length: regions * copies }, (_, i) => ({
    store: newStore(`node-${i}`),
    region: `region-${Math.floor(i / copies)}`,
  }));
  const mesh = new VirtualMesh(nodes, { oneWayMs: 40 });
  mesh.settle(500);
  return { mesh, writers: nodes.filter((_, i) => i % copies === 0).map(({ store }) => store) };
}

function write(store: Engine, { type, valueBytes }: Group, key: number): void {
  if (type === 'counter') store.counter(keyOf(key)).increment();
  else store.register(keyOf(key)).set(String(key).padEnd(valueBytes, 'x'));
}

/** The memory of a copy per key, after every region has written every key. */
export function simulateKeyBytes(group: Group, keys: number): number {
  const { mesh, writers } = meshOf(group);
  for (const store of writers) {
    for (let key = 0; key < keys; key++) write(store, group, key);
    mesh.settle(200);
  }
  return (writers[0] as Engine).bytes / keys;
}

/** Like `simulateKeyBytes`, but one store writes as all regions. That allows enough keys to fill its segments. */
export function measureKeyBytes(group: Group, keys: number): number {
  const store = newStore('node');
  const { replica } = store;
  for (let region = 0; region < group.regions; region++) {
    replica.self = replica.actors.intern(`node-${region}`, 1);
    replica.vv.set(replica.self, 0);
    for (let key = 0; key < keys; key++) write(store, group, key);
  }
  return store.bytes / keys;
}

/** The uncompressed bytes per second that one copy receives, while all regions together write new keys at this rate. */
export function simulateTraffic(group: Group, writesPerSecond: number, seconds: number, warmUpSeconds = 0): number {
  const { mesh, writers } = meshOf(group);
  // The first write of a copy also introduces it as an author.
  for (const store of writers) write(store, group, 0);
  mesh.settle(500);
  const keys = randomNumbers(Math.ceil(writesPerSecond * (warmUpSeconds + seconds)), 2 ** 31);
  let written = 0;
  for (let step = 1; step <= (warmUpSeconds + seconds) * STEPS_PER_SECOND; step++) {
    if (step === warmUpSeconds * STEPS_PER_SECOND + 1)
      for (const { receivedBytes } of mesh.nodes) receivedBytes.clear();
    for (; written < (step * writesPerSecond) / STEPS_PER_SECOND; written++)
      write(writers[keys[written]! % writers.length] as Engine, group, keys[written]!);
    mesh.step();
  }
  const bytes = mesh.nodes.flatMap(({ receivedBytes }) => [...receivedBytes.values()]);
  return bytes.reduce((sum, n) => sum + n, 0) / mesh.nodes.length / seconds;
}
