/**
 * Handles the events that the replicator reports: logs each one, and disconnects clients and peers when this process
 * may no longer write.
 */
import type { Membership } from '../sync/membership/membership.js';
import type { PeerEvent } from '../sync/events.js';
import type { ReplicatorEvent } from './driver.js';
import type { Endpoints } from './endpoints.js';
import type { InternalErrors } from './internal-errors.js';
import type { NodeLog } from './log.js';
import type { NodeOptions } from './node-options.js';

/** The events that are logged as errors and as warnings. `PeerEvent` explains them. */
const ERRORS: ReadonlySet<PeerEvent> = new Set(['different', 'diverged']);
const WARNINGS: ReadonlySet<PeerEvent> = new Set([
  'down',
  'refused',
  'evicted',
  'duplicate',
  'rejected',
  'accepted',
  'renumbered',
]);

/** The parts of the node that events concern. */
export interface EventContext {
  readonly membership: Membership;
  readonly endpoints: Endpoints;
  readonly internalErrors: InternalErrors;
  readonly log: NodeLog;
  /** Informs the application that the node has ended by itself. */
  readonly ended: NodeOptions['ended'];
}

export function handleEvent(context: EventContext, { event, node, link, code, message }: ReplicatorEvent): void {
  const { endpoints, log } = context;
  // The store is fenced, and refuses writes, when this node learns of its eviction.
  if (event === 'fenced') return stopAsEvicted(context, message);
  if (event === 'refused' && link !== undefined) return endpoints.noteRefusal(link, code ?? 'PEER_LEFT', message);
  // Another process has the name of this node, or all peers refuse this process: it may not serve clients.
  if (event === 'duplicate') endpoints.disconnectClients();
  if (event === 'rejected') endpoints.suspendClients();
  if (event === 'accepted') endpoints.resumeClients();
  log[levelOf(event)]({ peer: node, event, ...(code !== undefined && { code }) }, message);
  if (event === 'synced' && link !== undefined) endpoints.noteSynced(link);
}

/** Stops all service after this incarnation was evicted: its writes no longer count. */
function stopAsEvicted({ membership, endpoints, internalErrors, log, ended }: EventContext, message: string): void {
  const { unsynced } = membership;
  log.error({ code: 'EVICTED', unsynced }, message);
  endpoints.disconnectClients();
  internalErrors.watch(endpoints.disconnectPeers());
  // The application may close the node in this callback, which must not happen during a step.
  setImmediate(() => ended?.({ reason: 'evicted', unsynced }));
}

/** The log level for an event of a peer or of this node. */
function levelOf(event: PeerEvent): 'info' | 'warn' | 'error' {
  if (ERRORS.has(event)) return 'error';
  return WARNINGS.has(event) ? 'warn' : 'info';
}
