/**
 * Runs a program on one build, heals all faults, and reads the data of each region.
 *
 * The outcome must not depend on how many messages or timers a build needs. So the date moves only between steps, and
 * two steps are either much closer than the delay between regions, or so far apart that the cluster has come to rest.
 */
import { inspect } from 'node:util';
import { compileFunction } from 'node:vm';
import type { Database } from '../../src/client/index.js';
import { KINDS, START } from './operations.js';
import type { Program, Step } from './programs.js';
import { forgetPorts } from './virtual-network.js';
import { alignTo, pass, seedChance, setDate, within } from './virtual-time.js';
import { type Build, LONG_MS, ONE_WAY_MS, World } from './world.js';

export interface Outcome {
  /** By subject, such as `the value of a.map`. */
  readonly data: ReadonlyMap<string, string>;
  /** The code of each refused write, by the id of its step. */
  readonly refusals: ReadonlyMap<number, string>;
  /** The data of one region after each `heal`, by the number of steps up to it. */
  readonly stages: ReadonlyMap<number, string>;
  /** Why the program has not come to its end. */
  readonly fault: string | undefined;
}

interface Notes {
  readonly refusals: Map<number, string>;
  readonly stages: Map<number, string>;
}

const UNAWAITED_MS = 4;
const REST_MS = 4 * ONE_WAY_MS;
/** After a network partition, the rights that a refused debit has asked for move at the next check of their counter. */
const RIGHTS_MS = 3000;
/** The period of an idle node. */
const TICK_MS = 100;
const ANSWER_MS = 120_000;
const RUN_MS = 3_600_000;
const WHOLE = { depth: 9, sorted: true, breakLength: Infinity, compact: true, maxArrayLength: null };
export const ABSENT = 'absent';

let runs = 0;

export async function run(build: Build, { regions, steps, end }: Program): Promise<Outcome> {
  const notes: Notes = { refusals: new Map(), stages: new Map() };
  await alignTo(RUN_MS);
  forgetPorts();
  seedChance(0);
  // The incarnations of a process are its dates, and never decrease. The cluster's clock is independent of them.
  setDate(1e12 + 1000 * runs++);
  const world = await within(ANSWER_MS, 'the start', World.start(build, regions));
  const play = async (): Promise<Map<string, string>> => {
    await takeSteps(world, steps.map(withLocalTakes(world)), notes);
    moveDate(world, end);
    await world.heal();
    await world.restart();
    await pass(steps.some(({ code }) => /gauge\(|presence\(/.test(code)) ? LONG_MS : 5 * REST_MS);
    await world.cluster.converged();
    return merged(regions, await Promise.all(regions.map((region) => dataOf(world.cluster.client(region)))));
  };
  try {
    return { data: await within(RUN_MS, 'the program', play()), ...notes, fault: undefined };
  } catch (error) {
    return { data: new Map(), ...notes, fault: String(error) };
  } finally {
    await within(ANSWER_MS, 'closing', world.close());
  }
}

/** The upgrade step of a program that takes from a counter in a network partition, for builds that decide takes. */
function withLocalTakes({ cluster }: World): (step: Step) => Step {
  const decides = cluster.node(cluster.running[0]!).status().decisions !== undefined;
  return (step) => (decides ? { ...step, code: step.code.replace('.take()', '.take({ local: true })') } : step);
}

async function takeSteps(world: World, steps: readonly Step[], { refusals, stages }: Notes): Promise<void> {
  const { scope, cluster } = world;
  const [names, values] = [Object.keys(scope), Object.values(scope)];
  const pending: Promise<unknown>[] = [];
  const rest = async (): Promise<void> => {
    await within(ANSWER_MS, 'a call', Promise.all(pending.splice(0)));
    await pass(REST_MS);
    await alignTo(TICK_MS);
  };
  await alignTo(TICK_MS);
  for (const [i, { id, second, code, isAwaited, forms }] of steps.entries()) {
    seedChance(id);
    const call = async (): Promise<unknown> => compileFunction(`return ${code}`, names)(...values);
    const refused = (error: Error & { code?: string }): unknown => refusals.set(id, error.code ?? String(error));
    moveDate(world, pending.length === 0 ? second : 0);
    pending.push(forms.length === 0 ? call() : call().catch(refused));
    await (isAwaited ? rest() : pass(UNAWAITED_MS));
    if (code === 'heal()' && [...refusals.values()].includes('INSUFFICIENT_RIGHTS')) await pass(RIGHTS_MS);
    if (code === 'heal()') stages.set(i + 1, inspect(await dataOf(cluster.client(cluster.running[0]!)), WHOLE));
  }
  if (pending.length > 0) await rest();
}

/** At least by a millisecond, which orders the writes that are not awaited. */
function moveDate({ cluster: { clock } }: World, second: number): void {
  clock.advance(Math.max(1, START + 1000 * second - clock.now()));
}

async function dataOf(db: Database): Promise<Map<string, string>> {
  const data = new Map<string, string>();
  const read = async (key: string): Promise<void> => {
    const [settings, ttl] = await Promise.all([db.settings(key), db.ttl(key)]);
    const type = settings?.type ?? 'no type';
    const value = await KINDS[type]?.read?.(db, key);
    const shown = inspect(value, WHOLE);
    data.set(`the value of ${key}`, `${type} ${shown}`);
    data.set(
      `the expiry of ${key}`,
      ttl === undefined || ttl === Infinity ? 'never' : `in ${Math.round(ttl / 1000)} s`,
    );
  };
  await Promise.all((await db.keys('')).map(read));
  return data;
}

/** Names the regions only where they disagree. */
function merged(regions: readonly string[], all: readonly Map<string, string>[]): Map<string, string> {
  const subjects = new Set(all.flatMap((data) => [...data.keys()]));
  return new Map(
    [...subjects].sort().map((subject) => {
      const values = all.map((data) => data.get(subject) ?? ABSENT);
      const named = values.map((value, i) => `${value} in ${regions[i]}`);
      return [subject, new Set(values).size === 1 ? values[0]! : named.join(', ')];
    }),
  );
}
