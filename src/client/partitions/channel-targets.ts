/**
 * Numbers the targets (../target.ts) of one channel. The node keeps each target until its number is used again. With
 * `MAX_TARGETS` numbers in each of 64 channels, that would take 20 MB per client, and targets would live long enough to
 * fill the node's old generation with garbage.
 *
 * So the channels of a connection count their definitions together. A number is used again once `MAX_TARGETS` other
 * targets have been defined in any channel. A target thus keeps its number at least as long as without partitions,
 * however the keys are spread.
 */
import { MAX_TARGETS } from '../../base/limits.js';
import type { BatchWriter } from '../../protocol/request.js';
import type { Target } from '../target.js';

export interface DefinitionCount {
  /** The number of targets that all channels of the connection have defined. */
  definitions: number;
}

export class ChannelTargets {
  readonly #connection: DefinitionCount;
  readonly #targets: Target[] = [];
  /** By number: the count of definitions when it was assigned. */
  readonly #definedAt: number[] = [];
  /** The numbers in the order of their assignment. */
  readonly #oldestFirst: number[] = [];

  constructor(connection: DefinitionCount) {
    this.#connection = connection;
  }

  /** As `TargetNumbers.numberOf`. */
  numberOf(target: Target, batch: BatchWriter): number {
    if (this.#targets[target.number] === target) return target.number;
    const now = this.#connection.definitions++;
    const oldest = this.#oldestFirst[0];
    const mayReuse = oldest !== undefined && now - (this.#definedAt[oldest] as number) >= MAX_TARGETS;
    const number = mayReuse ? (this.#oldestFirst.shift() as number) : this.#targets.length;
    this.#oldestFirst.push(number);
    this.#definedAt[number] = now;
    this.#targets[number] = target;
    target.number = number;
    batch.define(number, target.type, target.key, target.options);
    return number;
  }
}
