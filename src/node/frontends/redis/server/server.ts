/** The state that all Redis clients of a node share, and that commands use. */
import type { MerganserError } from '../../../../base/error.js';
import { notificationBudget, scriptBudget } from '../../../memory/budgets.js';
import type { ConnectionMemory } from '../../../memory/connection-memory.js';
import { heapLimit } from '../../../memory/heap-limit.js';
import { Channels } from '../pubsub/channels.js';
import type { Client } from '../connections/client.js';
import type { ClusterView } from './cluster-ports.js';
import { ClientPause } from './client-pause.js';
import { Denials } from './denials.js';
import { CommandRate } from './command-rate.js';
import { ErrorCounts } from './error-counts.js';
import { KeyEvents } from '../pubsub/key-events.js';
import { Keyspace } from '../keys/keyspace.js';
import { Monitors } from './monitors.js';
import { Functions } from '../scripts/functions.js';
import { Scripts } from '../scripts/scripts.js';
import { Settings } from './settings.js';
import type { Service } from '../../../service/service.js';
import type { Primaries } from '../../../primary/primaries.js';
import { Sentinel } from './sentinel.js';
import { Statistics } from './statistics.js';
import { Tracking } from './tracking.js';
import { CommandClock } from '../execution/command-clock.js';
import { Eviction } from './eviction.js';
import { type MemoryOptions, MemorySettings } from './memory-settings.js';

export type RedisOptions = MemoryOptions & { readonly maxMemory: number };

export class Server {
  /** Gives access to the rest of the node: the store, access control, scheduling and logs. */
  readonly service: Service;
  /** The memory budget for the buffers of connections. */
  readonly connectionMemory: ConnectionMemory;
  readonly primaries: Primaries;
  readonly sentinel: Sentinel;
  readonly pause: ClientPause;
  readonly denials: Denials = new Denials();
  /** Whether a stop or drain has ended the connections. Later ones are refused, not held. */
  hasSentClientsAway = false;
  /** Pub/sub. */
  readonly channels: Channels;
  /** Lua scripts (EVAL). */
  readonly scripts: Scripts;
  /** Lua libraries (FUNCTION LOAD). */
  readonly functions: Functions;
  /** Keyspace notifications. */
  readonly keyEvents: KeyEvents;
  /** CONFIG GET and CONFIG SET. */
  readonly settings: Settings;
  readonly eviction: Eviction = new Eviction(this);
  /** The connected clients, by number. */
  readonly clients: Map<number, Client> = new Map();
  readonly startedAt: number = Date.now();
  /** The reason why the node serves no clients now. A connection updates this before it executes requests. */
  refusal: MerganserError | undefined;
  readonly clock: CommandClock = new CommandClock();
  /** The node's own store. With partitions, it has no keys, and only commands without keys run in it. */
  readonly keyspace: Keyspace;
  /** Undefined without partitions. */
  cluster: ClusterView | undefined;
  /** The clients that have sent MONITOR. */
  readonly monitors: Monitors = new Monitors();
  /** The ID of the newest client. IDs are never used again, as CLIENT KILL and CLIENT UNBLOCK name clients by them. */
  lastClientId = 0;
  readonly tracking: Tracking;
  /** The last time at which all earlier writes were known to be on disk, for LASTSAVE. */
  savedAt: number = this.startedAt;
  statistics: Statistics;
  /** Totals for INFO, since the start or CONFIG RESETSTAT. */
  connectionCount = 0;
  commandCount = 0;
  commandRate: CommandRate = new CommandRate(performance.now());
  readonly errorCounts: ErrorCounts = new ErrorCounts();

  constructor(service: Service, connectionMemory: ConnectionMemory, options: RedisOptions, primaries: Primaries) {
    const { maxMemory } = options;
    this.primaries = primaries;
    this.sentinel = new Sentinel(primaries, service.timers);
    this.pause = new ClientPause(service.timers);
    this.service = service;
    this.statistics = new Statistics(service.recorder);
    this.tracking = new Tracking(this.clients, Math.min(maxMemory, heapLimit()) / 32);
    this.connectionMemory = connectionMemory;
    this.channels = new Channels(
      service.store,
      service.timers,
      service.turns,
      service.internalErrors,
      notificationBudget(maxMemory),
    );
    this.keyEvents = new KeyEvents(service.store, this.channels);
    this.keyspace = new Keyspace(service, this.keyEvents);
    this.settings = new Settings(this.keyEvents, service.slowLog, new MemorySettings(service.store, options));
    this.settings.memory.onChange = () => this.eviction.applyScope();
    this.eviction.applyScope();
    this.scripts = new Scripts(service.log, scriptBudget(maxMemory));
    this.functions = new Functions(service.store, this.scripts);
  }

  /** The node's own keyspace, and those of its copies. */
  get keyspaces(): Keyspace[] {
    return [this.keyspace, ...(this.cluster?.served() ?? [])];
  }

  modeFor({ port }: Client): 'standalone' | 'cluster' | 'sentinel' {
    if (port === 'sentinel') return port;
    return this.cluster === undefined ? 'standalone' : 'cluster';
  }

  resetStatistics(): void {
    this.statistics = new Statistics(this.service.recorder);
    this.connectionCount = 0;
    this.commandCount = 0;
    this.errorCounts.clear();
    this.commandRate = new CommandRate(performance.now());
  }
}
