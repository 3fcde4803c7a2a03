/**
 * Lets TurboFan, V8's top-tier compiler, work mainly while a server is busy. Its jobs take up to a third of a second, and
 * delay requests where cores are few. A server with time to spare is better off with the code of Maglev, the tier below.
 *
 * V8 consults `--turbo-filter` each time a function is hot, and keeps the code that it has compiled. The executable
 * (merganser.ts) has closed the filter for the time of loading.
 */
import { performance } from 'node:perf_hooks';
import { setFlagsFromString } from 'node:v8';

/** The utilisation of the event loop from which a server is busy. */
const BUSY = 0.6;
const CHECK_MS = 100;
/** A lighter load earns one such interval for this much work, so its code is compiled little by little, hottest first. */
const EARNED_AFTER_MS = 5000;
const HAS_MAGLEV = Reflect.get(process.config.variables, 'v8_enable_maglev') === 1;

let isPermitted: boolean | undefined;

export function permitTurbofanWhileBusy(): void {
  if (!HAS_MAGLEV) return;
  let before = performance.eventLoopUtilization();
  let earnedAt = before.active + EARNED_AFTER_MS;
  setInterval(() => {
    const now = performance.eventLoopUtilization();
    const permits = now.active >= earnedAt || performance.eventLoopUtilization(now, before).utilization >= BUSY;
    permitTurbofan(permits);
    if (permits) earnedAt = now.active + EARNED_AFTER_MS;
    before = now;
  }, CHECK_MS).unref();
}

export function permitTurbofan(permits: boolean): void {
  if (HAS_MAGLEV && permits !== isPermitted) setFlagsFromString(`--turbo-filter=${permits ? '*' : '~'}`);
  isPermitted = permits;
}
