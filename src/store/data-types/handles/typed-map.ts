/** The handle of a map that was opened with a type argument. Nothing checks the type at run time. */
import type { ExpiryOptions } from '../../../base/expiry-time.js';
import type { MapHandle } from './map.js';

/** Any field may be missing, because each is written and deleted on its own. */
export interface TypedMap<T> extends Omit<MapHandle, 'get' | 'set' | 'assign' | 'value'> {
  get<Field extends keyof T & string>(field: Field): T[Field] | undefined;
  set<Field extends keyof T & string>(field: Field, value: T[Field], options?: ExpiryOptions): void;
  assign(fields: Partial<T>, options?: ExpiryOptions): void;
  value(): Readonly<Partial<T>>;
}
