/** Replies that clients depend on, in rare cases of common commands. Redis gives the same. */
import { expect, it } from 'vitest';
import { ReplyWriter } from '../../../../src/node/frontends/redis/resp/reply-writer.js';
import { aNode, urlOf } from '../../nodes.js';
import { RawClient, type Reply, requestOf } from './raw-client.js';

/** A command, whose arguments are separated by spaces, and its reply, or the text of an error. */
type Exchange = readonly [command: string, reply: Reply | RegExp];

/** The reply, or what it should match if it does. */
function shown(reply: Reply, wanted: Reply | RegExp): Reply | RegExp {
  const text = reply instanceof Error ? reply.message : reply;
  return wanted instanceof RegExp && wanted.test(String(text)) ? wanted : text;
}

it.each<[string, readonly Exchange[]]>([
  [
    'CONFIG SET accepts settings without effect, and refuses those that a node does not have',
    [
      ['CONFIG SET hash-max-listpack-entries 10 hz 20', 'OK'],
      ['CONFIG GET hash-max-listpack-e*', ['hash-max-listpack-entries', '10']],
      ['CONFIG SET maxmemory 0', 'OK'],
      ['CONFIG SET hz 30 maxmemory much', /^ERR CONFIG SET failed .*'maxmemory'/],
      ['CONFIG GET hz', ['hz', '20']],
      ['CONFIG SET nothing 1', /^ERR Unknown option/],
      ['CONFIG SET hz 1 hz 2', /duplicate/],
      ['CONFIG SET hz 1 timeout', /wrong number of arguments/],
    ],
  ],
  [
    'an option without its value does not read the arguments of an earlier request',
    [
      ['LCS a b IDX MINMATCHLEN 1', ['matches', [], 'len', 0]],
      ['LCS a b IDX MINMATCHLEN', 'ERR syntax error'],
      ['GEOSEARCH k BYRADIUS 1 km FROMLONLAT 1 1', []],
      ['GEOSEARCH k BYRADIUS 1 km FROMLONLAT 1', 'ERR syntax error'],
      ['GEOSEARCH k BYRADIUS 1 km ASC FROMMEMBER', 'ERR syntax error'],
    ],
  ],
  [
    'INCRBYFLOAT writes small results with 17 decimals',
    [
      ['INCRBYFLOAT n 0.0000000123', '0.0000000123'],
      ['INCRBYFLOAT n -0.0000000123', '0'],
      ['INCRBYFLOAT difference 0.024390243902439025', '0.02439024390243903'],
      ['INCRBYFLOAT difference -0.024390243902439025', '0'],
      ['INCRBYFLOAT n 3e22', '30000000000000000000000'],
    ],
  ],
  [
    'a nested MULTI ends the transaction',
    [
      ['MULTI', 'OK'],
      ['MULTI', /^ERR MULTI calls can not be nested/],
      ['EXEC', /^EXECABORT/],
    ],
  ],
  [
    'pages of a hash or a sorted set can consist of names only',
    [
      ['HSET h a 1', 1],
      ['HSCAN h 0 NOVALUES COUNT 5', ['0', ['a']]],
      ['ZADD z 1 a', 1],
      ['ZSCAN z 0 MATCH a* NOSCORES', ['0', ['a']]],
      ['SSCAN s 0 NOVALUES', /^ERR syntax error/],
    ],
  ],
  [
    'a set of 128 members is listed in one page',
    [
      [`SADD s ${Array.from({ length: 128 }, (_, i) => `m${i}`).join(' ')}`, 128],
      ['SSCAN s 0 COUNT 5', ['0', Array.from({ length: 128 }, (_, i) => `m${i}`)]],
    ],
  ],
  [
    'a set with long members is listed in several pages',
    [
      [`SADD s ${Array.from({ length: 72 }, (_, i) => `${i}`.padEnd(65, 'x')).join(' ')}`, 72],
      ["EVAL return(#redis.call('SSCAN','s',0,'COUNT',50)[2]) 0", 64],
    ],
  ],
  [
    'a time of expiry has 64 bits',
    [
      ['SET k v', 'OK'],
      ['PEXPIREAT k 9223372036854770000', 1],
      ['TTL k', -1],
      ['EXPIRE k 9223372036854775807', /^ERR invalid expire time in 'expire' command/],
      ['EXPIRE k 5 AB', /^ERR Unsupported option AB/],
      ['PEXPIREAT k -9223372036854770000', 1],
      ['TTL k', -2],
    ],
  ],
  [
    'a command with a wrong number of arguments says so',
    [
      ['MSETNX a 1 b', /^ERR wrong number of arguments for 'msetnx'/],
      ['SINTERCARD 2 a', /^ERR Number of keys/],
      ['SRANDMEMBER s -9223372036854775808', /^ERR value is out of range/],
    ],
  ],
  [
    'LTRIM removes elements at both ends',
    [
      ['RPUSH l 1 2 3 4 5', 5],
      ['LTRIM l 1 2', 'OK'],
      ['LRANGE l 0 -1', ['2', '3']],
    ],
  ],
  [
    'scores can be infinite',
    [
      ['ZADD z inf a -inf b 1 c', 3],
      ['ZRANGE z 0 -1 WITHSCORES', ['b', '-inf', 'c', '1', 'a', 'inf']],
      ['ZRANGEBYSCORE z (-inf (inf', ['c']],
      ['ZINCRBY z 5 a', 'inf'],
      ['ZINCRBY z -inf a', /^ERR resulting score is not a number/],
      ['ZADD z INCR inf c', 'inf'],
      ['ZSCORE z c', 'inf'],
      ['ZUNION 2 z z WEIGHTS 1 -1 WITHSCORES', ['a', '0', 'b', '0', 'c', '0']],
    ],
  ],
  [
    'an intersection has the smallest or largest scores',
    [
      ['ZADD a 1 x 5 y', 2],
      ['ZADD b 2 x 3 y', 2],
      ['ZINTER 2 a b AGGREGATE MIN WITHSCORES', ['x', '1', 'y', '3']],
      ['ZINTER 2 a b AGGREGATE MAX WITHSCORES', ['x', '2', 'y', '5']],
    ],
  ],
  [
    'a score with a fraction is a whole number as a geohash, and a sum must be a valid score',
    [
      ['ZADD places 1.5 x', 1],
      ['GEORADIUSBYMEMBER places x 1 km WITHHASH', [['x', 1]]],
      ['ZINCRBY places inf x', 'inf'],
      ['ZINCRBY places -inf x', /^ERR resulting score is not a number/],
    ],
  ],
  [
    'each database has its own keys',
    [
      ['SET a 0', 'OK'],
      ['SELECT 9', 'OK'],
      ['SET a 9', 'OK'],
      ['SCAN 0 MATCH a*', ['0', ['a']]],
      ['KEYS *', ['a']],
      ['MOVE a 0', 0],
      ['MOVE a 3', 1],
      ['DBSIZE', 0],
      ['RANDOMKEY', null],
      ['SWAPDB 3 9', 'OK'],
      ['GET a', '9'],
      ['COPY a b DB 0', 1],
      ['INFO keyspace', /db0:keys=2,.*db9:keys=1,/s],
      ['FLUSHDB', 'OK'],
      ['SELECT 0', 'OK'],
      ['MGET a b', ['0', '9']],
      ["EVAL redis.call('select',9)redis.call('set','c',1) 0", null],
      ['EXISTS c', 0],
      ['MULTI', 'OK'],
      ['SELECT 9', 'QUEUED'],
      ['GET c', 'QUEUED'],
      ['EXEC', ['OK', '1']],
      ['SELECT 16', /^ERR DB index is out of range/],
      ['FLUSHALL', 'OK'],
      ['DBSIZE', 0],
    ],
  ],
  [
    'SORT orders elements by themselves, or by other keys',
    [
      ['RPUSH l 3 1 2 10', 4],
      ['SORT l', ['1', '2', '3', '10']],
      ['SORT l ALPHA DESC LIMIT 1 2', ['2', '10']],
      ['MSET w1 5 w2 4 w3 3', 'OK'],
      ['HSET h1 name one', 1],
      ['SORT l BY w* GET # GET h*->name', ['10', null, '3', null, '2', null, '1', 'one']],
      ['SORT l BY none STORE copy', 4],
      ['LRANGE copy 0 -1', ['3', '1', '2', '10']],
      ['SORT_RO l STORE copy', /^ERR syntax error/],
      ['RPUSH l x', 5],
      ['SORT l', /^ERR One or more scores can't be converted/],
    ],
  ],
  [
    'MEMORY USAGE grows with the values and elements of a key',
    [
      ['MEMORY USAGE none', null],
      ['SET k 12345', 'OK'],
      ['MEMORY USAGE k', 70],
      ['RPUSH l 1 2 3 4 5 6 7 8', 8],
      ['MEMORY USAGE l SAMPLES 0', 585],
      ['MEMORY USAGE l SAMPLES', /^ERR syntax error/],
      ['XADD s 1-1 a 12345', '1-1'],
      ['MEMORY USAGE s', 142],
    ],
  ],
  [
    'positions before or after a value select what they do in Redis',
    [
      ['SET k abc', 'OK'],
      ['GETRANGE k 0 -10', 'a'],
      ['GETRANGE k -9 -10', ''],
      ['BITCOUNT k -9 -10', 0],
      ['BITCOUNT k 1', 7],
      ['BITPOS k 0 3', -1],
      ['BITPOS absent 0 2 5', 0],
      ['LINDEX absent 9223372036854775807', null],
      ['PEXPIREAT k 9223372036854775807', 1],
      ['GET k', 'abc'],
    ],
  ],
  [
    'SORT without sorting reverses a list, and orders a set that it stores',
    [
      ['RPUSH list b c a', 3],
      ['SORT list BY nosort DESC', ['a', 'c', 'b']],
      ['SADD set b c a', 3],
      ['SORT set BY nosort STORE list', 3],
      ['LRANGE list 0 -1', ['a', 'b', 'c']],
    ],
  ],
  [
    'an empty stream outlasts its last group, and a copy through DUMP',
    [
      ['XGROUP CREATE jobs first $ MKSTREAM', 'OK'],
      ['XGROUP DESTROY jobs first', 1],
      ["EVAL return(redis.call('RESTORE','copy',0,redis.call('DUMP','jobs'))) 0", 'OK'],
      ['XGROUP CREATE copy second $', 'OK'],
    ],
  ],
  [
    'a command that is refused keeps the old content of its key',
    [
      ['ZADD target 1 a', 1],
      ['ZUNIONSTORE target 1 target WEIGHTS nan', /^ERR .*float/],
      ['ZADD target 2 b nan c', /^ERR .*float/],
      ['GEOADD places 13 38 b', 1],
      ['GEORADIUS places 13 38 1 km WITHDIST STORE target', /^ERR STORE/],
      ['ZRANGE target 0 -1', ['a']],
      ['HSET hash a text', 1],
      ['HINCRBY hash a 1', 'ERR hash value is not an integer'],
      ['HINCRBYFLOAT hash a 1', 'ERR hash value is not a float'],
    ],
  ],
  [
    'HELP lists the subcommands, and COMMAND LIST the commands that match',
    [
      ['MEMORY HELP', ['HELP', 'STATS', 'USAGE']],
      ['COMMAND LIST FILTERBY PATTERN getr*', ['getrange']],
    ],
  ],
])('%s', async (_, exchanges) => {
  const client = await RawClient.open(urlOf(await aNode()));
  const replies: Exchange[] = [];
  for (const [command, wanted] of exchanges)
    replies.push([command, shown(await client.call(...command.split(' ')), wanted)]);
  expect(replies).toEqual(exchanges);
});

it('a client of version 3 receives scores and positions as numbers', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  await client.call('ZADD', 'sorted', '1.5', 'a');
  await client.call('GEOADD', 'places', '13.5', '38.5', 'a');
  for (const command of ['HELLO 3', 'ZRANDMEMBER sorted 1 WITHSCORES', 'GEOPOS places a', 'ECHO end'])
    client.send(requestOf(command.split(' ')));
  let text = '';
  for await (const bytes of client.socket) if ((text += String(bytes)).includes('end\r\n')) break;
  expect(text).toMatch(/a\r\n,1\.5\r\n\*1\r\n\*2\r\n,13\.\d+\r\n,38\.\d+\r\n/);
});

it('SLOWLOG lists the commands that took longest, without their values', async () => {
  const client = await RawClient.open(urlOf(await aNode({ slowMs: 0 })));
  await client.call('SADD', 'tags', 'red');
  await client.call('SMEMBERS', 'tags');
  expect(await client.call('SLOWLOG', 'LEN')).toBe(2);
  const [last = []] = (await client.call('SLOWLOG', 'GET', '1')) as Reply[][];
  const [id, began, microseconds, command] = last;
  expect([id, command]).toEqual([3, ['slowlog|len']]);
  expect([Number(began), Number(microseconds)]).toEqual([expect.closeTo(Date.now() / 1000, -2), expect.any(Number)]);
  expect((await client.call('SLOWLOG', 'GET')) as Reply[][]).toContainEqual(expect.arrayContaining([['sadd', 'tags']]));
  expect(await client.call('SLOWLOG', 'RESET')).toBe('OK');
});

it('treats `constructor` like any other unknown subcommand', async () => {
  const client = await RawClient.open(urlOf(await aNode()));
  const keysOf = (word: string): Promise<Reply> => client.call('COMMAND', 'GETKEYS', 'OBJECT', word, 'k');
  expect(await keysOf('constructor')).toEqual(await keysOf('unknown'));
});

it('the limit for replies stays disabled until the outermost exemption ends', () => {
  const reply = new ReplyWriter();
  reply.withoutLimit(() => {
    reply.withoutLimit(() => undefined);
    expect(() => reply.checkRoom(2 ** 30)).not.toThrow();
  });
  expect(() => reply.checkRoom(2 ** 30)).toThrow('request less');
});

it.each([Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER])('the integer %d is sent exactly', (n) => {
  const writer = new ReplyWriter();
  writer.integer(n);
  expect(String(writer.take())).toBe(`:${n}\r\n`);
});

it('LMOVE keeps the types of values that other clients have written', async () => {
  const node = await aNode();
  const client = await RawClient.open(urlOf(node));
  const values = [{ a: 1 }, 5, null, Uint8Array.of(65), ['x'.repeat(3000)], ['y'.repeat(100_000)], 'text'];
  for (const value of values) {
    node.store.list('from').append(value);
    await client.call('LMOVE', 'from', 'to', 'LEFT', 'RIGHT');
  }
  expect(node.store.list('to').values()).toEqual(values);
});
