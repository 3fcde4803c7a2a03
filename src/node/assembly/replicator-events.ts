/**
 * Handles the events that the replicator reports: logs each one, and disconnects clients and peers when this process
 * may no longer write.
 */
import type { Membership } from '../../sync/membership/membership.js';
import type { PeerEvent } from '../../sync/events.js';
import type { ReplicatorEvent } from '../cluster/driver.js';
import type { Endpoints } from './endpoints.js';
import type { InternalErrors } from '../runtime/internal-errors.js';
import type { NodeLog } from '../runtime/log.js';
import type { NodeOptions } from './node-options.js';

/** `different`: a replica is damaged. `diverged`: a restarted process has reused the numbers of earlier writes. */
const ERROR_EVENTS: ReadonlySet<PeerEvent> = new Set(['different', 'diverged']);
const WARNING_EVENTS: ReadonlySet<PeerEvent> = new Set([
  'down',
  'refused',
  'evicted',
  'duplicate',
  'rejected',
  'accepted',
  'renumbered',
  'outnumbered',
]);

/** The parts of the node that events concern. */
export interface EventContext {
  readonly membership: Membership;
  readonly endpoints: Endpoints;
  readonly internalErrors: InternalErrors;
  readonly log: NodeLog;
  /** The application's callback for the end of this incarnation. Called here after an eviction. */
  readonly ended: NodeOptions['ended'];
}

export function handleEvent(context: EventContext, { event, node, link, code, message }: ReplicatorEvent): void {
  const { endpoints, log } = context;
  // `fenced`: this node has learned of its own eviction, and its store already refuses writes.
  if (event === 'fenced') return stopAsEvicted(context, message);
  // `refused`: one side has closed a link with an error. Pass the reason to the transport instead of logging it here.
  if (event === 'refused' && link !== undefined) return endpoints.noteRefusal(link, code ?? 'PEER_LEFT', message);
  // `duplicate`: another process has this node's name, so this process must stop serving clients.
  if (event === 'duplicate') endpoints.disconnectClients();
  // `rejected`: all peers refuse this process. It serves no clients until a peer admits it again (`accepted`).
  if (event === 'rejected') endpoints.suspendClients();
  if (event === 'accepted') endpoints.resumeClients();
  log[levelOf(event)]({ peer: node, event, ...(code !== undefined && { code }) }, message);
  // `synced`: the peer's data has arrived over this link.
  if (event === 'synced' && link !== undefined) endpoints.noteSynced(link);
}

/** Stops all service after this incarnation was evicted: only its successor can pass its writes on. */
function stopAsEvicted({ membership, endpoints, internalErrors, log, ended }: EventContext, message: string): void {
  // The number of this node's writes that no other node is known to have.
  const { unsynced } = membership;
  log.error({ code: 'EVICTED', unsynced }, message);
  endpoints.disconnectClients();
  // Do not await the promise. If it rejects, that is reported as an internal error.
  internalErrors.reportRejection(endpoints.disconnectPeers());
  // Defer the callback, because the application may close the node in it, which must not happen during a driver step.
  setImmediate(() => ended?.({ reason: 'evicted', unsynced }));
}

/** The log level for an event of a peer or of this node. */
function levelOf(event: PeerEvent): 'info' | 'warn' | 'error' {
  if (ERROR_EVENTS.has(event)) return 'error';
  return WARNING_EVENTS.has(event) ? 'warn' : 'info';
}
