/**
 * Tries the members at which a wall would continue, while somebody can still act. A page cannot ask about a certificate
 * that the browser refuses, but a link to the node can.
 */
import { type ReactNode, useEffect, useState } from 'react';
import { useCluster } from './cluster.js';
import { usableAddresses } from './member-addresses.js';

/** An accepted warning expires, and members come and go. */
const REPEAT_MS = 60_000;
const PATIENCE_MS = 5000;

export function SpareNodes(): ReactNode {
  const members = useCluster((cluster) => cluster.members ?? []);
  const spares = usableAddresses(members, location).filter((address) => new URL(address).origin !== location.origin);
  const [failed, setFailed] = useState<readonly string[]>([]);
  useEffect(() => {
    let isCurrent = true;
    const check = (): void =>
      void Promise.all(spares.map(isReachable)).then(
        (results) => isCurrent && setFailed(spares.filter((_, i) => results[i] !== true)),
      );
    check();
    const timer = setInterval(check, REPEAT_MS);
    // The user returns from the link.
    addEventListener('focus', check);
    return () => {
      isCurrent = false;
      clearInterval(timer);
      removeEventListener('focus', check);
    };
  }, [spares.join()]);
  if (failed.length === 0) return null;
  return (
    <p className="spare-nodes" role="status">
      If its node fails, this screen cannot continue at
      {failed.map((address) => (
        <a key={address} href={address} target="_blank" rel="noreferrer">
          {new URL(address).host}
        </a>
      ))}
      . Open the link to see why.
    </p>
  );
}

/** A WebSocket also shows whether the node allows this page's origin. No token is sent. */
function isReachable(address: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = new WebSocket(`${address.replace(/^http/, 'ws').replace(/\/$/, '')}/client`);
    const timer = setTimeout(() => socket.close(), PATIENCE_MS);
    socket.addEventListener('open', () => (resolve(true), socket.close()));
    socket.addEventListener('close', () => (resolve(false), clearTimeout(timer)));
  });
}
