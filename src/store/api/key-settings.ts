/** Reads the type of a key, and the settings that it stores. */
import { DEFAULT_KEEP_MS } from '../../base/limits.js';
import { boundsOf, isDurableOnly } from '../../crdt/bounded/bounded.js';
import type { TypeName } from '../../crdt/crdt.js';
import { capOf } from '../../crdt/log/log.js';
import { keepOf, widthsOf } from '../../crdt/window/window.js';
import { withoutUndefined } from '../../base/argument.js';
import type { Access } from '../writes/access.js';
import { dataTypeOf } from '../data-types/data-type.js';
import { storedScale } from '../data-types/handles/key-scale.js';

/** Apart from `type`, these are the options of the key's handle. */
export interface KeySettings {
  readonly type: TypeName;
  /** The decimal places of a counter or window. */
  readonly scale?: number;
  /** The width of a window's newest buckets in milliseconds. Absent if the stored window does not name it. */
  readonly bucket?: number;
  /** The retention of a window in milliseconds. */
  readonly keep?: number;
  /** The number of entries that a log keeps. */
  readonly cap?: number;
  /** The limits of a bounded counter, and its first value. */
  readonly min?: number;
  readonly max?: number;
  readonly initial?: number;
  /** Present if a bounded counter refuses changes towards its limits that are not `durable`. */
  readonly durableOnly?: true;
}

/** Undefined if there is no such key. */
export function settingsOfKey(access: Access, key: string): KeySettings | undefined {
  access.guard.checkReadable();
  const type = access.typeOf(key);
  return type === undefined ? undefined : { type, ...withoutUndefined(storedOptions(access, key, type)) };
}

function storedOptions(access: Access, key: string, type: TypeName): object {
  const { cells, slots } = access.replica;
  const head = (): number => cells.head(access.readableCell(dataTypeOf(type).crdt.tag, key));
  switch (type) {
    case 'counter':
      return { scale: storedScale(access, key) };
    case 'window':
      return {
        scale: storedScale(access, key),
        bucket: widthsOf(slots, head())[0],
        keep: keepOf(slots, head()) ?? DEFAULT_KEEP_MS,
      };
    case 'log':
      return { cap: capOf(slots, head()) };
    case 'bounded': {
      const { min, max, initial } = boundsOf(slots, head()) ?? {};
      return { min, max, initial, durableOnly: isDurableOnly(slots, head()) || undefined };
    }
    default:
      return {};
  }
}
