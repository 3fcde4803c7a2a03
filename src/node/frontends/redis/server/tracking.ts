/**
 * CLIENT TRACKING: tells clients which keys to drop from their caches. It reads the changes feed, so it also reports
 * the writes of other protocols and regions. Cost: nothing while no client tracks.
 */
import { withoutMark } from '../../../../base/databases.js';
import { isReservedName } from '../../../../store/api/reserved-data.js';
import type { Frontend } from '../../../service/frontend.js';
import type { Client } from '../connections/client.js';
import type { Keyspace } from '../keys/keyspace.js';
import { bytesOfName } from '../keys/names.js';
import type { ReplyWriter } from '../resp/reply-writer.js';

export interface TrackingOptions {
  /** `bcast` reports all keys with a prefix. The other modes report a key once after the client has read it. */
  readonly mode: 'bcast' | 'optin' | 'optout' | undefined;
  readonly prefixes: readonly string[];
  /** The client that receives the messages; 0 for the tracking client itself. */
  readonly redirect: number;
  readonly skipsOwnWrites: boolean;
}

const CHANNEL = '__redis__:invalidate';
/** The memory of a remembered key besides its name, and of each of its readers. */
const [KEY_BYTES, READER_BYTES] = [250, 40];

export class Tracking {
  readonly #clients: ReadonlyMap<number, Client>;
  readonly #maxBytes: number;
  readonly #trackers = new Map<number, TrackingOptions>();
  readonly #broadcasts = new Map<number, TrackingOptions>();
  /** The IDs of the clients that may have cached each key, oldest key first. */
  readonly #readers = new Map<string, Set<number>>();
  readonly #feeds = new Map<Keyspace, { position: number; readonly vanished: Set<string>; end(): void }>();
  /** The clients whose invalidations may not have been sent yet. */
  readonly #unflushed = new Set<number>();
  #bytes = 0;

  /** @param maxBytes beyond this memory, the oldest keys are invalidated early */
  constructor(clients: ReadonlyMap<number, Client>, maxBytes: number) {
    this.#clients = clients;
    this.#maxBytes = maxBytes;
  }

  get clientCount(): number {
    return this.#trackers.size;
  }

  get keyCount(): number {
    return this.#readers.size;
  }

  optionsOf({ id }: Client): TrackingOptions | undefined {
    return this.#trackers.get(id);
  }

  /** Whether the client tracks keys, or receives the invalidations of another. */
  involves({ id, subscriptions }: Client): boolean {
    return this.#trackers.has(id) || subscriptions.channel.has(CHANNEL);
  }

  start({ id }: Client, options: TrackingOptions): void {
    this.#trackers.set(id, options);
    if (options.mode === 'bcast') this.#broadcasts.set(id, options);
  }

  stop({ id }: Client): void {
    this.#broadcasts.delete(id);
    if (!this.#trackers.delete(id) || this.#trackers.size > 0) return;
    for (const feed of this.#feeds.values()) feed.end();
    this.invalidateAll();
  }

  noteRead(client: Client, key: string): void {
    const options = this.#trackers.get(client.id);
    if (options === undefined || options.mode === 'bcast') return;
    // CLIENT CACHING reverses the default of the mode.
    if ((options.mode === 'optin') !== client.hasCachingException) return;
    const readers = this.#readers.get(key) ?? new Set();
    if (readers.has(client.id)) return;
    this.#bytes += READER_BYTES + (readers.size === 0 ? KEY_BYTES + key.length : 0);
    this.#readers.set(key, readers.add(client.id));
    if (this.#bytes <= this.#maxBytes) return;
    for (const oldest of this.#readers.keys()) {
      this.#invalidate(oldest);
      if (this.#bytes < 0.9 * this.#maxBytes) return;
    }
  }

  /** Reports the changes of a keyspace since the last call. @param writer the client that has made them, if any */
  report(keyspace: Keyspace, writer?: Client): void {
    const feed = this.#feeds.get(keyspace);
    if (feed === undefined) return this.#follow(keyspace);
    const { commands } = keyspace.store;
    const from = feed.position;
    feed.position = commands.sealFeed();
    if (feed.position === from && feed.vanished.size === 0) return;
    // A command can merge parts of a large frame, which are not its own writes.
    const author = commands.isMerging ? undefined : writer;
    this.#reportKeys(commands.keysChangedAfter(from), author);
    this.#reportKeys(feed.vanished);
    feed.vanished.clear();
  }

  /** Call it before a writer gets its replies. Otherwise it could go on to read the old value from a cache. */
  flush(): void {
    if (this.#unflushed.size === 0) return;
    for (const id of this.#unflushed) this.#clients.get(id)?.connection.flush();
    this.#unflushed.clear();
  }

  /** Tells all clients to empty their caches. */
  invalidateAll(): void {
    this.#readers.clear();
    this.#bytes = 0;
    for (const [{ store }, feed] of this.#feeds) feed.position = store.commands.sealFeed();
    for (const id of this.#trackers.keys()) this.#send(id, undefined);
  }

  #follow(keyspace: Keyspace): void {
    const { service, store } = keyspace;
    const vanished = new Set<string>();
    const end = (): void => {
      this.#feeds.delete(keyspace);
      service.frontends.delete(frontend);
      store.commands.onVanished = undefined;
    };
    // This node learns nothing more about the keys of a partition that has left.
    const leave = (): void => {
      end();
      this.invalidateAll();
    };
    const frontend: Frontend = { push: () => this.report(keyspace), disconnect: leave, close: leave };
    service.frontends.add(frontend);
    store.commands.onVanished = (key) => vanished.add(key);
    this.#feeds.set(keyspace, { position: store.commands.sealFeed(), vanished, end });
  }

  #reportKeys(changed: ReadonlySet<string>, writer?: Client): void {
    const keys = [...changed].filter((key) => !isReservedName(key));
    for (const key of keys) this.#invalidate(key, writer);
    for (const [id, { prefixes }] of this.#broadcasts)
      for (const prefix of prefixes)
        this.#send(
          id,
          keys.filter((key) => withoutMark(key).startsWith(prefix)),
          writer,
        );
  }

  #invalidate(key: string, writer?: Client): void {
    const readers = this.#readers.get(key);
    if (readers === undefined) return;
    this.#readers.delete(key);
    this.#bytes -= KEY_BYTES + key.length + READER_BYTES * readers.size;
    for (const id of readers) if (!this.#broadcasts.has(id)) this.#send(id, [key], writer);
  }

  /** @param keys undefined for all keys */
  #send(id: number, keys: readonly string[] | undefined, writer?: Client): void {
    const [client, options] = [this.#clients.get(id), this.#trackers.get(id)];
    if (client === undefined || options === undefined || (options.skipsOwnWrites && client === writer)) return;
    const receiver = options.redirect === 0 ? client : this.#clients.get(options.redirect);
    const shown = keys?.filter((key) => (receiver ?? client).permissions.allows('read', key));
    if (shown?.length === 0) return;
    if (receiver === undefined) {
      if (client.respVersion === 3) client.connection.push((reply) => writeBrokenRedirect(reply, options.redirect));
    } else if (receiver.respVersion === 3 || receiver.isSubscribed) {
      receiver.connection.push((reply) => reply.withoutLimit(() => writeInvalidation(reply, shown)));
      this.#unflushed.add(receiver.id);
    }
  }
}

function writeInvalidation(reply: ReplyWriter, keys: readonly string[] | undefined): void {
  const words = reply.respVersion === 3 ? ['invalidate'] : ['message', CHANNEL];
  reply.push(words.length + 1);
  for (const word of words) reply.bulk(word);
  if (keys === undefined) reply.null();
  else reply.bulks(keys.map(bytesOfName));
}

function writeBrokenRedirect(reply: ReplyWriter, id: number): void {
  reply.push(2);
  reply.bulk('tracking-redir-broken');
  reply.integer(id);
}
