/** Numbers of 48 bits that keep concurrent insertions into a list or stream apart, with high probability. */
import { utf8 } from '../../base/text.js';
import { finishHash, hashBytes, hashWord } from '../indexes/key-index.js';
import type { Replica } from '../replica.js';

export class UniqueNumbers {
  readonly #replica: Replica;
  #incarnation = -1;
  /** Two hashes of the identity of this process. */
  readonly #seeds = new Int32Array(2);

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** A hash of this process and its last dot, so it changes with every write. */
  next(): number {
    const { incarnation, node, self, vv } = this.#replica;
    if (incarnation !== this.#incarnation) {
      const identity = utf8(`${node}@${incarnation}`);
      this.#seeds.set([1, 2].map((seed) => hashBytes(identity, 0, identity.length, seed)));
      this.#incarnation = incarnation;
    }
    const dot = vv.get(self);
    return hash24(this.#seeds[0] as number, dot) * 2 ** 24 + hash24(this.#seeds[1] as number, dot);
  }
}

function hash24(seed: number, dot: number): number {
  return finishHash(hashWord(hashWord(seed, dot | 0), (dot / 2 ** 32) | 0)) >>> 8;
}
