/**
 * Runs a program on one build, heals all faults, and reads the data of each region. It notes each answer too.
 *
 * The outcome must not depend on how many messages or timers a build needs. So the date moves only between steps, and
 * two steps are either much closer than the delay between regions, or so far apart that the cluster has come to rest.
 */
import { inspect } from 'node:util';
import { compileFunction } from 'node:vm';
import { KINDS, START } from './operations.js';
import type { Program, Step } from './programs.js';
import { forgetPorts } from './virtual-network.js';
import { alignTo, pass, seedChance, setDate, within } from './virtual-time.js';
import { type Build, LONG_MS, ONE_WAY_MS, REFUSED, World } from './world.js';

export interface Outcome {
  /**
   * By subject. That is a key at the end, such as `a.map`; a key after a `heal`, such as `a.map after step 7`; or the
   * answer of a call, such as `step 5`. An absent key has no entry.
   */
  readonly results: ReadonlyMap<string, string>;
  /** Why the program has not come to its end, or not to the same one in all regions. */
  readonly fault: string | undefined;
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

export async function run(build: Build, program: Program): Promise<Outcome> {
  const { regions, steps, end } = program;
  const results = new Map<string, string>();
  await alignTo(RUN_MS);
  forgetPorts();
  seedChance(0);
  // The incarnations of a process are its dates, and never decrease. The cluster's clock is independent of them.
  setDate(1e12 + 1000 * runs++);
  const world = await within(ANSWER_MS, 'the start', World.start(build, program));
  const play = async (): Promise<string | undefined> => {
    await takeSteps(world, steps, results);
    moveDate(world, end);
    await world.heal();
    await world.restart();
    await pass(steps.some(({ code }) => /gauge\(|presence\(/.test(code)) ? LONG_MS : 5 * REST_MS);
    await world.cluster.converged();
    const all = await Promise.all(regions.map((region) => dataOf(world, region)));
    for (const [key, result] of all[0]!) results.set(key, result);
    return disagreementOf(regions, all);
  };
  try {
    return { results, fault: await within(RUN_MS, 'the program', play()) };
  } catch (error) {
    return { results, fault: String(error) };
  } finally {
    await within(ANSWER_MS, 'closing', world.close());
  }
}

async function takeSteps(world: World, steps: readonly Step[], results: Map<string, string>): Promise<void> {
  const { scope, cluster } = world;
  const [names, values] = [Object.keys(scope), Object.values(scope)];
  const pending: Promise<unknown>[] = [];
  const rest = async (): Promise<void> => {
    await within(ANSWER_MS, 'a call', Promise.all(pending.splice(0)));
    await pass(REST_MS);
    await alignTo(TICK_MS);
  };
  await alignTo(TICK_MS);
  for (const { id, second, code, isAwaited, forms } of steps) {
    seedChance(id);
    const call = async (): Promise<unknown> => compileFunction(`return ${code}`, names)(...values);
    const note = (answer: string): unknown => results.set(`step ${id}`, answer);
    moveDate(world, pending.length === 0 ? second : 0);
    pending.push(forms.length === 0 ? call() : call().then(shown, refusalOf).then(note));
    await (isAwaited ? rest() : pass(UNAWAITED_MS));
    if (code !== 'heal()') continue;
    if (results.values().some((result) => result.includes('INSUFFICIENT_RIGHTS'))) await pass(RIGHTS_MS);
    // Later writes often overwrite a difference.
    const region = cluster.running[id % cluster.running.length]!;
    for (const [key, result] of await dataOf(world, region)) results.set(`${key} after step ${id}`, result);
  }
  if (pending.length > 0) await rest();
}

/** The second part of a stream's id follows from its node's incarnation, which differs in each run. */
function shown(value: unknown): string {
  return inspect(value, WHOLE).replaceAll(/(?<='\d{13}-)\d+/g, '*');
}

function refusalOf(error: Error & { code?: string; mayBeDone?: boolean; result?: unknown }): string {
  const { code = String(error), mayBeDone = false, result } = error;
  return `${REFUSED}${code}${mayBeDone ? ', may be done' : ''}${result === undefined ? '' : `, with ${shown(result)}`}`;
}

/** At least by a millisecond, which orders the writes that are not awaited. */
function moveDate({ cluster: { clock } }: World, second: number): void {
  clock.advance(Math.max(1, START + 1000 * second - clock.now()));
}

/** Each key with its type and value, and the second at which it ends: `counter 5, until 45 s`. */
async function dataOf({ cluster }: World, region: string): Promise<Map<string, string>> {
  const db = cluster.client(region);
  const read = async (key: string): Promise<[string, string]> => {
    const [settings, ttl = Infinity] = await Promise.all([db.settings(key), db.ttl(key)]);
    const type = settings?.type ?? 'no type';
    const until = ttl === Infinity ? '' : `, until ${Math.round((cluster.clock.now() + ttl - START) / 1000)} s`;
    return [key, `${type} ${shown(await KINDS[type]?.read?.(db, key))}${until}`];
  };
  return new Map(await Promise.all((await db.keys('')).map(read)));
}

function disagreementOf(regions: readonly string[], all: readonly Map<string, string>[]): string | undefined {
  const key = all
    .flatMap((data) => [...data.keys()])
    .find((one) => all.some((data) => data.get(one) !== all[0]!.get(one)));
  return key && `${key} is ${all.map((data, i) => `${data.get(key) ?? ABSENT} in ${regions[i]}`).join(', but ')}`;
}
