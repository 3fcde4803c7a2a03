/**
 * The number of decimal places of a counter or window, whose sums are whole units of the last place. A reserved
 * register has the scale, so that two programs cannot count in different units unnoticed (scale-conflicts.ts).
 */
import { describeValue } from '../../../base/argument.js';
import { MerganserError } from '../../../base/error.js';
import { EncodedPrimitive } from '../../../base/encoded-primitive.js';
import { encodedValue, register, value } from '../../../crdt/register/register.js';
import type { Access } from '../../writes/access.js';
import { LIVE } from '../../replica/cells/cells.js';
import { scaleName } from '../../replica/indexes/scale-conflicts.js';
import { Register } from './register.js';

const primitive = new EncodedPrimitive();

export function storedScale(access: Access, key: string): number {
  return scaleIn(access, key) ?? 0;
}

/** Reads the number in place, because a transaction asks for it in each addition. */
function scaleIn(access: Access, key: string): number | undefined {
  const { cells, slots } = access.replica;
  const cell = access.readableCell(register.tag, scaleName(key));
  if (!cells.hasFlag(cell, LIVE)) return undefined;
  const span = encodedValue(slots, cells.head(cell));
  return (
    span !== undefined && primitive.read(span.bytes, span.start) ? primitive.value : value(slots, cells.head(cell))
  ) as number;
}

/** The scale of a handle, if it is not 0. */
export class KeyScale {
  readonly places: number;
  readonly #access: Access;
  readonly #key: string;
  /** `scaleConflicts.changes` when the stored scale was last found equal. */
  #confirmedVersion = -1;

  constructor(access: Access, key: string, places: number) {
    this.places = places;
    this.#access = access;
    this.#key = key;
  }

  get isConfirmed(): boolean {
    return this.#confirmedVersion === this.#access.replica.scaleConflicts.changes;
  }

  /** Returns false if no scale is stored. Errors: CONFIG_CONFLICT. */
  confirm(): boolean {
    if (this.isConfirmed) return true;
    const { scaleConflicts } = this.#access.replica;
    const scale = scaleIn(this.#access, this.#key);
    const disputed = scaleConflicts.disputed.get(this.#key);
    if (disputed !== undefined)
      throw new MerganserError(
        'CONFIG_CONFLICT',
        `${describeValue(this.#key)} was counted with the scales ${disputed.join(' and ')} at the same time: reset it`,
      );
    if (scale === undefined) return false;
    if (scale !== this.places)
      throw new MerganserError(
        'CONFIG_CONFLICT',
        `${describeValue(this.#key)} has the scale ${scale}, not ${this.places}`,
      );
    this.#confirmedVersion = scaleConflicts.changes;
    return true;
  }

  /** @param hadSum whether the key has counted without a scale so far */
  store(hadSum = false): void {
    if (hadSum) this.#access.replica.scaleConflicts.warnings.noteLateScale(this.#key, this.places);
    this.#register.set(this.places);
    this.#confirmedVersion = this.#access.replica.scaleConflicts.changes;
  }

  /** Ends a conflict in favour of this scale. Call it when all sums are removed. */
  settleDispute(): void {
    if (this.#access.replica.scaleConflicts.disputed.has(this.#key)) this.#register.set(this.places);
  }

  get #register(): Register<number> {
    return new Register<number>(this.#access, scaleName(this.#key));
  }
}
