/**
 * Records the operations of all front ends, for the metrics and the slow log. All copies of partitions share the
 * recorder of their node, so nothing has to be added up, and no counter falls when a partition moves away.
 */
import { Op } from '../../protocol/methods.js';
import type { Engine } from '../../store/engine.js';
import type { Activity } from './activity.js';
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
  /** Hits and misses of the SDK and HTTP. They cost a second look-up, so they begin with the first `activity`. */
  #lookups: { hits: number; misses: number } | undefined;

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

  /** Counts a read, and that of a register, a map or a document also as a hit or a miss. */
  countRead(code: number, store: Engine, key: string): void {
    this.count(code);
    if (this.#lookups === undefined) return;
    if (code === Op.register.get || code === Op.map.get || code === Op.map.entries)
      this.#lookups[store.type(key) === undefined ? 'misses' : 'hits']++;
  }

  activity(): Omit<Activity, 'clients' | 'hasDisk'> {
    const { hits, misses } = (this.#lookups ??= { hits: 0, misses: 0 });
    return {
      at: performance.now(),
      operations: this.#calls.reduce((sum, count) => sum + count, 0),
      hits: this.hits + hits,
      misses: this.misses + misses,
      latency: this.slowLog.sampleLatency(),
    };
  }

  /** The operations that were called at least once. */
  get calls(): OperationCount[] {
    return this.#calls.flatMap((count, code) => (count === 0 ? [] : [{ ...operationName(code), count }]));
  }
}
