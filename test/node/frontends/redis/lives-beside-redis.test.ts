/**
 * Where a key lives at one node, Redis is the judge of whether it exists, of its value and of its deadline. It judges
 * Redis commands, the SDK's equivalents, and the models with which other tests judge several nodes.
 *
 * Time passes by whole days, and deadlines lie in the middle of a day, so nothing depends on the speed of a test.
 */
import { expect, it } from 'vitest';
import type { Shown } from '../../../../property-tests/histories/cluster.js';
import { effectsOf } from '../../../../property-tests/histories/effects.js';
import { History } from '../../../../property-tests/histories/history.js';
import { fieldsOf, type Setting, stepOf, type Write } from '../../../../property-tests/histories/steps.js';
import { resultsOf, textOf } from '../../../../property-tests/histories/verdict.js';
import { extent, seeds } from '../../../../property-tests/runs.js';
import { NEVER } from '../../../../src/base/expiry-time.js';
import { createTestCluster } from '../../../../src/testing/index.js';
import type { Event } from '../../../../src/testing/models/event.js';
import { allowedDeadlines } from '../../../../src/testing/models/register-expiry.js';
import type { RegisterOp } from '../../../../src/testing/models/register-value.js';
import { Random } from '../../../../src/testing/random.js';
import { atTheEnd } from '../../nodes.js';
import { ANY_TYPE, DAY_MS, Keys, WRITES } from './lives.js';
import { RawClient } from './raw-client.js';
import { aRedis } from './redis-server.js';

it('keys live as in Redis, through its commands and through the SDK', async () => {
  const cluster = await createTestCluster({ regions: ['us'] });
  atTheEnd(() => cluster.close());
  const [redis, node] = [new Keys(await aRedis()), new Keys(await RawClient.open(cluster.redisUrl('us')))];
  const db = cluster.client('us');
  const used = new Set<string>();
  const histories = seeds(extent(200, 2000)).map((seed) => ({
    key: `k:${seed}`,
    id: `${seed} of the SDK`,
    random: Random.seeded(seed),
    story: [`SEED=${seed}`],
    type: undefined as string | undefined,
  }));
  // All histories take their steps together, because the node has one clock.
  for (let step = 1; step <= 20; step++) {
    const passesDay = step % 6 === 0;
    if (passesDay) {
      cluster.clock.advance(DAY_MS);
      await redis.passDay(histories.map(({ key }) => key));
    }
    const checks = histories.map(async (history) => {
      const { key, id, random, story } = history;
      if (passesDay) story.push('a day passes');
      else {
        history.type ??= random.pick(Object.keys(WRITES));
        const [name, [commands, call]] = random.pick(
          Object.entries(random.chance(35) ? ANY_TYPE : WRITES[history.type]!),
        );
        const ttl = (random.below(2) + 0.5) * DAY_MS;
        story.push(name.replace('ttl', `ttl of ${ttl / DAY_MS} days`));
        used.add(name);
        await Promise.all([
          redis.run(commands, key, ttl),
          node.run(commands, key, ttl),
          call({ db, key: `k:${id}`, id, ttl }),
        ]);
      }
      const [right, ofCommands, ofSdk] = await Promise.all([redis.read(key), node.read(key), node.read(`k:${id}`)]);
      const steps = story.join('; ');
      expect({ steps, ofCommands, ofSdk }).toEqual({ steps, ofCommands: right, ofSdk: right });
      // The next life may have another type.
      if (right === undefined && random.chance(40)) history.type = undefined;
    });
    await Promise.all(checks);
  }
  expect(used.size).toBe([ANY_TYPE, ...Object.values(WRITES)].flatMap(Object.keys).length);
}, 300_000);

function* sequencesOf<T>(steps: readonly T[], length: number): Generator<T[]> {
  if (length === 0) return yield [];
  for (const before of sequencesOf(steps, length - 1)) for (const step of steps) yield [...before, step];
}

const TTL_OF = { seconds: 0.5 * DAY_MS, 'an hour': 9.5 * DAY_MS, never: 0 };

function commandsOf(write: Write, setting: Setting, exists: boolean): string {
  const fields = Object.entries(fieldsOf(write, setting, 0))
    .flat()
    .join(' ');
  const expiry = write.ttl === undefined ? [] : [write.ttl === 'never' ? 'PERSIST k' : 'PEXPIRE k ttl'];
  const change = {
    sets: ['DEL k', `HSET k ${fields}`],
    updates: exists ? [`HSET k ${fields}`] : ['EXISTS k'],
    increments: ['HINCRBY k holds 1'],
    mutes: ['HDEL k music'],
    deletes: ['DEL k'],
  }[write.verb as string];
  return [...(change ?? []), ...expiry].join(', ');
}

it('the model of histories allows only the result of Redis', async () => {
  const [redis, setting] = [new Keys(await aRedis()), { type: 'document', nodes: ['us'] } as const];
  const writes =
    'sets held, sets in for seconds, updates to out, increments, mutes, deletes, renews, shortens, persists';
  const alphabet = [...writes.split(', ').map((write) => `ann ${write}`), 'seconds pass'];
  let count = 0;
  for (const steps of sequencesOf(alphabet, extent(3, 4))) {
    const [key, found] = [`${count++}`, new Map<string, Shown>()];
    let shown: Shown = { fields: {}, ttl: undefined };
    for (const [i, step] of ['ann sets in for seconds', ...steps].map(stepOf).entries()) {
      found.set(`us ${i}`, shown);
      if (step.kind !== 'write') await redis.passDay([key]);
      else await redis.run(commandsOf(step, setting, shown.ttl !== undefined), key, TTL_OF[step.ttl ?? 'never']);
      const { value = [], day } = (await redis.read(key)) ?? {};
      const ttl = day === undefined || day === 'never' ? day : day > redis.today ? 'an hour' : 'seconds';
      shown = { fields: Object.fromEntries(value as string[][]), ttl };
    }
    const history = new History(setting, ['ann sets in for seconds', ...steps]);
    const allowed = new Set(resultsOf(history, effectsOf(history, { found })).map((one) => textOf(one.shown)));
    expect([steps, ...allowed]).toEqual([steps, textOf(shown)]);
  }
}, 300_000);

it('the model of a register allows only the deadline of Redis', async () => {
  const redis = new Keys(await aRedis());
  const alphabet: [string, (time: number) => RegisterOp][] = [
    ['SET k 1', (time) => ({ kind: 'set', time, value: 1 })],
    ['SET k 1 PX ttl', (time) => ({ kind: 'set', time, value: 1, until: time })],
    ['INCR k', () => ({ kind: 'increment', n: 1 })],
    ['PEXPIRE k ttl', (time) => ({ kind: 'touch', time, until: time })],
    ['PERSIST k', (time) => ({ kind: 'touch', time, until: NEVER })],
    ['DEL k', () => ({ kind: 'delete' })],
  ];
  let count = 0;
  for (const steps of sequencesOf(alphabet, 4)) {
    const [key, events] = [`${count++}`, [] as Event<RegisterOp>[]];
    for (const [i, [command, opAt]] of steps.entries()) {
      // Deadlines fall and rise.
      const day = [3, 1, 4, 2][i]!;
      const isIdle = opAt(day).kind === 'touch' && (await redis.read(key)) === undefined;
      await redis.run(command, key, (day + 0.5) * DAY_MS);
      if (!isIdle) events.push({ actor: 0, dot: events.length + 1, context: [events.length], op: opAt(day) });
    }
    const { day } = (await redis.read(key)) ?? {};
    const story = steps.map(([command]) => command).join('; ');
    expect([story, ...allowedDeadlines(events)]).toEqual(
      day === undefined ? [story] : [story, day === 'never' ? NEVER : day],
    );
  }
}, 300_000);
