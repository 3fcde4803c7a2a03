import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';

const MODULE = new URL('../../dist/cli/turbofan.js', import.meta.url).href;
const PROGRAM = `
  import { permitTurbofanWhileBusy } from '${MODULE}';
  let utilization, check;
  performance.eventLoopUtilization = () => ({ utilization });
  globalThis.setInterval = (callback) => ((check = callback), { unref() {} });
  permitTurbofanWhileBusy();
  const work = () => %ActiveTierIsTurbofan(work);
  const repeat = () => { for (let i = 0; i < 200_000; i++) work(); };
  %NeverOptimizeFunction(repeat);
  console.log([0.1, 0.9, 0.1].map((share) => ((utilization = share), check?.(), repeat(), work())).join());`;

it('a server with Maglev compiles with TurboFan only while it is busy, and keeps that code', () => {
  const flags = ['--allow-natives-syntax', '--no-concurrent-recompilation', '--input-type=module'];
  const hasMaglev = Number.parseInt(process.versions.node, 10) >= 24 && process.config.variables.v8_enable_maglev === 1;
  expect(String(execFileSync(process.execPath, [...flags, '-e', PROGRAM]))).toBe(`${!hasMaglev},true,true\n`);
});
