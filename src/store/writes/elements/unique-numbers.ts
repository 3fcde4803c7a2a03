/** Numbers of 48 bits that keep concurrent insertions into a list or stream apart, with high probability. */
import { utf8 } from '../../../base/text.js';
import { hashBytes } from '../../replica/indexes/key-index.js';
import type { Replica } from '../../replica/replica.js';

export class UniqueNumbers {
  readonly #replica: Replica;
  #incarnation = -1;
  /** A hash of the identity of this process. */
  #first = Number.NaN;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Rises with every write. Unlike random numbers, such numbers compress well, in packed pages and between regions. */
  next(): number {
    const { incarnation, node, self, vv } = this.#replica;
    if (incarnation !== this.#incarnation) {
      const identity = utf8(`${node}@${incarnation}`);
      const hash24 = (seed: number): number => hashBytes(identity, 0, identity.length, seed) >>> 8;
      this.#first = hash24(1) * 2 ** 24 + hash24(2);
      this.#incarnation = incarnation;
    }
    const sum = this.#first + vv.get(self);
    return sum < 2 ** 48 ? sum : sum % 2 ** 48;
  }
}
