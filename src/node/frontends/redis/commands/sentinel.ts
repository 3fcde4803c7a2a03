/** The commands with which clients find the primary of their region, or read without it. */
import { type Command, type Commands, type Context, refused, withSubcommands } from '../execution/command.js';
import { RedisError } from '../resp/redis-error.js';
import type { Instance } from '../server/sentinel.js';

const NOTE = 'see [queues and locks](queues.md#sentinel-clients)';

export const SENTINEL: Commands = {
  sentinel: withSubcommands(() => SUBCOMMANDS, NOTE),
  role: { arity: 1, mergeNote: NOTE, run: role },
  readonly: readMode(true),
  readwrite: readMode(false),
};

const REPLICAS = aboutMaster(listReplicas);
const SETUP = refused('nodes watch the primary of their region by themselves, and `--sentinel-name` names it');

const SUBCOMMANDS: Commands = {
  'get-master-addr-by-name': query(3, ({ server: { sentinel }, client, reply }, request) => {
    if (sentinel.acceptName(request.text(2))) reply.bulks(sentinel.masterFor(client).address.map(String));
    else reply.nullArray();
  }),
  master: aboutMaster(describeMaster),
  masters: query(2, (context) => {
    const { client, server, reply } = context;
    // Redis Insight would take the node for a mere Sentinel, and not open it as a database.
    if (client.name.startsWith('redisinsight') && client.port !== 'sentinel')
      throw new RedisError("ERR unknown command 'sentinel' for Redis Insight: add the node as a single server");
    reply.array(1);
    describeMaster(context, server.sentinel.name);
  }),
  replicas: REPLICAS,
  slaves: REPLICAS,
  sentinels: aboutMaster((context) => {
    const others = context.server.sentinel.otherSentinelsFor(context.client);
    context.reply.array(others.length);
    for (const other of others) describe(context, other, { flags: 'sentinel' });
  }),
  myid: query(2, ({ server: { sentinel }, reply }) => reply.bulk(sentinel.runIdOf(sentinel.self))),
  ckquorum: aboutMaster(({ server, client, reply }) => {
    const count = server.sentinel.otherSentinelsFor(client).length + 1;
    reply.status(`OK ${count} usable Sentinels. Quorum and failover authorization can be reached`);
  }),
  failover: refused('the primary hands its role over when it stops or is drained'),
  monitor: SETUP,
  remove: SETUP,
  reset: SETUP,
  set: SETUP,
};

function readMode(readsLocally: boolean): Command {
  return {
    arity: 1,
    mergeNote: NOTE,
    run({ client, reply }) {
      client.readsLocally = readsLocally;
      reply.ok();
    },
  };
}

/** Sentinel clients check that the address which they were given is a master. There are no replication offsets. */
function role({ server: { sentinel }, client, reply }: Context): void {
  if (client.port === 'sentinel') {
    reply.array(2);
    reply.bulk('sentinel');
    return reply.bulks([sentinel.name]);
  }
  const own = sentinel.roleFor(client);
  reply.array(own.name === 'master' ? 3 : 5);
  reply.bulk(own.name);
  if (own.name === 'master') {
    reply.integer(0);
    reply.array(own.replicas.length);
    for (const { address } of own.replicas) reply.bulks([...address.map(String), '0']);
    return undefined;
  }
  const [host, port] = own.master ?? ['?', 0];
  reply.bulk(host);
  reply.integer(port);
  reply.bulk(own.isLinked ? 'connected' : 'connect');
  return reply.integer(0);
}

function query(arity: number, answer: Command['run']): Command {
  return {
    arity,
    run(context, request) {
      if (context.route !== undefined)
        throw new RedisError(
          "ERR each partition has its own master: use your client's cluster mode instead of Sentinel",
        );
      answer(context, request);
    },
  };
}

function aboutMaster(answer: (context: Context, name: string) => void): Command {
  return query(3, (context, request) => {
    const name = request.text(2);
    if (!context.server.sentinel.acceptName(name)) throw new RedisError('ERR No such master with that name');
    answer(context, name);
  });
}

function describeMaster(context: Context, name: string): void {
  const { client, server } = context;
  const { sentinel } = server;
  describe(context, sentinel.masterFor(client), {
    name,
    flags: 'master',
    'role-reported': 'master',
    'num-slaves': `${sentinel.replicasFor(client).length}`,
    'num-other-sentinels': `${sentinel.otherSentinelsFor(client).length}`,
    quorum: '1',
  });
}

function listReplicas(context: Context): void {
  const { server, client, reply } = context;
  const [host, port] = server.sentinel.masterFor(client).address;
  const replicas = server.sentinel.replicasFor(client);
  reply.array(replicas.length);
  for (const replica of replicas)
    describe(context, replica, {
      flags: 'slave',
      'role-reported': 'slave',
      'master-link-status': 'ok',
      'master-host': host,
      'master-port': `${port}`,
      'slave-priority': '100',
      'slave-repl-offset': '0',
    });
}

function describe({ server, reply }: Context, { node, address }: Instance, more: Record<string, string>): void {
  const [ip, port] = address;
  const fields = { name: address.join(':'), ip, port: `${port}`, runid: server.sentinel.runIdOf(node), ...more };
  reply.map(Object.keys(fields).length);
  reply.fields(fields);
}
