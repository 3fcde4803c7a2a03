/**
 * Checks the cursors of `log.since` with simulated readers: one stays at each process, and one moves between the
 * processes with its cursor. No reader may receive an entry twice. A stationary reader must also receive every entry
 * that its process shows, however late the entry arrived. The moving reader may miss entries, because a process that it
 * visits may have truncated them already.
 *
 * `log.since(cursor)` returns the entries that are new for the cursor, and the next cursor. A process is one run of a
 * simulated node.
 */
import type { Plan } from './plan.js';
import type { Process } from './process.js';

/** The state of a reader, by log name: its cursor, and the values that it has received. Logged values are unique. */
type Reader = Map<string, { cursor: string | undefined; readonly entries: Set<unknown> }>;

/** How many of a log's newest entries the stationary reader is checked against. */
const CHECKED_ENTRIES = 1000;

export class Readers {
  readonly #stationary = new WeakMap<Process, Reader>();
  readonly #moving: Reader = new Map();

  /** Lets the stationary and the moving reader read each log at `process`. Returns a failure message, or undefined. */
  check(process: Process, plan: Plan): string | undefined {
    const stationary: Reader = this.#stationary.get(process) ?? new Map();
    this.#stationary.set(process, stationary);
    for (const { type, name } of plan.keys) {
      if (type !== 'log' || process.store.type(name) !== 'log') continue;
      const problem = readNewEntries(process, name, stationary) ?? readNewEntries(process, name, this.#moving);
      if (problem !== undefined) return problem;
      const received = stationary.get(name)?.entries;
      const shown = process.store.log(name).last(CHECKED_ENTRIES);
      const missed = shown.find(({ value }) => received?.has(value) !== true);
      if (missed !== undefined)
        return `since: the reader at ${process.title} never received ${String(missed.value)} of ${name}`;
    }
    return undefined;
  }
}

/** Reads the entries after the reader's cursor, and advances the cursor. Returns a failure message for a duplicate. */
function readNewEntries({ store, title }: Process, name: string, reader: Reader): string | undefined {
  const known = reader.get(name) ?? { cursor: undefined, entries: new Set<unknown>() };
  const page = store.log(name).since(known.cursor);
  for (const { value } of page.entries) {
    if (known.entries.has(value)) return `since: ${title} returned ${String(value)} of ${name} again`;
    known.entries.add(value);
  }
  reader.set(name, { cursor: page.cursor, entries: known.entries });
  return undefined;
}
