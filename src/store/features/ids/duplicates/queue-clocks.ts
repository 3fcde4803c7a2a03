/**
 * Ages the ids of another process only while a node runs, because no duplicate can be delivered to a cluster that is
 * down. The clock of such a queue (records.ts) resumes at its latest record, and is saved at doubling intervals, so that
 * frequent restarts cannot stop it.
 */
import type { Replica } from '../../../replica/replica.js';
import type { RecordQueue, Records } from './records.js';

const FIRST_SAVE_MS = 2000;
const SAVES_PER_RETENTION = 8;

interface Clock {
  /** From the monotonic clock. */
  offset: number;
  readonly startedAt: number;
  savedAt: number;
  /** The wall clock at the last reading. */
  wall: number;
  time: number;
}

export class QueueClocks {
  readonly #records: Records;
  readonly #clocks = new WeakMap<RecordQueue, Clock>();
  readonly #replica: Replica;

  constructor(records: Records, replica: Replica) {
    this.#replica = replica;
    this.#records = records;
  }

  /** Returns the time with which to compare the records of the queue. @param now of a monotonic clock */
  advance(queue: RecordQueue, now: number, retentionMs: number): number {
    const records = this.#records;
    const { wall } = this.#replica.clock;
    const never = Number.NEGATIVE_INFINITY;
    const clock = this.#clocks.get(queue) ?? { offset: never, startedAt: now, savedAt: now, wall, time: never };
    this.#clocks.set(queue, clock);
    const saved = records.about('clock', queue.name);
    const savedTimes = saved.flatMap((record) => records.contentOf<[time: number]>(record));
    // A test that moves the clock means that time has passed.
    const moved = this.#replica.expiryIndex.clock.followsJumps() ? clock.time + wall - clock.wall : never;
    const time = Math.max(now + clock.offset, moved, queue.latestTime, ...savedTimes);
    [clock.offset, clock.wall, clock.time] = [time - now, wall, time];
    const intervalMs = Math.min(clock.savedAt - clock.startedAt, retentionMs / SAVES_PER_RETENTION);
    if (now - clock.savedAt < Math.max(FIRST_SAVE_MS, intervalMs)) return time;
    clock.savedAt = now;
    records.write('clock', queue.name, Math.floor(time));
    for (const record of saved) records.delete(record);
    return time;
  }
}
