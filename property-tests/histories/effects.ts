/** What the executions of a history have done to the key, and in which order. The model (model.ts) builds on both. */
import type { Outcome, Shown } from './cluster.js';
import type { Execution, History } from './history.js';
import { fieldsOf, SKEW_MS, type Ttl, type Verb } from './steps.js';

export const FIELDS = ['state', 'queue', 'music'];

export interface Effect extends Execution {
  readonly verb: Verb;
  /** The key as its client could have read it just before. */
  readonly found: Shown;
  readonly isCreation: boolean;
  /** The creations of the key that it has found, or itself. Concurrent creations merge into one key. */
  readonly lives: readonly Effect[];
  readonly assigned: Readonly<Record<string, string>>;
  readonly ttl: Ttl | undefined;
  /** The time on a hybrid logical clock. */
  readonly timestamp: number;
}

/** An update or a renewal of a missing key does nothing. An increment of one creates the key. */
export function effectsOf({ executions, setting }: History, outcome: Pick<Outcome, 'found'>): Effect[] {
  const effects: Effect[] = [];
  for (const execution of executions) {
    const { write, attempt, node, past, time } = execution;
    const { verb, ttl } = write;
    const found = outcome.found.get(`${node} ${attempt}`)!;
    const isCreation = found.ttl === undefined && (verb === 'sets' || verb === 'increments');
    if (found.ttl === undefined && !isCreation && verb !== 'deletes') continue;
    const seen = effects.filter((one) => past.has(one));
    const lives = isCreation ? [execution as Effect] : livesAmong(seen);
    const earlier = seen.map((one) => one.timestamp + 0.001);
    const timestamp = Math.max(time + (node === setting.nodes[0] ? SKEW_MS : 0), ...earlier);
    const assigned = fieldsOf(write, setting, attempt);
    effects.push(Object.assign(execution, { verb, ttl, found, isCreation, lives, assigned, timestamp }));
  }
  return effects;
}

/** The creations that no later one has replaced. Beside one with content left, those that are wholly deleted do not count. */
function livesAmong(seen: readonly Effect[]): Effect[] {
  const creations = seen.filter((one) => one.isCreation);
  const latest = creations.filter((one) => !creations.some(({ past }) => past.has(one)));
  const isDeleted = (one: Effect): boolean => seen.some(({ verb, past }) => verb === 'deletes' && past.has(one));
  const content = seen.filter((one) => ['sets', 'updates', 'increments'].includes(one.verb) && !isDeleted(one));
  const left = latest.filter((life) => content.some(({ lives }) => lives.includes(life)));
  return left.length > 0 ? left : latest;
}

/** The order of writes, in which all executions of a write count as one. It can have cycles. */
export class Order {
  readonly #history: History;
  readonly #effects: readonly Effect[];
  /** By the name of a write, those of the writes before it. */
  readonly #before = new Map<string, Set<string>>();

  constructor(history: History, effects: readonly Effect[]) {
    this.#history = history;
    this.#effects = effects;
    for (const { name } of effects) this.#before.set(name, new Set());
    for (const a of effects)
      for (const b of effects) if (b.past.has(a) || this.isOwnEarlier(a, b)) this.#before.get(b.name)!.add(a.name);
    for (const [via, earlier] of this.#before)
      for (const names of this.#before.values()) if (names.has(via)) for (const name of earlier) names.add(name);
  }

  /** Whether a chain of clients' orders and of received writes leads from `a` to `b`. */
  precedes(a: Effect, b: Effect): boolean {
    return a.name !== b.name && this.#before.get(b.name)!.has(a.name);
  }

  isInCycle({ name }: Effect): boolean {
    return this.#before.get(name)!.has(name);
  }

  /** Whether the client of `b` has first sent `a`, and then `b`. */
  isOwnEarlier(a: Effect, b: Effect): boolean {
    const { writes } = this.#history.clients.get(b.write.client)!;
    if (a.write.client !== b.write.client || writes.indexOf(a.name) >= writes.indexOf(b.name)) return false;
    // An update that finds no document writes nothing, so its retry is its first execution.
    const [first] = this.executionsOf(a) as [Effect];
    const isRetry = this.#history.executions.some(({ name, time }) => name === a.name && time < first.time);
    return !isRetry || first.time <= this.executionsOf(b)[0]!.time;
  }

  /** The executions of its write, the first one first. */
  executionsOf({ name }: Effect): Effect[] {
    return this.#effects.filter((other) => other.name === name);
  }
}
