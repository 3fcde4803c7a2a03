/**
 * `merganser/react`: live values of the database in React components. Components that show the same value share one
 * subscription, because the SDK returns the same handle for the same key.
 *
 * All hooks return undefined until the first value has arrived, and null if nothing exists. A server that renders a
 * page subscribes to nothing. React forbids calling a hook conditionally, so pass null as the handle, collection, query or id to
 * skip the subscription.
 */
import { useEffect, useMemo, useSyncExternalStore } from 'react';
import type {
  Database,
  SubscribeOptions,
  PresenceMethods,
  Collection,
  Entry,
  Member,
  MembersOptions,
  MerganserError,
  Unsubscribe,
} from '../client/index.js';
import { deepCopy, isSame } from '../client/same.js';
import { type Current, type SharedValue, sharedValue, type Subscribe } from './live-value.js';
import { countComponent, keepJoined, reportUnless, writeMember } from './present-members.js';
import { useStableName } from './stable-name.js';
import { type ConnectionState, connectionStore, NOT_CONNECTED } from './connection.js';
import { errorsOf, SourceErrors } from './source-errors.js';

export type { ConnectionState };

/** A handle of the SDK with live values. */
interface Live<T, Operands extends readonly unknown[]> {
  subscribe(listener: (value: T) => void, ...operands: Operands): Unsubscribe;
}

/** The live value of a key. Further arguments are those of the handle's `subscribe`, after the listener. */
export function useValue<T, Operands extends readonly unknown[]>(
  handle: Live<T, Operands> | null,
  ...operands: Operands
): Exclude<T, undefined> | Missing<T> | undefined {
  return useShared(handle, JSON.stringify(operands, markNonJson), (listener: (value: T) => void) =>
    (handle as Live<T, Operands>).subscribe(listener, ...operands),
  );
}

/** The documents that fulfil all conditions, in the order of the query. */
export function useQuery<T extends object>(
  collection: Collection<T> | null,
  query?: Parameters<Collection<T>['find']>[0] | null,
  ...options: [options?: SubscribeOptions]
): Awaited<ReturnType<Collection<T>['find']>> | undefined {
  return useShared(
    query === null ? null : collection,
    `query ${JSON.stringify([query, ...options], markNonJson)}`,
    (listener: (entries: Entry<T>[]) => void) =>
      (collection as Collection<T>).subscribe(keepingUnchanged(listener), query ?? undefined, ...options),
  );
}

/**
 * Wraps a listener so that unchanged documents keep their object identity between results, which lets `React.memo` skip
 * their components. The application receives a copy (`shown`), and the comparison uses the original (`received`),
 * because the application may change its copy in place.
 */
function keepingUnchanged<T>(listener: (entries: Entry<T>[]) => void): (entries: Entry<T>[]) => void {
  let previous = new Map<string, { readonly received: Entry<T>; readonly shown: Entry<T> }>();
  return (entries) => {
    const rows = entries.map((received) => {
      const known = previous.get(received.id);
      return known !== undefined && isSame(known.received.doc, received.doc)
        ? known
        : { received, shown: deepCopy(received) };
    });
    previous = new Map(rows.map((row) => [row.received.id, row]));
    listener(rows.map(({ shown }) => shown));
  };
}

/** A document of a collection. */
export function useDocument<T extends object>(
  collection: Collection<T> | null,
  id: string | null | undefined,
  options?: SubscribeOptions,
): Readonly<T> | null | undefined {
  return useShared(
    id === null || id === undefined ? null : collection,
    `document ${JSON.stringify([id, options], markNonJson)}`,
    (listener: (doc: Readonly<T> | undefined) => void) =>
      (collection as Collection<T>).subscribeDocument(listener, id as string, options),
  );
}

/**
 * The members that are present. If `member` is given, that member also joins, and stays
 * present until the last component that uses it unmounts.
 * @param meta JSON that the others see, such as a name or the position of a cursor
 */
export function usePresence<Meta = unknown, Given extends Meta = Meta>(
  presence: PresenceMethods<Meta> | null,
  member?: string | null,
  meta: Given = {} as Given,
  ...options: [options?: MembersOptions & SubscribeOptions]
): Member<Meta>[] | undefined {
  // The effect depends on the JSON text, because it would run again for a new object with the same content.
  const metaJson = JSON.stringify(meta);
  const owner = useMemo(() => ({}), [presence, member]);
  // The first effect leaves when the member's last component unmounts. The second joins, and joins again to update
  // `meta`. They are separate, so that a change of `meta` causes no leave. `writeMember` retries after overload errors.
  useEffect(() => {
    if (presence === null || member === undefined || member === null) return undefined;
    const releaseComponent = countComponent(presence, member);
    return () => {
      const wasLast = releaseComponent();
      if (wasLast)
        writeMember(presence, member, () => presence.leave(member, NO_TIMEOUT)).catch((error: MerganserError) =>
          reportUnless(ENDS_MEMBER, error),
        );
    };
  }, [presence, member]);
  useEffect(() => {
    if (presence === null || member === undefined || member === null) return undefined;
    return keepJoined(presence, member, owner, () => presence.join(member, JSON.parse(metaJson) as Meta, NO_TIMEOUT));
  }, [presence, member, metaJson]);
  return useValue(presence, ...options);
}

/**
 * The error of the hooks that use this handle or collection, such as NOT_ALLOWED; undefined while there is none. Their
 * errors then no longer reach the client's event `error`.
 */
export function useError(source: object | null): MerganserError | undefined {
  const { subscribe, first } = source === null ? NO_ERRORS : errorsOf(source);
  return useSyncExternalStore(subscribe, first, NO_ERRORS.first);
}

const NO_ERRORS = /* @__PURE__ */ new SourceErrors();

/** Whether the client is connected, as whom, where, and which regions its node cannot reach. */
export function useConnection(db: Database | null): ConnectionState {
  const { subscribe, current } = useMemo(() => connectionStore(db), [db]);
  return useSyncExternalStore(subscribe, current, () => NOT_CONNECTED);
}

/**
 * A replacer for `JSON.stringify`, which builds the names under which subscriptions are shared. It marks the values
 * that JSON would drop or convert: undefined, `Infinity`, `NaN` and dates. Otherwise the invalid query
 * `{ state: undefined }` would share the subscription of `{}`, and show all documents.
 */
function markNonJson(this: Readonly<Record<string, unknown>>, name: string, value: unknown): unknown {
  // A signal ends a subscription, so only components with the same signal may share one.
  if (name === 'signal' && isSignal(value)) return `(signal ${signalId(value)})`;
  // Components would otherwise share the callback of the first one.
  if (name === 'onError' && typeof value === 'function') throw new TypeError('hooks take no onError; call useError');
  // `value` has already passed through `toJSON`, so a date is a string by now. Read the original from its parent.
  const given = this[name];
  const isJson = given === value && value !== undefined && (typeof value !== 'number' || Number.isFinite(value));
  return isJson ? value : { [`(${typeof given})`]: String(value) };
}

/** Avoids `instanceof`, because a signal may come from another realm or from a polyfill. */
function isSignal(value: unknown): value is AbortSignal {
  return typeof (value as Partial<AbortSignal> | null | undefined)?.addEventListener === 'function';
}

const SIGNAL_IDS = new WeakMap<AbortSignal, number>();
let lastSignalId = 0;

/** Returns a unique number for a signal, which is assigned on first use. */
function signalId(signal: AbortSignal): number {
  const number = SIGNAL_IDS.get(signal) ?? (lastSignalId += 1);
  SIGNAL_IDS.set(signal, number);
  return number;
}

/** `null` for types whose value can be missing; other types have no `null`. */
type Missing<T> = undefined extends T ? null : never;

/**
 * Returns the current value of a subscription, and renders the component again when it changes. Components with the
 * same `source` and `name` share one subscription.
 * @param source the handle or collection; null subscribes to nothing
 * @param name identifies the subscription among those of `source`
 * @param open opens the subscription, if no other component has done so
 */
function useShared<T>(
  source: object | null,
  name: string,
  open: Subscribe<T>,
): Exclude<T, undefined> | Missing<T> | undefined {
  // `open` is not a dependency, because it is a new function in each render. `name` changes with its arguments.
  const { subscribe, current } = useMemo(
    () => (source === null ? NO_SUBSCRIPTION : sharedValue(source, name, open)),
    [source, name],
  );
  // Throws if `name` changes with every render, which would resubscribe in an endless loop.
  useStableName(name, current);
  return useSyncExternalStore(subscribe, current, getNothing).value as Exclude<T, undefined> | undefined;
}

/** The value while a server renders the page, and during hydration in the browser. */
const NOTHING: Current<never> = { value: undefined };
const getNothing = (): Current<never> => NOTHING;
const NO_SUBSCRIPTION: SharedValue<never> = { subscribe: () => () => undefined, current: getNothing };

/** No time limit, so that a member joins as soon as there is a connection. */
const NO_TIMEOUT = { timeout: Number.POSITIVE_INFINITY };

/** After these errors of `leave`, the member is gone anyway. */
const ENDS_MEMBER = ['DISCONNECTED', 'NOT_AUTHENTICATED', 'NOT_ALLOWED'] as const;
