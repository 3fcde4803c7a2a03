/**
 * The metrics of a node for Prometheus. They are computed from the status of the node at each scrape. Only the
 * histogram of client requests is recorded continuously, and only after the first scrape, so a node without monitoring
 * pays nothing.
 *
 * To add a metric, put its value into `NodeStatus` (../../cluster/status.ts), and add an entry to GAUGES or COUNTERS.
 * Names and units follow https://prometheus.io/docs/practices/naming/. docs/operate/monitoring.md explains them.
 */
import { collectDefaultMetrics, Counter, Gauge, Histogram, Registry } from 'prom-client';
import type { QueueStatus } from '../../../objects/index.js';
import type { PartitionsStatus } from '../../../sync/partitions/overview.js';
import type { NodeStatus } from '../../cluster/status.js';
import type { OperationCount } from '../../service/recorder.js';

type Labels = Readonly<Record<string, string>>;
type Sample = readonly [value: number, labels?: Labels];

/** The source of all metrics at one moment. */
export interface Measured {
  readonly status: NodeStatus;
  readonly methods: readonly OperationCount[];
}

/** A metric, with a sample for each combination of its labels. */
interface Family {
  readonly help: string;
  readonly labels?: readonly string[];
  readonly samples: (measured: Measured) => readonly Sample[];
}

/** Histogram buckets for the time from the arrival of a message to its execution, in seconds. */
const REQUEST_BUCKETS = [0.0001, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

/** A metric without labels. A Boolean becomes 0 or 1. */
function singleValue(help: string, value: (status: NodeStatus) => number | boolean): Family {
  return { help, samples: ({ status }) => [[Number(value(status))]] };
}

/** A metric with one sample per peer. A peer is omitted if `value` returns undefined. */
function perPeer(help: string, value: (peer: NodeStatus['peers'][number]) => number | undefined): Family {
  const samples = ({ status }: Measured): Sample[] =>
    status.peers.flatMap((peer) => {
      const n = value(peer);
      return n === undefined ? [] : [[n, { peer: peer.node, region: peer.region }] as const];
    });
  return { help, labels: ['peer', 'region'], samples };
}

/** One sample per entry of `values`, with the entry's key as the value of `label`. */
function valuesByLabel(values: Readonly<Record<string, number>>, label: string): Sample[] {
  return Object.entries(values).map(([name, n]) => [n, { [label]: name }]);
}

/** A metric with one sample per bucket that has a backing store. A bucket is omitted if `value` returns undefined. */
function perBucket(help: string, value: (queue: QueueStatus) => number | undefined): Family {
  const samples = ({ status }: Measured): Sample[] =>
    Object.entries(status.objects.uploads).flatMap(([bucket, queue]) => {
      const n = value(queue);
      return n === undefined ? [] : [[n, { bucket }] as const];
    });
  return { help, labels: ['bucket'], samples };
}

/** A metric without labels that only a node with partitions has. */
function ofPartitions(help: string, value: (status: PartitionsStatus) => number | boolean): Family {
  return { help, samples: ({ status: { partitions } }) => (partitions ? [[Number(value(partitions))]] : []) };
}

const isLinked = ({ link }: NodeStatus['peers'][number]): boolean => link !== undefined;

const GAUGES: Readonly<Record<string, Family>> = {
  merganser_node_info: {
    help: 'The names of the node; always 1.',
    labels: ['node', 'region', 'cluster'],
    samples: ({ status: { node, region, cluster } }) => [[1, { node, region, cluster }]],
  },
  merganser_build_info: {
    help: 'The release that the process runs; always 1.',
    labels: ['version'],
    samples: ({ status: { release } }) => [[1, { version: release }]],
  },
  merganser_ready: singleValue('Whether the node serves clients.', ({ ready }) => ready),
  merganser_healthy: singleValue('Whether the node reports no problem.', ({ healthy }) => healthy),
  merganser_problems: singleValue('Number of problems in the status.', ({ problems }) => problems.length),
  merganser_redis_primary: singleValue(
    'Whether the node is the primary of its region.',
    ({ node, redis }) => redis?.primary === node,
  ),
  merganser_redis_primary_region: singleValue(
    'Whether its region serves the global port.',
    ({ region, redis }) => redis?.primaryRegion === region,
  ),
  merganser_keys: {
    help: 'Number of keys.',
    labels: ['type'],
    samples: ({ status }) => valuesByLabel(status.keysByType, 'type'),
  },
  merganser_expiring_keys: singleValue('Number of keys that expire.', ({ expiringKeys }) => expiringKeys),
  merganser_removals_kept: singleValue(
    'Traces of removed keys and elements, which are kept until all members have received the removals.',
    ({ removals }) => removals,
  ),
  merganser_member_missing_writes: {
    help: 'Number of writes that a member is not known to have. The node keeps removals for members that lack some.',
    labels: ['member', 'region', 'state'],
    samples: ({ status: { members, node } }) =>
      members
        .filter((member) => member.node !== node && member.state !== 'closed' && member.state !== 'evicted')
        .map((member) => [member.missingWrites, { member: member.node, region: member.region, state: member.state }]),
  },
  merganser_memory_bytes: {
    help: 'Memory of the process by purpose.',
    labels: ['purpose'],
    samples: ({ status }) => valuesByLabel({ ...status.memory.parts }, 'purpose'),
  },
  merganser_memory_used_bytes: singleValue('Memory that counts towards the limit.', ({ memory }) => memory.usedBytes),
  merganser_memory_limit_bytes: singleValue(
    'The limit; near it the node refuses writes with OUT_OF_MEMORY.',
    ({ memory }) => memory.limitBytes,
  ),
  merganser_memory_spilled_bytes: singleValue(
    'Values that were moved to the data folder because memory was short.',
    ({ memory }) => memory.diskBytes,
  ),
  merganser_object_bytes: {
    help: 'Bytes of objects that the node keeps.',
    labels: ['place'],
    samples: ({ status: { objects } }) =>
      valuesByLabel({ memory: objects.bytesInMemory, disk: objects.bytesOnDisk }, 'place'),
  },
  merganser_object_uploads_waiting: perBucket(
    'Changes that the backing store of a bucket lacks.',
    (queue) => queue.waiting,
  ),
  merganser_object_upload_start_timestamp_seconds: perBucket(
    'When the oldest change that the backing store lacks was made, in seconds since 1970.',
    ({ oldest }) => (oldest === undefined ? undefined : oldest / 1000),
  ),
  merganser_object_upload_failure_info: {
    help: 'The key of a bucket whose write to the backing store has failed for the longest time; always 1.',
    labels: ['bucket', 'key', 'cause'],
    samples: ({ status }) =>
      Object.entries(status.objects.uploads).flatMap(([bucket, { failedKey: key, problem: cause = '' }]): Sample[] =>
        key === undefined ? [] : [[1, { bucket, key, cause }]],
      ),
  },
  merganser_snapshots_open: singleValue('Number of open snapshots.', ({ memory }) => memory.snapshots.open),
  merganser_snapshots_bytes: singleValue('Memory held by open snapshots.', ({ memory }) => memory.snapshots.bytes),
  merganser_client_connections: singleValue('Number of connected clients.', ({ clients }) => clients.connections),
  merganser_client_sessions: singleValue('Number of sessions, connected or not.', ({ clients }) => clients.sessions),
  merganser_subscribed_values: singleValue(
    'Number of values to which clients subscribe.',
    ({ clients }) => clients.topics,
  ),
  merganser_editors: singleValue('Number of connected editors of shared text.', ({ clients }) => clients.editors),
  merganser_peer_connected: perPeer('Whether this node is connected to the peer.', (peer) => Number(isLinked(peer))),
  merganser_peer_dial_failed: {
    help: 'Peers to which the node cannot connect, with the error code as the reason; always 1.',
    labels: ['peer', 'region', 'code'],
    samples: ({ status: { peers } }) =>
      peers.flatMap(({ node, region, dialFailure }) =>
        dialFailure === undefined ? [] : [[1, { peer: node, region, code: dialFailure.code }] as const],
      ),
  },
  merganser_peer_lag_seconds: perPeer(
    'Age of the oldest write that the peer has not acknowledged; without a connection, the time since its last message.',
    ({ lagMs }) => lagMs / 1000,
  ),
  merganser_peer_round_trip_seconds: perPeer('Round trip to the peer.', (peer) =>
    isLinked(peer) ? peer.rttMs / 1000 : undefined,
  ),
  merganser_peer_missing_keys: perPeer(
    'Upper limit of the number of keys that this node has not received from the peer.',
    ({ keysToReceive }) => keysToReceive,
  ),
  merganser_peer_differs: perPeer('Whether the peer holds different data after the same writes.', ({ agreement }) =>
    Number(agreement.state === 'DIFFERENT'),
  ),
  merganser_certificate_end_timestamp_seconds: {
    help: 'When the certificate of the node ends, in seconds since 1970.',
    samples: ({ status: { credentials } }) =>
      credentials.certificate === undefined ? [] : [[credentials.certificate.until / 1000]],
  },
  merganser_partitions: ofPartitions('Number of partitions of the cluster.', ({ count }) => count),
  merganser_partitions_lost: ofPartitions('Partitions of which no member has a copy.', ({ lost }) => lost.length),
  merganser_partitions_unavailable: ofPartitions(
    'Partitions that have a copy, but that no reachable node serves.',
    ({ unavailable }) => unavailable.length,
  ),
  merganser_partitions_under_replicated: ofPartitions(
    'Partitions with too few serving copies in the region.',
    ({ underReplicated }) => underReplicated.length,
  ),
  merganser_partitions_balanced: ofPartitions(
    'Whether each node of the region serves exactly its share.',
    ({ isBalanced }) => isBalanced,
  ),
  merganser_partition_moves: ofPartitions('Running and waiting moves in the region.', ({ moves }) => moves.length),
  merganser_partition_moves_paused: ofPartitions('Whether an operator has paused the moves.', ({ paused }) => paused),
  merganser_rebalance_progress_ratio: ofPartitions(
    'Completed share of the present moves; 1 without any.',
    ({ progress }) => progress,
  ),
  merganser_region_keys: ofPartitions('Keys of the region, without their further copies.', ({ keys }) => keys),
  merganser_partition_copies: {
    help: 'Copies of partitions at this node.',
    labels: ['state'],
    samples: ({ status: { node, partitions } }) =>
      Object.entries(partitions?.nodes.find((one) => one.node === node)?.partitions ?? {}).map(
        ([state, { length }]) => [length, { state }],
      ),
  },
  merganser_journal_bytes: {
    help: 'Size of the data folder.',
    samples: ({ status: { storage } }) => (storage === undefined ? [] : [[storage.bytes]]),
  },
  merganser_disk_failed: {
    help: 'Whether the data folder does not accept data, so that new writes are in memory only.',
    samples: ({ status: { storage } }) => (storage === undefined ? [] : [[Number(storage.problem !== undefined)]]),
  },
};

const COUNTERS: Readonly<Record<string, Family>> = {
  merganser_client_operations_total: {
    help: 'Operations of clients by data type or protocol, and method.',
    labels: ['type', 'method'],
    samples: ({ methods }) => methods.map(({ type, method, count }) => [count, { type, method }]),
  },
  merganser_slow_commands_total: singleValue(
    'Commands of clients that took at least as long as --slow-ms; merganser slowlog lists the last ones.',
    ({ clients }) => clients.slowCommands,
  ),
  merganser_client_write_bytes_total: singleValue(
    'Size of the writes of clients.',
    ({ clients }) => clients.writeBytes,
  ),
  merganser_internal_errors_total: singleValue(
    'Requests that failed with INTERNAL_ERROR.',
    ({ clients }) => clients.faults,
  ),
  merganser_object_reads_total: {
    help: 'Reads of slices of objects: hits found the bytes at this node, misses did not.',
    labels: ['result'],
    samples: ({ status: { objects } }) => valuesByLabel({ hit: objects.hits, miss: objects.misses }, 'result'),
  },
  merganser_partition_moved_bytes_total: ofPartitions(
    'Bytes that this node has sent to new copies.',
    ({ movedBytes }) => movedBytes,
  ),
  merganser_duplicates_total: {
    help: 'Writes that came again: the node has skipped them, or has executed and undone them.',
    labels: ['outcome'],
    samples: ({ status: { ids } }) =>
      valuesByLabel({ skipped: ids?.skipped ?? 0, undone: ids?.undone ?? 0 }, 'outcome'),
  },
  merganser_ids_forgotten_early_total: singleValue(
    'Ids of writes that the node has removed before the end of --id-retention, because memory was short.',
    ({ ids }) => ids?.forgottenEarly ?? 0,
  ),
  merganser_expired_keys_total: singleValue('Keys that have expired.', ({ expiredKeys }) => expiredKeys),
  merganser_connections_closed_for_memory_total: singleValue(
    'Connections that were closed because clients and peers held too much memory.',
    ({ memory }) => memory.connections.released,
  ),
  merganser_peer_sent_bytes_total: perPeer('Bytes sent to the peer, compressed.', ({ sentBytes }) => sentBytes),
  merganser_peer_received_bytes_total: perPeer(
    'Bytes received from the peer, compressed.',
    ({ receivedBytes }) => receivedBytes,
  ),
};

export class Metrics {
  /** Receives the duration of each request, in seconds. */
  readonly requests: Histogram;
  readonly #registry = new Registry();
  /** Apart from the others, because its observers live as long as the process, and must not keep a closed node. */
  readonly #ofProcess = new Registry();
  readonly #read: () => Measured;
  /** Read once in `text`, so that all metrics of an answer describe the same moment. */
  #measured: Measured;

  constructor(read: () => Measured) {
    this.#read = read;
    this.#measured = read();
    const registers = [this.#registry];
    collectDefaultMetrics({ register: this.#ofProcess });
    // Removes metrics whose names break the rules that promtool checks.
    for (const kind of ['handles', 'requests', 'resources'])
      this.#ofProcess.removeSingleMetric(`nodejs_active_${kind}_total`);
    this.requests = new Histogram({
      name: 'merganser_client_request_seconds',
      help: 'Time from the arrival of a message of a client, which has one or more operations, to its execution.',
      buckets: REQUEST_BUCKETS,
      registers,
    });
    for (const [name, family] of Object.entries(GAUGES)) {
      const gauge = new Gauge({
        ...definitionOf(name, family),
        registers,
        collect: () => {
          gauge.reset();
          for (const [value, labels = {}] of family.samples(this.#measured)) gauge.set(labels, value);
        },
      });
    }
    for (const [name, family] of Object.entries(COUNTERS)) {
      const counter = new Counter({
        ...definitionOf(name, family),
        registers,
        collect: () => {
          // A Counter has no `set`, so this copies the totals from the status.
          counter.reset();
          for (const [value, labels = {}] of family.samples(this.#measured)) counter.inc(labels, value);
        },
      });
    }
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  /** The metrics of this moment, in the text format of Prometheus. */
  async text(): Promise<string> {
    this.#measured = this.#read();
    return Registry.merge([this.#ofProcess, this.#registry]).metrics();
  }
}

function definitionOf(
  name: string,
  { help, labels = [] }: Family,
): { name: string; help: string; labelNames: string[] } {
  return { name, help, labelNames: [...labels] };
}
