/** Reports the windows whose charts reach back to expired buckets, each key once. */
import type { Replica } from '../../replica/replica.js';

type Warn = (key: string, message: string) => void;

const MAX_KEYS = 100;

const listeners = new WeakMap<Replica, { readonly warn: Warn; readonly keys: Set<string> }>();

export function onIncompleteSeries(replica: Replica, warn: Warn): void {
  listeners.set(replica, { warn, keys: new Set() });
}

export function noteIncompleteSeries(replica: Replica, key: string, message: () => string): void {
  const listener = listeners.get(replica);
  if (listener === undefined || listener.keys.size === MAX_KEYS || listener.keys.has(key)) return;
  listener.keys.add(key);
  listener.warn(key, message());
}
