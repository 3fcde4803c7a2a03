/**
 * The order in which connection-memory.ts releases consumers: the largest first, except for transfers and strangers.
 *
 * Strangers are connections that have not authenticated yet (access/strangers.ts). While they use more than a sixteenth
 * of the budget, they are released first. Otherwise many small strangers could fill the budget, and the node would
 * disconnect legitimate clients because these are larger.
 */
import { crowdSizeOf } from '../access/strangers.js';

/** The share of the budget up to which strangers are treated like clients, because every client begins as one. */
const STRANGER_SHARE = 1 / 16;

/** What decides the place of a consumer, besides its size. */
export interface Ranked {
  /** Its TCP or TLS connection, which is used to look up whether the consumer is a stranger. */
  readonly connection?: object;
  /**
   * Only for uploads and downloads (`countTransfers`): the memory held per recently transferred byte. Among the
   * consumers with a rank above 0, the highest rank is released first, instead of the largest size.
   */
  readonly rank?: () => number;
}

export type Sized<C> = [consumer: C, bytes: number];

/** Returns the consumers with their sizes, in the order in which they are released. */
export function inOrderOfRelease<C extends Ranked>(consumers: ReadonlyMap<C, number>, budget: number): Sized<C>[] {
  const largestFirst = [...consumers].sort(([, a], [, b]) => b - a);
  const ordered = reorderByRank(largestFirst);
  // Move the excess strangers to the front. The set drops the second occurrence of each.
  return [...new Set([...excessStrangers(ordered, budget), ...ordered])];
}

/**
 * Sorts the consumers that have a rank among themselves, highest first. All others keep their positions. Example:
 * [fast upload, WebSocket, stalled upload] becomes [stalled upload, WebSocket, fast upload].
 */
function reorderByRank<C extends Ranked>(entries: readonly Sized<C>[]): Sized<C>[] {
  const rank = ([consumer]: Sized<C>): number => consumer.rank?.() ?? 0;
  const ranked = entries.filter((entry) => rank(entry) > 0).sort((a, b) => rank(b) - rank(a));
  let next = 0;
  return entries.map((entry) => (rank(entry) > 0 ? (ranked[next++] as Sized<C>) : entry));
}

/** Picks strangers until the remaining ones fit into STRANGER_SHARE. Starts with the network that has the most. */
function excessStrangers<C extends Ranked>(entries: readonly Sized<C>[], budget: number): Sized<C>[] {
  // For a stranger, the number of strangers from the same network; 0 for all other consumers.
  const crowd = ([{ connection }]: Sized<C>): number => (connection === undefined ? 0 : crowdSizeOf(connection));
  const strangers = entries.filter((entry) => crowd(entry) > 0).sort((a, b) => crowd(b) - crowd(a));
  let excessBytes = strangers.reduce((sum, [, bytes]) => sum + bytes, 0) - STRANGER_SHARE * budget;
  const picked: Sized<C>[] = [];
  for (const entry of strangers) {
    if (excessBytes <= 0) break;
    const [, bytes] = entry;
    excessBytes -= bytes;
    picked.push(entry);
  }
  return picked;
}
