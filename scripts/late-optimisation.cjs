/**
 * Lets V8 optimise a function only after it has run fifteen times as long as usual. Most processes of the tests end
 * within seconds, and would spend up to a third of their CPU time on compiling code that they hardly run afterwards.
 *
 * A server also starts from compiled code, and collects its heap less often (src/cli/collector.ts gives the reason).
 * One with a limit of memory does neither, because its test is about the memory that it takes in production.
 *
 * vitest.config.ts loads this file through NODE_OPTIONS, so that it also reaches the servers that the tests start.
 */

/**
 * The start comes first, because precompiled code is not valid with other flags. It is measured in CPU time, because it
 * takes several seconds on a busy machine.
 */
const START_MICROSECONDS = 800_000;
const CHECK_MS = 250;

const isServerWithoutLimit =
  /merganser\.js start\b/.test(process.argv.join(' ')) &&
  ![...process.execArgv, ...process.argv].some((word) => /^--max-(memory|old-space-size)/.test(word));
const codeCache = isServerWithoutLimit ? require('./code-cache.cjs') : undefined;

const timer = setInterval(() => {
  const { userCPUTime, systemCPUTime } = process.resourceUsage();
  if (userCPUTime + systemCPUTime < START_MICROSECONDS) return;
  timer.close();
  codeCache?.save();
  const { setFlagsFromString } = require('node:v8');
  setFlagsFromString(
    process.version.startsWith('v20.') ? '--interrupt-budget=1000000' : '--invocation-count-for-turbofan=45000',
  );
  if (isServerWithoutLimit) setFlagsFromString('--heap-growing-percent=200');
}, CHECK_MS).unref();
