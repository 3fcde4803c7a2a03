/**
 * Divides the keys of documents into parts. The node that owns a part is the first home of its documents (homes.ts).
 *
 * `add` chooses an id in a part of the writer's node, so that this node can hand out its own documents while others are
 * unreachable. Such an id is like any other: its home follows from the hash of the key alone. So the guarantee of `take`
 * does not depend on who has made an id, or on whether the writer knew the present owners.
 */
import { utf8 } from '../../base/text.js';
import { hasPart, NO_PARTS, PARTS, type PartSet } from '../../crdt/escrow-parts.js';
import { hashBytes } from '../indexes/key-index.js';

const PART_SEED = 0x686f;
const RADIX = 36;
/** Two digits. Even a single part is missed by all of these endings with a probability below 10^-19. */
const ENDINGS = RADIX ** 2;
/** Characters of a hybrid timestamp, which has 53 bits. */
const TIME_CHARACTERS = 11;

/** A new id. Nodes and clients use the same form, so that all ids ascend with time. @param timestamp see base/hlc.ts */
export function newIdOf(timestamp: number, suffix: string): string {
  return `${timestamp.toString(RADIX).padStart(TIME_CHARACTERS, '0')}-${suffix}`;
}

/** The hash of a key, in UTF-8, whose remainder modulo PARTS is its part. */
export function partHash(key: Uint8Array): number {
  return hashBytes(key, 0, key.length, PART_SEED) >>> 0;
}

/**
 * Appends digits to a new id, so that its document belongs to one of these parts. Without parts, returns the id itself.
 * Cost: on average, as many hashes as the cluster has nodes.
 * @param prefix see `documentPrefix`
 */
export function idInParts(prefix: string, id: string, parts: PartSet): string {
  if (parts === NO_PARTS) return id;
  for (let ending = 0; ending < ENDINGS; ending++) {
    const longer = id + ending.toString(RADIX);
    if (hasPart(parts, partHash(utf8(prefix + longer)) % PARTS)) return longer;
  }
  return id;
}
