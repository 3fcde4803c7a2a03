/**
 * Lowers the priority of the threads in which V8 compiles and collects garbage. On a machine with few cores, a request
 * would otherwise wait for their time slices of several milliseconds.
 *
 * Only Linux has priorities per thread, and only newer versions of Node.js name these threads. Elsewhere nothing changes.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { getPriority, setPriority } from 'node:os';

const THREADS = '/proc/self/task';
const NAME = 'V8Worker\n';
/** They keep about a sixth of a contended core, so that an overloaded node still gets its optimised code. */
const NICER_BY = 7;
const NICEST = 19;

export function lowerPriorityOfV8Threads(): void {
  try {
    const priority = Math.min(NICEST, getPriority() + NICER_BY);
    for (const id of readdirSync(THREADS))
      if (readFileSync(`${THREADS}/${id}/comm`, 'utf8') === NAME) setPriority(Number(id), priority);
  } catch {
    // There is no /proc, or a sandbox refuses the call.
  }
}
