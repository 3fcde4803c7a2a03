/**
 * Names the handles that the store returns, with their options, results and errors. Front ends cannot construct one. A
 * class is a value here only for its static methods, which are the operations that programs do not see.
 */
export { Bounded } from '../data-types/handles/bounded.js';
export type { ContainerHandle } from '../data-types/handles/container.js';
export type { Counter } from '../data-types/handles/counter.js';
export type { Doc } from '../data-types/handles/doc.js';
export type { Progress } from '../data-types/handles/group-progress.js';
export { IN_UNITS } from '../data-types/handles/key-scale.js';
export type { Log, ReservedLog } from '../data-types/handles/log.js';
export { MapHandle } from '../data-types/handles/map.js';
export { type Member, Presence } from '../data-types/handles/presence.js';
export type { PresenceShare } from '../data-types/handles/presence-share.js';
export type { SetHandle } from '../data-types/handles/set.js';
export type { Scored, Sorted } from '../data-types/handles/sorted.js';
export type { Stream } from '../data-types/handles/stream.js';
export type { StreamEntry } from '../data-types/handles/stream-cells.js';
export type { Consumer, PendingEntry, StreamGroup } from '../data-types/handles/stream-group.js';
export type { StreamReader } from '../data-types/handles/stream-reader.js';
export { Window } from '../data-types/handles/window.js';
export { noSuchLease } from '../data-types/shares/leases.js';
export type { NewUpdate } from '../data-types/yjs/yjs-document.js';
export type { Collection } from '../features/collections/collection.js';
export type { Once } from '../features/ids/duplicates/once.js';
export type { KeyWatch } from '../features/key-watches.js';
