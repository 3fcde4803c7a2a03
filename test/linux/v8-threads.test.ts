import { readdirSync } from 'node:fs';
import { getPriority } from 'node:os';
import { expect, it } from 'vitest';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';
import { atTheEnd } from '../node/nodes.js';

it("a server leaves V8's threads their priority, so that a busy neighbour cannot starve them", async () => {
  const options = { region: 'us', cluster: 'threads', join: [], port: await freePort(new Set()) };
  const node = new RegionProcess(options, (reason) => {
    throw reason;
  });
  atTheEnd(() => node.kill());
  await node.start();
  const threads = readdirSync(`/proc/${node.pid}/task`);
  expect(threads.length).toBeGreaterThan(1);
  expect(threads.filter((id) => getPriority(Number(id)) > getPriority())).toEqual([]);
});
