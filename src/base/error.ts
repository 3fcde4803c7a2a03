/**
 * All errors that a user, a peer or the environment can cause: each has a code from this table, with its cause and
 * remedy. A test compares the table with `docs/reference/errors.md`.
 */
import { exhaustedValueIn } from './exhaustion.js';

/** Each code with its cause and remedy. */
export const ERRORS = {
  BAD_KEY:
    'The key is empty, not a string, starts with the reserved character U+0000, or contains a lone surrogate. Choose another key.',
  KEY_TOO_LONG: 'The key or element is longer than its limit in bytes. Shorten it, or hash the long part.',
  BAD_VALUE:
    'A value is not valid, for the reason in the message. Correct or convert it. A stored value must be JSON-like: null, boolean, number, string, array, plain object or Uint8Array.',
  VALUE_TOO_LARGE: 'The encoded value is over its limit. Split it, or store the data elsewhere and a reference here.',
  BAD_ARGUMENT:
    'An argument is missing, has the wrong type or is out of range. Correct it: the message names it, and what is allowed.',
  TOO_MANY_CONFLICTS:
    'A document update inserts text where too many other insertions were made concurrently; merging it would take too long. Copy the new text into the current document, or into a new one.',
  COUNTER_OVERFLOW: 'The operation would leave the safe integers (±2^53−1) and was refused. Nothing changed.',
  INSUFFICIENT_RIGHTS:
    'This node cannot change the bounded counter by that much. Either the counter is at its limit, or the rest of its balance is assigned to other nodes, which hold the rights to it. The node has requested more rights, so try again, or use a smaller amount. In a new cluster, the message may ask you to run merganser bootstrap first. For `take`, this error means that another node has not yet handed over the document.',
  TYPE_CONFLICT: 'The name is in use as another type. Use that type, delete the key first, or choose another name.',
  TYPE_TAKEN:
    'A data type cannot be registered, because its name, its tag or the code of a method is in use or reserved. Choose others.',
  CONFIG_CONFLICT:
    'The key has other settings (cap, keep, scale or bounds), or the collection has another ttl or too many indexes. Use the same settings in every region, or widen them with the option `raise`, `raiseMax` or `lowerMin`. You can also delete the key, and create it with new settings. For a counter, first wait some seconds after the deletion has reached all nodes.',
  KEY_IN_IMPORT:
    'An import is still writing this key, so the command changed nothing. Repeat it when the key is complete.',
  MISSING_INDEX:
    'The query would read too many documents that it does not return, because no index fits; or `findUnique` has no unique index. Declare the index that the message names. Queries other than `findUnique` can also be allowed to scan. A new index can be used once it is complete, after some seconds at most.',
  UNIQUE_VIOLATION:
    'Another document of the collection has this value in a unique index, so nothing was written. Choose another value, or first change or delete that document; `findUnique` returns it.',
  TOO_MANY_ACTORS:
    'A cluster keeps a record of each node process that has written to it, and has room for about 30,000. Export the data and import it into a new cluster. Restoring a backup does not help, because it includes these records.',
  TOO_MANY_KEYS: 'The store is full: it can hold 67 million keys and elements. Delete some, or use partitions.',
  OUT_OF_MEMORY:
    'A node of the cluster has no memory left for more data, so all regions refuse writes that need memory. Reads and removals continue. Delete data, give the node that the message names more memory, or declare caches; writes are then accepted again without a restart.',
  OVER_BUDGET:
    'Clients and peers together used up the memory that the node reserves for connections. The node closed this connection, which used the most, or refused a new one because it has too many. Read answers as they arrive, request less at a time, and finish messages that you have begun.',
  TRANSACTION_ASYNC:
    'A transaction function returned a promise. Transactions are synchronous: await first, then write.',
  TRANSACTION_NESTED: 'A transaction was started inside another one. Do the work in the outer one.',
  VERSION_CHANGED:
    'A key does not have the expected version, so nothing was done. Read the version and the value again, and repeat the request or transaction.',
  NO_DECIDER:
    'A condition, a unique value or a take needs a decision of the cluster, and this node cannot get one now, so nothing was done. Try again when most regions are reachable, or pass `local: true` to check only at this node.',
  OUTCOME_UNKNOWN:
    'The write has asked the cluster for a decision, and the answer did not arrive, so it may be done. Repeat it with the same id to learn the outcome.',
  NEEDS_DECISION:
    'A synchronous call of an embedded node has a condition, a unique value or a take, and cannot wait for the other nodes. Make it inside `await node.transaction(…)`, or pass `local: true` to check only at this node.',
  ID_REUSED:
    'This id was already used by a write that shares an operation with this one, but has another amount or other operations, so nothing was done. Give each new write its own id or scope.',
  READ_ONLY: 'A snapshot shows one moment and cannot be changed. Write to the store.',
  SNAPSHOT_CLOSED:
    'The snapshot was closed, by the program, or by the node because it was open for too long or took too much memory; the message says which. Take a new one and read it in less time.',
  MALFORMED_MESSAGE:
    'A message does not follow the protocol, or a peer claims writes that were never made or sent. The connection is closed. If the message came from another node, none of it was applied. If it came from a client, the operations before the error were executed.',
  MESSAGE_TOO_LARGE: 'A message is over its limit in bytes. Send smaller batches, or raise the limit on both sides.',
  UNKNOWN_TYPE:
    'A node does not know a data type that the cluster uses, or that is about to be used; the message names both. Register the type in every process before its node is created, or upgrade that node, and restart it. A client that uses a type which its own node lacks ends with this error.',
  UNSUPPORTED_VERSION:
    'The two sides speak different versions of the protocol. Upgrade the side with the lower version. A release works with the one before it.',
  WRONG_CLUSTER: 'The other side belongs to another cluster. Check --cluster, --partitions and --join on both sides.',
  NOT_A_MEMBER:
    'The wrong node answers at the address of a cluster member, so no connection is made. It probably belongs to another cluster that now uses the address, or it is a member that advertises a different address. Give each cluster its own --cluster name, and each node its own address (--advertise); to add the node to this cluster, start it with --join.',
  CLOCK_SKEW:
    'The clocks of the two nodes differ by more than the limit. Synchronise them (NTP); the nodes then link by themselves.',
  STALE_INCARNATION:
    'A process with the same node name was started later, or this node has left its cluster, so this process takes no more writes. Stop it, or restart it to rejoin.',
  EVICTED:
    'An operator evicted this node from its cluster, so this process takes no more writes. A server rejoins by itself when its link returns; an embedded node must be created again.',
  LEAVING: 'The node is leaving its cluster for good: it takes no more writes. Write at another node.',
  MEMBER_ALIVE:
    'The node still runs: this node or another one receives its messages. Stop it first, or force the eviction.',
  MEMBER_DOWN:
    'Deleting a bounded counter erases the changes that other nodes make until they receive the deletion, and a member is down or cut off. Nothing was changed. Try again once it is back or evicted, or use `forceDelete`.',
  TOO_MANY_MEMBERS:
    'The member table is full. If members are gone for good, evict them: ended members make room once all others are up. Give nodes that restart a fixed --node name, so that they keep their row.',
  DIVERGED_WRITES:
    'After a crash, one of the two nodes still has writes that all others have replaced; the message names the node. Take a backup of that node if it may have other writes that no member has. Then restart it without data, with merganser reset: it receives the current data from the others.',
  DUPLICATE_NODE:
    'Another running process has the same node name, so this node takes no writes. A server then exits with status 1, and can join once the other process has stayed away for a while. If both are to run, give each its own --node name.',
  DUPLICATE_LINK: 'Both nodes dialled each other at once, and this connection was the surplus one. Nothing to do.',
  SELF_LINK: 'An address in --join leads to this node itself. That is harmless, unless another node was meant.',
  PEER_SILENT: 'The peer has not sent anything for longer than the limit. The node dials it again by itself.',
  PEER_LEFT: 'The peer closed the link because it is stopping. The node dials it again until it returns.',
  CROSS_PARTITION:
    'The keys of a transaction or command are in different partitions, so nothing was changed. Give them a common hash tag, as in {user:7}:name and {user:7}:calls.',
  PARTITION_UNAVAILABLE:
    'No reachable node serves the partition of the key; other partitions are not affected. Start a node that the message names. If the partition is lost, `merganser partitions reset` creates it again, empty.',
  WRONG_NODE:
    'This node has no copy of the partition of the key. Use the SDK or HTTP, which reach every partition through any node.',
  NOT_READY: 'The node is still joining its cluster. The client tries again by itself.',
  SHUTTING_DOWN: 'The node is stopping. The client reconnects by itself, to this node or another one.',
  SESSION_TAKEN:
    'Another process uses the same client session. This happens when a running process is cloned, for example from a snapshot of a virtual machine. Connect again in each of them.',
  SESSION_EXPIRED:
    'The client had no connection for too long, and the nodes have ended its session. It begins a new one by itself. Whether the rejected writes were executed is unknown.',
  QUEUE_FULL:
    'Too many operations wait for the connection, or at the node for other nodes or a backing store. Await the earlier ones. For the connection, you can also raise `maxQueued`.',
  DISCONNECTED:
    'The connection ended before the operation was answered, and the client cannot repeat it. Its outcome is unknown.',
  WRITES_MISSING:
    'The client has written this key at another node, and has then failed over to a node that has not received that write yet. Nothing was changed. Write the whole value with `set`, or try again once the other node is back.',
  CONNECT_FAILED: 'No endpoint could be reached. Check the address, and that the server runs.',
  NOT_A_NODE:
    'The server at this address is no Merganser node. Check the host, the port, the path, and whether the address begins with ws:// or wss://.',
  TOO_FEW_REGIONS:
    'The write requires more other regions than the cluster has, and was not done. Start a node in another region (merganser start --region NAME --join URL), or use a smaller `durable`.',
  TIMEOUT: 'The answer did not arrive in time; the message names the operation. A write may still have been done.',
  TOO_MANY_SESSIONS:
    'The access token has more sessions with `exactlyOnce` at this node than its limit. Close clients that are not used any more, give each service a token of its own, or connect without `exactlyOnce`. The client tries again by itself: a session ends an hour after its client was lost.',
  TOO_MANY_SUBSCRIPTIONS:
    'The connection holds more subscriptions than its limit, or too many collections of the node have live queries. Close some, or use another connection.',
  ADDRESS_IN_USE: 'Another process listens on the address. Stop it, or choose another address with --listen HOST:PORT.',
  ORIGIN_REFUSED:
    'A web page of another origin tried to connect. Allow its origin with --allow-origin, or serve the page from this node.',
  NOT_AUTHENTICATED:
    "The node requires credentials, and these are missing, wrong, expired or revoked. Clients need an access token: merganser token create NAME --allow 'read,write:PREFIX*' makes one. Commands need the secret: run them in the folder of the node, or add --secret-file.",
  NOT_ALLOWED:
    'The access token does not permit the operation. The message names the missing permission: create a token that has it.',
  NO_CREDENTIALS:
    'Other machines can reach the address, but the node has no secret, so everyone could read, change and delete its data. Start it with --secret-file, on a loopback address, or with --insecure on a network that you trust.',
  WRONG_SECRET:
    'The two nodes do not have the same cluster secret. Give all nodes of a cluster the same file with --secret-file.',
  BAD_CERTIFICATE:
    'A certificate cannot be used: it is missing, expired or not valid yet, does not fit its key or the address, comes from another authority, or names another node. The message says which.',
  TLS_REQUIRED:
    'The node accepts only connections with TLS 1.2 or newer from other machines. Use an address that begins with wss:// or https://.',
  BAD_INVITATION:
    'An invitation is incomplete, expired or used, or another node issued it. It also ends when the secret of the cluster is replaced, or the access token revoked that requested it. Print a new one with merganser invite. A node with several secrets issues none: first remove the old one.',
  HOST_REFUSED:
    'A request addressed the node by a host name that is not its own. If it is one, for example that of a proxy, allow it with --allow-host. Otherwise a web page tried to reach the node under the name of the page. A node without a secret also refuses all requests through a proxy.',
  BAD_CONFIG: 'A setting is wrong. The message names it, its source and the allowed values.',
  SERVICE_FAILED:
    'The service of the node could not be changed, or its log not be read. The message has the reason. Services need systemd and the rights of an administrator: repeat the command with sudo. Without systemd, start the node with merganser start, and stop it with Ctrl-C or SIGTERM.',
  BAD_DATA_FOLDER:
    'The data folder cannot be used. The message says why: another process uses it, it belongs to another cluster, it is damaged, or a newer release wrote it. Nothing in it was changed; the message names the remedy.',
  BAD_BACKUP:
    'The file is no complete backup that this release can read, has another number of partitions, or lacks the signature of this cluster. Nothing was restored. The message has the reason, and where a damaged file ends. If the file is damaged, copy it again or use another backup.',
  DISK_FAILED:
    'The disk does not accept data; the message has the cause. Free space, or replace the disk. A node goes on in memory meanwhile and tries again every few seconds.',
  NO_DATA_FOLDER:
    'The write was to be kept on disk, and the node keeps its data in memory only. Start it with --data DIR, or use a number of regions.',
  NOT_FOUND: 'Nothing has this name or address. Check its spelling.',
  BAD_RANGE: 'The requested range of bytes begins after the end of the object. Request an earlier one.',
  BUCKET_NOT_EMPTY: 'The bucket still contains objects. Delete these first.',
  OBJECT_UNAVAILABLE:
    'The object exists, but its bytes are damaged or on nodes that this one cannot reach; the message names the object. Try again when all nodes are back, or store the object again.',
  NO_SECOND_COPY:
    'The write needs a second node, so nothing was stored. For the durability `replica`, start another node in the same region. For an object, the node has no data folder, and no other node took the bytes. Try again; if the error returns, give the other nodes more room (--objects-memory, --objects-disk) or an address that this node can reach (--advertise), or start this node with --data.',
  BACKING_STORE_FAILED:
    'The backing store of objects, such as S3, refused a request or cannot be reached; the message has its reason. Check the address, the credentials and the permissions of --objects. Changes that were acknowledged wait, and are written when the store accepts them. merganser failed-uploads lists them, and merganser discard-upload gives one up.',
  BAD_CHECKSUM:
    'The backing store sent other bytes than those of the object, so the read was ended before its last bytes, and nothing was cached. Try again; if the error returns, the object is damaged there.',
  INTERNAL_ERROR: 'An unexpected error; the node keeps running. Its log has the details: please report them.',
  REPLICAS_DIFFER:
    'Two nodes have received the same writes but hold different data, because of a fault in memory or software. Missing data is repaired automatically. If values differ, inspect the keys and run merganser verify --repair.',
  BAD_TOKEN:
    'The session token is damaged, or this version does not know its format. Start a new session, and store tokens unchanged.',
  BAD_CURSOR:
    'The cursor is damaged or belongs to another log or stream. Store cursors unchanged; without one, reading begins at the oldest entry.',
  LOST_WRITES:
    'A node crashed or stopped before it had sent its last writes, such as those that a session token covers, so no node has them. Write them again, or continue without them.',
} as const;

export type ErrorCode = keyof typeof ERRORS;

/**
 * An expected failure with a stable `code`. `message` describes this case, `ERRORS[code]` the cause and remedy in
 * general.
 */
export class MerganserError extends Error {
  override readonly name = 'MerganserError';
  readonly code: ErrorCode;
  /** For a client's write: true if its outcome is unknown. If false, the write was not done and can be repeated. */
  readonly mayBeDone: boolean;
  /** What a write such as `take` has returned, if the node has executed it but not confirmed it. */
  declare readonly result?: unknown;
  /** With INSUFFICIENT_RIGHTS: true if the counter's value, as the node knows it, has no room for the change. */
  declare readonly exhausted?: boolean;

  constructor(code: ErrorCode, message: string, mayBeDone = false, result?: unknown) {
    // Double the depth of the stack trace for this error, so that it reaches the application's code. V8 records ten
    // calls by default, and a write passes through more than ten within the store.
    const limit: unknown = Reflect.get(Error, 'stackTraceLimit');
    if (typeof limit === 'number') Reflect.set(Error, 'stackTraceLimit', 2 * limit);
    super(message);
    if (typeof limit === 'number') Reflect.set(Error, 'stackTraceLimit', limit);
    this.code = code;
    this.mayBeDone = mayBeDone || code === 'OUTCOME_UNKNOWN';
    if (result !== undefined) this.result = result;
    if (code === 'INSUFFICIENT_RIGHTS') this.exhausted = exhaustedValueIn(message) !== undefined;
  }

  /**
   * Returns a copy whose stack begins here. This brings the caller's line into the stack of an error that was created
   * in an event handler, or deeper than the calls that V8 records.
   */
  withNewStack(): MerganserError {
    return new MerganserError(this.code, this.message, this.mayBeDone, this.result);
  }
}

/** Returns a MerganserError unchanged. Wraps any other error in an INTERNAL_ERROR that says where it was thrown. */
export function asMerganserError(error: unknown): MerganserError {
  if ((error as Error | undefined)?.name === 'MerganserError') return error as MerganserError;
  const [text = String(error), where = ''] = (error instanceof Error ? error.stack : undefined)?.split('\n') ?? [];
  return new MerganserError('INTERNAL_ERROR', `unexpected ${text} ${where.trim()}`);
}

/** Whether a string that came from outside is one of our codes. */
export function isErrorCode(code: string): code is ErrorCode {
  return Object.hasOwn(ERRORS, code);
}
