/**
 * Generates document ids, and hashes the keys of documents into PARTS partitions, the *parts*.
 *
 * The parts serve `Collection.take`, which claims a document as from a job queue. No two nodes may hand out the same
 * document, so only one node, the document's *home*, may do so. Each part is owned by one node, which is the home of
 * the part's documents until it passes them on (homes.ts).
 *
 * `Collection.add` chooses an id that hashes to a part of the writer's node, so that this node can hand out its own
 * documents while other nodes are unreachable. This is only an optimisation. The first home always follows from the
 * key's hash, so `take` stays correct even if the writer had an outdated view of the owners.
 */
import { utf8 } from '../../../base/text.js';
import { hasPart, NO_PARTS, PARTS, type PartSet } from '../../../crdt/bounded/escrow-parts.js';
import { hashBytes } from '../../replica/indexes/key-index.js';

const PART_SEED = 0x686f;
const RADIX = 36;
/**
 * The number of endings that `idInParts` tries: all with up to two digits. Even if the node owns a single part, the
 * probability that no ending hits it is below 10^-19.
 */
const ENDINGS = RADIX ** 2;
/** The base-36 digits that a timestamp of 53 bits needs. Padding to this width makes ids sort by time. */
const TIME_CHARACTERS = 11;

/**
 * Formats a new id. Nodes and clients use the same format, so that all ids ascend with time.
 * @param timestamp a reading of the hybrid logical clock (base/hlc.ts)
 */
export function newIdOf(timestamp: number, suffix: string): string {
  return `${timestamp.toString(RADIX).padStart(TIME_CHARACTERS, '0')}-${suffix}`;
}

/** Hashes a key that is given in UTF-8. The hash modulo PARTS is the key's part. */
export function partHash(key: Uint8Array): number {
  return hashBytes(key, 0, key.length, PART_SEED) >>> 0;
}

/**
 * Appends digits to a new id, so that its key hashes to one of `parts`. If `parts` is empty, returns the id unchanged.
 * Cost: on average, as many hashes as the cluster has nodes.
 * @param prefix the text that precedes the id in the keys of the collection
 */
export function idInParts(prefix: string, id: string, parts: PartSet): string {
  if (parts === NO_PARTS) return id;
  for (let ending = 0; ending < ENDINGS; ending++) {
    const longer = id + ending.toString(RADIX);
    if (hasPart(parts, partHash(utf8(prefix + longer)) % PARTS)) return longer;
  }
  return id;
}
