import { readdirSync, readFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { expect, it } from 'vitest';
import { connect } from '../../src/client/index.js';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';
import { atTheEnd } from '../node/nodes.js';

it("a server leaves V8's threads their priority until its heap is large", async () => {
  const options = { region: 'us', cluster: 'threads', join: [], port: await freePort(new Set()) };
  const node = new RegionProcess(options, (reason) => {
    throw reason;
  });
  atTheEnd(() => node.kill());
  await node.start();
  const threads = readdirSync(`/proc/${node.pid}/task`);
  expect(threads.length).toBeGreaterThan(1);
  const lowered = () => threads.filter((id) => getPriority(Number(id)) > getPriority());
  expect(lowered()).toEqual([]);

  const ofV8 = threads.filter((id) => readFileSync(`/proc/${node.pid}/task/${id}/comm`, 'utf8').includes('V8Worker'));
  expect(ofV8.length).toBeGreaterThan(0);
  const db = await connect(`ws://127.0.0.1:${options.port}`, { timeout: 120_000, connectTimeout: 60_000 });
  atTheEnd(() => db.close());
  for (let keys = 0; keys < 200_000 && lowered().length < ofV8.length; keys += 2000)
    await Promise.all(Array.from({ length: 2000 }, (_, i) => db.window(`rate/${keys + i}`).add(1)));
  await expect.poll(lowered, { timeout: 60_000 }).toEqual(ofV8);
});
