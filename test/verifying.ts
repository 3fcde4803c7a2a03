/** Runs before each test file. Turns on the verifying mode (src/store/replica/verification.ts) for the stores of this process. */
import { verifying } from '../src/base/assert.js';

verifying.isOn = true;
