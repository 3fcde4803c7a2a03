import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { causeOutages } from '../../../scripts/chaos/outage.js';
import { atTheEnd } from '../nodes.js';
import { extent } from '../../../property-tests/runs.js';

const KILLS = extent(6, 100);

it(
  'keeps every write that a disk has confirmed while all regions are killed again and again',
  { timeout: 1_800_000 },
  async () => {
    const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    atTheEnd(() => rm(folder, { recursive: true }));
    expect(await causeOutages({ folder, kills: KILLS, seed: 1 })).toBeGreaterThan(100);
  },
);
