/** A worker process of campaign.ts: judges the seeds of its one message, and answers for each. */
import type { Order } from './campaign.js';
import { replaceMemory } from './virtual-memory.js';
import { programOf } from './programs.js';
import { judge } from './verdict.js';
import { replaceNetwork } from './virtual-network.js';
import { drive, replaceTimeAndChance } from './virtual-time.js';
import { loadBuild } from './world.js';

replaceTimeAndChance();
replaceNetwork();
replaceMemory();

async function work({ previous, present, seeds, table }: Order): Promise<void> {
  const builds = [loadBuild(previous), loadBuild(present)] as const;
  for (const seed of seeds) process.send?.([seed, await drive(judge(builds, programOf(seed), table))]);
}

process.once('message', (order: Order) => void work(order));
process.on('disconnect', () => process.exit());
