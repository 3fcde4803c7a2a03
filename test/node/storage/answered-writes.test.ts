/** Kills a real server under load. answer-gate.test.ts has the disks that hang or fail. */
import { expect, it, vi } from 'vitest';
import { extent } from '../../../property-tests/runs.js';
import { connect } from '../../../src/client/index.js';
import { freePort } from '../../processes/free-port.js';
import { RegionProcess } from '../../processes/region-process.js';
import { RawClient } from '../frontends/redis/raw-client.js';
import { aFolder, atTheEnd } from '../nodes.js';

const WRITERS = 8;
const JSON_BODY = { 'content-type': 'application/json' };

/** For each interface: opens a writer that increments a key, and reads that key. */
const INTERFACES = {
  sdk: {
    open: async (url: string, key: string, opened: (() => unknown)[]) => {
      const db = await connect(url);
      // Otherwise it would resend its last write to the next process, which would hide the loss of an earlier one.
      opened.push(() => db.close({ timeout: 1 }).catch(() => undefined));
      return () => db.counter(key).increment();
    },
    read: readCounter,
  },
  http: {
    open: async (url: string, key: string) => async () => {
      const answer = await fetch(`${url}/v1/counters/${key}`, {
        method: 'POST',
        headers: JSON_BODY,
        body: '{"increment":1}',
      });
      if (!answer.ok) throw new Error(await answer.text());
    },
    read: readCounter,
  },
  redis: {
    open: async (url: string, key: string) => {
      const client = await RawClient.open(url);
      return async () => expect(await client.call('INCR', key)).toBeTypeOf('number');
    },
    read: async (url: string, key: string) => Number(await (await RawClient.open(url)).call('GET', key)),
  },
};

async function readCounter(url: string, key: string): Promise<number> {
  const answer = await fetch(`${url}/v1/counters/${key}`);
  return answer.ok ? Number(await answer.json()) : 0;
}

it.each([
  ['without partitions', extent(3, 100), []],
  ['with partitions', extent(1, 10), ['--partitions', '4']],
])('loses no answered write when a server %s is killed', { timeout: 1_800_000 }, async (_, kills, more) => {
  const flags = ['--data', await aFolder(), '--fsync', 'off', ...more];
  const options = { region: 'us', port: await freePort(new Set()), cluster: 'c', join: ['none'], flags };
  const server = new RegionProcess(options, (error) => expect.unreachable(error.message));
  atTheEnd(() => server.kill());
  await server.start();
  for (let round = 0; round < kills; round++) {
    const opened: (() => unknown)[] = [];
    const loads = Object.entries(INTERFACES).flatMap(([name, { open, read }]) =>
      Array.from({ length: WRITERS }, (_writer, i) => ({ key: `${name}-${round}-${i}`, open, read, answered: 0 })),
    );
    const running = loads.map(async (load) => {
      const write = await load.open(server.url, load.key, opened);
      for (;;) {
        await write();
        load.answered++;
      }
    });
    const ended = Promise.allSettled(running);
    await vi.waitUntil(() => loads.every(({ answered }) => answered > 5 + (round % 20)));
    await server.kill();
    await Promise.all([ended, ...opened.map((close) => close())]);
    await server.start();
    for (const { key, read, answered } of loads)
      expect([key, Math.max(0, answered - (await read(server.url, key)))]).toEqual([key, 0]);
  }
});
