/** The live value of a tile, or its error. */
import { useEffect, useState } from 'react';
import type { Database, MerganserError, SubscribeOptions } from '../../client/index.js';
import { useClient } from '../ui/hooks.js';

export type Subscribe<T> = (db: Database, listener: (value: T) => void, options: SubscribeOptions) => () => void;

interface Outcome<T> {
  readonly value?: T;
  readonly error?: MerganserError;
}

const THROTTLE_MS = 250;

/** The subscription is renewed when `id` changes. It waits for the node without a limit, as nobody reloads a wall. */
export function useSubscription<T>(subscribe: Subscribe<T>, id = ''): Outcome<T> {
  const { db } = useClient();
  const [outcome, setOutcome] = useState<Outcome<T> & { readonly id?: string }>({});
  useEffect(() => {
    const onError = (error: MerganserError): void => setOutcome({ error, id });
    try {
      return subscribe(db, (value) => setOutcome({ value, id }), { onError, throttle: THROTTLE_MS, timeout: Infinity });
    } catch (error) {
      // The arguments can come from a stored board.
      onError(error as MerganserError);
      return undefined;
    }
  }, [db, id]);
  return outcome.id === id ? outcome : {};
}
