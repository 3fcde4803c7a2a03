/**
 * KeyDB's EXPIREMEMBER lets single members of hashes, sets and sorted sets expire. These expiries are not part of a
 * value: a dump.rdb has them after their key, and a server tells them with `PTTL key member`. At a node, only the fields
 * of hashes can expire. Sources: rdb.cpp and expire.cpp in KeyDB.
 */
import type { Redis } from 'ioredis';
import type { Content } from '../../node/frontends/redis/dump/payload.js';
import { batchesOf, isRefusal } from './plain-reads.js';

/** The times of expiry, by the names of the members in Latin-1. */
export type MemberExpiries = Map<string, number>;

export interface ExpiringContent {
  readonly content: Content;
  /** Set if members of a set or sorted set expire, which `content` cannot express. */
  readonly hasExpiringMembers?: boolean;
}

export const LOST_EXPIRIES = 'the target gets its members without their expiries, which only fields of hashes can have';

const keyDbServers = new WeakMap<Redis, Promise<boolean>>();

/** Asks each server only once. */
export function isKeyDb(server: Redis): Promise<boolean> {
  const known =
    keyDbServers.get(server) ??
    server.info().then(
      (info) => /^mvcc_depth:/m.test(info),
      (error: unknown) => {
        if (isRefusal(error)) return false;
        keyDbServers.delete(server);
        throw error;
      },
    );
  keyDbServers.set(server, known);
  return known;
}

/** Errors: refusals. */
export async function readMemberExpiries(server: Redis, key: Buffer, content: Content): Promise<MemberExpiries> {
  const expiries: MemberExpiries = new Map();
  for (const names of batchesOf(membersOf(content)))
    await Promise.all(
      names.map(async (name) => {
        const ttl = Number(await server.call('PTTL', key, name));
        if (ttl >= 0) expiries.set(name.toString('latin1'), Date.now() + ttl);
      }),
    );
  return expiries;
}

export function withMemberExpiries(content: Content, expiries: MemberExpiries): ExpiringContent {
  if (expiries.size === 0) return { content };
  if (content.type !== 'hash') return { content, hasExpiringMembers: true };
  const fields = content.fields.map(([name, value]) => {
    const time = expiries.get(name.toString('latin1'));
    return time === undefined ? ([name, value] as const) : ([name, value, time] as const);
  });
  return { content: { type: 'hash', fields } };
}

function membersOf(content: Content): readonly Buffer[] {
  if (content.type === 'hash') return content.fields.map(([name]) => name);
  if (content.type === 'zset') return content.members.map(([name]) => name);
  return content.type === 'set' ? content.items : [];
}
