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

/** The options of a handle that counts units of the last decimal place, whatever the scale of its key is. */
export const IN_UNITS: { readonly scale: 0 } = Object.freeze({ scale: 0 });

/** The scale that a handle expects of its key. A handle that counts units has none. */
export class KeyScale {
  /** 0 for a handle that names no scale. It works only with keys that have none. */
  readonly places: number;
  readonly #access: Access;
  readonly #key: string;
  /** `scaleConflicts.changes` when the stored scale was last found equal. */
  #confirmedVersion = -1;

  constructor(access: Access, key: string, places = 0) {
    this.places = places;
    this.#access = access;
    this.#key = key;
  }

  get isConfirmed(): boolean {
    const { scaleConflicts, overlay } = this.#access.replica;
    // At version 0, this replica has never seen a scale. A large frame may bring the first one.
    if (scaleConflicts.changes === 0) return this.places === 0 && overlay === undefined;
    return this.#confirmedVersion === scaleConflicts.changes;
  }

  /** Returns false if the handle has a scale, and none is stored. Errors: CONFIG_CONFLICT. */
  confirm(): boolean {
    if (this.isConfirmed) return true;
    const { scaleConflicts } = this.#access.replica;
    const scale = scaleIn(this.#access, this.#key) ?? 0;
    const disputed = scaleConflicts.disputed.size === 0 ? undefined : scaleConflicts.disputed.get(this.#key);
    if (disputed !== undefined)
      throw this.#conflict(`was counted with the scales ${disputed.join(' and ')} at the same time: reset it`);
    if (scale === this.places) this.#confirmedVersion = scaleConflicts.changes;
    else if (scale === 0) return false;
    else if (this.places > 0) throw this.#conflict(`has the scale ${scale}, not ${this.places}`);
    else
      throw this.#conflict(
        `has the scale ${scale}; pass scale: ${scale}, or scale: 0 to count in units of ${unitOf(scale)}`,
      );
    return true;
  }

  /** The error for a key that has counted without a scale so far. */
  refusalOfSum(): MerganserError {
    const remedy = `leave scale out, or add raise: true if each 1 of it means ${unitOf(this.places)}`;
    return this.#conflict(`has a sum without a scale; ${remedy}`);
  }

  store(): void {
    this.#register.set(this.places);
    this.#confirmedVersion = this.#access.replica.scaleConflicts.changes;
  }

  #conflict(text: string): MerganserError {
    return new MerganserError('CONFIG_CONFLICT', `${describeValue(this.#key)} ${text}`);
  }

  /** Ends a conflict in favour of this scale. Call it when all sums are removed. */
  settleDispute(): void {
    if (this.places > 0 && this.#access.replica.scaleConflicts.disputed.has(this.#key)) this.#register.set(this.places);
  }

  get #register(): Register<number> {
    return new Register<number>(this.#access, scaleName(this.#key));
  }
}

function unitOf(scale: number): string {
  return (10 ** -scale).toFixed(scale);
}
