/**
 * Runs before each test file that has a process of its own, and saves CPU time as in the shared processes. A file that
 * measures its process keeps the settings of V8, because others would change the time and the memory that code needs.
 */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { beforeAll, expect } from 'vitest';

const MEASURES_ITS_PROCESS = /memoryUsage|cpuUsage\(|node:v8|executed-blocks/;
const FOR_SERVERS = fileURLToPath(new URL('../scripts/late-optimisation.cjs', import.meta.url));

if (!MEASURES_ITS_PROCESS.test(readFileSync(expect.getState().testPath as string, 'utf8'))) {
  process.env['NODE_OPTIONS'] = `${process.env['NODE_OPTIONS'] ?? ''} --require ${JSON.stringify(FOR_SERVERS)}`;
  // After the imports, because Node.js cannot use its precompiled modules with other flags.
  beforeAll(() => {
    setFlagsFromString('--interrupt-budget=1000000');
    setFlagsFromString('--heap-growing-percent=300');
  });
}
