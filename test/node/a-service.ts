/** A service without a node, for tests of one front end. */
import { AccessControl } from '../../src/node/access/access-control.js';
import { DurabilityQueue } from '../../src/node/cluster/durability.js';
import { ConnectionMemory } from '../../src/node/memory/connection-memory.js';
import { InternalErrors } from '../../src/node/runtime/internal-errors.js';
import { silentLog } from '../../src/node/runtime/log.js';
import type { Timers } from '../../src/node/runtime/timers.js';
import { TurnQueue } from '../../src/node/runtime/turn-queue.js';
import { Recorder } from '../../src/node/service/recorder.js';
import { Service, type ServiceOptions } from '../../src/node/service/service.js';
import { Engine } from '../../src/store/engine.js';
import { openAccess } from './open-access.js';

export function aService(timers: Timers, options: Partial<ServiceOptions> = {}): Service {
  return new Service({
    store: new Engine({ node: 'us-1', incarnation: 1, clock: Date.now }),
    identity: { node: 'us-1', region: 'us', incarnation: 1 },
    timers,
    times: { graceMs: 10, retentionMs: 100 },
    log: silentLog,
    internalErrors: new InternalErrors(silentLog),
    durability: new DurabilityQueue({
      countRegionsCovering: () => 0,
      otherRegions: [],
      countLocalCovering: () => 0,
      hasLocalReplica: false,
      hasDiskFailed: false,
      isOnDisk: undefined,
      requestSync: () => undefined,
    }),
    decisions: { areNeeded: false, isPaused: false, run: () => Promise.reject(new Error('no cluster')) },
    waits: {
      waitForToken: () => Promise.resolve(),
      fresh: () => Promise.resolve({ unreachable: [] }),
      useBacking: () => Promise.reject(new Error('no backing store')),
    },
    isReady: () => true,
    connectionMemory: new ConnectionMemory(() => Number.POSITIVE_INFINITY, silentLog),
    access: new AccessControl({
      credentials: openAccess.credentials,
      tokens: openAccess.tokens,
      timers,
      log: silentLog,
    }),
    recorder: new Recorder(10),
    turns: new TurnQueue(),
    ...options,
  });
}
