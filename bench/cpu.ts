/** Measures the CPU time of this process, which other processes affect little, and its memory. */
import { readdirSync, readFileSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';

const TURNS = 4;

/** Returns microseconds, including compilation and garbage collection. */
export function cpuOf(work: () => unknown): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

/** Returns the average microseconds per call. */
export function each(times: number, work: (i: number) => unknown): number {
  const all = cpuOf(() => {
    for (let i = 0; i < times; i++) work(i);
  });
  return all / times;
}

/** Returns the bytes in use on the heap and in array buffers after garbage collection. Some objects are released only in later turns. */
export async function heldBytes(): Promise<number> {
  for (let turn = 0; turn < TURNS; turn++) {
    globalThis.gc?.();
    await nextTurn();
  }
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

/** Returns the CPU time of all threads of a process in milliseconds. */
export function cpuMs(pid: number): number {
  return readdirSync(`/proc/${pid}/task`).reduce((sum, thread) => sum + threadMs(pid, Number(thread)), 0);
}

/** Returns the bytes that a process has caused to be written to storage devices. */
export function deviceBytes(pid: number): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))?.[1]);
}

/** Returns the CPU time of this process without its helpers, which collect garbage and compile beside it. */
export function mainThreadMs(): number {
  // Linux updates the time of a running thread only at each tick of its scheduler, often every 4 ms, and in this call.
  process.cpuUsage();
  return threadMs(process.pid, process.pid);
}

function threadMs(pid: number, thread: number): number {
  return Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').split(' ')[0]) / 1e6;
}
