/**
 * The main limits, and the defaults that belong to them, with units and reasons. Values from outside are checked
 * against these before memory is allocated for them.
 */

// Keys and values.

/** Room for a binary Redis key of 64 KiB: each byte can take four (escaped-bytes.ts), as does its database. */
export const MAX_KEY_BYTES: number = (256 << 10) + 4;
/** The key of an object, as in S3. */
export const MAX_OBJECT_KEY_BYTES: number = 1024;
/**
 * A reserved key has data of Merganser itself. Its name can contain an application's key, such as `\u0000scale/KEY`, or
 * the names of a bucket and an object. The 80 further bytes are for those additions.
 */
export const MAX_RESERVED_KEY_BYTES: number = MAX_KEY_BYTES + 80;
/** One value: 64 MiB, and room for its encoding. Larger objects belong in an object store. */
export const MAX_VALUE_BYTES: number = (64 << 20) + 1024;
/** As long as a value, because job queues move the items of lists into sorted sets. */
export const MAX_ELEMENT_BYTES: number = (64 << 20) + 1024;
/** Fast paths and the ordinary check of memory assume items of at most these sizes. */
export const SMALL_KEY_BYTES: number = 1024;
export const SMALL_ELEMENT_BYTES: number = 4096;
export const SMALL_VALUE_BYTES: number = 1 << 20;
/** Nesting of a value. Deeper values are refused, because recursion could overflow the stack. */
export const MAX_VALUE_DEPTH: number = 64;
/** Cells in one store. The hash index has 26 bits for a cell number, and 0 means no cell. */
export const MAX_CELLS: number = (1 << 26) - 1;
/**
 * `version(key)`, which transactions use as a condition, works only for keys with at most this many elements. It is
 * computed from all elements, in one step of a few milliseconds.
 */
export const MAX_VERSIONED_ELEMENTS: number = 1000;
/**
 * Total size of the values from which `version(key)` is computed. A register with a value of 1 MiB fits, even if three
 * regions write it concurrently.
 */
export const MAX_VERSIONED_BYTES: number = 4 << 20;

// Data types.

/** Decimal places of a counter. With nine places, a counter reaches 2^53 / 10^9, about nine million. */
export const MAX_SCALE: number = 9;
/** Entries of a capped log, which every region holds in memory. */
export const MAX_LOG_CAP: number = 1_000_000;
export const DEFAULT_LOG_CAP: number = 100;
/**
 * How far an event's time may lie ahead of the node's clock. Some tolerance is needed for clock skew of clients. It is
 * limited because entries dated in the future would fill a capped log and hide new entries.
 */
export const MAX_AHEAD_MS: number = 300_000;
/** Items that one region may track in a key of type `top`. Each takes about 100 bytes in every region. */
export const MAX_TOP_ITEMS: number = 10_000;
/** One item of a `top`, all of which share a cell. */
export const MAX_TOP_ITEM_BYTES: number = 4096;
/** A `top` of this size finds each item that makes up at least a thousandth of a region's counts. */
export const DEFAULT_TOP_ITEMS: number = 1000;
/** Quantiles per read. */
export const MAX_QUANTILES: number = 1000;
/** Window defaults: one-minute buckets, kept for 25 hours, the length of the day on which daylight saving time ends. */
export const DEFAULT_BUCKET_MS: number = 60_000;
export const DEFAULT_KEEP_MS: number = 90_000_000;
/**
 * How long a window keeps a bucket beyond its retention time `keep`: two hours and a minute. One hour lets a `keep` of
 * 24 hours cover a day of 25 hours. The other hour allows for a clock in the wrong time zone.
 */
export const WINDOW_GRACE_MS: number = 7_260_000;
/** Buckets of one window. A series is computed and sent as a whole. */
export const MAX_BUCKETS: number = 100_000;
/** Days per read of a window. */
export const MAX_DAYS: number = 1000;
/**
 * Metadata of one session in a presence. A presence may have a hundred thousand members, each with its metadata in
 * memory.
 */
export const MAX_META_BYTES: number = 4096;
/** The size of a key of type `doc` in the encoding of Yjs, and of one update to it. Larger edits are refused. */
export const MAX_DOC_BYTES: number = 64 << 20;
/**
 * One message from a Yjs editor. It may exceed MAX_DOC_BYTES, because concurrent edits in several regions can grow a
 * `doc` beyond that limit, and an editor sends everything that the node lacks in one message.
 */
export const MAX_EDITOR_MESSAGE_BYTES: number = 4 * MAX_DOC_BYTES;
/**
 * Nesting of a plain value in a `doc`, and of a whole `doc` that is read as plain data. It is far below the depth at
 * which the stack overflows.
 */
export const MAX_DOC_DEPTH: number = 500;

// Clients of the SDK, by the scope of the limit. Each comment ends with the file that enforces the limit, and with the
// result of exceeding it. The SDK checks some limits as well, so that a call fails before it is sent.

// Per message of a client, or answer to it.

/** One message from a client, with room for a field and its value. node/frontends/sdk/connection.ts: MESSAGE_TOO_LARGE. */
export const MAX_CLIENT_MESSAGE_BYTES: number = 132 << 20;
/**
 * A text or byte array among the operands of a client's operation, other than a value or an element.
 * The SDK refuses a longer one (protocol/operands.ts: MESSAGE_TOO_LARGE); the node only limits the message.
 */
export const MAX_OPERAND_BYTES: number = 2 << 20;
/**
 * Encoded settings with which a client opens a key. client/settings.ts: MESSAGE_TOO_LARGE; protocol/key-target.ts:
 * MALFORMED_MESSAGE.
 */
export const MAX_SETTINGS_BYTES: number = 4096;
/**
 * A session token (for reading one's own writes; not an access token) or a log cursor. Both encode a version vector,
 * and this length allows some thousand actors. store/replica/tokens/dot-codec.ts: a longer text is invalid.
 */
export const MAX_TOKEN_CHARACTERS: number = 65_536;
/**
 * One answer to a client, encoded. A log, a set or a series is sent as a whole. protocol/value-encoder.ts:
 * VALUE_TOO_LARGE.
 */
export const MAX_ANSWER_BYTES: number = 65 << 20;
/** The text of an error that a client receives. protocol/answer.ts truncates longer texts. */
export const MAX_ERROR_BYTES: number = 4096;

// Per write of a client.

/**
 * Fields of a document in a collection, which is written in one step of about ten milliseconds.
 * store/features/collections/collection.ts: BAD_ARGUMENT.
 */
export const MAX_DOCUMENT_FIELDS: number = 2000;
/**
 * Fields, and elements of set fields, that one write of a document may replace or remove. The write is atomic, so it
 * cannot pause. The limit leaves room for a document to which five regions have each added MAX_DOCUMENT_FIELDS
 * different fields. store/features/collections/wide-documents.ts: VALUE_TOO_LARGE.
 */
export const MAX_DOCUMENT_CHANGES: number = 5 * MAX_DOCUMENT_FIELDS;
/**
 * Writes of one transaction, which a node executes in one step of a few milliseconds. protocol/transaction.ts:
 * BAD_ARGUMENT.
 */
export const MAX_TRANSACTION_WRITES: number = 1000;
/** The encoded writes of one transaction. protocol/operands.ts: MESSAGE_TOO_LARGE. */
export const MAX_TRANSACTION_BYTES: number = 65 << 20;
/**
 * Keys, elements and fields that one transaction may change. A write with an expiry changes two.
 * node/service/operations.ts: BAD_ARGUMENT.
 */
export const MAX_TRANSACTION_CHANGES: number = 2 * MAX_TRANSACTION_WRITES;
/**
 * Values that one write, or the transaction of a client, may add to unique indexes. Each takes a few microseconds.
 * store/features/collections/unique.ts: BAD_VALUE; node/service/operations.ts: BAD_ARGUMENT.
 */
export const MAX_UNIQUE_LOOKUPS: number = 10_000;

// Per connection, which is one WebSocket.

/** Answers that may wait for other regions or for the disk. node/cluster/durability.ts: QUEUE_FULL. */
export const MAX_PENDING_ANSWERS: number = 65_536;
/** Subscriptions. node/frontends/sdk/subscriptions.ts: TOO_MANY_SUBSCRIPTIONS; node/frontends/redis/commands/pubsub.ts: ERR. */
export const MAX_SUBSCRIPTIONS: number = 10_000;
/**
 * Keys that one Redis command waits for or combines. The node opens all of them in one step.
 * node/frontends/redis/execution/request-limits.ts: ERR.
 */
export const MAX_OPENED_KEYS: number = 5000;
/**
 * Keys that the client may refer to by a number instead of the name. When all numbers are taken, the oldest is reused.
 * The node stores the name for each number: about 0.4 MB per connection with short keys. node/service/target.ts:
 * MALFORMED_MESSAGE for a higher number.
 */
export const MAX_TARGETS: number = 1024;

// Per session, which outlives its connections.

/**
 * Operations that may wait for their answers in the SDK, at a few hundred bytes each. The node has no such limit.
 * client/session.ts: QUEUE_FULL.
 */
export const DEFAULT_MAX_QUEUED: number = 500_000;
/**
 * Open snapshots. Each keeps the earlier states of all keys that change. node/service/snapshots.ts closes the oldest
 * snapshot, and its reads then fail with SNAPSHOT_CLOSED.
 */
export const MAX_CLIENT_SNAPSHOTS: number = 4;
/** How long a snapshot stays open. A longer report needs an export. node/service/snapshots.ts: SNAPSHOT_CLOSED. */
export const MAX_SNAPSHOT_MS: number = 600_000;
/**
 * How long nodes keep a session with `exactlyOnce` after its client was lost. Until then, counters keep a separate sum
 * for the session, which makes its retries idempotent (store/data-types/handles/session-sums.ts). Afterwards that sum is folded
 * into the counter, and a retried increment would count twice.
 */
export const EXACTLY_ONCE_MS: number = 3_600_000;

// Per access token.

/**
 * Sessions with `exactlyOnce` at one node. Each takes some hundred bytes in every region.
 * node/service/session-quota.ts: TOO_MANY_SESSIONS.
 */
export const MAX_EXACTLY_ONCE_SESSIONS: number = 10_000;

// Replication.

/** Actors that one replica can distinguish: 15 bits in a slot, two values reserved. */
export const MAX_ACTORS: number = 32_766;
/**
 * Actors that a node accepts second-hand, from peers that forward the writes of these actors. The rest of MAX_ACTORS is
 * reserved for directly linked nodes, so that a faulty peer cannot lock them out.
 */
export const MAX_RELAYED_ACTORS: number = MAX_ACTORS - 2048;
/** A dot is 48 bits in a slot. */
export const MAX_DOT: number = 2 ** 48 - 1;
/** One message from a peer. A larger frame arrives in fragments, or as a bulk transfer. */
export const MAX_PEER_MESSAGE_BYTES: number = 4 << 20;
/** The most memory that the fragments of one frame may take until they are assembled. */
export const MAX_STAGED_FRAME_BYTES: number = 1 << 30;
/** Memory for the bulk transfers of one peer until they are applied: a full store at 500 bytes per cell. */
export const MAX_STAGED_BULK_BYTES: number = 2 ** 35;

// Nodes.

/**
 * Nodes in the gossiped member table, and rows in one of its messages. Evicted nodes count as well, because a joining
 * node treats them as members until it receives the orders of their eviction.
 */
export const MAX_MEMBERS: number = 1024;
/** The largest supported cluster with partitions. bench/sizing.ts simulates it. */
export const MAX_PARTITIONED_NODES = 2000;
/**
 * With partitions, this replaces MAX_MEMBERS as the size of a node's table, and leaves room for evicted nodes. The
 * limits for one message and for a newcomer remain those of MAX_MEMBERS.
 */
export const MAX_PARTITIONED_MEMBERS = 2500;
/** The partitions of a cluster (node/runtime/config.ts). The first node holds all of them. */
export const MAX_PARTITIONS = 1024;
/**
 * Extra room in the member table for nodes that have left, whose rows cannot be dropped while a member is away.
 * Every new link, also a reconnection, first carries the whole table: about 2 MB with this many rows.
 */
export const MAX_CLOSED_MEMBERS: number = 8192;
/** Names of nodes, regions, clusters and collections. */
export const MAX_NAME_BYTES: number = 128;
/** Addresses that one node may advertise. */
export const MAX_ADDRESSES: number = 8;
/** Buckets with a backing store at one node. */
export const MAX_BACKED_BUCKETS: number = 256;
/** Length of an advertised address, a URL. */
export const MAX_ADDRESS_BYTES: number = 256;
/** The link is refused if the clocks of two nodes differ by more than this. */
export const DEFAULT_MAX_SKEW_MS: number = 30_000;
/**
 * How far the start time of a process (its incarnation) may lie ahead of a node's clock: 100 years. The limit is wide,
 * because a machine can start with any clock. It exists because each later process of that node needs a still higher
 * incarnation, so a claimed start time must not use up the safe integers.
 */
export const MAX_START_AHEAD_MS: number = 100 * 365 * 86_400_000;
/** The longest delay of a JavaScript timer, 24.8 days. A longer one fires at once. */
export const MAX_TIMER_MS: number = 2 ** 31 - 1;
/**
 * The upper bound of each duration among a node's options, embedded or on the command line. Longer values are not
 * useful. For example, a client that has been away for a day (`graceMs`) will not return, and a node that waits for its
 * seeds for more than ten minutes (`joinMs`) appears dead.
 */
export const MAX_NODE_MS: Readonly<
  Record<
    | 'dropAfterMs'
    | 'failoverAfterMs'
    | 'flushMs'
    | 'graceMs'
    | 'retentionMs'
    | 'idRetentionMs'
    | 'joinMs'
    | 'stopMs'
    | 'returnMs'
    | 'settleMs'
    | 'slowMs'
    | 'repairAfterMs',
    number
  >
> = {
  dropAfterMs: 2_592_000_000,
  failoverAfterMs: 3_600_000,
  flushMs: 60_000,
  graceMs: 86_400_000,
  retentionMs: MAX_TIMER_MS,
  idRetentionMs: Number.MAX_SAFE_INTEGER,
  joinMs: 600_000,
  stopMs: 3_600_000,
  returnMs: 60_000,
  settleMs: 600_000,
  slowMs: 3_600_000,
  repairAfterMs: 2_592_000_000,
};

/** A node remembers this many changed or deleted keys of a followed prefix, for this long after its last reader. */
export const MAX_FEED_KEYS: number = 250_000;
export const FEED_RETENTION_MS: number = 3_600_000;
/** The number of prefixes that a node follows at once. */
export const MAX_FEEDS: number = 20_000;
/** A change of a key with more elements than this has no value. */
export const MAX_FEED_ELEMENTS: number = 100_000;

/** Leases: the valid ones of a cluster, the characters of a name, and the longest time, a year. */
export const MAX_LEASES: number = 10_000;
export const MAX_LEASE_NAME: number = 256;
export const MAX_LEASE_MS: number = 31_622_400_000;

/** The different totals that a store follows at once, and those of one prefix or collection without conditions. */
export const MAX_TOTALS: number = 10_000;
export const MAX_TOTALS_OF_PREFIX: number = 256;
/** The keys or documents in one view. Memory usually ends first; a Map of V8 holds 2^24 entries. */
export const MAX_TOTAL_TERMS: number = 16_000_000;
/** In one total: the largest `top`, and the groups that a partition sends. */
export const MAX_TOTAL_TOP: number = 10_000;
export const MAX_MERGED_GROUPS: number = 10_000;

/** The ids of writes: their length, and how long nodes remember them. */
export const MAX_WRITE_ID_CHARACTERS: number = 1024;
export const DEFAULT_ID_RETENTION_MS: number = 86_400_000;
/** Older ids stay only while there is room for them. */
export const RECENT_IDS_MS: number = 3_600_000;
/** In a table: its rows, its values and the entries of `by`. In a series: its steps. */
export const MAX_TOTAL_ROWS: number = 20_000;
export const MAX_TOTAL_FIGURES: number = 32;
export const MAX_TOTAL_GROUPINGS: number = 3;
export const MAX_TOTAL_STEPS: number = 2016;

/** After a failover, a client names up to this many keys that its node lacks. Beyond that, all keys count as such. */
export const MAX_UNRECEIVED_KEYS = 8192;

/** The CPU time that one Redis command may spend in Lua. */
export const MAX_SCRIPT_MS: number = 20_000;
