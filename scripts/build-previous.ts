/** Builds the previous release in advance, so that the files of test/release do not each build it. */
import { buildOf, PREVIOUS } from './previous.js';

buildOf(PREVIOUS);
