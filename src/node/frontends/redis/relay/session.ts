/** What a client has set on its connection. It moves with the connection from node to node, as JSON. */
import type { KeyWatch } from '../../../../store/api/handles.js';
import { reservedPrefix } from '../../../../store/api/reserved-data.js';
import type { Client, SubscriptionKind } from '../connections/client.js';
import type { Context } from '../execution/command.js';
import { encodeRequest, RequestReader } from '../resp/request-reader.js';

/** Replaces a watch that began at another node. */
export const MOVED_WATCH: KeyWatch = { hasChanged: () => true, end: () => undefined };
const KINDS: readonly SubscriptionKind[] = ['channel', 'pattern', 'shard'];
const COPIED = [
  'respVersion',
  'name',
  'library',
  'libraryVersion',
  'replyMode',
  'readsLocally',
  'hasQueueFailed',
] as const;

export interface Session extends Pick<
  Client,
  (typeof COPIED)[number] | 'token' | 'database' | 'port' | 'hasUsedPrimary'
> {
  readonly address: string;
  readonly localAddress: string;
  readonly subscriptions: readonly (readonly [SubscriptionKind, string])[];
  readonly isMonitor: boolean;
  readonly watched: readonly string[];
  /** The requests since MULTI, in Base64. */
  readonly queue: string | undefined;
}

export function encodeSession({ client, server }: Context): Buffer {
  const { token, database, port, hasUsedPrimary, connection, queue } = client;
  const session: Session = {
    ...copiedFrom(client),
    token,
    database,
    port,
    hasUsedPrimary,
    address: connection.address,
    localAddress: connection.localAddress,
    subscriptions: KINDS.flatMap((kind) => Array.from(client.subscriptions[kind], (name) => [kind, name] as const)),
    isMonitor: server.monitors.has(client),
    watched: [...client.watched.keys()],
    queue: queue && Buffer.concat(queue.map((request) => encodeRequest(request.all()))).toString('base64'),
  };
  return Buffer.from(JSON.stringify(session));
}

export function decodeSession(parts: readonly Uint8Array[]): Session {
  return JSON.parse(Buffer.concat(parts).toString()) as Session;
}

/** This node checks the token again, and so applies the client's own permissions. Errors: NOT_AUTHENTICATED. */
export function restoreSession({ client, server }: Context, session: Session): void {
  if (session.token === undefined) client.connection.logOut();
  else client.connection.authenticate(session.token);
  Object.assign(client, copiedFrom(session));
  client.hasUsedPrimary = client.hasWritesElsewhere = session.hasUsedPrimary;
  client.select(session.database);
  for (const [kind, name] of session.subscriptions) server.channels.subscribe(client, kind, name);
  if (session.isMonitor) server.monitors.add(client);
  for (const key of session.watched) client.watched.set(key, MOVED_WATCH);
  if (session.queue === undefined) return;
  client.queue = [];
  const reader = new RequestReader();
  reader.request.keyPrefix = client.keyPrefix;
  reader.add(Buffer.from(session.queue, 'base64'));
  while (reader.next()) client.enqueue(reader.request);
}

/** Waits follow this node's last write. By causal order, a new one also covers the client's at previous primaries. */
export function coverMovedWrites(client: Client, { keyspace: { store } }: Context['server']): void {
  if (client.hasWritesElsewhere)
    store.withoutMemoryCheck(() => store.reservedRegister(reservedPrefix('redisWait')).set(store.dot));
  client.hasWritesElsewhere = false;
}

function copiedFrom(source: Pick<Client, (typeof COPIED)[number]>): typeof source {
  return Object.fromEntries(COPIED.map((field) => [field, source[field]])) as typeof source;
}
