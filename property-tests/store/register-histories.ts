/** Random histories of one register at three stores, with the events and the deadline that each store ends with. */
import { NEVER } from '../../src/base/expiry-time.js';
import { PROTOCOL } from '../../src/base/protocol-version.js';
import { Engine } from '../../src/store/engine.js';
import type { Event } from '../../src/testing/models/event.js';
import { registerSubject } from '../../src/testing/models/register.js';
import type { RegisterOp } from '../../src/testing/models/register-value.js';
import { Random } from '../../src/testing/random.js';
import { replicate } from './exchange.js';

export interface Observation {
  readonly events: readonly Event<RegisterOp>[];
  readonly now: number;
  /** Undefined if the store shows no register. */
  readonly deadline: number | undefined;
}

/** What a store shows after each step. */
export function* observationsOf(seed: number, steps: number): Generator<Observation> {
  const random = Random.seeded(seed);
  let now = Date.UTC(2027, 0);
  const nodes = ['ap', 'eu', 'us'].map((node, actor) => ({
    actor,
    store: new Engine({ node, incarnation: 1, clock: () => now }),
    seen: [0, 0, 0],
  }));
  for (const { store } of nodes) store.gate.tryUse(PROTOCOL);
  const all: Event<RegisterOp>[] = [];
  for (let step = 0; step < steps; step++) {
    now += random.chance(5) ? 200 : random.pick([0, 2, 2, 2]);
    const [{ actor, store, seen }, sender] = [random.pick(nodes), random.pick(nodes)];
    if (sender.store !== store && random.chance(55)) {
      replicate(sender.store, store);
      store.replica.clock.observe(sender.store.replica.clock.last);
      sender.seen.forEach((dot, i) => (seen[i] = Math.max(seen[i]!, dot)));
    } else {
      const [scene, before] = [{ store, random, allows: () => true, unique: () => `${step}` }, store.dot];
      const ops = registerSubject.onStore!.performRandom!(scene as never, 'key');
      for (const { op } of store.dot === before ? [] : ops)
        all.push({ actor, context: [...seen], dot: ++seen[actor]!, op });
    }
    const left = store.ttl('key');
    const events = all.filter((event) => event.dot <= seen[event.actor]!);
    yield { events, now, deadline: left === undefined ? undefined : Math.min(NEVER, now + left) };
  }
}
