/** Scripts with their results in Redis 8.8. `ARGV` is LUA_ARGUMENTS. A script restores the settings that it changes. */
import type { Reply } from './raw-client.js';

export const LUA_ARGUMENTS: readonly string[] = ['2', '1700000000123'];

const failure = (call: string): string => `return select(2, pcall(${call}))`;

export const LUA_CASES: readonly (readonly [script: string, result: Reply])[] = [
  [
    'math.randomseed(ARGV[2]); return { math.random(1e6), math.random(5, 10), tostring(math.random()) }',
    [779_959, 8, '0.61588830063859'],
  ],
  ["math.randomseed(42); return { math.random(1e6), math.random('5', '10') }", [744_526, 7]],
  ['math.randomseed(1700000000123456); return math.random(1e6)', 387_444],
  ['math.randomseed(-5.5); return math.random(1e6)', 816_817],
  ['math.randomseed(1); return math.random(1e10)', 58_701_509],

  ['return { unpack({ 1, 2, 3 }, ARGV[1]) }', [2, 3]],
  ["return { unpack({ 1, 2, 3 }, '1', ARGV[1]) }", [1, 2]],
  ["return { struct.unpack('c1c0', '2abc') }", ['ab', 4]],
  ["return { cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3), '1') }", [2, 2]],
  ["return { bit.lshift('1', '2.7'), bit.tobit(2.5), bit.bxor(ARGV[2], 1) }", [8, 2, -807_049_094]],
  ['return { bit.bswap(0x12345680), bit.rshift(-1, 28), bit.bor(1, 2, 4) }', [-2_141_834_222, 15, 7]],
  ["return redis.sha1hex(0.1 + 0.2) == redis.sha1hex('0.3') and redis.sha1hex(false) == redis.sha1hex('')", 1],
  ['local sum = 0; table.foreach({ 1, 2 }, function(_, n) sum = sum + n end); return sum', 3],

  [
    `local t = cjson.decode('[NaN, Infinity, -Infinity, 1e-07, 1.0, -0.0, -0x10, 012]')
     for i = 1, #t do t[i] = tostring(t[i]) end; return t`,
    ['nan', 'inf', '-inf', '1e-07', '1', '-0', '-16', '12'],
  ],
  [
    String.raw`return cjson.encode(cjson.decode([[{"s": 1e-05, "10": "J\u00fcrgen \ud83d\ude00", "2": null, "t": []}]]))`,
    '{"2":null,"t":{},"s":1e-05,"10":"Jürgen 😀"}',
  ],
  [
    'return cjson.encode({ 1e14, 1700000000123456, 1e-4, 1234567890123.25, 1234567890123.75, 99999999999999.9 })',
    '[1e+14,1.7000000001235e+15,0.0001,1234567890123.2,1234567890123.8,1e+14]',
  ],
  [String.raw`return cjson.decode('"a\tb\\n\\u0041\\"\\/"')`, 'a\tb\nA"/'],
  [
    `cjson.decode_array_with_array_mt(true); local t = cjson.decode('[[], {}]')
     cjson.decode_array_with_array_mt(false); return cjson.encode(t)`,
    '[[],{}]',
  ],
  [
    `cjson.decode_invalid_numbers(false); local isRead = pcall(cjson.decode, 'NaN')
     return { isRead, cjson.decode_invalid_numbers(true) }`,
    [null, 1],
  ],
  [failure('cjson.encode, { [11] = 1 }'), 'Cannot serialise table: excessively sparse array'],
  ['return cjson.encode({ [10] = 1 })', `[${'null,'.repeat(9)}1]`],
  [
    `cjson.encode_sparse_array(true); local text = cjson.encode({ [1000] = 1 })
     cjson.encode_sparse_array(false); return text`,
    '{"1000":1}',
  ],
  [failure(`cjson.decode, '{"a" 1}'`), 'Expected colon but found T_NUMBER at character 6'],
  [failure(`cjson.decode, '"abc'`), 'Expected value but found unexpected end of string at character 5'],
  [
    failure(String.raw`cjson.decode, [["\ud83d"]]`),
    'Expected value but found invalid unicode escape code at character 2',
  ],
  [failure('cjson.encode, type'), 'Cannot serialise function: type not supported'],

  ['return { cmsgpack.pack({ [true] = 1 }, type, { 1, nil, 3 }):byte(1, -1) }', [129, 195, 1, 192, 130, 1, 1, 3, 3]],
];
