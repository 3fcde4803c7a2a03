import { readdirSync, readFileSync } from 'node:fs';
import { getPriority } from 'node:os';
import { expect, it } from 'vitest';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';
import { atTheEnd } from '../node/nodes.js';

it("a server lowers the priority of V8's threads, and of no others", async () => {
  const options = { region: 'us', cluster: 'threads', join: [], port: await freePort(new Set()) };
  const node = new RegionProcess(options, (reason) => {
    throw reason;
  });
  atTheEnd(() => node.kill());
  await node.start();
  const threads = readdirSync(`/proc/${node.pid}/task`);
  const isOfV8 = (id) => readFileSync(`/proc/${node.pid}/task/${id}/comm`, 'utf8').includes('V8Worker');
  // Node.js 20 does not name its threads.
  expect(threads.some(isOfV8) || Number.parseInt(process.versions.node, 10) < 24).toBe(true);
  expect(threads.filter((id) => getPriority(Number(id)) > getPriority())).toEqual(threads.filter(isOfV8));
});
