/** Reads and writes a whole key at a server with the Redis protocol. */
import type { Redis } from 'ioredis';
import { type Content, contentIn, payloadOf } from '../../node/frontends/redis/dump/payload.js';
import { RedisError } from '../../node/frontends/redis/resp/redis-error.js';
import { type ExpiringContent, isKeyDb, readMemberExpiries, withMemberExpiries } from './member-expiries.js';
import { batchesOf, isRefusal, readByCommands } from './plain-reads.js';

export interface KeyValue extends ExpiringContent {
  /** Like `slackMs`, for the fields of a hash. Undefined if their expiries are exact. */
  readonly fieldSlackMs?: number;
  /** The result of DUMP, which has more details of a stream than `payloadOf` writes. */
  readonly payload?: Buffer;
  /** By the clock of this process; infinite for never. */
  readonly expireAt: number;
  /** How much earlier the key may really expire, because reading it took time. */
  readonly slackMs: number;
}

/** Special replies of PTTL. */
const [NO_KEY, NO_EXPIRY] = [-2, -1];
/** A RESTORE that takes longer has noticeably delayed the expiry. */
const SLOW_MS = 500;

/** Undefined if the key does not exist. Errors: refusals. */
export async function readKey(server: Redis, key: Buffer): Promise<KeyValue | undefined> {
  const [value, hasMemberExpiries] = await Promise.all([readValue(server, key), isKeyDb(server)]);
  if (value === undefined || !hasMemberExpiries) return value;
  const { content, expireAt, slackMs } = value;
  const began = Date.now();
  const expiries = await readMemberExpiries(server, key, content);
  // Without the payload, which only KeyDB and the nodes of this release can restore.
  return { ...withMemberExpiries(content, expiries), expireAt, slackMs, fieldSlackMs: Date.now() - began };
}

async function readValue(server: Redis, key: Buffer): Promise<KeyValue | undefined> {
  const began = Date.now();
  // Send PTTL after DUMP, so that it reveals a key that has expired or was deleted in between.
  const [dump, ttl] = await Promise.all([server.dumpBuffer(key).catch(asRefusal), server.pttl(key)]);
  if (dump === null || ttl === NO_KEY) return undefined;
  const expiry = {
    expireAt: ttl === NO_EXPIRY ? Number.POSITIVE_INFINITY : Date.now() + ttl,
    slackMs: Date.now() - began,
  };
  const decoded = dump instanceof Error ? dump : decode(dump);
  if (decoded instanceof Error) {
    const content = await readByCommands(server, key, decoded);
    return content && { content, ...expiry };
  }
  return { content: decoded, ...(decoded.type !== 'hash' && { payload: dump as Buffer }), ...expiry };
}

/** Replaces a key. Errors: refusals. */
export async function writeKey(server: Redis, key: Buffer, { content, payload, expireAt }: KeyValue): Promise<void> {
  const began = Date.now();
  // RESTORE takes 0 for "no expiry".
  const ttl = (): number => (Number.isFinite(expireAt) ? Math.max(1, expireAt - Date.now()) : 0);
  const bytes = payload ?? payloadOf(withoutFieldExpiries(content), () => undefined);
  await server.restore(key, ttl(), bytes, 'REPLACE');
  if (ttl() > 0 && Date.now() - began > SLOW_MS) await server.pexpire(key, ttl());
  if (content.type !== 'hash') return;
  for (const fields of batchesOf(content.fields.filter(([, , time]) => time !== undefined)))
    await Promise.all(fields.map(([name, , time]) => server.call('HPEXPIREAT', key, `${time}`, 'FIELDS', 1, name)));
}

/** Redis and Valkey refuse each other's form of expiring fields. */
function withoutFieldExpiries(content: Content): Content {
  return content.type === 'hash'
    ? { type: 'hash', fields: content.fields.map(([name, value]) => [name, value]) }
    : content;
}

function decode(payload: Buffer): Content | Error {
  try {
    return contentIn(payload, () => undefined);
  } catch (error) {
    if (error instanceof RedisError) return error;
    throw error;
  }
}

function asRefusal(error: unknown): Error {
  if (isRefusal(error)) return error;
  throw error;
}
