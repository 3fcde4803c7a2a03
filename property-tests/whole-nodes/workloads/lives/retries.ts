/**
 * A client retries its own writes with their ids, as the manual advises, and each attempt has other values. Some create
 * sessions with a short ttl, which the client then renews. Nobody removes anything, so no repair may.
 */
import type { Database } from '../../../../src/client/index.js';
import type { Store } from '../../../../src/store/api/store.js';
import { type Client, outcomeOf } from '../../clients.js';
import { excuse } from '../../excuses.js';
import type { Period } from '../../incidents.js';
import type { World } from '../../world.js';
import { TWO_DAYS_MS } from '../calls/account.js';
import { readEverywhere } from '../workload.js';
import { TAG } from './places.js';

const SHORT_MS = 4_000;
/** A crash takes a whole write, and leaves no part of it. */
const MISSING = 'is missing';

interface Expected {
  readonly writes: Period;
  readonly name: string;
  /** Describes what is wrong. */
  readonly check: (store: Store) => string | undefined;
}

/** Returns the check. */
export function retryWrites(world: World, client: Client, db: Database): () => Promise<void> {
  const expected: Expected[] = [];
  let count = 0;
  client.repeat(600, async () => {
    const [began, name] = [world.loop.now, `${TAG}agent ${count++}`];
    const check = await (world.random.chance(50) ? report : logIn)(world, db, name);
    world.exposure.sample();
    if (check !== undefined) expected.push({ writes: { from: began, until: world.loop.now }, name, check });
  });
  return () =>
    world.eventually('kept', () => {
      for (const { writes, name, check } of expected) {
        const wrong = readEverywhere(world, name, check).find(({ value }) => value !== undefined);
        if (wrong === undefined) continue;
        const isMissing = wrong.value === MISSING;
        if (excuse(world, 'unsaved write', name, isMissing && world.exposure.mayBeLost(name, writes))) continue;
        if (excuse(world, 'given up', name, world.exposure.mayBeGivenUp(writes))) continue;
        return `at ${wrong.node}, ${name} ${wrong.value}`;
      }
      return undefined;
    });
}

async function report(world: World, db: Database, name: string): Promise<Expected['check'] | undefined> {
  const attempts = world.doIdsLast ? world.random.between(1, 3) : 1;
  let isDone = false;
  for (let attempt = 1; attempt <= attempts; attempt++) {
    const write = (tx): void => {
      tx.register(name).set(attempt);
      tx.sorted(`${TAG}ranking`).set(name, attempt);
      tx.collection('agents').set(name, { team: 'sales', attempt }, { ttl: TWO_DAYS_MS });
    };
    const outcome = await outcomeOf(world, `${name}, attempt ${attempt}`, db.transaction(write, { id: name }));
    isDone ||= outcome === 'done';
    if (attempt < attempts) await world.loop.pass(world.random.below(1_000));
  }
  if (!isDone) return undefined;
  if (attempts > 1) world.noteTrial('retried by its client');
  return (store) => {
    const { team, attempt } = store.collection('agents').get(name) ?? {};
    const values = [store.register(name).get(), store.sorted(`${TAG}ranking`).score(name), attempt];
    if (values.every((value) => value === undefined)) return MISSING;
    const isWritten = team === 'sales' && values.every((value) => Number(value) >= 1 && Number(value) <= attempts);
    if (!isWritten) return `has only ${JSON.stringify([team, ...values])}`;
    return store.ttl(`agents:${name}`) === Infinity ? 'has lost its expiry' : undefined;
  };
}

async function logIn(world: World, db: Database, name: string): Promise<Expected['check'] | undefined> {
  const sessions = db.collection('sessions');
  const options = { ttl: SHORT_MS, ...(world.random.chance(50) && { id: name }) };
  if ((await outcomeOf(world, `${name} logs in`, sessions.set(name, { user: name }, options))) !== 'done') return;
  await world.loop.pass(world.random.below(1_000));
  const renewal = sessions.update(name, { isActive: true }, { ttl: TWO_DAYS_MS });
  if ((await outcomeOf(world, `${name} is renewed`, renewal)) !== 'done' || !(await renewal)) return;
  return (store) => {
    const session = store.collection('sessions').get(name);
    if (session === undefined) return MISSING;
    if (store.ttl(`sessions:${name}`) === Infinity) return 'has lost its expiry';
    return session.user === name && session.isActive === true ? undefined : `is ${JSON.stringify(session)}`;
  };
}
