/**
 * The Redis commands, by their complexity. Samples are separated by `|`. A sample with `;` has several commands, and
 * stands for those in capitals. `~` is a space within an argument.
 */
import { COMMANDS } from '../../src/node/frontends/redis/execution/command-table.js';
import { type Cost, filledIn, fixturesIn, type Row } from './row.js';
import type { World } from './world.js';

const SHA = 'e0e1f9fabfc9d4800c877a703b823ac0578ff8db';
const LIBRARY =
  "#!lua~name=lib\nredis.register_function{function_name='one',callback=function()~return~1~end,flags={'no-writes'}}";
const LATER = 4_000_000_000;
const FIELD = 'FIELDS 1 m$i';

const SAMPLES: Partial<Record<Cost, string>> = {
  1: `INCR @counter | DECR @counter | INCRBY @counter 2 | DECRBY @counter 2 | INCRBYFLOAT @out 0.5 | STRLEN @register | GETBIT @register 9
    | HSETNX @map new$i x | HINCRBY @map m$i 1 | HINCRBYFLOAT @map m$i 0.5 | HGET @map m$i | HEXISTS @map m$i | HSTRLEN @map m$i | HLEN @map
    | LLEN @list | SMOVE @set @out m$i | SCARD @set | SISMEMBER @set m$i | ZCARD @sorted | ZSCORE @sorted m$i | XLEN @stream
    | GEODIST @geo m0 m$i | MG.GAUGE.INCR @gauge | MG.GAUGE.DECR @gauge | MG.GAUGE.GET @gauge | MG.PRESENCE.HAS @presence m$i
    | MG.PRESENCE.COUNT @presence | MG.LEASE pbx 3600000 | MG.BOUNDED.INCR @bounded | MG.BOUNDED.DECR @bounded | MG.BOUNDED.GET @bounded
    | MG.BOUNDED.AVAILABLE @bounded | MG.LOG.APPEND @log x | MG.LOG.SIZE @log | MG.WINDOW.ADD @window | TYPE @map
    | EXPIRE @map 6$i0 | PEXPIRE @map 6$i0000 | EXPIREAT @map ${LATER} | PEXPIREAT @map ${LATER}000 | PERSIST @map | TTL @map | PTTL @map
    | EXPIRETIME @map | PEXPIRETIME @map | MULTI ; DISCARD | exists @key ; DBSIZE | SELECT 0 | PING | ECHO x | TIME | LASTSAVE | ROLE | WAIT 0 0
    | OBJECT ENCODING @map | CLIENT ID | HELLO 2 | exists @key ; INFO | CONFIG GET maxmemory | SLOWLOG LEN | LATENCY LATEST | MODULE LIST | ACL WHOAMI | COMMAND COUNT`,
  k: `APPEND @register x | SETRANGE @register 5 y | SETBIT @register 9 0 | BITFIELD @register INCRBY u8 0 1
    | SET @out x | SETNX @out x | SETEX @out 60 x | PSETEX @out 60000 x | MSET @out x | MSETNX @out x | MGET @key:1 @key:2
    | GETRANGE @register 5 14 | SUBSTR @register 5 14 | BITFIELD_RO @register GET u8 0 | HSET @map m$i x | HMSET @map m$i x | HDEL @map m$i
    | HMGET @map m0 m$i | HRANDFIELD @map 3 | HSCAN @map 0 COUNT 10 | HTTL @map ${FIELD} | HPTTL @map ${FIELD} | HEXPIRETIME @map ${FIELD}
    | HPEXPIRETIME @map ${FIELD} | HGETDEL @map ${FIELD} | SADD @set new$i | SREM @set m$i | SPOP @set | SMISMEMBER @set m0 m$i | SRANDMEMBER @set 3
    | SSCAN @set 0 COUNT 10 | ZMSCORE @sorted m0 m$i | ZSCAN @sorted 0 COUNT 10 | GEOHASH @geo m$i | GEOPOS @geo m$i | PFADD @unique new$i
    | PFCOUNT @unique @out | PFMERGE @out @unique | MG.LOG.LAST @log | EXISTS @map | TOUCH @map | SCAN 0 MATCH @key:* COUNT 10
    | multi ; hset @map m0 x ; EXEC | WATCH @map ; UNWATCH | multi ; MG.ONCE id$i ; incr @counter ; exec
    | EVAL return~1 0 | EVAL_RO return~1 0 | SCRIPT LOAD return~1 ; EVALSHA ${SHA} 0 ; EVALSHA_RO ${SHA} 0
    | FUNCTION LOAD REPLACE $library ; FCALL one 0 ; FCALL_RO one 0 | PUBLISH news x | SPUBLISH news x | PUBSUB CHANNELS
    | SUBSCRIBE news ; UNSUBSCRIBE news | PSUBSCRIBE n* ; PUNSUBSCRIBE n* | SSUBSCRIBE news ; SUNSUBSCRIBE news`,
  'log n': `LINDEX @list 20 | LSET @list 20 x | LMOVE @list @list LEFT RIGHT | RPOPLPUSH @list @list | BLMOVE @list @list LEFT RIGHT 1
    | BRPOPLPUSH @list @list 1 | BLPOP @list 1 | BRPOP @list 1 | ZINCRBY @sorted 5 m$i | ZCOUNT @sorted 5 +inf | ZLEXCOUNT @sorted - +
    | ZRANK @sorted m$i | ZREVRANK @sorted m$i | BZPOPMIN @sorted 1 | BZPOPMAX @sorted 1 | XSETID @stream 9-$i
    | XGROUP CREATECONSUMER @stream g c$i | MG.PRESENCE.JOIN @presence new$i | MG.PRESENCE.LEAVE @presence new$i | exists @key ; RANDOMKEY`,
  'log n + k': `LRANGE @list 20 29 | ZRANGE @sorted 20 29 | ZREVRANGE @sorted 20 29 | ZRANGEBYSCORE @sorted 5 +inf LIMIT 0 10
    | ZREVRANGEBYSCORE @sorted +inf 5 LIMIT 0 10 | ZRANGEBYLEX @sorted - + LIMIT 0 10 | ZREVRANGEBYLEX @sorted + - LIMIT 0 10
    | XRANGE @stream 1-5 + COUNT 10 | XREVRANGE @stream + - COUNT 10 | XREAD COUNT 10 STREAMS @stream 1-5
    | XPENDING @stream g ; xpending @stream g - + 10 bob | XINFO CONSUMERS @stream g ; xinfo GROUPS @stream | MG.PRESENCE.MEMBERS @presence COUNT 10
    | GEOSEARCH @geo FROMMEMBER m1 BYRADIUS 1 km | GEORADIUS @geo 0.5 0 1 km | GEORADIUS_RO @geo 0.5 0 1 km
    | GEORADIUSBYMEMBER @geo m1 1 km | GEORADIUSBYMEMBER_RO @geo m1 1 km`,
  'k log n': `HEXPIRE @map 60 ${FIELD} | HPEXPIRE @map 60000 ${FIELD} | HEXPIREAT @map ${LATER} ${FIELD} | HPEXPIREAT @map ${LATER}000 ${FIELD}
    | HPERSIST @map ${FIELD} | HGETEX @map EX 60 ${FIELD} | HSETEX @map EX 60 ${FIELD} x | LPUSH @list x | RPUSH @list x | LPUSHX @list x | RPUSHX @list x
    | LTRIM @list 1 -1 | LPOP @list | RPOP @list | LMPOP 1 @list LEFT | BLMPOP 1 1 @list LEFT | ZADD @sorted 5 new$i | ZREM @sorted m$i
    | ZREMRANGEBYRANK @sorted 0 0 | ZREMRANGEBYSCORE @sorted $i $i | ZREMRANGEBYLEX @sorted - (a | ZPOPMIN @sorted | ZPOPMAX @sorted
    | ZMPOP 1 @sorted MIN | BZMPOP 1 1 @sorted MIN | ZRANGESTORE @out @sorted 0 9 | ZRANDMEMBER @sorted 3 | XADD @stream * a b | XDEL @stream 1-$i
    | XTRIM @stream MINID 1-$i | XREADGROUP GROUP g ann COUNT 10 STREAMS @stream 1-5 | XACK @stream g 1-$i | XCLAIM @stream g bob 0 1-$i
    | XAUTOCLAIM @stream g bob 0 1-$i COUNT 2 | GEOADD @geo 1 1 new$i | GEOSEARCHSTORE @out @geo FROMMEMBER m1 BYRADIUS 1 km`,
  n: `GET @register | GETSET @register x | GETDEL @register | GETEX @register EX 60 | DELEX @register IFEQ x
    | BITCOUNT @register | BITPOS @register 1 | BITOP NOT @out @register
    | HKEYS @map | HVALS @map | HGETALL @map | LINSERT @list BEFORE none x | LREM @list 0 none | LPOS @list none | SMEMBERS @set
    | SUNION @set @set2 | SINTER @set @set2 | SDIFF @set @set2 | SUNIONSTORE @out @set @set2 | SINTERSTORE @out @set @set2 | SDIFFSTORE @out @set @set2
    | SINTERCARD 2 @set @set2 | ZINTERCARD 2 @sorted @sorted2 | MG.WINDOW.SUM @window 3600000 | MG.WINDOW.TODAY @window UTC
    | MG.WINDOW.SERIES @window 600000 60000 | DEL @map | UNLINK @map | KEYS @key:*7 | exists @key ; FLUSHDB | exists @key ; FLUSHALL
    | DUMP @map | MEMORY USAGE @map`,
  'n log n': `ZUNION 2 @sorted @sorted2 | ZINTER 2 @sorted @sorted2 | ZDIFF 2 @sorted @sorted2 | ZUNIONSTORE @out 2 @sorted @sorted2
    | ZINTERSTORE @out 2 @sorted @sorted2 | ZDIFFSTORE @out 2 @sorted @sorted2 | SORT @list ALPHA | SORT_RO @list ALPHA
    | RENAME @map @out | RENAMENX @map @out | COPY @map @out | RESTORE @out 0 $dump | MOVE @map 1 ; select 1 ; del map ; select 0`,
  'n × m': 'set @out xyz ; LCS @register @out LEN',
};

const NOT_TIMED: readonly (readonly [cost: Cost, reason: string, names: string])[] = [
  ['1', 'it ends or changes its connection', 'auth quit reset monitor asking readonly readwrite'],
  ['1', 'it needs a cluster with a primary or with partitions', 'cluster sentinel failover'],
  ['1', 'it needs a data folder', 'bgsave save bgrewriteaof waitaof'],
  ['1', 'it is refused, or ends the node', 'shutdown sync psync replconf migrate replicaof slaveof'],
  ['n log n', 'it moves all fixtures', 'swapdb'],
];

async function send({ redis }: World, commands: readonly string[][], i: number): Promise<void> {
  for (const [name, ...words] of commands) {
    const dump = words.includes('$dump') ? await redis.dumpBuffer('map') : undefined;
    const operands = words.map((word) =>
      word === '$dump' ? dump : filledIn(word.replace('$library', LIBRARY), i).replaceAll('~', ' '),
    );
    await redis.call(name.toLowerCase(), ...operands);
  }
}

function rowOf(cost: Cost, names: readonly string[], uses: readonly string[], run: Row['run']): Row {
  const covers = names.map((name) => name.toLowerCase());
  return {
    via: 'redis',
    group: `Redis: ${COMMANDS.get(covers[0])?.family}`,
    name: names.join(', ').toUpperCase(),
    cost,
    covers,
    uses,
    run,
  };
}

export const REDIS_ROWS: readonly Row[] = [
  ...Object.entries(SAMPLES).flatMap(([cost, samples]) =>
    samples.split('|').map((sample) => {
      const commands = sample.split(';').map((command) => command.trim().split(' '));
      const names = commands.map(([name]) => name).filter((name) => name === name.toUpperCase());
      const uses = fixturesIn(sample.replace('$dump', '@map'));
      return rowOf(cost as Cost, names, uses, (world, i) => send(world, commands, i));
    }),
  ),
  ...NOT_TIMED.flatMap(([cost, reason, names]) => names.split(' ').map((name) => rowOf(cost, [name], [], reason))),
];
