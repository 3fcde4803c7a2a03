/**
 * The test files that `npm test` leaves to `npm run test:NAME`, by the beginnings of their paths. A file belongs to the
 * first suite that names it, and to `npm test` if none does, so each file runs exactly once.
 */
export const SUITES: Readonly<Record<string, readonly string[]>> = {
  /** Need Chromium. */
  browser: ['test/browser/'],
  /** Need Helm, Kubernetes or Docker Compose. */
  deploy: ['test/deploy/'],
  /** Need the history of the repository, to build the previous release. */
  release: ['test/release/'],
  /** Need Linux or other programs, or act as several users of the system. */
  interop: [
    'test/cli/backup.test', // other users
    'test/cli/data/data.test', // script
    'test/cli/init.test', // other users, systemd-analyze
    'test/cli/own-node.test', // other users
    'test/cli/redis-servers.test', // redis-server, valkey-server, openssl
    'test/cli/set-up.test', // script, openssl
    'test/cli/shutdown.test', // script
    'test/examples/kamailio.test', // kamailio, sipp
    'test/examples/redis-clients.test', // Redis clients in other languages
    'test/linux/', // /proc, /dev, further loopback addresses
    'test/node/access/tls.test', // openssl
    'test/node/access/x509.test', // openssl
    'test/node/assembly/backed-collections.test', // minio
    'test/node/frontends/rest/documentation.test', // curl
    'test/node/frontends/admin/metrics.test', // promtool
    'test/node/frontends/rest/totals-metrics.test', // Prometheus
    'test/node/assembly/objects.test', // minio, boto3
    'test/node/frontends/redis/beside-redis.test', // redis-server 8
    'test/node/frontends/redis/cluster-clients.test', // redis-cli, redis-py
    'test/node/frontends/redis/lives-beside-redis.test', // redis-server 8
    'test/node/frontends/redis/other-queues.test', // Celery, Sidekiq
    'test/node/memory/connection-limit.test', // further loopback addresses
    'test/node/storage/lone-node.test', // mkfifo
    'test/objects/backed.test', // minio
    'test/objects/backing.test', // minio
    'test/objects/open-outcomes.test', // minio
    'test/objects/write-order.test', // minio
    'test/package/peers.test', // the registry of npm
    'test/interfaces.test', // redis-cli
  ],
  /** Campaigns in virtual time. They can run at any speed, and so in the pauses of other suites. */
  sim: [
    'property-tests/crdt/byte-arena.test',
    'property-tests/histories/enumeration.test',
    'property-tests/simulator.test',
    'property-tests/spooling.test',
    'property-tests/store/arguments.test',
    'property-tests/store/takes.test',
    'property-tests/whole-nodes/',
    'test/sync/bounded.test',
    'test/sync/scrub/scrub.test',
  ],
  /** Many nodes or processes, among them kills and an upgrade. */
  long: [
    'test/chaos/chaos.test',
    'test/cli/access.test',
    'test/cli/cluster-copy.test',
    'test/cli/commands.test',
    'test/cli/input.test',
    'test/cli/invite.test',
    'test/cli/partitions.test',
    'test/cli/recipes.test',
    'test/cli/redis-copy.test',
    'test/cli/rights.test',
    'test/cli/split-check.test',
    'test/cli/threads.test',
    'test/cli/upgrade.test',
    'test/client/exactly-once.test',
    'test/client/same-as-embedded.test',
    'test/node/partitions/split.test',
    'test/node/cluster/copies.test',
    'test/node/cluster/departure.test',
    'test/node/frontends/sdk/hostile-clients.test',
    'test/node/cluster/liar.test',
    'test/node/cluster/takes.test',
    'test/node/partitions/attacks.test',
    'test/node/partitions/features.test',
    'test/node/partitions/handover.test',
    'test/node/partitions/moves.test',
    'test/node/partitions/sdk.test',
    'test/node/partitions/shares.test',
    'test/node/partitions/status.test',
    'test/node/partitions/whole-region.test',
    'test/node/cluster/readiness.test',
    'test/node/frontends/redis/cluster.test',
    'test/node/frontends/redis/patterns.test',
    'test/node/frontends/redis/scripts.test',
    'test/node/assembly/release.test',
    'test/node/storage/answered-writes.test',
    'test/node/storage/export.test',
    'test/node/storage/kill.test',
    'test/node/storage/outage.test',
    'test/examples/sqlite-copy.test',
    'test/guide.test',
    'test/objects/objects.test',
    'test/objects/folder-check.test',
    'test/package/client-package.test',
    'test/package/projects.test',
    'test/store/features/collections/collection.test',
    'test/testing/check-property.test',
    'test/tutorial.test',
    'test/types.test',
  ],
  /** Large data, and further campaigns of processes. Only `npm run release-check` includes them. */
  large: [
    'property-tests/sim-command.test',
    'test/chaos/first-region.test',
    'test/cli/demo.test',
    'test/cli/growth.test',
    'test/cli/rolling-restart.test',
    'test/cli/silence.test',
    'test/examples/replay.test',
    'test/node/frontends/sdk/fairness.test',
    'test/node/frontends/sdk/long-operations.test',
    'test/node/cluster/large-transfer.test',
    'test/node/memory/cache-eviction.test',
    'test/node/memory/connection-memory.test',
    'test/node/memory/full-heap.test',
    'test/node/memory/spill.test',
    'test/node/cluster/new-bounded.test',
    'test/node/partitions/memory.test',
    'test/node/partitions/rolling-restart.test',
    'test/node/frontends/redis/large-reads.test',
    'test/node/frontends/redis/large-replies.test',
    'test/node/frontends/redis/long-requests.test',
    'test/node/frontends/redis/long-values.test',
    'test/node/storage/expiry.test',
    'test/node/storage/survival.test',
    'test/node/frontends/yjs/large.test',
    'test/store/features/collections/long-steps.test',
    'test/store/data-types/yjs/doc-steps.test',
    'test/client/arguments.test',
  ],
};

/** The part of `npm test` that `npm run test:core` runs: the quick tests of the core (ARCHITECTURE.md). */
export const CORE: readonly string[] = [
  'property-tests/laws',
  'property-tests/store/joint-apply',
  'property-tests/store/log-cursor',
  'test/base/',
  'test/client/once',
  'test/client/presence',
  'test/client/regions',
  'test/client/subscriptions',
  'test/client/totals',
  'test/crdt/counter',
  'test/crdt/golden',
  'test/crdt/presence',
  'test/crdt/register',
  'test/node/service/',
  'test/node/storage/journal',
  'test/protocol/',
  'test/react/',
  'test/store/api/transaction.test',
  'test/store/api/watch.test',
  'test/store/data-types/counters/session-sums.test',
  'test/store/data-types/handles/handles.test',
  'test/store/data-types/handles/log.test',
  'test/store/data-types/handles/presence.test',
  'test/store/data-types/handles/window-settings.test',
  'test/store/data-types/handles/window.test',
  'test/store/data-types/shares/leases.test',
  'test/store/features/ids/',
  'test/store/features/totals/totals',
  'test/store/replica/replica.test',
  'test/store/replica/tokens/log-cursor.test',
  'test/store/replica/tokens/session-token.test',
  'test/sync/journal/',
  'test/sync/membership/',
  'test/sync/replicat',
  'test/sync/wire/',
];

export function suiteOf(path: string): string {
  return Object.entries(SUITES).find(([, starts]) => starts.some((start) => path.startsWith(start)))?.[0] ?? 'regular';
}
