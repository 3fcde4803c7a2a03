/** Commands about the disk. A node writes its journal all the time, so most only request an fsync and wait for it. */
import { ON_DISK } from '../../../../protocol/request.js';
import { atLeast, type Blocked, type Commands, type Context } from '../execution/command.js';
import type { Keyspace } from '../keys/keyspace.js';
import { RedisError, syntaxError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { coverMovedWrites } from '../relay/session.js';

const NO_DISK = 'the node keeps its data in memory only: start it with --data DIR';

/** The servers at which BGREWRITEAOF is running. */
const rewriting = new WeakSet<object>();

export const SAVING: Commands = {
  bgsave: {
    arity: atLeast(1),
    isAdministrative: true,
    mergeNote: 'syncs the journal; `merganser backup` writes a file',
    run: bgsave,
  },
  bgrewriteaof: {
    arity: 1,
    isAdministrative: true,
    mergeNote: 'begins `merganser compact`, at all members; the log has the result',
    run: rewrite,
  },
  lastsave: {
    arity: 1,
    run({ server, reply }) {
      if (server.keyspaces.every((keyspace) => isOnDisk(keyspace, keyspace.store.dot))) server.savedAt = Date.now();
      reply.integer(Math.floor(server.savedAt / 1000));
    },
  },
  waitaof: { arity: 4, mergeNote: "waits for this node's disk only", run: waitForDisk },
};

function isOnDisk({ service }: Keyspace, dot: number): boolean {
  return service.durability.copies.isOnDisk?.(dot) === true;
}

function bgsave({ server, reply }: Context, request: Request): void {
  if (!request.endsWithOptional(1, 'schedule')) throw syntaxError();
  if (server.service.durability.copies.isOnDisk === undefined) throw new RedisError(`ERR ${NO_DISK}`);
  const isSaving = (): boolean => server.keyspaces.some((keyspace) => keyspace.isSaving);
  if (isSaving()) throw new RedisError('ERR Background save already in progress');
  for (const keyspace of server.keyspaces) {
    keyspace.isSaving = true;
    const becameDurable = (): void => {
      keyspace.isSaving = false;
      if (!isSaving()) server.savedAt = Date.now();
    };
    keyspace.service.durability.wait(ON_DISK, keyspace.store.dot, { becameDurable }, 0, 0);
  }
  reply.status('Background saving started');
}

function rewrite({ server, reply }: Context): void {
  const { internalErrors, log, waits } = server.service;
  if (rewriting.has(server)) throw new RedisError('ERR Background append only file rewriting already in progress');
  rewriting.add(server);
  void waits.erasure
    .compact()
    .then(({ waiting }) => log[waiting.length > 0 ? 'warn' : 'info']({ waiting }, 'compacted the data folders'))
    .catch((error: unknown) => log.warn({ error: internalErrors.report(error).message }, 'could not compact'))
    .finally(() => rewriting.delete(server));
  const awaited = waits.erasure.obstacles().join(', ');
  reply.status(`Background append only file rewriting started${awaited && `; deleted data waits for ${awaited}`}`);
}

/** WAITAOF NUMLOCAL NUMREPLICAS TIMEOUT */
function waitForDisk({ server, route, client, reply }: Context, request: Request): Blocked {
  const [local, replicas] = [request.integer(1), request.integer(2)];
  const timeoutMs = request.integer(3, 'ERR timeout is not an integer or out of range');
  if (timeoutMs < 0) throw new RedisError('ERR timeout is negative');
  if (local < 0 || local > 1 || replicas < 0) throw new RedisError('ERR value is out of range');
  if (local === 1 && server.service.durability.copies.isOnDisk === undefined)
    throw new RedisError(`ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled: ${NO_DISK}`);
  if (replicas > 0 && timeoutMs === 0 && !client.isInExec && !client.isInScript)
    throw new RedisError('ERR other nodes do not confirm their disks: use WAITAOF 1 0, and WAIT');
  coverMovedWrites(client, server);
  const lastWrites = [server.keyspace, ...(route?.used() ?? [])].map(
    (keyspace) => [keyspace, keyspace.store.dot] as const,
  );
  const isSaved = (): boolean => lastWrites.every(([keyspace, dot]) => isOnDisk(keyspace, dot));
  const replyCounts = (): void => {
    reply.array(2);
    reply.oneOrZero(isSaved());
    reply.integer(0);
  };
  return {
    timeoutMs,
    attempt() {
      if (Number.isFinite(route?.takeRegionsOfMoved()))
        throw new RedisError('ERR WRONG_NODE a partition has moved, so this node cannot confirm its earlier writes');
      const isDone = replicas === 0 && (local === 0 || isSaved());
      if (isDone) replyCounts();
      return isDone;
    },
    replyTimeout: replyCounts,
    watch(changed) {
      const waiter = { becameDurable: changed };
      for (const [{ service }, dot] of lastWrites) service.durability.wait(ON_DISK, dot, waiter, 0, 0);
      client.onUsedCopyEnd = changed;
      return () => {
        client.onUsedCopyEnd = undefined;
        for (const [{ service }] of lastWrites) service.durability.forget(waiter);
      };
    },
  };
}
