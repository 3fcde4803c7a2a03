/** Builds the previous releases in advance, so that the files of test/release do not each build them. */
import { buildOf, PREVIOUS, REFUSED } from './previous.js';

for (const release of [PREVIOUS, REFUSED]) buildOf(release);
