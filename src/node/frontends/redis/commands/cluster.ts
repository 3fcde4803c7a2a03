/** The commands with which Redis Cluster clients find the node of each hash slot. They need `--partitions`. */
import { HASH_SLOTS, hashSlotOfBytes, hashSlotOfKey } from '../../../../base/hash-slot.js';
import type { Master } from '../server/cluster-ports.js';
import { type Command, type Commands, type Context, withSubcommands } from '../execution/command.js';
import { bytesOfName } from '../keys/names.js';
import { RedisError } from '../resp/redis-error.js';
import type { Request } from '../resp/request.js';
import { forEachKey } from './databases.js';

const NOTE = 'only [with partitions](#with-partitions)';
/** A partition moves as a whole, so ASKING changes nothing. */
const MODE: Command = { ...clusterCommand(1, ({ reply }) => reply.ok()), mergeNote: NOTE };

export const CLUSTER: Commands = {
  cluster: withSubcommands(() => SUBCOMMANDS, NOTE),
  asking: MODE,
};

const OWN_ID = clusterCommand(2, (context) => context.reply.bulk(mastersFor(context).find(({ isSelf }) => isSelf)?.id));
const NO_REPLICAS = clusterCommand(3, ({ reply }) => reply.array(0));

const SUBCOMMANDS: Commands = {
  slots: clusterCommand(2, slots),
  shards: clusterCommand(2, shards),
  nodes: clusterCommand(2, nodes),
  info: clusterCommand(2, info),
  myid: OWN_ID,
  myshardid: OWN_ID,
  replicas: NO_REPLICAS,
  slaves: NO_REPLICAS,
  keyslot: clusterCommand(3, ({ reply }, request) => reply.integer(hashSlotOfBytes(request.bytesAt(2)))),
  countkeysinslot: { ...clusterCommand(3, countKeys), effects: ['read'] },
  getkeysinslot: {
    ...clusterCommand(4, listKeys),
    effects: ['read'],
  },
};

function clusterCommand(arity: number, run: Command['run']): Command {
  return {
    arity,
    run(context, request) {
      // Clients recognise a single server by this text.
      if (context.route === undefined) throw new RedisError('ERR This instance has cluster support disabled');
      return run(context, request);
    },
  };
}

/** The masters that have an address. If this node advertises none, the client gets the one that it has reached. */
function mastersFor({ server, client }: Context): (Master & NonNullable<Master['address']>)[] {
  const { localAddress } = client.connection;
  const colon = localAddress.lastIndexOf(':');
  const reached = { host: localAddress.slice(0, colon), port: Number(localAddress.slice(colon + 1)), hasTls: false };
  return (server.cluster?.masters(client.port === 'global') ?? []).flatMap((master) => {
    const address = master.address ?? (master.isSelf ? reached : undefined);
    return address === undefined ? [] : [{ ...master, ...address }];
  });
}

function slots(context: Context): void {
  const { reply } = context;
  const rows = mastersFor(context).flatMap((master) => master.ranges.map(([first, last]) => ({ first, last, master })));
  reply.array(rows.length);
  for (const { first, last, master } of rows.sort((a, b) => a.first - b.first)) {
    reply.array(3);
    reply.integer(first);
    reply.integer(last);
    reply.array(4);
    reply.bulk(master.host);
    reply.integer(master.port);
    reply.bulk(master.id);
    reply.map(0);
  }
}

function shards(context: Context): void {
  const { reply } = context;
  const masters = mastersFor(context);
  reply.array(masters.length);
  for (const { id, host, port, hasTls, ranges } of masters) {
    reply.map(2);
    reply.bulk('slots');
    reply.array(2 * ranges.length);
    for (const hashSlot of ranges.flat()) reply.integer(hashSlot);
    reply.bulk('nodes');
    reply.array(1);
    const address = { port, ...(hasTls && { 'tls-port': port }), ip: host, endpoint: host };
    const fields = { id, ...address, role: 'master', 'replication-offset': 0, health: 'online' };
    reply.map(Object.keys(fields).length);
    reply.fields(fields);
  }
}

function nodes(context: Context): void {
  const lines = mastersFor(context).map(({ id, host, port, isSelf, ranges }) => {
    const owned = ranges.map(([first, last]) => ` ${first}-${last}`).join('');
    // After the flags: the node's master, the times of the last ping and pong, and the epoch.
    return `${id} ${host}:${port}@${port} ${isSelf ? 'myself,' : ''}master - 0 0 0 connected${owned}\n`;
  });
  context.reply.bulk(lines.join(''));
}

function info(context: Context): void {
  const masters = mastersFor(context);
  const listed = masters.flatMap(({ ranges }) => ranges).reduce((sum, [first, last]) => sum + last - first + 1, 0);
  const served = masters.reduce((rest, { unserved }) => rest - unserved, listed);
  const fields = {
    // Clients refuse to connect in the state `fail`, so one missing partition must not cause it.
    state: served > 0 ? 'ok' : 'fail',
    slots_assigned: HASH_SLOTS,
    slots_ok: served,
    slots_pfail: 0,
    slots_fail: HASH_SLOTS - served,
    known_nodes: masters.length,
    size: masters.filter(({ ranges }) => ranges.length > 0).length,
    current_epoch: 0,
    my_epoch: 0,
  };
  const lines = Object.entries(fields).map(([name, value]) => `cluster_${name}:${value}\r\n`);
  context.reply.bulk(lines.join(''));
}

function countKeys(context: Context, request: Request): void {
  let count = 0;
  forEachKeyOfHashSlot(context, request, () => count++);
  context.reply.integer(count);
}

function listKeys(context: Context, request: Request): void {
  const limit = request.clamped(3);
  if (limit < 0) throw new RedisError('ERR the number of keys must not be negative');
  const keys: string[] = [];
  forEachKeyOfHashSlot(context, request, (key) => {
    if (keys.length === limit) return;
    keys.push(key);
    context.store.commands.moment.hold(key.length);
  });
  context.reply.bulks(keys.map(bytesOfName));
}

/** Argument 2 is the hash slot. Cost: reads all keys of its partition. */
function forEachKeyOfHashSlot(context: Context, request: Request, visit: (key: string) => void): void {
  const hashSlot = request.integer(2);
  if (hashSlot < 0 || hashSlot >= HASH_SLOTS) throw new RedisError(`ERR hash slots run from 0 to ${HASH_SLOTS - 1}`);
  const { store } = context.route?.useHashSlot(hashSlot) ?? context;
  forEachKey(store, 0, '', (key) => {
    if (hashSlotOfKey(key) === hashSlot) visit(key);
  });
}
