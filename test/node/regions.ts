/** Three server processes, each of which knows the others. */
import { join } from 'node:path';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';
import { atTheEnd } from './nodes.js';

let clusters = 0;

/** @param folder where they keep their data; by default they keep it in memory only */
export async function threeRegions(folder?: string): Promise<[RegionProcess, RegionProcess, RegionProcess]> {
  const ports = new Set<number>();
  while (ports.size < 3) ports.add(await freePort(ports));
  const cluster = `three-${process.pid}-${++clusters}`;
  return [...ports].map((port, i) => {
    const others = [...ports].filter((other) => other !== port).map((other) => `ws://127.0.0.1:${other}/peer`);
    const flags = folder === undefined ? [] : ['--data', join(folder, `${i}`)];
    const region = new RegionProcess({ region: `r${i}`, port, join: others, cluster, flags }, (reason) => {
      throw reason;
    });
    atTheEnd(() => region.kill());
    return region;
  }) as [RegionProcess, RegionProcess, RegionProcess];
}
