/**
 * Classifies the connection to a seed, a node that this one was configured to join. From the phase, readiness.ts
 * decides whether a starting node still waits for the seed's data.
 */
import type { SeedStatus } from './status.js';

/** After this many attempts, a seed counts as unreachable. */
export const MAX_ATTEMPTS = 3;
/**
 * These refusals count like a failed connection: the seed is stopping, or its address led to this node itself and may
 * lead to another one next time.
 */
const UNREACHABLE_CODES: ReadonlySet<string> = new Set(['PEER_LEFT', 'SELF_LINK']);
/**
 * A seed that knows a later incarnation of this node refuses the first attempt with this code. The node then takes a
 * higher number and dials again.
 */
const RETRIED_CODE = 'STALE_INCARNATION';

/** The state of the connection to a seed. */
type SeedPhase =
  /** All its data has arrived. */
  | 'sentAll'
  /** The connection was closed, because the two nodes have another one. */
  | 'duplicate'
  /** It is connected, and not all its data has arrived yet. */
  | 'sending'
  /** It accepts connections, and has not answered on them. */
  | 'unanswered'
  /** It does not accept links yet, usually because it reads its data folder. */
  | 'starting'
  /** No attempt has succeeded so far: the connection failed or broke, or ended with one of UNREACHABLE_CODES. */
  | 'unreachable'
  /** It has refused this node with RETRIED_CODE. */
  | 'retrying'
  /** It has stopped answering on a link. It may only be busy, so it counts neither as unreachable nor as refusing. */
  | 'timedOut'
  /** The seed refuses this node, or this node refuses the seed. */
  | 'refused';

export function phaseOf({ state, code, synced, failures, isSilent }: SeedStatus): SeedPhase {
  if (synced) return 'sentAll';
  // This is checked before `state`, because the duplicate connection counts as connected while it closes.
  if (code === 'DUPLICATE_LINK') return 'duplicate';
  if (state === 'connected') return 'sending';
  const lastAttempt = outcomeOf(code, failures);
  // A seed delays its answer to a wrong secret, so each further attempt seems unanswered for most of its time.
  return isSilent && lastAttempt !== 'refused' ? 'unanswered' : lastAttempt;
}

function outcomeOf(code: string | undefined, failures: number): SeedPhase {
  if (code === 'NOT_READY') return 'starting';
  if (code === undefined || UNREACHABLE_CODES.has(code)) return 'unreachable';
  if (code === RETRIED_CODE && failures < MAX_ATTEMPTS) return 'retrying';
  return code === 'PEER_SILENT' ? 'timedOut' : 'refused';
}
