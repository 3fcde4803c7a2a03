/**
 * Counts the components that announce a member. Several components of a page can announce the same one, for example a
 * header and a list: the member leaves with the last of them. Repeats joins and leaves that found no room.
 */
import type { MerganserError } from '../client/index.js';

const COMPONENTS = new WeakMap<object, Map<string, number>>();

/** Counts a component. The returned function must be called when it has gone, and tells whether it was the last one. */
export function countComponent(presence: object, member: string): () => boolean {
  const counts = COMPONENTS.get(presence) ?? new Map<string, number>();
  COMPONENTS.set(presence, counts);
  counts.set(member, (counts.get(member) ?? 0) + 1);
  return () => {
    const left = (counts.get(member) as number) - 1;
    if (left > 0) counts.set(member, left);
    else counts.delete(member);
    return left === 0;
  };
}

/** The latest unfinished join or leave of each member. */
const WRITES = new WeakMap<object, Map<string, () => Promise<void>>>();
const RETRY_MS = 1000;

/** Repeats a join or leave while the node or the client has no room for it, until a later one replaces it. */
export async function writeMember(presence: object, member: string, write: () => Promise<void>): Promise<void> {
  const latest = WRITES.get(presence) ?? new Map<string, () => Promise<void>>();
  WRITES.set(presence, latest.set(member, write));
  const isLatest = (): boolean => latest.get(member) === write;
  try {
    while (isLatest() && (await lacksRoom(write))) await new Promise((resolve) => void setTimeout(resolve, RETRY_MS));
  } finally {
    if (isLatest()) latest.delete(member);
  }
}

async function lacksRoom(write: () => Promise<void>): Promise<boolean> {
  try {
    await write();
    return false;
  } catch (error) {
    if (['OUT_OF_MEMORY', 'QUEUE_FULL'].includes((error as MerganserError).code)) return true;
    throw error;
  }
}
