/** The price of the majority that the global port waits for, beside `--failover-async`. */
import { Redis } from 'ioredis';
import { Cluster } from '../test/processes/cluster.js';
import { freePort } from '../test/processes/free-port.js';
import { type Benchmark, median } from './figure.js';

const ONE_WAY_MS = 20;
const ROUNDS = 40;
const LOADS = [
  { name: 'one write', clients: 1, depth: 1 },
  { name: 'a pipeline of 1,000 writes', clients: 1, depth: 1000 },
  { name: 'one write of each of 50 clients', clients: 50, depth: 1 },
];

/** The median milliseconds of each load, in the primary region. */
async function measure(flags: readonly string[]): Promise<number[]> {
  const port = await freePort(new Set());
  const cluster = await Cluster.start({
    name: `failover-${process.pid}`,
    regions: ['us', 'eu', 'ap'],
    oneWayMs: () => ONE_WAY_MS,
    flags: ['--primary-region', 'us', ...flags],
    regionFlags: (region) => (region === 'us' ? ['--global-redis-port', `${port}`] : []),
    died: (reason) => console.error(reason),
  });
  const connections = Array.from({ length: 50 }, () => new Redis(port, '127.0.0.1'));
  try {
    const medians: number[] = [];
    for (const { clients, depth } of LOADS) {
      const commands = Array.from({ length: depth }, () => ['incr', 'ids']);
      const times: number[] = [];
      for (let round = 0; round < ROUNDS; round++) {
        const began = performance.now();
        const replies = await Promise.all(connections.slice(0, clients).map((one) => one.pipeline(commands).exec()));
        times.push(performance.now() - began);
        for (const [error] of replies.flatMap((ofClient) => ofClient ?? [])) if (error !== null) throw error;
      }
      medians.push(median(times));
    }
    return medians;
  } finally {
    for (const connection of connections) connection.disconnect();
    await cluster.stop();
  }
}

export const failover: Benchmark = {
  async run() {
    const [quorum, quick] = [await measure([]), await measure(['--failover-async'])];
    return LOADS.map(({ name }, i) => ({
      name,
      value: quorum[i] as number,
      unit: 'ms',
      rivals: { '--failover-async': quick[i] as number },
    }));
  },
};
