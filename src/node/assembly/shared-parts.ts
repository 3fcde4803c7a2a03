/** The parts that exist once in a node. Its copies of partitions use them too. `NodeParts` describes them. */
import type { Engine } from '../../store/engine.js';
import { AccessControl } from '../access/access-control.js';
import type { Credentials } from '../access/credentials.js';
import { Tokens } from '../access/tokens.js';
import { Recorder } from '../service/recorder.js';
import type { SessionQuota } from '../service/session-quota.js';
import { TurnQueue } from '../runtime/turn-queue.js';
import { PARTITIONED_SHARE_MS } from '../runtime/config.js';
import { History } from '../cluster/history.js';
import type { ReadOrder } from '../frontends/rest/recent-reads.js';
import { InternalErrors } from '../runtime/internal-errors.js';
import { connectionBudget, connectionLimit, transferBudget } from '../memory/budgets.js';
import { ConnectionMemory } from '../memory/connection-memory.js';
import type { MemoryControl } from '../memory/memory-control.js';
import type { ResolvedOptions } from './node-options.js';
import type { DialledPeer } from '../cluster/status.js';
import { realTimers } from '../runtime/timers.js';

export interface SharedParts {
  readonly access: AccessControl;
  readonly connectionMemory: ConnectionMemory;
  readonly transferMemory: ConnectionMemory;
  readonly internalErrors: InternalErrors;
  /** Recent measurements of the node and its peers. */
  readonly history: History;
  readonly turns: TurnQueue;
  readonly recorder: Recorder;
  readonly quotas: Set<SessionQuota>;
  /** Limits the cached HTTP reads. */
  readonly readOrder: ReadOrder;
}

interface Sources {
  readonly engine: Engine;
  readonly memory: MemoryControl;
  readonly credentials: Credentials;
  readonly peers: () => DialledPeer[];
}

export function makeSharedParts(
  { engine, memory, credentials, peers }: Sources,
  options: ResolvedOptions,
): SharedParts {
  const { log, maxMemory, partitions, region, readScriptMs } = options;
  // Connections get a share of the free memory. Memory that the node can release on demand counts as free.
  const budget = (): number => connectionBudget(maxMemory, memory.releasableBytes + engine.snapshotCopies.bytes);
  const clientLimit = connectionLimit(maxMemory, credentials.certificates?.isRequired === true);
  // Access tokens expire by `likelyTime`: the wall clock, unless it has jumped and another node contradicts it.
  const tokens = new Tokens(engine, () => engine.replica.expiryIndex.clock.likelyTime(), credentials.secret);
  const measure = () => ({ node: engine.replica.node, region, memoryShare: memory.limit.share, peers: peers() });
  return {
    access: new AccessControl({
      credentials,
      tokens,
      timers: realTimers,
      log,
      readScriptMs,
      hasPeers: () => peers().length > 0,
    }),
    connectionMemory: new ConnectionMemory(budget, log, clientLimit),
    transferMemory: new ConnectionMemory(() => transferBudget(maxMemory), log),
    internalErrors: new InternalErrors(log),
    history: new History(realTimers, Date.now, measure),
    turns: new TurnQueue(partitions > 1 ? PARTITIONED_SHARE_MS : undefined),
    recorder: new Recorder(options.slowMs),
    quotas: new Set(),
    readOrder: new Map(),
  };
}
