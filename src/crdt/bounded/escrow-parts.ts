/**
 * Divides the rights with which a bounded counter begins into PARTS equal parts. A right is the permission to change
 * the counter by one (escrow.ts). The owner of each part is known in advance
 * (store/data-types/escrow/initial-rights.ts), so the nodes need not agree on anything when a counter is created.
 *
 * Example: a counter begins with 90 rights, so each part contains 3. A node that owns the parts 0 to 9 has 30 rights.
 */
import { hashText, mix } from '../../base/hash.js';

/** 30 divides evenly among 2, 3, 5, 6, 10 or 15 nodes, and a mask of 30 bits fits into a small integer. */
export const PARTS = 30;

/** A set of parts as a bit mask: 0b101 contains the parts 0 and 2. */
export type PartSet = number;
export const NO_PARTS: PartSet = 0;
export const ALL_PARTS: PartSet = 2 ** PARTS - 1;

export function hasPart(parts: PartSet, part: number): boolean {
  return (parts & (1 << part)) !== 0;
}

export function addPart(parts: PartSet, part: number): PartSet {
  return parts | (1 << part);
}

export function withoutParts(parts: PartSet, removed: PartSet): PartSet {
  return parts & ~removed;
}

/**
 * Maps the parts that a node owns in the cluster (`owned`) to its parts in one counter, by rotating the set by a hash
 * of the key. In a counter with fewer than 30 rights, some parts are empty. Without the rotation, the same node would
 * get the non-empty parts of all small counters.
 */
export function partsInCounter(key: string, owned: PartSet): PartSet {
  const shift = (mix(hashText(key)) >>> 0) % PARTS;
  return ((owned << shift) | (owned >>> (PARTS - shift))) & ALL_PARTS;
}

/**
 * The rights in these parts, if all parts together contain `total`. A remainder is spread evenly. Example: of 93
 * rights, the parts 9, 19 and 29 contain 4, and the others 3.
 */
export function rightsIn(parts: PartSet, total: number): number {
  if (parts === ALL_PARTS || total === 0) return total;
  const rightsPerPart = Math.floor(total / PARTS);
  const remainder = total % PARTS;
  const remainderBefore = (part: number): number => Math.floor((remainder * part) / PARTS);
  let sum = 0;
  for (let part = 0; part < PARTS; part++)
    if (hasPart(parts, part)) sum += rightsPerPart + remainderBefore(part + 1) - remainderBefore(part);
  return sum;
}

/** Like `rightsIn`, for a total that can grow: no part ever shrinks. The step 7 spreads a remainder over the owners. */
export function growingRightsIn(parts: PartSet, total: number): number {
  if (parts === ALL_PARTS || total === 0) return total;
  let sum = 0;
  for (let part = 0; part < PARTS; part++)
    if (hasPart(parts, part)) sum += Math.floor(total / PARTS) + Number((7 * part) % PARTS < total % PARTS);
  return sum;
}

/**
 * The *reserve*: how many of its initial `rights` a node may spend before any other node knows that the counter exists.
 * It is a quarter, such as 8 of 30. If the node crashes, the next owner of its parts counts the reserve as lost.
 */
export function reserveOf(rights: number): number {
  // A single right gets no reserve. Otherwise a crash would lose the only right, even of a counter never used.
  return rights < 2 ? 0 : Math.ceil(rights / 4);
}
