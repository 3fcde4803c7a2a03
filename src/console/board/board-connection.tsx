/**
 * Keeps a board live without anybody at the screen. While the node that served the page is away, a second client
 * connects to the members that this node has named. A refused token leads to the login.
 */
import { type ReactNode, useEffect, useMemo, useState } from 'react';
import type { Database } from '../../client/index.js';
import { useConnection } from '../../react/index.js';
import { consoleClient } from '../client.js';
import { Login } from '../login.js';
import { accessToken } from '../token.js';
import { ClientContext, useClient } from '../ui/hooks.js';
import { useCluster } from './cluster.js';
import { usableAddresses } from './member-addresses.js';

/** A short interruption ends by itself. */
const PATIENCE_MS = 1500;
/** A client ends if all nodes refuse its page, which an operator may change. */
const RETRY_MS = 10_000;

export function BoardConnection({ children }: { readonly children: ReactNode }): ReactNode {
  const { db: home, permissions } = useClient();
  const [members, isRefused] = useCluster((cluster) => [cluster.members ?? [], cluster.isRefused === true] as const);
  const { state } = useConnection(home);
  const [token, setToken] = useState(accessToken);
  const { spare, node, needsToken } = useSpare(state === 'connected' ? [] : usableAddresses(members, location), token);
  // The page begins with the login. Its node has just answered, so it can be loaded.
  useEffect(() => void (isRefused && location.reload()), [isRefused]);
  const client = useMemo(() => ({ db: spare ?? home, node, permissions }), [spare, node, home, permissions]);
  if (needsToken && state !== 'closed') return <Login done={() => setToken(accessToken())} />;
  return (
    <ClientContext key={spare === undefined ? 'home' : 'spare'} value={client}>
      {children}
    </ClientContext>
  );
}

/** The client is undefined until it has connected. */
function useSpare(
  addresses: readonly string[],
  token: string | undefined,
): { spare?: Database; node?: string | undefined; needsToken?: true } {
  const [outcome, setOutcome] = useState<ReturnType<typeof useSpare>>({});
  useEffect(() => {
    if (addresses.length === 0) return undefined;
    let db: Database | undefined;
    let stopListening: (() => void) | undefined;
    const open = (): void => {
      const spare = (db = consoleClient(addresses));
      spare.on('connected', ({ url }) => {
        const node = addresses.find((address) => url.replace(/^ws/, 'http').startsWith(`${address}/`));
        setOutcome({ spare, node });
      });
      stopListening = spare.on('closed', ({ error }) => {
        setOutcome(error.code === 'NOT_AUTHENTICATED' ? { needsToken: true } : {});
        timer = setTimeout(open, RETRY_MS);
      });
      // A client connects with its first call.
      spare.token().catch(() => undefined);
    };
    let timer = setTimeout(open, PATIENCE_MS);
    return () => {
      clearTimeout(timer);
      stopListening?.();
      setOutcome({});
      db?.close().catch(() => undefined);
    };
  }, [addresses.join(), token]);
  return outcome;
}
