/**
 * All options of `merganser start`. Each entry defines the flag, the environment variable, the line in merganser.toml,
 * the help text and the row in docs/reference/server.md, which a test compares with this table.
 *
 * `read` converts the text of a setting into options of the node or the process. settings.ts adds the source of the
 * setting to its errors.
 */
import { DEFAULT_PORT } from '../../base/address.js';
import { MAX_NODE_MS, MAX_SCRIPT_MS } from '../../base/limits.js';
import {
  checkAddresses,
  checkBandwidth,
  checkMemory,
  checkName,
  checkPartitions,
  checkWeight,
  DEFAULT_MOVE_RATE,
  DEFAULT_REPAIR_AFTER_MS,
  DEFAULT_CLUSTER,
  DEFAULT_COPIES,
  DEFAULT_DROP_AFTER_MS,
  DEFAULT_FLUSH_MS,
  PARTITIONED_FLUSH_MS,
  DEFAULT_FSYNC,
  DEFAULT_GRACE_MS,
  DEFAULT_HOST,
  DEFAULT_JOIN_MS,
  DEFAULT_REGION,
  DEFAULT_SLOW_MS,
  DEFAULT_STOP_MS,
  type ListenAddress,
  parseListen,
} from '../../node/runtime/config.js';
import { allowedHost } from '../../node/http/hosts.js';
import { allowedOrigin } from '../../node/http/origins.js';
import type { NodeOptions } from '../../node/assembly/node-options.js';
import { STANDBY_POLICIES } from '../../base/standby-policies.js';
import { FSYNC_POLICIES } from '../../node/runtime/fsync-policy.js';
import {
  addressesIn,
  bytesIn,
  countIn,
  expiryRule,
  isOn,
  millisecondsIn,
  oneOf,
  portIn,
  prefixIn,
  rulesIn,
} from './option-values.js';
import { DEFAULT_SPILL, SPILL_KINDS } from '../../node/memory/spill-store.js';
import { EVICTION_POLICIES } from '../../node/memory/eviction-policy.js';
import { ID_REUSES } from '../../base/write-id.js';
import { PREVIOUS_RELEASE } from '../../base/releases.js';

/** The options of the node, plus those of the process that runs it. */
export interface ServerOptions extends NodeOptions {
  readonly listen?: ListenAddress;
  readonly jwtIssuerFiles?: readonly string[];
  readonly jsonLogs?: boolean;
  readonly logLevel?: string;
  readonly threads?: number | 'auto';
}

export interface ServerOption {
  /** `drop-after` is the flag --drop-after, the variable MERGANSER_DROP_AFTER and the key drop-after in the file. */
  readonly name: string;
  /** Placeholder for the value in the help text; undefined for a switch. */
  readonly value?: string;
  /** Whether there can be several values: several flags, an array in the file, or commas in the variable. */
  readonly isRepeatable?: true;
  /** Whether the value is a file or folder. In merganser.toml, it is relative to that file. */
  readonly isPath?: true;
  /** Whether the value is hidden. There is no flag, because other users can read the arguments of a process. */
  readonly isSecret?: true;
  readonly help: string;
  /** Further explanation for the documentation, as Markdown. */
  readonly details?: string;
  /** The text that `read` receives if no flag, variable or file sets the option. */
  readonly defaultText?: string;
  /** Describes the effect of a missing value, if there is no `defaultText`. */
  readonly withoutValue?: string;
  /** Parses the given values. Only a repeatable option can have more than one. Errors: BAD_CONFIG. */
  readonly read: (texts: readonly [string, ...string[]]) => ServerOptions;
}

/** `--data none` keeps the data in memory only. */
export const NO_DATA_FOLDER = 'none';
/** The folder that has the default data folders, one for each node (default-folder.ts). */
export const DEFAULT_DATA_PARENT = 'merganser-data';

export const SERVER_OPTIONS: readonly ServerOption[] = [
  {
    name: 'region',
    value: '<name>',
    help: 'the data centre of the node',
    details: 'The write option `durable` tells regions apart by this name',
    defaultText: DEFAULT_REGION,
    read: ([name]) => ({ region: checkName(name) }),
  },
  {
    name: 'node',
    value: '<name>',
    help: 'name of the node, unique in the cluster and the same after a restart',
    details:
      'Without this option, a node keeps the name that its data folder has. Containers get a new host name each time they are created: with `--data none`, give them a `--node` or a `--hostname`',
    withoutValue: '<region>-<host>-<port>',
    read: ([name]) => ({ node: checkName(name) }),
  },
  {
    name: 'former-node',
    value: '<name>',
    help: 'an earlier name of this node; if the data folder has that name, the node keeps it and ignores --node',
    withoutValue: 'none',
    read: ([name]) => ({ formerNode: checkName(name) }),
  },
  {
    name: 'cluster',
    value: '<name>',
    help: 'the cluster that the node joins; nodes of different clusters refuse each other',
    defaultText: DEFAULT_CLUSTER,
    read: ([name]) => ({ cluster: checkName(name) }),
  },
  {
    name: 'listen',
    value: '<host:port>',
    help: 'the address for HTTP, clients and peers; port 0 selects a free one',
    defaultText: `${DEFAULT_HOST}:${DEFAULT_PORT}`,
    read: ([address]) => ({ listen: parseListen(address) }),
  },
  {
    name: 'redis-port',
    value: '<port>',
    help: 'an extra port for Redis clients; they can also use the port of --listen',
    details: 'The usual one is 6379; see [redis.md](../build/redis.md)',
    withoutValue: 'none',
    read: ([port]) => ({ redisPort: portIn(port) }),
  },
  {
    name: 'global-redis-port',
    value: '<port>',
    help: 'a Redis port whose commands run at one node for all regions, for queues and locks',
    details: 'See [queues.md](../build/queues.md)',
    withoutValue: 'none',
    read: ([port]) => ({ globalRedisPort: portIn(port) }),
  },
  {
    name: 'primary-region',
    value: '<name>',
    help: 'the region that runs the commands of --global-redis-port, until the first merganser failover',
    details: 'Use the same value on all nodes',
    withoutValue: 'none',
    read: ([name]) => ({ primaryRegion: checkName(name) }),
  },
  {
    name: 'failover-after',
    value: '<time>',
    help: 'with three or more regions: if a majority cannot reach the primary region for this long, another takes over',
    details: 'At least 2s. Use the same value on all nodes',
    withoutValue: '10s',
    read: ([time]) => ({ failoverAfterMs: millisecondsIn(time, MAX_NODE_MS.failoverAfterMs) }),
  },
  {
    name: 'failover-async',
    help: 'answer on the global port before a majority has the write',
    details: 'A failover can then lose answered writes. Use the same value on all nodes',
    defaultText: 'false',
    read: ([text]) => ({ failoverAsync: isOn(text) }),
  },
  {
    name: 'no-redis-primary',
    help: 'execute Redis commands here instead of at the primary of the region',
    defaultText: 'false',
    read: ([text]) => ({ redisPrimary: !isOn(text) }),
  },
  {
    name: 'redis-replica-role',
    help: 'report role:slave to Redis clients unless this node is the primary of its region',
    details: 'For clients that get all addresses and look for one master, such as Valkey GLIDE',
    defaultText: 'false',
    read: ([text]) => ({ redisReplicaRole: isOn(text) }),
  },
  {
    name: 'plain-redis',
    value: '<ip[:port]>',
    isRepeatable: true,
    help: 'an address of this node at which Redis clients need no TLS; they still need a token',
    details: 'See [security.md](../operate/security.md)',
    withoutValue: 'none',
    read: (plainRedis) => ({ plainRedis }),
  },
  {
    name: 'sentinel-port',
    value: '<port>',
    help: 'a further port on which the node is only a Redis Sentinel',
    withoutValue: 'none',
    read: ([port]) => ({ sentinelPort: portIn(port) }),
  },
  {
    name: 'sentinel-name',
    value: '<name>',
    help: 'the name of the master for Sentinel clients',
    withoutValue: 'mymaster, or any other',
    read: ([name]) => ({ sentinelName: checkName(name) }),
  },
  {
    name: 's3-port',
    value: '<port>',
    help: 'an extra port for S3 clients; they can also use the port of --listen',
    details: 'Requests without a signature need it; see [objects.md](../build/objects.md)',
    withoutValue: 'none',
    read: ([port]) => ({ s3Port: portIn(port) }),
  },
  {
    name: 'join',
    value: '<url>',
    isRepeatable: true,
    help: "another node of the cluster, or 'none' to stay alone",
    details:
      'The node keeps trying to connect to these addresses, its seeds, and learns the addresses of all other nodes from them',
    withoutValue: 'none is dialled',
    read: (urls) => ({ join: addressesIn(urls) }),
  },
  {
    name: 'advertise',
    value: '<url>',
    isRepeatable: true,
    help: "the address at which other nodes dial this one, or 'none' if they must not",
    withoutValue: 'the address of --listen',
    read: (urls) => ({ advertise: checkAddresses(addressesIn(urls)) }),
  },
  {
    name: 'data',
    value: '<dir>',
    isPath: true,
    help: 'the folder for the data, which only this node may use; none keeps the data in memory only',
    details: 'See [durability.md](../operate/durability.md#data-on-disk)',
    withoutValue: `${DEFAULT_DATA_PARENT}/<node>`,
    read: ([data]) => (data === NO_DATA_FOLDER ? {} : { data }),
  },
  {
    name: 'fsync',
    value: '<when>',
    help: 'when written data is flushed to the disk: always, 1s or off',
    defaultText: DEFAULT_FSYNC,
    read: ([when]) => ({ fsync: oneOf(when, FSYNC_POLICIES) }),
  },
  {
    name: 'compatible-with',
    value: '<release>',
    help: 'use nothing newer than release 0.10, the only value, so that an upgrade can be undone',
    details: 'See [operations.md](../operate/operations.md#upgrade)',
    withoutValue: 'this release',
    read: ([release]) => ({ compatibleWith: oneOf(release, [PREVIOUS_RELEASE] as const) }),
  },
  {
    name: 'spill',
    value: '<store>',
    help: 'where values go while memory is short: file, or lmdb (needs npm install lmdb)',
    defaultText: DEFAULT_SPILL,
    read: ([store]) => ({ spill: oneOf(store, SPILL_KINDS) }),
  },
  {
    name: 'accept-damage',
    help: 'start from a damaged or lost journal, even if no other node has the missing writes',
    details: 'See [durability.md](../operate/durability.md#data-on-disk)',
    defaultText: 'false',
    read: ([text]) => ({ acceptDamage: isOn(text) }),
  },
  {
    name: 'merge-with',
    value: '<id>',
    help: 'merge all data with the separate cluster of this ID, for good',
    details: 'See [cluster.md](../operate/cluster.md#separate-clusters)',
    withoutValue: 'separate clusters refuse each other',
    read: ([id]) => ({ mergeWith: id }),
  },
  {
    name: 'drop-after',
    value: '<time>',
    help: 'when a peer has been down for this long, hide it in the status and retry only every 10 s; it stays a member',
    defaultText: `${DEFAULT_DROP_AFTER_MS}`,
    read: ([time]) => ({ dropAfterMs: millisecondsIn(time, MAX_NODE_MS.dropAfterMs) }),
  },
  {
    name: 'flush',
    value: '<time>',
    help: 'under load, how long to collect writes before sending them to other nodes in one message',
    details: `A write after a pause is sent at once. With the default, a node that is idle half of the time waits at most 4 ms while a client subscribes or waits for replication. With partitions, the default is ${PARTITIONED_FLUSH_MS}, and an overloaded node can wait up to a second`,
    defaultText: `${DEFAULT_FLUSH_MS}`,
    read: ([time]) => ({ flushMs: millisecondsIn(time, MAX_NODE_MS.flushMs) }),
  },
  {
    name: 'no-compress',
    help: 'do not compress messages to other regions',
    details: 'The node still accepts compressed ones',
    defaultText: 'false',
    read: ([text]) => ({ compress: !isOn(text) }),
  },
  {
    name: 'max-bandwidth',
    value: '<bytes>',
    help: 'limit for sending to each peer, per second, like 500kb or 10mb',
    details: 'A kilobyte is 1,000 bytes; at least 10 kB',
    withoutValue: 'unlimited',
    read: ([amount]) => ({
      maxBandwidth: checkBandwidth(bytesIn(amount, 'a bandwidth per second; it looks like 500kb, 10mb or 1gb')),
    }),
  },
  {
    name: 'max-memory',
    value: '<bytes>',
    help: 'limit for the memory of the process, like 512mb or 2gb',
    details: 'At least 128 MB. [Writes are refused](../operate/memory.md) when three quarters of it are in use',
    withoutValue: 'one and a half times the limit of the JavaScript heap, usually 3 to 6 GB',
    read: ([amount]) => ({
      maxMemory: checkMemory(bytesIn(amount, 'an amount of memory; it looks like 512mb or 2gb')),
    }),
  },
  {
    name: 'objects',
    value: '<url>',
    isRepeatable: true,
    help: 'a backing store of objects: s3://BUCKET, or file:///FOLDER',
    details: 'See [objects.md](../build/objects.md#backing-stores)',
    withoutValue: 'objects are on the nodes only',
    read: (objects) => ({ objects }),
  },
  {
    name: 'objects-access-key',
    value: '<text>',
    isSecret: true,
    help: 'the access key ID for the backing stores in S3',
    details: 'See [objects.md](../build/objects.md#credentials-for-s3)',
    withoutValue: 'AWS_ACCESS_KEY_ID, or another source of AWS',
    read: ([objectsAccessKey]) => ({ objectsAccessKey }),
  },
  {
    name: 'objects-secret-key',
    value: '<text>',
    isSecret: true,
    help: 'the secret access key that belongs to objects-access-key',
    withoutValue: 'AWS_SECRET_ACCESS_KEY, or another source of AWS',
    read: ([objectsSecretKey]) => ({ objectsSecretKey }),
  },
  {
    name: 'repartition',
    help: 'split a folder that has fewer partitions, or none; it cannot be undone',
    details: 'See [partitions.md](../operate/partitions.md#split-a-running-cluster)',
    defaultText: 'false',
    read: ([text]) => (isOn(text) ? { repartition: true } : {}),
  },
  {
    name: 'copies',
    value: '<number>',
    help: 'how many nodes of each region hold a partition, and the bytes of an object',
    details: 'Use the same value on all nodes',
    defaultText: `${DEFAULT_COPIES}`,
    read: ([text]) => ({ copies: countIn(text) }),
  },
  {
    name: 'partitions',
    value: '<number>',
    help: 'divides the keys among the nodes of each region; 16 suits most clusters',
    details: 'Use the same value on all nodes. It can only grow; see [partitions](../operate/partitions.md)',
    withoutValue: 'every node holds all keys',
    read: ([text]) => ({ partitions: checkPartitions(Number(text)) }),
  },
  {
    name: 'threads',
    value: '<number>',
    help: 'with --partitions, how many cores to use, or auto; each thread takes the next port',
    details: 'See [threads](#threads)',
    withoutValue: 'one',
    read: ([text]) => ({ threads: text.toLowerCase() === 'auto' ? 'auto' : countIn(text) }),
  },
  {
    name: 'weight',
    value: '<number>',
    help: "this node's share of the partitions, relative to the others of its region",
    withoutValue: 'its memory limit in GB',
    read: ([text]) => ({ weight: checkWeight(Number(text)) }),
  },
  {
    name: 'machine',
    value: '<name>',
    help: 'nodes with the same name here fail together, and never hold the same partition',
    withoutValue: 'the name of the node',
    read: ([name]) => ({ machine: checkName(name) }),
  },
  {
    name: 'repair-after',
    value: '<time>',
    help: 'how long a node may be down before the others of its region take its partitions',
    defaultText: `${DEFAULT_REPAIR_AFTER_MS}`,
    read: ([time]) => ({ repairAfterMs: millisecondsIn(time, MAX_NODE_MS.repairAfterMs) }),
  },
  {
    name: 'move-rate',
    value: '<bytes>',
    help: 'the most bytes per second for moving partitions to other nodes',
    defaultText: `${DEFAULT_MOVE_RATE / 1e6}mb`,
    read: ([amount]) => ({ moveRate: checkBandwidth(bytesIn(amount, 'a rate per second; it looks like 10mb')) }),
  },
  {
    name: 'objects-memory',
    value: '<bytes>',
    help: 'the most memory for objects, like 512mb',
    withoutValue: 'an eighth of --max-memory',
    read: ([amount]) => ({ objectsMemory: bytesIn(amount, 'an amount of memory; it looks like 512mb or 2gb') }),
  },
  {
    name: 'objects-disk',
    value: '<bytes>',
    help: 'the most disk space for objects in the data folder, like 100gb',
    withoutValue: 'unlimited',
    read: ([amount]) => ({ objectsDisk: bytesIn(amount, 'an amount of disk space; it looks like 100gb') }),
  },
  {
    name: 'grace',
    value: '<time>',
    help: 'how long a disconnected client still counts in gauges, presences and the cursors of documents',
    defaultText: `${DEFAULT_GRACE_MS}`,
    read: ([time]) => ({ graceMs: millisecondsIn(time, MAX_NODE_MS.graceMs) }),
  },
  {
    name: 'id-retention',
    value: '<time>',
    help: 'how long to remember the ids of writes, so that their duplicates are skipped',
    defaultText: '1d',
    read: ([time]) => ({ idRetentionMs: millisecondsIn(time, MAX_NODE_MS.idRetentionMs) }),
  },
  {
    name: 'standby-rights',
    value: '<share>',
    help: 'how much of a bounded counter an idle region keeps, to spend during an outage: minimal or even',
    defaultText: 'minimal',
    read: ([share]) => ({ standbyRights: oneOf(share, STANDBY_POLICIES) }),
  },
  {
    name: 'id-reuse',
    value: '<policy>',
    help: 'what to do if an HTTP request reuses an Idempotency-Key with different arguments: refuse or execute',
    withoutValue: 'refuse',
    read: ([policy]) => ({ idReuse: oneOf(policy, ID_REUSES) }),
  },
  {
    name: 'join-timeout',
    value: '<time>',
    help: 'how long a starting node waits for the nodes of --join before it serves without them',
    defaultText: `${DEFAULT_JOIN_MS}`,
    read: ([time]) => ({ joinMs: millisecondsIn(time, MAX_NODE_MS.joinMs) }),
  },
  {
    name: 'stop-timeout',
    value: '<time>',
    help: 'how long a stopping node waits until another one has all data; a running transfer of the only copy may take longer',
    defaultText: `${DEFAULT_STOP_MS}`,
    read: ([time]) => ({ stopMs: millisecondsIn(time, MAX_NODE_MS.stopMs) }),
  },
  {
    name: 'ttl',
    value: '<prefix=time>',
    isRepeatable: true,
    help: 'expiry of new keys that begin like this: session:=30m, in ms, s, m, h or d',
    details: 'See [expiry.md](../build/expiry.md#defaults)',
    withoutValue: 'keys do not expire',
    read: (rules) => ({ ttl: Object.fromEntries(rules.map(expiryRule)) }),
  },
  {
    name: 'cache',
    value: '<prefix>',
    isRepeatable: true,
    help: 'keys that begin like this are a cache: the node may evict their values when its memory is short',
    details: 'See [caches.md](../build/caches.md)',
    withoutValue: 'no values are evicted',
    read: (prefixes) => ({ cache: prefixes.map(prefixIn) }),
  },
  {
    name: 'maxmemory-policy',
    value: '<policy>',
    help: 'which keys to evict when memory is short, as in Redis: allkeys-lru, volatile-lru and others',
    details: 'See [redis.md](../build/redis.md#caches)',
    withoutValue: 'noeviction',
    read: ([text]) => ({ maxmemoryPolicy: oneOf(text, EVICTION_POLICIES) }),
  },
  {
    name: 'redis-maxmemory',
    value: '<bytes>',
    help: 'maxmemory of Redis: the size of the data from which keys are evicted, or Redis writes refused',
    withoutValue: 'only --max-memory applies',
    read: ([amount]) => ({ redisMaxmemory: bytesIn(amount, 'an amount of memory; it looks like 512mb or 2gb') }),
  },
  {
    name: 'allow-origin',
    value: '<origin>',
    isRepeatable: true,
    help: 'origin of other web pages that may connect, or * for all',
    withoutValue: 'pages of this node and this machine',
    read: (origins) => ({ allowOrigins: origins.map(allowedOrigin) }),
  },
  {
    name: 'allow-host',
    value: '<name>',
    isRepeatable: true,
    help: 'another host name of this node, such as that of a proxy, or * for all',
    withoutValue: 'only its own names',
    read: (hosts) => ({ allowHosts: hosts.map(allowedHost) }),
  },
  {
    name: 'secret-file',
    value: '<file>',
    isPath: true,
    help: 'file with the secret of the cluster; nodes and clients then need credentials',
    details: 'See [security.md](../operate/security.md)',
    withoutValue: 'no credentials',
    read: ([secretFile]) => ({ secretFile }),
  },
  {
    name: 'secret',
    value: '<text>',
    isSecret: true,
    help: 'the secret itself, where a file is impractical',
    withoutValue: 'that of --secret-file',
    read: ([text]) => ({ secret: text.split(/\s+/) }),
  },
  {
    name: 'jwt-issuer',
    value: '<text>',
    help: 'accept the JWTs of an application that have this claim iss',
    details: 'See [jwt.md](jwt.md#settings)',
    withoutValue: 'no JWTs',
    read: ([jwtIssuer]) => ({ jwtIssuer }),
  },
  {
    name: 'jwt-audience',
    value: '<text>',
    isRepeatable: true,
    help: 'accept JWTs with this claim aud; client_id=NAME or azp=NAME checks that claim instead',
    withoutValue: 'none',
    read: (jwtAudience) => ({ jwtAudience }),
  },
  {
    name: 'jwt-allow',
    value: '<rule>',
    isRepeatable: true,
    help: 'permission of JWTs, such as read,write:agents/{sub}/*',
    details: 'See [jwt.md](jwt.md#rules)',
    withoutValue: 'none',
    read: (rules) => ({ jwtAllow: rulesIn(rules) }),
  },
  {
    name: 'jwks-url',
    value: '<url>',
    help: 'address of the public keys that verify JWTs',
    withoutValue: 'none',
    read: ([jwksUrl]) => ({ jwksUrl }),
  },
  {
    name: 'jwt-same-users-as',
    value: '<issuer>',
    help: 'another issuer of this node that has the same users',
    withoutValue: 'none',
    read: ([jwtSameUsersAs]) => ({ jwtSameUsersAs }),
  },
  {
    name: 'jwt-key-file',
    value: '<file>',
    isPath: true,
    help: 'public keys that verify JWTs, in the PEM format or as a JWK Set',
    withoutValue: 'none',
    read: ([jwtKeyFile]) => ({ jwtKeyFile }),
  },
  {
    name: 'jwt-secret-file',
    value: '<file>',
    isPath: true,
    help: 'secrets that verify JWTs, one per line',
    withoutValue: 'none',
    read: ([jwtSecretFile]) => ({ jwtSecretFile }),
  },
  {
    name: 'jwt-issuer-file',
    value: '<file>',
    isRepeatable: true,
    isPath: true,
    help: 'settings of a further issuer of JWTs',
    details: 'See [jwt.md](jwt.md#several-issuers)',
    withoutValue: 'none',
    read: (jwtIssuerFiles) => ({ jwtIssuerFiles }),
  },
  {
    name: 'read-script-time',
    value: '<time>',
    help: 'how long a Redis script of a JWT, or of a token that may not write, can run',
    withoutValue: '1s',
    read: ([text]) => ({ readScriptMs: millisecondsIn(text, MAX_SCRIPT_MS) }),
  },
  {
    name: 'trust-proxy',
    value: '<address>',
    isRepeatable: true,
    help: 'address or network of a proxy whose X-Forwarded-For names the client in the audit log',
    withoutValue: 'none',
    read: (trustProxies) => ({ trustProxies }),
  },
  {
    name: 'tls-cert',
    value: '<file>',
    isPath: true,
    help: 'certificate of the node, in the PEM format',
    details: 'See [security.md](../operate/security.md#encryption)',
    withoutValue: 'the node issues one if it has a secret and other machines can reach it',
    read: ([tlsCert]) => ({ tlsCert }),
  },
  {
    name: 'tls-key',
    value: '<file>',
    isPath: true,
    help: 'the key of the certificate',
    withoutValue: 'none',
    read: ([tlsKey]) => ({ tlsKey }),
  },
  {
    name: 'tls-ca',
    value: '<file>',
    isPath: true,
    help: 'authorities; other nodes then need a certificate from one of them',
    withoutValue: 'nodes need the secret only',
    read: ([tlsCa]) => ({ tlsCa }),
  },
  {
    name: 'no-tls',
    help: 'do not encrypt connections, for example behind a proxy that does',
    defaultText: 'false',
    read: ([text]) => (isOn(text) ? { tls: false } : {}),
  },
  {
    name: 'insecure',
    help: 'without a secret, let everyone on the network or behind a proxy read and change all data',
    defaultText: 'false',
    read: ([text]) => ({ insecure: isOn(text) }),
  },
  {
    name: 'slow-ms',
    value: '<time>',
    help: 'list commands of clients in the slow log if they take at least this long',
    details: 'See [monitoring.md](../operate/monitoring.md#slow-commands)',
    defaultText: `${DEFAULT_SLOW_MS}`,
    read: ([time]) => ({ slowMs: millisecondsIn(time, MAX_NODE_MS.slowMs) }),
  },
  {
    name: 'json-logs',
    help: 'write the log as JSON lines, to standard error',
    defaultText: 'false',
    read: ([text]) => ({ jsonLogs: isOn(text) }),
  },
  {
    name: 'log-level',
    value: '<level>',
    help: 'the least important messages to log: debug, info, warn or error',
    details: '`debug` also logs every attempt to dial',
    defaultText: 'info',
    read: ([level]) => ({ logLevel: oneOf(level, ['debug', 'info', 'warn', 'error']) }),
  },
];
