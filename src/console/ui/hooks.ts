/** How the pages reach the node: the connection, reads that repeat, and actions of the user. */
import { createContext, useContext, useEffect, useState } from 'react';
import type { Database } from '../../client/index.js';
import type { Permissions } from '../../node/access/permissions.js';

export interface Client {
  readonly db: Database;
  /** The address of the client's node, unless that has served the page. */
  readonly node?: string | undefined;
  /** Decide what the page offers. The node checks each request itself. */
  readonly permissions: Permissions;
}

export const ClientContext = createContext<Client | undefined>(undefined);

export function useClient(): Client {
  return useContext(ClientContext) as Client;
}

/** A read is followed by a pause this many times as long, so that a scan cannot keep the node busy. */
const PAUSE_FACTOR = 5;
const MAX_BACKOFF_MS = 15_000;
const refreshers = new Set<() => void>();

interface Live<T> {
  readonly value?: T;
  readonly error?: unknown;
}

/**
 * Repeats a read while the tab is visible, and at once after an action.
 * @param inputs all that `read` depends on, as JSON data. A result for other inputs is never returned
 */
export function useLive<T>(read: () => Promise<T>, inputs: readonly unknown[], pauseMs = 1000): Live<T> {
  const id = JSON.stringify(inputs);
  const [state, setState] = useState<Live<T> & { readonly id?: string }>({});
  useEffect(() => {
    let timer: number | undefined;
    let latest = 0;
    const run = async (): Promise<void> => {
      clearTimeout(timer);
      const [own, began] = [++latest, performance.now()];
      const isNeeded = own === 1 || !document.hidden;
      const result =
        isNeeded &&
        (await read().then(
          (value) => ({ value }),
          (error: unknown) => ({ error }),
        ));
      if (own !== latest) return;
      if (result !== false) setState({ ...result, id });
      const backoffMs = result !== false && 'value' in result ? PAUSE_FACTOR * (performance.now() - began) : 0;
      timer = setTimeout(refresh, Math.max(pauseMs, Math.min(backoffMs, MAX_BACKOFF_MS)));
    };
    const refresh = (): void => void run();
    refreshers.add(refresh);
    refresh();
    return () => {
      latest++;
      clearTimeout(timer);
      refreshers.delete(refresh);
    };
  }, [id]);
  return state.id === id ? state : {};
}

interface Action {
  readonly run: (work: () => Promise<unknown>) => void;
  readonly isBusy: boolean;
  readonly error?: unknown;
}

export function useAction(): Action {
  const [state, setState] = useState<Omit<Action, 'run'>>({ isBusy: false });
  const run = async (work: () => Promise<unknown>): Promise<void> => {
    setState({ isBusy: true });
    try {
      await work();
      setState({ isBusy: false });
    } catch (error) {
      setState({ isBusy: false, error });
    }
    for (const refresh of refreshers) refresh();
  };
  return { ...state, run: (work) => void run(work) };
}
