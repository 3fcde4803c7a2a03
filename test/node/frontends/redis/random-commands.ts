/** Seeded sequences of Redis commands whose replies depend neither on chance nor on the clock. */
import * as fc from 'fast-check';

/** In a form, a small letter stands for one of these, `a|b` for a choice, `?` for an option, and `+` joins words. */
const CHOICES: Readonly<Record<string, readonly string[]>> = {
  v: ['', 'a', 'b', '0', '1', '-7', '10', '007', 'é', 'a longer text', '4294967296'],
  m: ['', 'a', 'b', 'c', '0', '1', '2', '10', 'é', '700'],
  i: ['0', '0', '1', '2', '-1', '-1', '-2', '5', '-600', '600'],
  n: ['0', '1', '2', '3', '700'],
  p: ['1', '2', '700'],
  f: ['0', '1', '2', '-1.5', '0.25', '1e3'],
  r: ['-inf', '+inf', '0', '(0', '1', '(2', '700'],
  w: ['-', '+', '[a', '(a', '[1', '(c'],
  d: ['1-1', '2-0', '3', '4-1', '700-1'],
  t: ['1', '4000000000', '4000000001', '4100000000'],
};

/** By the type of key. `k` is usually a key of that type, `o` is any key, and `u` a new ID of a stream. */
const FORMS: Readonly<Record<string, string>> = {
  string: `GET k, SET k v NX|XX? GET? KEEPTTL|EXAT+t?, SET k v IFEQ|IFNE v GET?, DELEX k IFEQ+v|IFNE+v?, SETNX|GETSET|APPEND k v,
    GETDEL|STRLEN|INCR|DECR k, GETEX k PERSIST|EXAT+t?, MGET k o k, MSET|MSETNX k v k v, INCRBY|DECRBY k i, INCRBYFLOAT k f,
    GETRANGE k i i, SETRANGE k n v, SETBIT k n 0|1, GETBIT k n, BITCOUNT k i+i|i+i+BIT?, BITPOS k 0|1 i|i+i|i+i+BIT?,
    BITOP AND|OR|XOR k k k, BITOP NOT k k, BITFIELD k OVERFLOW+SAT|OVERFLOW+FAIL? SET|INCRBY u8|i5 n i GET u4 n`,
  hash: `HSET k m v m+v?, HSETNX k m v, HGET|HEXISTS|HSTRLEN k m, HMGET|HDEL k m m, HLEN|HKEYS|HVALS|HGETALL k, HINCRBY k m i,
    HINCRBYFLOAT k m f`,
  list: `LPUSH|RPUSH|LPUSHX|RPUSHX k m m?, LPOP|RPOP k n?, LLEN k, LINDEX k i, LRANGE|LTRIM k i i, LSET|LREM k i m,
    LINSERT k BEFORE|AFTER m m, LPOS k m RANK+p|RANK+-1? COUNT+n? MAXLEN+n?, LMOVE k k LEFT|RIGHT LEFT|RIGHT, RPOPLPUSH k k,
    LMPOP 2 k k LEFT|RIGHT COUNT+p?, SORT k LIMIT+n+i? DESC? ALPHA? STORE+k?`,
  set: `SADD|SREM|SMISMEMBER k m m?, SCARD|SMEMBERS k, SISMEMBER k m, SMOVE k k m, SUNION|SINTER|SDIFF k k,
    SUNIONSTORE|SINTERSTORE|SDIFFSTORE k k k, SINTERCARD 2 k k LIMIT+n?`,
  zset: `ZADD k NX|XX|GT|LT? CH? f m f+m?, ZADD k NX|XX|GT|LT? INCR f m, ZINCRBY k f m, ZREM|ZMSCORE k m m, ZCARD k, ZSCORE k m,
    ZRANK|ZREVRANK k m WITHSCORE?, ZCOUNT|ZREMRANGEBYSCORE k r r, ZRANGE k i i REV? WITHSCORES?, ZREMRANGEBYRANK k i i,
    ZRANGE k r r BYSCORE REV? LIMIT+n+i?, ZRANGESTORE k k i i REV?, ZPOPMIN|ZPOPMAX k n?, ZMPOP 2 k k MIN|MAX COUNT+p?,
    ZUNION|ZINTER 2 k k WEIGHTS+p+p? AGGREGATE+MIN|AGGREGATE+MAX? WITHSCORES, ZDIFF|ZINTERCARD 2 k k,
    ZUNIONSTORE|ZINTERSTORE|ZDIFFSTORE k 2 k k|set0, ZADD names 0 m 0 m, ZRANGEBYLEX|ZLEXCOUNT|ZREMRANGEBYLEX names w w`,
  stream: `XADD k NOMKSTREAM? MAXLEN+n? u m v, XLEN k, XDEL k d d, XTRIM k MAXLEN+n|MINID+d, XRANGE|XREVRANGE k d d COUNT+p?,
    XREAD COUNT+p? STREAMS k d, XGROUP CREATE k group 0|$ MKSTREAM?, XGROUP CREATECONSUMER|DELCONSUMER k group ann|bob,
    XREADGROUP GROUP group ann|bob COUNT+p? NOACK? STREAMS k >|0, XACK k group d d, XPENDING k group,
    XCLAIM k group ann|bob 0 d JUSTID?, XAUTOCLAIM k group ann|bob 0 0 COUNT+p?`,
};
const ANY_TYPE = `DEL|EXISTS k o, TYPE|PERSIST|EXPIRETIME k, RENAME|RENAMENX k k, COPY k k REPLACE?, EXPIREAT k t NX|XX|GT|LT?, KEYS *0,
  DBSIZE, MOVE k 1`;
const KEYS = Object.keys(FORMS).flatMap((type) => [`${type}0`, `${type}1`]);
const READS = ['GET', 'HGETALL', 'LRANGE 0 -1', 'SMEMBERS', 'ZRANGE 0 -1 WITHSCORES', 'XRANGE - +', 'EXPIRETIME'];

/** Fills the keys with `size` elements, changes them with `count` commands, and reads them all. */
export async function randomCommands(seed: number, size: number, count: number): Promise<string[][]> {
  const draws = await fc.sample(fc.noBias(fc.nat()), { seed, numRuns: 40 * count });
  const pick = <T>(items: readonly T[]): T => items[(draws.pop() as number) % items.length] as T;
  const oneIn = (n: number): boolean => (draws.pop() as number) % n === 0;
  const commands = [['FLUSHALL'], ...filling(0, size), ...filling(1, size / 2)];
  for (let i = 1; i <= count; i++) {
    const [type, forms] = pick(Object.entries(FORMS));
    const fill = (word: string): string => {
      if (word === 'k' || word === 'o') return word === 'o' || oneIn(12) ? pick(KEYS) : `${type}${pick([0, 1])}`;
      return word === 'u' ? `${size + i}-1` : pick(CHOICES[word] ?? [word]);
    };
    const command = pick((oneIn(6) ? ANY_TYPE : forms).split(/,\s+/))
      .split(' ')
      .filter((part) => !part.endsWith('?') || oneIn(2))
      .flatMap((part) => pick(part.replace('?', '').split('|')).split('+').map(fill));
    const isOrdered = type === 'string' || type === 'list' || type === 'zset';
    if (!isOrdered || command[0] === 'KEYS' || !oneIn(8)) commands.push(command);
    else if (oneIn(2)) commands.push(['MULTI'], command, command, ['EXEC']);
    else commands.push(['EVAL', 'return redis.pcall(unpack(ARGV))', '0', ...command]);
  }
  return [...commands, ...KEYS.flatMap((key) => READS.map((read) => read.split(' ').toSpliced(1, 0, key)))];
}

function filling(n: number, size: number): string[][] {
  const items = Array.from({ length: size }, (_, i) => `${i}`);
  const pairs = items.flatMap((item) => [item, item]);
  return [
    ['SET', `string${n}`, items.join(' ')],
    ['HSET', `hash${n}`, ...pairs],
    ['RPUSH', `list${n}`, ...items],
    ['SADD', `set${n}`, ...items],
    ['ZADD', `zset${n}`, ...pairs],
    ...items.map((item) => ['XADD', `stream${n}`, `${item}-1`, 'field', item]),
    ['XGROUP', 'CREATE', `stream${n}`, 'group', '0'],
  ];
}
