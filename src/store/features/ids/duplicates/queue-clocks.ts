/**
 * Ages the ids of another process only while a node runs, because no duplicate can be delivered to a cluster that is
 * down. The clock of such a queue (records.ts) resumes at its latest record, and is saved at doubling intervals, so that
 * frequent restarts cannot stop it.
 */
import type { RecordQueue, Records } from './records.js';

const FIRST_SAVE_MS = 2000;
const SAVES_PER_RETENTION = 8;

interface Clock {
  /** From the monotonic clock. */
  offset: number;
  readonly startedAt: number;
  savedAt: number;
}

export class QueueClocks {
  readonly #records: Records;
  readonly #clocks = new WeakMap<RecordQueue, Clock>();

  constructor(records: Records) {
    this.#records = records;
  }

  /** Returns the time with which to compare the records of the queue. @param now of a monotonic clock */
  advance(queue: RecordQueue, now: number, retentionMs: number): number {
    const records = this.#records;
    const clock = this.#clocks.get(queue) ?? { offset: Number.NEGATIVE_INFINITY, startedAt: now, savedAt: now };
    this.#clocks.set(queue, clock);
    const saved = records.about('clock', queue.name);
    const savedTimes = saved.flatMap((record) => records.contentOf<[time: number]>(record));
    const time = Math.max(now + clock.offset, queue.latestTime, ...savedTimes);
    clock.offset = time - now;
    const intervalMs = Math.min(clock.savedAt - clock.startedAt, retentionMs / SAVES_PER_RETENTION);
    if (now - clock.savedAt < Math.max(FIRST_SAVE_MS, intervalMs)) return time;
    clock.savedAt = now;
    records.write('clock', queue.name, Math.floor(time));
    for (const record of saved) records.delete(record);
    return time;
  }
}
