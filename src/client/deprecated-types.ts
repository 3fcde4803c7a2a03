/** The names that the first release had for the types of handles. `ClientHandle` covers all types. */
import type { Estimate } from '../crdt/sketches/space-saving.js';
import type { Log } from '../store/data-types/handles/log.js';
import type { Register } from '../store/data-types/handles/register.js';
import type { ClientHandle, LogHandle as LogMethods } from './handles.js';

export type BoundedHandle = ClientHandle<'bounded'>;
export type CounterHandle = ClientHandle<'counter'>;
export type DocHandle = ClientHandle<'doc'>;
export type FlagHandle = ClientHandle<'flag'>;
export type GaugeHandle = ClientHandle<'gauge'>;
export type MapHandle = ClientHandle<'map'>;
export type PresenceHandle = ClientHandle<'presence'>;
export type QuantilesHandle = ClientHandle<'quantiles'>;
export type SetHandle = ClientHandle<'set'>;
export type SortedHandle = ClientHandle<'sorted'>;
export type TopHandle = ClientHandle<'top'>;
export type UniqueHandle = ClientHandle<'unique'>;
export type WindowHandle = ClientHandle<'window'>;
export type LogHandle<T> = ClientHandle<'log', Log<T>, LogMethods<T>>;
export type RegisterHandle<T> = ClientHandle<'register', Register<T>>;
/** @deprecated Use `Estimate`. */
export type TopItem = Estimate;
