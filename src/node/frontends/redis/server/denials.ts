/** ACL LOG: the latest requests of Redis clients that this node has refused for their credentials. */
import type { MerganserError } from '../../../../base/error.js';

const MAX_ENTRIES = 128;
const MAX_OBJECT_CHARACTERS = 256;
/** A repetition within this time only raises the count of its entry. */
const GROUPED_MS = 60_000;

export interface Denial {
  readonly reason: 'auth' | 'command' | 'key' | 'channel';
  readonly context: 'toplevel' | 'multi' | 'lua';
  /** The command, key or channel. */
  readonly object: string;
  readonly username: string;
}

interface Entry extends Denial {
  readonly id: number;
  readonly count: number;
  readonly createdAt: number;
  readonly updatedAt: number;
  readonly clientInfo: string;
}

export class Denials {
  /** The newest first. */
  entries: Entry[] = [];
  #nextId = 0;

  add(denial: Denial, clientInfo: string, now: number): void {
    // A slice of a long name would keep all of it in memory.
    const object = Buffer.from(denial.object.slice(0, MAX_OBJECT_CHARACTERS)).toString();
    const same = this.entries.find(
      (entry) =>
        entry.object === object &&
        now - entry.updatedAt < GROUPED_MS &&
        (['reason', 'context', 'username'] as const).every((field) => entry[field] === denial[field]),
    );
    const { id, count, createdAt } = same ?? { id: this.#nextId++, count: 0, createdAt: now };
    const entry = { ...denial, object, id, count: count + 1, createdAt, updatedAt: now, clientInfo };
    this.entries = [entry, ...this.entries.filter((other) => other !== same)].slice(0, MAX_ENTRIES);
  }
}

/** What an error of a command has denied; undefined if it has another cause. It never contains a token. */
export function deniedBy(error: MerganserError, command: string): Pick<Denial, 'reason' | 'object'> | undefined {
  if (error.code === 'NOT_AUTHENTICATED') return { reason: 'auth', object: 'AUTH' };
  if (error.code !== 'NOT_ALLOWED') return undefined;
  const name = / lacks the permission \w+:(.*)$/s.exec(error.message)?.[1];
  if (name === undefined) return { reason: 'command', object: command };
  return { reason: /publish|subscribe|pubsub/.test(command) ? 'channel' : 'key', object: name };
}
