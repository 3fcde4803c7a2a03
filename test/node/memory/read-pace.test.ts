import { describe, expect, it, vi } from 'vitest';
import { LATER, type Steps } from '../../../src/base/steps.js';
import { terminalAt } from '../../../src/cli/data/process-terminal.js';
import { readEvents } from '../../../src/cli/data/event-reader.js';
import { ConnectionMemory } from '../../../src/node/memory/connection-memory.js';
import { type Attempt, ReadPace } from '../../../src/node/memory/read-pace.js';
import { itAtSize } from '../../at-size.js';
import { aClient, aNode, atTheEnd, urlOf } from '../nodes.js';
import { RawClient } from '../frontends/redis/raw-client.js';

const MB = 1e6;

describe('with a room of 4 MB', () => {
  function aPace() {
    const clock = { now: 0 };
    const pace = new ReadPace(
      () => 16 * MB,
      () => clock.now,
    );
    const held = new Set<{ bytes: number }>();
    /** Begins a read whose answer grows by a tenth of a megabyte in each step. */
    function read(bytes: number, mustWait = (): boolean => false): Steps<void> {
      const attempt = (): Attempt<void> => {
        const answer = { bytes: 0 };
        function* steps(): Steps<void> {
          held.add(answer);
          try {
            while (answer.bytes < bytes) {
              answer.bytes += Math.min(bytes, MB / 10);
              yield;
              while (mustWait()) yield LATER;
            }
          } finally {
            held.delete(answer);
          }
        }
        return { steps: steps(), bytes: () => answer.bytes };
      };
      return pace.run(attempt(), attempt);
    }
    return { pace, clock, held, read };
  }

  /** Continues the reads in turn, and returns how many are not done. */
  function advance(reads: Steps<void>[], rounds: number, afterStep?: () => void): number {
    let left = reads;
    for (let round = 0; round < rounds; round++)
      left = left.filter((steps) => {
        const { done } = steps.next();
        afterStep?.();
        return done !== true;
      });
    return left.length;
  }

  it.each([1, 10])('many reads of %i MB hold little more than the room and one answer, and all end', (size) => {
    const { held, read } = aPace();
    const reads = Array.from({ length: 200 / size }, () => read(size * MB));
    let most = 0;
    const measure = (): void =>
      void (most = Math.max(
        most,
        [...held].reduce((sum, { bytes }) => sum + bytes, 0),
      ));
    expect(advance(reads, 3000, measure)).toBe(0);
    expect(most).toBeLessThanOrEqual((4.2 + size) * MB);
  });

  it.each(['are received', 'have waited for two seconds'])('long reads wait until unsent answers %s', (end) => {
    const { pace, clock, read } = aPace();
    let unsent = 100 * MB;
    pace.noteUnsent({}, () => unsent);
    expect([advance([read(MB)], 100), pace.isFull(MB / 10)]).toEqual([0, false]);
    pace.noteUnsent({}, () => unsent);
    const long = read(MB);
    expect([advance([long], 100), advance([read(1000)], 100), pace.isFull(MB / 10)]).toEqual([1, 0, true]);
    if (end === 'are received') unsent = 0;
    clock.now += unsent === 0 ? 1 : 2000;
    expect(advance([long], 100)).toBe(0);
  });

  it('the delays by clients that never read do not add up', () => {
    const { pace, clock, read } = aPace();
    const stall = (): void => [{}, {}].forEach((connection) => pace.noteUnsent(connection, () => 100 * MB));
    stall();
    const long = read(MB);
    expect(advance([long], 100)).toBe(1);
    clock.now += 2000;
    pace.measure();
    stall();
    expect([advance([long], 100), advance([read(MB)], 100)]).toEqual([0, 1]);
  });

  it.each(['waits for a younger one', 'is not continued', 'is given up'])('a read that %s blocks no other', (kind) => {
    const { clock, read } = aPace();
    let mustWait = false;
    const [older, younger] = [read(10 * MB, () => mustWait), read(MB)];
    advance([older], 50);
    expect(advance([younger], 100)).toBe(1);
    mustWait = true;
    if (kind === 'is not continued') clock.now += 2000;
    else if (kind === 'is given up') older.return();
    else advance([older], 1);
    expect(advance([younger], 100)).toBe(0);
  });
});

/** Each kind of read, for the register `text`, the register `bytes`, or the map `docs:1`. */
const READS: Readonly<Record<string, (url: string) => Promise<unknown>>> = {
  'a get of the SDK': async (url) => (await aClient(url)).register('text').get(),
  'a find of the SDK': async (url) => (await aClient(url)).collection('docs').find(),
  'a subscription': async (url) => {
    const db = await aClient(url);
    return new Promise((resolve) => void db.map('docs:1').subscribe(resolve));
  },
  'an HTTP read of a text': (url) => fetchText(url, '/v1/registers/text'),
  'an HTTP read of bytes': (url) => fetchText(url, '/v1/registers/bytes'),
  'an HTTP query': (url) => fetchText(url, '/v1/collections/docs'),
  'an event stream': async (url) => {
    const events = readEvents(terminalAt(url), '/v1/maps/docs:1');
    const { value } = (await events.next()) as { value: unknown };
    await events.return(undefined);
    return value;
  },
  GET: async (url) => (await RawClient.open(url)).call('GET', 'text'),
  MGET: async (url) => (await RawClient.open(url)).call('MGET', 'text'),
  HGETALL: async (url) => (await RawClient.open(url)).call('HGETALL', 'docs:1'),
};

async function fetchText(url: string, path: string): Promise<string> {
  return (await fetch(`${url.replace('ws', 'http')}${path}`)).text();
}

it.each(Object.entries(READS))(
  '%s waits without its value while others write, until there is room',
  async (_, read) => {
    atTheEnd(() => void vi.restoreAllMocks());
    const checks = vi.spyOn(ConnectionMemory.prototype, 'check');
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const write = (word: string): Promise<unknown> => {
      const text = word.repeat(50_000);
      const writes = [db.register('text').set(text), db.register('bytes').set(Buffer.from(text))];
      return Promise.all([...writes, db.collection('docs').set('1', { text })]);
    };
    await write('old');
    const { readPace } = await vi.waitUntil(() => checks.mock.contexts[0] as ConnectionMemory | undefined);
    // Without a measurement, these answers take the room for any time.
    const measure = vi.spyOn(readPace, 'measure').mockReturnValue();
    let unsent = Number.POSITIVE_INFINITY;
    for (const connection of [{}, {}]) readPace.noteUnsent(connection, () => unsent);
    let isWaiting = false;
    const run = readPace.run.bind(readPace);
    vi.spyOn(readPace, 'run').mockImplementation(function* (first, again) {
      const steps = run(first, again);
      for (let step = steps.next(); ; step = steps.next()) {
        if (step.done === true) return step.value;
        isWaiting ||= step.value === LATER && !readPace.hasRoom;
        yield step.value;
      }
    });
    const redisWaits = vi.spyOn(readPace, 'waitForRoom');
    const reading = read(urlOf(node));
    await vi.waitUntil(() => isWaiting || redisWaits.mock.calls.length > 0);
    await write('new');
    // A subscription learns of a write only after its answer.
    await vi.waitUntil(() => node.parts.engine.hasNotifiedKeyWatchers);
    unsent = 0;
    measure.mockRestore();
    expect(/oldold|newnew/.exec(JSON.stringify(await reading))?.[0]).toBe('newnew');
  },
);

itAtSize.each(['a find of the SDK', 'an HTTP query', 'an event stream', 'HGETALL'])(
  'the answer to %s takes room until it is sent',
  async (kind) => {
    atTheEnd(() => void vi.restoreAllMocks());
    const node = await aNode();
    // More than the buffers of the system take at once.
    for (let i = 0; i < 8; i++) node.store.map('docs:1').set(`${i}`, 'x'.repeat(MB));
    let most = 0;
    vi.spyOn(ReadPace.prototype, 'noteUnsent').mockImplementation((_, measure) => (most = Math.max(most, measure())));
    await READS[kind]?.(urlOf(node));
    expect(most).toBeGreaterThan(MB);
  },
);
