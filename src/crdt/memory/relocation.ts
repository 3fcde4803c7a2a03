/**
 * Updates the reference to an encoded value that moves, within memory (byte-arena.ts) or to disk (spilled-bytes.ts).
 * Each such value records its *owner*: the cell whose state refers to it.
 */

/** The owner of a value that belongs to no cell, such as a value in a decoded frame. Such a value never moves. */
export const NO_OWNER = 0;

/**
 * Finds the reference to `address` in the state of the owner, and replaces it by the result of `move`. Returns false if
 * the owner has no such reference.
 */
export type Relocate = (owner: number, address: number, move: (reference: number) => number) => boolean;

/**
 * Whether a reference leads to this address. A reference to a block in memory has the address in its lower 32 bits, and
 * the length above them. A negative reference (a long value, or one on disk) is its own address.
 */
export function refersTo(reference: number, address: number): boolean {
  return address < 0 ? reference === address : reference >= 1 && reference >>> 0 === address;
}
