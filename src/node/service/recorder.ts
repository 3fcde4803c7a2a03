/**
 * Records the operations of all front ends, for the metrics and the slow log. All copies of partitions share the
 * recorder of their node, so nothing has to be added up, and no counter falls when a partition moves away.
 */
import { type OperationName, operationName } from './operation-codes.js';
import { SlowLog } from './slow-log.js';

export interface OperationCount extends OperationName {
  readonly count: number;
}

export class Recorder {
  readonly slowLog: SlowLog;
  writes = 0;
  writeBytes = 0;
  /** The keys that reads of Redis clients have found, and have not found. */
  hits = 0;
  misses = 0;
  /** The histogram of message durations, in seconds. Set when metrics are first requested. */
  durations: { observe(seconds: number): void } | undefined;
  /** By operation code. Grows, because front ends load on demand. */
  readonly #calls: number[] = [];

  constructor(slowMs: number) {
    this.slowLog = new SlowLog(slowMs);
  }

  count(code: number): void {
    const calls = this.#calls;
    while (calls.length <= code) calls.push(0);
    calls[code]! += 1;
  }

  countWrite(code: number, bytes: number): void {
    this.count(code);
    this.writes++;
    this.writeBytes += bytes;
  }

  /** The operations that were called at least once. */
  get calls(): OperationCount[] {
    return this.#calls.flatMap((count, code) => (count === 0 ? [] : [{ ...operationName(code), count }]));
  }
}
