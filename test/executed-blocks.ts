/** Counts work in executed blocks of code, so that a test does not depend on the speed of the machine. */
import { type Profiler, Session } from 'node:inspector';

/** The sources, their build, and Yjs. */
const COUNTED_FILES = /\/src\/|(?<!node_modules.*)\/dist\/|yjs|lib0/;

const session = new Session();

export function startCountingBlocks(): void {
  session.connect();
  session.post('Profiler.enable');
  session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
}

/** Returns the number of blocks that were executed since the last call. */
export function executed(): number {
  let sum = 0;
  session.post('Profiler.takePreciseCoverage', (_, { result }: Profiler.TakePreciseCoverageReturnType) => {
    for (const { url, functions } of result)
      if (COUNTED_FILES.test(url)) for (const { ranges } of functions) for (const { count } of ranges) sum += count;
  });
  return sum;
}
