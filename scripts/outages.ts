/**
 * Kills three regions with data folders at the same moment, again and again (scripts/chaos/outage.ts).
 *
 * usage: outages [--kills N] [--seed K]     exit status 1 if a write that the disk had confirmed is lost
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { causeOutages } from './chaos/outage.js';
import { optionsOf } from './options.js';

const USAGE = 'usage: npm run --silent outages -- [--kills N] [--seed K]';
const REPORTED = 100;

const { kills, seed } = optionsOf(USAGE, {
  kills: { type: 'string', default: '1000' },
  seed: { type: 'string', default: '1' },
});
const folder = await mkdtemp(join(tmpdir(), 'merganser-outages-'));
const confirmed = await causeOutages({
  folder,
  kills: Number(kills),
  seed: Number(seed),
  killed: (count, writes) => {
    if (count % REPORTED === 0) console.log(`${count} kills, ${writes} writes on disk, none lost`);
  },
});
console.log(`${kills} kills of all regions: all ${confirmed} writes that a disk had confirmed are there`);
await rm(folder, { recursive: true });
