/**
 * Lets V8 optimise a function only after it has run fifteen times as long as usual. Most processes of the tests end
 * within seconds, and would spend up to a third of their CPU time on compiling code that they hardly run afterwards.
 *
 * vitest.config.ts loads this file through NODE_OPTIONS, so that it also reaches the servers that the tests start.
 */
const { setFlagsFromString } = require('node:v8');

/** The start comes first, because Node.js cannot use its precompiled modules with other flags. */
const START_MS = 1000;

setTimeout(() => setFlagsFromString('--interrupt-budget=1000000'), START_MS).unref();
