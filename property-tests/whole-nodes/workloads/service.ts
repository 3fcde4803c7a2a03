/** A serving node with room answers reads and plain writes in bounded time, also while other nodes fail. */
import { CheckFailed } from '../../../src/testing/simulator/check-failed.js';
import { Client } from '../clients.js';
import { excuse } from '../excuses.js';
import type { Incident } from '../incidents.js';
import { hasCode, holdingsOf, type Process, regionOf, type World } from '../world.js';
import type { Workload } from './workload.js';

/** For a connection, three writes and a read. A node that has just started holds connections for a moment. */
const BOUND_MS = 4_000;

function isServing(process: Process): boolean {
  const { isAlive, isEnding, isReady, partitions } = process;
  return (
    isAlive && isReady === true && isEnding !== true && (partitions !== undefined || holdingsOf(process).length > 0)
  );
}

/** Returns what went wrong. */
async function use(world: World, client: Client, node: string): Promise<string | undefined> {
  const [key, from] = [`service/${world.random.below(8)}`, world.loop.now];
  const limits = { connectTimeout: BOUND_MS, timeout: BOUND_MS };
  const db = await client.connect(limits, node).catch((error: unknown) => error as Error);
  if (db instanceof Error) return String(db);
  try {
    const calls = db.collection('service');
    await Promise.all([db.counter(key).increment(), db.register(`${key}/last`).set(node), calls.set(key, { node })]);
    await db.counter(key).value();
    return world.loop.now - from > BOUND_MS ? `the answers took ${Math.round(world.loop.now - from)} ms` : undefined;
  } catch (error) {
    if (!hasCode(error)) throw error;
    return `${error.code}: ${error.message}`;
  } finally {
    void db.close().catch(() => undefined);
  }
}

/** What has happened to other regions explains nothing. */
function isExplained(world: World, process: Process, from: number, failure: string): boolean {
  const { incidents } = world;
  const { name } = process;
  const call = `the call of ${name} at ${from.toFixed(1)}`;
  const isOwn = ({ nodes, until }: Incident): boolean => nodes.includes(name) && until >= from;
  if (!isServing(process) || incidents.since(from, 'pause', 'clients cut').some(isOwn)) return true;
  if (failure.includes('OUT_OF_MEMORY')) return excuse(world, 'full', call, world.mayHaveBeenFull(from));
  if (process.partitions === undefined) return false;
  const isNear = (node: string): boolean => regionOf(node) === regionOf(name);
  const concernsRegion = ({ kind, nodes, others }: Incident): boolean =>
    nodes.some(isNear) && (kind !== 'cut' || others.some(isNear));
  const isMoving = [...process.partitions.map.nodes.values()].some(
    ({ node, states }) => isNear(node) && states.some((state) => state !== undefined && state !== 'serving'),
  );
  const lacksCopy = process.partitions.map.partitions.some(
    (one) => !process.partitions!.map.servers(one).some(({ node }) => isNear(node)),
  );
  const wasDisturbed = incidents.since(from, 'crash', 'handover', 'pause', 'cut', 'disk').some(concernsRegion);
  return excuse(world, 'partition without a copy', call, isMoving || lacksCopy || wasDisturbed);
}

/** Fails the world unless the node serves, or something has happened to it. */
export async function demandService(world: World, client: Client, process: Process): Promise<void> {
  if (!isServing(process)) return;
  const from = world.loop.now;
  const failure = await use(world, client, process.name);
  if (failure === undefined) {
    if (world.incidents.since(from, 'cut').some(({ until }) => until > from)) world.noteTrial('service in a cut');
  } else if (!world.loop.inspect(process, () => isExplained(world, process, from, failure)))
    throw new CheckFailed(`serves: ${process.name} is ready, but ${failure}`);
}

export const service: Workload = async (world) => {
  const client = new Client(world, 'caller');
  client.repeat(1_200, async () => {
    if (world.running.length > 0) await demandService(world, client, world.random.pick(world.running));
  });
  return async () => undefined;
};
