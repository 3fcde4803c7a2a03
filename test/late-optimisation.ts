/**
 * Runs before each test file. Node.js 20 has no compiler between the baseline and TurboFan, and spends a third of the
 * tests' CPU time on optimising code that the next test hardly runs. So the quick extent optimises later. The other
 * extents, and all processes that tests start, have the settings that users have.
 */
import { setFlagsFromString } from 'node:v8';
import { extent } from '../property-tests/runs.js';

if (extent(process.version.startsWith('v20.'), false, false)) setFlagsFromString('--interrupt-budget=1000000');
