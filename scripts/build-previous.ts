/** Builds the previous releases in advance, so that the files of test/release do not each build them. */
import { buildOf, OLDEST, PREVIOUS, RELEASE_0_6 } from './previous.js';

for (const release of [PREVIOUS, OLDEST, RELEASE_0_6]) buildOf(release);
