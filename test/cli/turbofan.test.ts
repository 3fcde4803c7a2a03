import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

const MODULE = new URL('../../dist/cli/turbofan.js', import.meta.url).href;
const PROGRAM = `
  import { permitTurbofanWhileBusy } from '${MODULE}';
  let load = { active: 0 }, check;
  performance.eventLoopUtilization = () => load;
  globalThis.setInterval = (callback) => ((check = callback), { unref() {} });
  permitTurbofanWhileBusy();
  const work = () => %ActiveTierIsTurbofan(work);
  const repeat = () => { for (let i = 0; i < 200_000; i++) work(); };
  %NeverOptimizeFunction(repeat);
  console.log(JSON.parse(process.argv[1]).map((next) => ((load = next), check?.(), repeat(), work())).join());`;

it.each([
  ['is busy', { utilization: 0.9, active: 100 }],
  ['has worked for seconds', { utilization: 0.1, active: 6000 }],
])('a server with Maglev uses TurboFan only once it %s, and keeps that code', (_, load) => {
  const loads = JSON.stringify([{ utilization: 0.1, active: 10 }, load, { ...load, utilization: 0 }]);
  const flags = ['--allow-natives-syntax', '--no-concurrent-recompilation', '--input-type=module'];
  const hasMaglev = process.config.variables.v8_enable_maglev === 1;
  expect(String(execFileSync(process.execPath, [...flags, '-e', PROGRAM, loads]))).toBe(`${!hasMaglev},true,true\n`);
});
