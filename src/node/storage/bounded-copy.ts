/** Gives a bounded counter an exported value by ordinary operations, so that its bounds hold throughout. */
import { isPlainObject, wrongArgument } from '../../base/argument.js';
import { MerganserError } from '../../base/error.js';
import type { Bounds } from '../../crdt/bounded/escrow.js';
import type { PlainKey } from '../../store/data-types/formats/key-format.js';
import type { Engine } from '../../store/engine.js';

export interface BoundedLine extends PlainKey {
  readonly bounds?: Bounds | undefined;
  readonly durableOnly?: true | undefined;
}

/**
 * Call it in a transaction. Errors: INSUFFICIENT_RIGHTS until other nodes have sent theirs; CONFIG_CONFLICT, BAD_ARGUMENT.
 * @param adds whether the counter keeps its own changes
 */
export function writeBounded(store: Engine, { key, value, bounds, durableOnly }: BoundedLine, adds: boolean): void {
  if (bounds === undefined)
    throw new MerganserError('BAD_ARGUMENT', 'the line has no bounds; export it with release 0.10');
  if (!isPlainObject(bounds) || !Number.isSafeInteger(value))
    throw wrongArgument('a bounded counter needs bounds and an integer', value);
  const { min, max, initial } = bounds.original ?? bounds;
  const exists = store.type(key) !== undefined;
  const counter = store.bounded(key, { initial, ...(min !== undefined && { min }), ...(max !== undefined && { max }) });
  if (bounds.min !== undefined) counter.lowerMin(bounds.min);
  if (bounds.max !== undefined) counter.raiseMax(bounds.max);
  const change = (value as number) - (adds ? initial : counter.value());
  // Only an operation creates the key, so a counter with its initial value moves there and back.
  const detour = initial === max ? [-1, 1] : [1, -1];
  for (const n of change !== 0 ? [change] : detour.filter(() => !exists))
    counter[n > 0 ? 'increment' : 'decrement'](Math.abs(n));
  // Comes last, because it would refuse these changes. A bound that is not wider only declares the setting.
  if (durableOnly === true) store.bounded(key, { durableOnly }).lowerMin(bounds.min ?? 0);
}
