/**
 * Keeps `process.nextTick` fast. Node.js calls it for each write to a socket, and about eight times per HTTP request.
 *
 * Each call creates a tick object. V8 discards the shape (hidden class) of these objects if a full garbage collection
 * runs while none of them exists, which can happen during startup. From then on, V8 creates them on a slow path:
 * `nextTick` takes five times as long, and a GET request 10 % longer. Keeping one tick object alive prevents that.
 */
import { executionAsyncResource } from 'node:async_hooks';

const kept: object[] = [];

/** Retains one tick object. Call it as early as possible: it has no effect once V8 has discarded the shape. */
export function keepTicksFast(): void {
  // Inside a `nextTick` callback, `executionAsyncResource` returns the tick object.
  if (kept.length === 0) process.nextTick(() => kept.push(executionAsyncResource()));
}
