/**
 * The one verdict on whether the figures of a page are complete and current. The node that delivers them gives it. It
 * is good only while that node has just said so.
 */
import { createContext, useContext } from 'react';
import { useConnection } from '../../react/index.js';
import { connectedAt } from '../client.js';
import { useClient } from '../ui/hooks.js';
import { useCluster } from './cluster.js';

/** The regions that the demo has cut off from this one. It knows them seconds before the node can. */
export const CutOffContext = createContext<readonly string[]>([]);

export interface Completeness {
  readonly mood: 'good' | 'unknown' | 'warn' | 'bad';
  /** Why the figures may be incomplete. */
  readonly gaps: readonly string[];
}

/** @param noun what the regions write */
export function useCompleteness(noun = 'writes'): Completeness {
  const { db, node } = useClient();
  const { state, unreachable } = useConnection(db);
  const cutOff = useContext(CutOffContext);
  // An answer from before the connection may be that of an earlier process.
  const coverage = useCluster(
    ({ verdicts = [] }) =>
      verdicts.find((one) => one.node === db.status().connected?.node && one.askedAt > connectedAt(db))?.coverage,
    node,
  );
  if (state !== 'connected') return { mood: 'bad', gaps: [] };
  const { unserved = 0, isStarting = false } = coverage ?? {};
  const missing = [...new Set([...(coverage?.missing ?? []), ...unreachable, ...cutOff])].sort();
  const gaps = [
    missing.length > 0 && `without the latest ${noun} of ${missing.join(' and ')}`,
    unserved > 0 && `without the keys of ${unserved} ${unserved === 1 ? 'partition' : 'partitions'}`,
    isStarting && 'this node has not reached its cluster yet',
  ].filter((gap) => gap !== false);
  return { mood: gaps.length > 0 ? 'warn' : coverage === undefined ? 'unknown' : 'good', gaps };
}
