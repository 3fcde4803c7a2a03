/** The live value of a tile, or its error. */
import { useCallback, useEffect, useState, useSyncExternalStore } from 'react';
import type { Database, MerganserError, SubscribeOptions } from '../../client/index.js';
import { connectedAt } from '../client.js';
import { useClient } from '../ui/hooks.js';

export type Subscribe<T> = (db: Database, listener: (value: T) => void, options: SubscribeOptions) => () => void;

interface Outcome<T> {
  readonly value?: T;
  readonly error?: MerganserError;
  /** Whether the value is from before the present connection. */
  readonly isOld?: boolean;
}

const THROTTLE_MS = 250;

/** The subscription is renewed when `id` changes. It waits for the node without a limit, as nobody reloads a wall. */
export function useSubscription<T>(subscribe: Subscribe<T>, id = ''): Outcome<T> {
  const { db } = useClient();
  const [outcome, setOutcome] = useState<Outcome<T> & { readonly id?: string; readonly connection?: number }>({});
  // A subscription that merely continues at a new connection would not confirm an unchanged value.
  const onConnection = useCallback((listener: () => void) => db.on('connected', listener), [db]);
  const connection = useSyncExternalStore(onConnection, () => connectedAt(db));
  useEffect(() => {
    const onError = (error: MerganserError): void => setOutcome({ error, id });
    try {
      return subscribe(db, (value) => setOutcome({ value, id, connection }), {
        onError,
        throttle: THROTTLE_MS,
        timeout: Infinity,
      });
    } catch (error) {
      // The arguments can come from a stored board.
      onError(error as MerganserError);
      return undefined;
    }
  }, [db, id, connection]);
  return outcome.id === id ? { ...outcome, isOld: outcome.connection !== connection } : {};
}
