/** A closed-loop load: each caller begins its next call when its last one is answered. */
import { quantile } from './figure.js';

interface Throughput {
  readonly calls: number;
  readonly perSecond: number;
  readonly p99Ms: number;
}

export async function runCallers(
  callers: number,
  ms: number,
  call: (i: number) => Promise<unknown>,
): Promise<Throughput> {
  const latencies: number[] = [];
  const began = performance.now();
  let calls = 0;
  const loop = async (): Promise<void> => {
    for (let at = performance.now(); at < began + ms; at = performance.now()) {
      await call(calls++);
      latencies.push(performance.now() - at);
    }
  };
  await Promise.all(Array.from({ length: callers }, loop));
  return { calls, perSecond: (1000 * calls) / (performance.now() - began), p99Ms: quantile(latencies, 0.99) };
}

/** V8 optimises code after a number of calls, so a warm-up of a fixed time would be too short on a slow machine. */
export async function warmUp(callers: number, calls: number, call: (i: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const loop = async (): Promise<void> => {
    while (next < calls) await call(next++);
  };
  await Promise.all(Array.from({ length: callers }, loop));
}
