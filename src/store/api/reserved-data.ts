/**
 * The data that front ends keep for themselves. It is replicated like any key, and hidden from applications. Each prefix
 * has a row in replica/reserved-names.ts, which says what a split, a backup and an export do with it.
 */
import type { Steps } from '../../base/steps.js';
import type { TypeName } from '../../crdt/crdt.js';
import type { ReservedLog } from '../data-types/handles/log.js';
import type { MapHandle } from '../data-types/handles/map.js';
import type { Presence } from '../data-types/handles/presence.js';
import type { Register } from '../data-types/handles/register.js';
import { RESERVED } from '../replica/reserved-names.js';

export { isReservedName } from '../replica/cells/cells.js';

type OfFrontends = 'awareness' | Extract<keyof typeof RESERVED, `redis${string}`>;

/** How the names of one kind begin. The kinds that belong to the store and the node are not available here. */
export function reservedPrefix(kind: OfFrontends): string {
  return RESERVED[kind].prefix;
}

export interface ReservedData {
  reservedRegister<T = unknown>(name: string): Register<T>;
  reservedMap(name: string): MapHandle;
  reservedPresence(name: string): Presence;
  reservedLog<T = unknown>(name: string, cap: number): ReservedLog<T>;
  watchReserved(type: TypeName, name: string, changed: () => void): () => void;
  watchReservedNames(start: string, changed: (name: string) => void): void;
  indexReservedNames(): Steps<void>;
  reservedNames(prefix: string): string[];
}
