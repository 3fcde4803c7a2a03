/** Compares the costs from which `merganser plan` computes with the simulated copies of one partition. */
import { workloadOf } from '../src/cli/plan/command.js';
import { trafficOfCopy } from '../src/cli/plan/sizing.js';
import type { Benchmark, Figure } from './figure.js';
import { simulateTraffic } from './partition-group.js';

function compare(regions: number, writes: number): Figure {
  const workload = workloadOf({ keys: '1', regions: `${regions}` });
  const simulated = simulateTraffic(workload, writes, 2);
  return {
    name: `traffic, planned beside simulated: ${regions} regions, ${writes} writes/s`,
    value: trafficOfCopy(workload, writes) / simulated,
    unit: '×',
    atLeast: 0.7,
    atMost: 1.3,
    note: `${Math.round(simulated)} B/s per copy`,
  };
}

export const sizing: Benchmark = {
  run: async () => [1, 3, 8, 20].flatMap((regions) => [10, 100, 1000].map((writes) => compare(regions, writes))),
};
