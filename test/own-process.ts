/**
 * Runs before each test file that has a process of its own, and saves CPU time as in the shared processes. A file that
 * measures its process keeps the settings of V8, because others would change the time and the memory that code needs.
 */
import { readFileSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { beforeAll, expect } from 'vitest';

const MEASURES_ITS_PROCESS = /memoryUsage|cpuUsage\(|node:v8|executed-blocks/;

if (!MEASURES_ITS_PROCESS.test(readFileSync(expect.getState().testPath as string, 'utf8'))) {
  // After the imports, because Node.js cannot use its precompiled modules with other flags.
  beforeAll(() => {
    setFlagsFromString(
      process.version.startsWith('v20.') ? '--interrupt-budget=1000000' : '--invocation-count-for-turbofan=45000',
    );
    setFlagsFromString('--heap-growing-percent=300');
  });
}
