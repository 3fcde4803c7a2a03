/** A node with partitions avoids needless work, and lets its clients catch up. */
import { expect, it, vi } from 'vitest';
import { ClientSession } from '../../../src/node/service/session.js';
import { ACK, HEARTBEAT } from '../../../src/sync/wire/message.js';
import { aClient, atTheEnd, urlOf } from '../nodes.js';
import { TimedLoop } from '../timed-loop.js';
import { aHolder, aRegion, partitionsOf } from './region.js';

it('a write to the only copy requests a step only if it is watched', async () => {
  const partitions = partitionsOf(await aHolder('a'));
  const { node, parts } = partitions.local(partitions.of('k'))!;
  const counter = node.store.counter('k');
  parts.driver.step();
  const wake = vi.spyOn(parts.driver, 'wake');
  counter.increment();
  expect(wake).not.toHaveBeenCalled();
  node.store.watch('counter', 'k', () => undefined);
  counter.increment();
  expect(wake).toHaveBeenCalled();
});

it('heartbeats and reports about the writes of a third copy request no step', async () => {
  const [a, b] = await aRegion(['a', 'b', 'c'], { partitions: 2, copies: 3 });
  const received = vi.spyOn(partitionsOf(a).local(partitionsOf(a).of('k'))!.parts.driver, 'received');
  await vi.waitFor(() => {
    b.storeOf('k').counter('k').increment();
    const kinds = received.mock.calls.flatMap(([, bytes, mayWait]) => (mayWait === true ? [bytes[0]] : []));
    expect(new Set(kinds)).toEqual(new Set([ACK, HEARTBEAT]));
  });
});

it('/readyz explains itself without the status of all copies', async () => {
  const a = await aHolder('a');
  const status = vi.spyOn(a, 'status');
  const answer = await fetch(`${urlOf(a).replace(/^ws/, 'http')}/readyz?verbose`);
  expect(await answer.json()).toMatchObject({ ready: true });
  expect(status).not.toHaveBeenCalled();
});

it('paused work of clients gets as much time as it has waited', async () => {
  const { turns } = partitionsOf(await aHolder('a')).host;
  // Work that the start has queued would count its wait by the real clock.
  await new Promise<void>((resolve) => turns.add(resolve));
  const loop = new TimedLoop(50);
  const turnsOfSlices: number[] = [];
  await new Promise<void>((resolve) => {
    const work = (): void => {
      loop.now += 5;
      if (turnsOfSlices.push(loop.turn) < 12) turns.add(work);
      else resolve();
    };
    turns.add(work);
  });
  expect(turnsOfSlices.filter((turn) => turn === turnsOfSlices[0])).toHaveLength(9);
});

it('a channel answers its waiting messages together, each with its own durability', async () => {
  const a = await aHolder('a');
  const accept = vi.spyOn(partitionsOf(a).local(partitionsOf(a).of('k'))!.gateway, 'accept');
  const counter = (await aClient(urlOf(a))).counter('k');
  await counter.increment();
  const connection = accept.mock.results[0]!.value as ReturnType<typeof accept>;
  const pong = vi.spyOn(connection, 'receivePong').mockReturnValue();
  const receive = vi.spyOn(connection, 'receive');
  connection.requirePong();
  const writes: Promise<unknown>[] = [];
  for (let i = 0; i < 20; i++) {
    writes.push(counter.increment(1, { durable: i === 10 ? 'disk' : 0 }).catch(({ code }: { code: string }) => code));
    while (receive.mock.calls.length <= i) await new Promise(setImmediate);
  }
  const [label] = await vi.waitUntil(() => pong.mock.calls[0]);
  const save = vi.spyOn(ClientSession.prototype, 'saveProgress');
  atTheEnd(() => save.mockRestore());
  pong.mockRestore();
  connection.receivePong(label);
  expect((await Promise.all(writes)).indexOf('NO_DATA_FOLDER')).toBe(10);
  expect(await counter.value()).toBe(20);
  expect(save.mock.calls.length).toBeLessThan(15);
});
