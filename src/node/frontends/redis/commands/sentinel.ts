/** The commands with which clients find the primary of their region, or read without it. */
import { type Command, type Commands, type Context, withSubcommands } from '../execution/command.js';
import { RedisError } from '../resp/redis-error.js';
import { type Address, MASTER_NAME } from '../server/sentinel.js';

const NOTE = 'see [queues and locks](queues.md)';

export const SENTINEL: Commands = {
  sentinel: withSubcommands(() => SUBCOMMANDS, NOTE),
  role: { arity: 1, mergeNote: NOTE, run: role },
  readonly: readMode(true),
  readwrite: readMode(false),
};

const REPLICAS = query(3, (context) => {
  const { sentinel } = context.server;
  listOthers(context, sentinel.primaryFor(context.client) ?? sentinel.self, 'slave');
});

const SUBCOMMANDS: Commands = {
  'get-master-addr-by-name': query(3, ({ server, client, reply }) =>
    reply.bulks(server.sentinel.masterFor(client).map(String)),
  ),
  master: query(3, describeMaster),
  masters: query(2, (context, name) => {
    // Redis Insight would take the node for a mere Sentinel, and not open it as a database.
    if (context.client.name.startsWith('redisinsight'))
      throw new RedisError("ERR unknown command 'sentinel' for Redis Insight: add the node as a single server");
    context.reply.array(1);
    describeMaster(context, name);
  }),
  replicas: REPLICAS,
  slaves: REPLICAS,
  sentinels: query(3, (context) => listOthers(context, context.server.sentinel.self, 'sentinel')),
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
  const primary = sentinel.primaryFor(client);
  if (primary === undefined || (primary === sentinel.self && !client.isGuest)) {
    reply.array(3);
    reply.bulk('master');
    reply.integer(0);
    return reply.array(0);
  }
  const [host, port] = sentinel.masterFor(client);
  reply.array(5);
  reply.bulk('slave');
  reply.bulk(host);
  reply.integer(port);
  reply.bulk('connected');
  reply.integer(0);
}

function query(arity: number, answer: (context: Context, name: string) => void): Command {
  return {
    arity,
    run(context, request) {
      if (context.route !== undefined)
        throw new RedisError(
          "ERR each partition has its own master: use your client's cluster mode instead of Sentinel",
        );
      const name = request.count > 2 ? request.text(2) : MASTER_NAME;
      context.server.sentinel.noteName(name);
      answer(context, name);
    },
  };
}

function describeMaster(context: Context, name: string): void {
  const { sentinel } = context.server;
  const others = `${sentinel.nodes().length - 1}`;
  const fields = { name, flags: 'master', 'num-slaves': others, 'num-other-sentinels': others, quorum: '1' };
  describe(context, sentinel.masterFor(context.client), fields);
}

function listOthers(context: Context, except: string, flags: 'slave' | 'sentinel'): void {
  const { server, client, reply } = context;
  const nodes = server.sentinel.nodes().filter((node) => node !== except);
  const addresses = nodes.map((node) => server.sentinel.addressOf(node, client)).filter((one) => one !== undefined);
  reply.array(addresses.length);
  for (const address of addresses)
    describe(context, address, {
      name: address.join(':'),
      flags,
      ...(flags === 'slave' && { 'master-link-status': 'ok' }),
    });
}

function describe({ reply }: Context, [ip, port]: Address, fields: Readonly<Record<string, string>>): void {
  reply.map(Object.keys(fields).length + 2);
  reply.fields({ ...fields, ip, port: `${port}` });
}
