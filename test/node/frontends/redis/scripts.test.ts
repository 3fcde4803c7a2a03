import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { Interpreter } from '../../../../src/node/frontends/redis/scripts/interpreter.js';
import { SCRIPT_TIME } from '../../../../src/node/frontends/redis/scripts/time-limit.js';
import { administer, aClosedNode, aToken } from '../../access/credentials.js';
import { aCluster, aNode, urlOf } from '../../nodes.js';
import { LUA_ARGUMENTS, LUA_CASES } from './lua-cases.js';
import { RawClient, type Reply, requestOf } from './raw-client.js';

let client: RawClient;
let url: string;

beforeEach(async () => {
  url = urlOf(await aNode());
  client = await RawClient.open(url);
});

function run(script: string, keys: readonly string[] = [], parameters: readonly string[] = []): Promise<Reply> {
  return client.call('EVAL', script, `${keys.length}`, ...keys, ...parameters);
}

/** For tests of other limits: otherwise a script on a busy machine would reach the limit of time first. */
function stopClock(): void {
  const clock = vi.spyOn(performance, 'now').mockReturnValue(performance.now());
  onTestFinished(() => clock.mockRestore());
}

it('a script calls commands with its keys and arguments', async () => {
  const script = `redis.call('SET', KEYS[1], ARGV[1]); return redis.call('INCRBY', KEYS[1], ARGV[2])`;
  expect(await run(script, ['n'], ['5', '2'])).toBe(7);
  expect(await client.call('GET', 'n')).toBe('7');
});

it('a script adds to a counter exactly, and keeps its expiry', async () => {
  const script = `redis.call('INCR', 'n'); redis.call('EXPIRE', 'n', 1000)
    for _, n in ipairs(ARGV) do redis.call('INCRBY', 'n', n) end
    return { redis.call('GET', 'n'), redis.call('TTL', 'n') }`;
  expect(await run(script, [], ['5', '-2'])).toEqual(['4', 1000]);
  expect(await run(script, [], [`${2 ** 53 - 10}`, '20'])).toEqual([`${2n ** 53n + 15n}`, 1000]);
});

it('scripts of the same length are told apart, and none sees the arguments of another', async () => {
  for (const n of [1, 2, 1, 3]) expect(await run(`return ${n}`, ['k'], ['a'])).toBe(n);
  expect(await run('return #KEYS + #ARGV')).toBe(0);
});

it('cmsgpack gives each integer its shortest form', async () => {
  const script = 'local packed = cmsgpack.pack(ARGV[1] + 0); return cmsgpack.unpack(packed) == ARGV[1] + 0 and #packed';
  const numbers = [255, -128, 256, -129, 2 ** 32 - 1, -(2 ** 31), 2 ** 32, -(2 ** 31) - 1, -(2 ** 63), 2 ** 62 + 2048];
  const lengths: Reply[] = [];
  for (const n of numbers) lengths.push(await run(script, [], [`${n}`]));
  expect(lengths).toEqual([2, 2, 3, 3, 5, 5, 9, 9, 9, 9]);
});

it('values have the form that Redis gives them', async () => {
  expect(await run('return 3/1 .. " " .. 10/4')).toBe('3 2.5');
  const values = '{ 3.99, "a", true, false, { 1, { 2 } }, { ok = "FINE" }, { double = 0.5 }, nil, 7 }';
  expect(await run(`return ${values}`)).toEqual([3, 'a', 1, null, [1, [2]], 'FINE', '0.5']);
  expect(await run('return { 2^53, 2^80, -2^80 }')).toEqual([2 ** 53, 2 ** 63, -(2 ** 63)]);
  expect(await run('return redis.call("ECHO", 2^60)')).toBe(`${2n ** 60n}`);
  expect(await run('return type(redis.call("GET", "absent"))')).toBe('boolean');
  expect(await run('return redis.call("SET", "k", 1.5).ok')).toBe('OK');
  expect(await run('return redis.call("MGET", "k", "absent")')).toEqual(['1.5', null]);
  expect(await run('return #"\\0\\255é"')).toBe(4);
});

it('integers of more than 32 bits are formatted and parsed, such as times in milliseconds', async () => {
  expect(await run("return string.format('%s:%d:%%:%3d', 'a', ARGV[1], 5)", [], ['1700000000123'])).toBe(
    'a:1700000000123:%:  5',
  );
  expect(await run("return ('%016d|%-15i|%+.14d|%#X|%x'):format(-2^40, 2^40, 2^40, 2^40 + 171, -1)")).toBe(
    '-001099511627776|1099511627776  |+01099511627776|0X100000000AB|ffffffffffffffff',
  );
  expect(await run("return { tonumber('0x1ffffffff', 16), tonumber('zzzzzzzzz', 36), tonumber('12') }")).toEqual([
    2 ** 33 - 1,
    36 ** 9 - 1,
    12,
  ]);
});

it('the libraries encode values with the bytes that Redis has stored for them', async () => {
  const hex = (value: string): Promise<Reply> =>
    run(`return (${value}:gsub('.', function(c) return ('%02x'):format(c:byte()) end))`);
  expect(await hex("struct.pack('dLc0', 1.5, 3, 'abc')")).toBe('000000000000f83f0300000000000000616263');
  expect(await hex("struct.pack('>!4bhxi4s', -1, -2, 7, 'a')")).toBe('ff00fffe00000000000000076100');
  expect(await hex('cmsgpack.pack(2.5, 2^60)')).toBe('ca40200000cf1000000000000000');
  expect(await run(String.raw`return cjson.encode('a/b\127')`)).toBe(String.raw`"a\/b\u007f"`);
});

it('struct unpacks what it has packed, and refuses to read beyond its data', async () => {
  const format = "'>!4bxi3lfsBc0T'";
  const packed = `struct.pack(${format}, -1, -70000, -2^40, 3, 'ab', 2, 'cd', 7)`;
  expect(await run(`return { struct.unpack(${format}, ${packed}) }`)).toEqual([
    -1,
    -70_000,
    -(2 ** 40),
    3,
    'ab',
    'cd',
    7,
    37,
  ]);
  expect(await run("return struct.size('!bdc5i2')")).toBe(24);
  for (const call of ["'B', 'abc', 4", "'B', 'abc', 0", "'s', 'abc'", "'c0', 'abc'", String.raw`'bc0', '\255bc'`])
    expect([call, await run(`return struct.unpack(${call})`)]).toEqual([call, expect.any(Error)]);
  expect(String(await run("return struct.unpack(('b'):rep(9000), ('a'):rep(9000))"))).toContain('too many results');
});

it('a script that chooses version 3 receives its types, and any script can return them', async () => {
  await client.call('HSET', 'hash', 'a', '1');
  await client.call('SADD', 'set', 'b');
  await client.call('ZADD', 'sorted', '1.5', 'c');
  const script = `redis.setresp(3)
    return { redis.call('HGETALL', 'hash').map.a, redis.call('SMEMBERS', 'set').set.b, false,
      redis.call('ZSCORE', 'sorted', 'c').double * 2, type(redis.call('GET', 'absent')) }`;
  expect(await run(script)).toEqual(['1', 1, 0, 3, 'nil']);
  expect(await run("return type(redis.call('GET', 'absent'))")).toBe('boolean');
  const tables = "{ map = { a = 1 } }, { set = { b = true } }, { big_number = '12' }";
  expect(await run(`return { ${tables} }`)).toEqual([['a', 1], ['b'], '12']);
  expect(String(await run('local t = {}; t.map = { t }; return t'))).toContain('stack limit');
});

it('a script can handle the errors of commands', async () => {
  expect(await run("local _, text = pcall(redis.call, 'INCRBY', 'n', 'x'); return 'failed: ' .. text")).toMatch(
    /^failed: ERR value is not an integer/,
  );
  expect(await run("return redis.pcall('SET', 'k', {}).err")).toMatch(/^ERR Command arguments/);
  expect(await run("return redis.error_reply('refused')")).toEqual(new Error('ERR refused'));
});

it('the scripts of two nodes draw different random numbers', async () => {
  const other = await RawClient.open(urlOf(await aNode()));
  const script = 'return math.random() .. math.random()';
  expect(await run(script)).not.toBe(await other.call('EVAL', script, '0'));
});

it('a library can name its language in capitals', async () => {
  await client.call('FUNCTION', 'LOAD', "#!LUA name=numbers\nredis.register_function('one', function() return 1 end)");
  expect(await client.call('FCALL', 'one', '0')).toBe(1);
});

it('a client of version 3 receives no value as null', async () => {
  client.send(requestOf(['HELLO', '3']));
  for (const script of [`return { redis.call('HGETALL', 'absent') }`, 'return nil', 'return "end"'])
    client.send(requestOf(['EVAL', script, '0']));
  let text = '';
  for await (const bytes of client.socket) if ((text += String(bytes)).includes('end')) break;
  expect(text).toMatch(/\*1\r\n\*0\r\n_\r\n\$3\r\nend\r\n$/);
});

it('an error of a command ends the script, unless the script catches it', async () => {
  await client.call('SADD', 'set', 'a');
  const failing = `redis.call('SET', 'before', 1); redis.call('GET', 'set'); redis.call('SET', 'after', 1)`;
  expect(String(await run(failing))).toMatch(/^Error: WRONGTYPE .* script: [\da-f]{40}$/);
  expect(await client.call('EXISTS', 'before', 'after')).toBe(1);
  expect(await run(`return redis.pcall('GET', 'set').err:sub(1, 9)`)).toBe('WRONGTYPE');
  expect(await run(`local isDone, e = pcall(redis.call, 'NONE'); return e:sub(1, 19)`)).toBe('ERR Unknown command');
  expect(await run('return redis.error_reply("MINE because")')).toEqual(new Error('MINE because'));
  expect(String(await run('\nerror("x")'))).toMatch(/^Error: ERR user_script:2: x script: /);
  expect(String(await run('return ('))).toMatch(/^Error: ERR Error compiling script \(new function\): user_script:1: /);
  expect(String(await run('return redis.call({})'))).toMatch('arguments must be strings or integers');
});

it('scripts are kept by their hash', async () => {
  const hash = String(await client.call('SCRIPT', 'LOAD', '#!lua\nreturn ARGV[1]'));
  expect(await client.call('EVALSHA', hash.toUpperCase(), '0', 'a')).toBe('a');
  expect(await client.call('SCRIPT', 'EXISTS', hash, 'other')).toEqual([1, 0]);
  expect(await client.call('SCRIPT', 'FLUSH')).toBe('OK');
  expect(String(await client.call('EVALSHA', hash, '0', 'a'))).toMatch('NOSCRIPT');
  expect(String(await client.call('SCRIPT', 'KILL'))).toMatch('NOTBUSY');
});

it('flushes nothing after an unknown or empty option', async () => {
  await client.call('SET', 'k', 'v');
  for (const command of [['SCRIPT', 'FLUSH'], ['FUNCTION', 'FLUSH'], ['FLUSHDB'], ['FLUSHALL']])
    for (const options of [['k'], [''], ['SYNC', 'k']])
      expect([command, await client.call(...command, ...options)]).toEqual([command, expect.any(Error)]);
  expect(await client.call('GET', 'k')).toBe('v');
  expect(await client.call('SCRIPT', 'FLUSH', 'async')).toBe('OK');
});

it('the first line of a script can promise that it changes nothing', async () => {
  const script = '#!lua flags=no-writes\nreturn redis.call(KEYS[1], "k", "v")';
  const hash = String(await client.call('SCRIPT', 'LOAD', script));
  expect(await client.call('SCRIPT', 'SHOW', hash)).toBe(script);
  for (const command of [
    ['EVAL', script],
    ['EVALSHA', hash],
  ])
    expect(String(await client.call(...command, '1', 'SET'))).toMatch('not allowed from read-only scripts');
  expect(String(await run('#!lua flags=fast\nreturn 1'))).toMatch('Unexpected flag in script shebang: fast');
  expect(String(await run('#!lua speed=1\nreturn 1'))).toMatch('Unknown lua shebang option: speed=1');
  expect(String(await run('#!python\n1'))).toMatch('Unexpected engine in script shebang: python');
});

it('a script cannot change the environment of others', async () => {
  for (const change of [
    'x = 1',
    '_G = {}',
    'redis = 1',
    'redis.call = 1',
    'KEYS = {}',
    'rawset(redis, 1, 2)',
    'setmetatable(_G, {})',
    'getmetatable(_G).__index = {}',
    'rawset(getmetatable(_G), "__index", {})',
  ])
    expect([change, String(await run(change))]).toEqual([change, expect.stringContaining('readonly table')]);
  expect(String(await run('return x'))).toMatch("Script attempted to access nonexistent global variable 'x'");
  for (const name of ['io', 'require', 'package', 'debug', 'dofile', 'load', 'getfenv', 'setfenv'])
    expect(String(await run(`return ${name}`))).toMatch(`nonexistent global variable '${name}'`);
  await run('string.rep = nil; redis.call = nil; rawset(_G, "x", 1); return getmetatable("").__index');
  const isWhole = `return { ("a"):rep(2), type(redis.call), rawget(_G, 'x') == nil, next(getmetatable(_G)) == nil }`;
  expect(await run(isWhole)).toEqual(['aa', 'function', 1, 1]);
  await run(`loadstring('rawset(_G, "x", 1)')()`);
  await run(`pcall(loadstring, 'x = 1')`);
  expect(await run(isWhole)).toEqual(['aa', 'function', 1, 1]);
  expect(await run(`return select(2, loadstring('\\27Lua'))`)).toMatch('must be a text');
  expect(String(await run('\u001bLua'))).toMatch('must be a text');
});

it('a script is not interrupted because the system pauses the process', async () => {
  const now = performance.now.bind(performance);
  let pausedMs = 0;
  const node = await aNode();
  const other = await RawClient.open(urlOf(node));
  await other.call('EVAL', 'return 1', '0');
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => {
    // The pause follows the first write of the script.
    if (pausedMs === 0 && node.store.type('first') !== undefined) pausedMs = 1500;
    return now() + pausedMs;
  });
  onTestFinished(() => clock.mockRestore());
  expect(await other.call('EVAL', "redis.call('INCR', 'first'); return redis.call('INCR', 'second')", '0')).toBe(1);
});

it('an endless script is interrupted, and other clients continue', async () => {
  const { maxMs } = SCRIPT_TIME;
  SCRIPT_TIME.maxMs = 200;
  onTestFinished(() => void (SCRIPT_TIME.maxMs = maxMs));
  // On a busy machine, that time of the processor would take much longer.
  const usage = vi.spyOn(process, 'cpuUsage').mockImplementation(() => ({ user: 1000 * performance.now(), system: 0 }));
  onTestFinished(() => usage.mockRestore());
  const other = await RawClient.open(url);
  const fields = Array.from({ length: 33 }, (_, i) => `field${i} = 1`).join();
  const endless = [
    `redis.call('SET', 'k', 'v'); while true do pcall(function() while true do end end) end`,
    `while true do redis.pcall('GET', 'k') end`,
    `coroutine.wrap(function() while true do end end)()`,
    `table.insert({}, -2^31, 1)`,
    // Lua takes this table for one of 600 million items.
    `local t = { 1, 1, 1, 1, ${fields} }; for i = 0, 27 do t[5 * 2^i] = 1 end; table.remove(t, 1)`,
    // The number of attempts is that of the characters to the power of the repetitions.
    `return ("a"):rep(1e5):find((".-"):rep(9) .. "b")`,
    `return ("a"):rep(1e7):find(("a"):rep(5e6) .. "b", 1, true)`,
    `local t, long = {}, ("a"):rep(1e7); for i = 1, 1e5 do t[i] = i % 2 == 0 and long or long .. "b" end; table.sort(t)`,
  ];
  for (const script of endless) {
    const reply = run(script);
    expect(await other.call('PING')).toBe('PONG');
    expect(String(await reply)).toMatch('was interrupted after 200 ms; what it has written remains');
  }
  expect(await run('return redis.call("GET", "k")')).toBe('v');
  expect(await run('return string.rep("", 2^31 - 1)')).toBe('');
});

it('coroutines pass values and errors', async () => {
  const next = 'coroutine.wrap(function(n) error({ coroutine.yield(n + 1, n + 2) }) end)';
  expect(await run(`local next = ${next}; return { { next(1) }, { pcall(next, 7) } }`)).toEqual([
    [2, 3],
    [null, [7]],
  ]);
});

it('an invalid pattern is an error of the script', async () => {
  expect(String(await run('local at = ("a"):find("[a"); return at'))).toMatch(
    "ERR user_script:1: malformed pattern (missing ']')",
  );
  expect(await run('return { pcall(string.gsub, "a", "(a", "%1") }')).toEqual([null, 'unfinished capture']);
  expect(String(await run('local text = string.match(nil, "a"); return text'))).toMatch(
    "bad argument #1 to 'match' (string expected",
  );
});

it('items are inserted and removed at any position of a table', async () => {
  const changes = 'table.insert(t, 1, "a"); table.insert(t, "d"); table.insert(t, 3, "c")';
  const removed = '{ table.remove(t, 1), table.remove(t), table.remove(t, 9) or "none", t }';
  expect(await run(`local t = { "b" }; ${changes}; return ${removed}`)).toEqual(['a', 'd', 'none', ['b', 'c']]);
});

it('a pattern that needs too much stack ends only its script', async () => {
  const script = 'return ("a"):rep(1e6):match(("a?"):rep(1e6))';
  expect(String(await run(script))).toMatch('was interrupted because it needs too much stack');
  expect(await run('return "next"')).toBe('next');
});

it('a script receives an error if it needs too much memory', async () => {
  stopClock();
  expect(String(await run('local s = "x"; while true do s = s .. s end'))).toMatch('not enough memory');
  expect(await run('return "next"')).toBe('next');
});

it.each([
  'redis.call("EXISTS", unpack(texts))',
  'cjson.encode(texts)',
  'cmsgpack.pack(unpack(texts))',
  'cjson.encode(("\\1"):rep(12e6))',
])('a script cannot fill the memory outside of its interpreter: %s', async (call) => {
  stopClock();
  const texts = 'local text, texts = ("x"):rep(1e6), {}; for i = 1, 70 do texts[i] = text end';
  expect(String(await run(`${texts}; return type(${call})`))).toMatch('take more than 64 MB');
});

it.each(['return 1', 'error("failed")'])('cached scripts do not keep their arguments: %s', async (body) => {
  stopClock();
  const runs = vi.spyOn(Interpreter.prototype, 'run');
  onTestFinished(() => runs.mockRestore());
  for (let i = 0; i < 100; i++) await run(`${body} -- ${i}`, [], [`${i}`.padEnd(100_000, 'x')]);
  expect((runs.mock.contexts[0] as Interpreter).usedBytes).toBeLessThan(5e6);
});

it('a text is repeated up to the limit of memory, however often', async () => {
  stopClock();
  const repeated =
    'local s = ("ab"):rep(12345); return { #s, s:sub(-3), s:find("aa") == nil, ("x"):rep(-1), ("x"):rep(2.9) }';
  expect(await run(repeated)).toEqual([24_690, 'bab', 1, '', 'xx']);
  expect(String(await run('return #("x"):rep(2^53)'))).toMatch('not enough memory');
});

it('a table that contains itself is no reply', async () => {
  expect(String(await run('local t = {}; t[1] = t; return t'))).toMatch('stack limit');
  expect(String(await run('local t = {}; t[1] = t; return cjson.encode(t)'))).toMatch('excessive nesting (1001)');
  expect(await run('local t = {}; t[1] = t; return cmsgpack.pack(t)')).toBe('\ufffd'.repeat(17));
  expect(await run('return "next"')).toBe('next');
});

it('a script uses only commands for data', async () => {
  const refused = 'ERR This Redis command is not allowed from script';
  for (const name of ['MULTI', 'SUBSCRIBE', 'AUTH', 'CLIENT', 'EVAL', 'SCRIPT', 'WATCH'])
    expect([name, await run(`return redis.pcall('${name}', 'x', '0').err`)]).toEqual([name, refused]);
  expect(await client.call('EVAL_RO', 'return redis.call("GET", KEYS[1])', '1', 'k')).toBeNull();
  for (const write of ['"SET", "k", "v"', '"XGROUP", "CREATE", "k", "g", "0", "MKSTREAM"'])
    expect(String(await client.call('EVAL_RO', `return redis.call(${write})`, '0'))).toMatch('read-only');
});

it('each command in a script needs the permission of the client', async () => {
  const node = await aClosedNode();
  const limited = await RawClient.open(urlOf(node));
  await limited.call('AUTH', await aToken(node, 'counter', ['read:public/*', 'write:public/*']));
  const script = 'return redis.call("INCR", ARGV[1])';
  expect(await limited.call('EVAL', script, '0', 'public/visits')).toBe(1);
  expect(String(await limited.call('EVAL', script, '0', 'secret'))).toMatch(/^Error: NOPERM /);
  expect(node.store.type('secret')).toBeUndefined();
});

it('a client that may use no key cannot use scripts', async () => {
  const node = await aClosedNode();
  const monitor = await RawClient.open(urlOf(node));
  await monitor.call('AUTH', await aToken(node, 'prometheus', ['monitor']));
  for (const command of [
    ['EVAL', 'return 1', '0'],
    ['SCRIPT', 'LOAD', 'return 1'],
    ['SCRIPT', 'FLUSH'],
  ])
    expect(String(await monitor.call(...command))).toMatch(/^Error: NOPERM /);
});

it('scripts of different access tokens run in separate memory', async () => {
  const node = await aClosedNode();
  // A new table has the same address in each new interpreter, and another one after every script.
  const addressFor = async (token: string): Promise<Reply> => {
    const limited = await RawClient.open(urlOf(node));
    await limited.call('AUTH', token);
    return limited.call('EVAL', 'return tostring({})', '0');
  };
  const [counter, shop] = [await aToken(node, 'counter', ['read:*']), await aToken(node, 'shop', ['read:*'])];
  const first = await addressFor(counter);
  expect(first).toMatch(/^table: /);
  expect(await addressFor(counter)).not.toBe(first);
  expect(await addressFor(shop)).toBe(first);
  const { body } = await administer(node, '/v1/admin/tokens/rotate', { name: 'counter', overlap: 60_000 });
  expect(await addressFor(String(body.token))).toBe(first);
});

it('the effects of a script reach other regions', async () => {
  const [us, eu] = (await aCluster('us', 'eu')) as [MerganserNode, MerganserNode];
  const inUs = await RawClient.open(urlOf(us));
  await inUs.call('EVAL', 'for i = 1, 10 do redis.call("INCR", KEYS[1]) end', '1', 'visits');
  await vi.waitFor(() => expect(eu.store.counter('visits').value()).toBe(10));
});

it('a transaction stays whole while the first script waits for the interpreter', async () => {
  const other = await RawClient.open(url);
  await client.call('MULTI');
  await client.call('INCR', 'n');
  await client.call('EVAL', 'return redis.call("INCR", KEYS[1])', '1', 'n');
  const replies = client.call('EXEC');
  for (let n: Reply = null; n !== '2';) {
    n = await other.call('GET', 'n');
    expect(n).not.toBe('1');
  }
  expect(await replies).toEqual([1, 2]);
});

it('the settings of cjson hold until the script ends', async () => {
  expect(await run('cjson.encode_number_precision(3); return cjson.encode(1 / 3)')).toBe('0.333');
  expect(await run('cjson.encode_invalid_numbers(true); return cjson.encode({ 0/0, -1/0 })')).toBe('[nan,-inf]');
  expect(await run(`cjson.encode_invalid_numbers('null'); return cjson.encode({ 1/0 })`)).toBe('[null]');
  const shallow = 'cjson.encode_max_depth(2); cjson.decode_max_depth(2); return ';
  expect(await run(`${shallow} cjson.encode(cjson.decode('[[1],["[["]]'))`)).toBe('[[1],["[["]]');
  expect(String(await run(`${shallow} cjson.encode({ { { 1 } } })`))).toMatch('excessive nesting (3)');
  expect(String(await run(`${shallow} cjson.decode('[[[1]]]')`))).toMatch('too many nested data structures (3)');
  expect(String(await run('cjson.encode_number_precision(0)'))).toMatch('between 1 and 14');
  expect(await run('return { cjson.encode_max_depth(), cjson.encode_number_precision() }')).toEqual([1000, 14]);
});

it('seeds, numeric texts and JSON give the results of Redis', async () => {
  for (const [script, result] of LUA_CASES)
    expect.soft([script, await run(script, [], LUA_ARGUMENTS)]).toEqual([script, result]);
});

it('cjson, cmsgpack and bit have the results of Redis', async () => {
  const cases: readonly (readonly [script: string, result: Reply])[] = [
    ['cjson.encode({ 1, "a\\n/é", true, cjson.null, { a = 0.1 + 0.2 }, {} })', '[1,"a\\n\\/é",true,null,{"a":0.3},{}]'],
    ['cjson.encode({ 1, nil, 3 })', '[1,null,3]'],
    [`cjson.decode('{"a":[1,"\\\\u00e9\\\\ud83d\\\\ude00é",null]}').a[2]`, 'é😀é'],
    [`cjson.decode('[null]')[1] == cjson.null`, 1],
    [`cjson.decode('{"__proto__":"x"}')['__proto__']`, 'x'],
    [
      '{ cmsgpack.unpack(cmsgpack.pack({ 1, -200, 70000, 2^40, 1.5, "é" }, { a = true })) }',
      [[1, -200, 70_000, 2 ** 40, 1, 'é'], []],
    ],
    ['cmsgpack.unpack("\\147\\1\\2\\163abc")', [1, 2, 'abc']],
    ['cmsgpack.unpack(cmsgpack.pack({ [5] = "x" }))[5]', 'x'],
    ['cmsgpack.unpack(cmsgpack.pack({ a = cjson.null })).a == nil', 1],
    ['{ cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 2, 1) }', [-1, 2, 3]],
    ['cmsgpack.unpack(cmsgpack.pack(("x"):rep(300))):len()', 300],
    ['tostring(cmsgpack.unpack("\\147\\1\\192\\3")[2])', 'nil'],
    [
      '{ bit.band(0xff, 0x0f), bit.bnot(0), bit.lshift(1, 31), bit.tohex(255, 4), bit.rol(0x12345678, 4) }',
      [15, -1, -(2 ** 31), '00ff', 0x23456781],
    ],
    ['bit.tohex(255, 0)', ''],
    ['redis.sha1hex("")', 'da39a3ee5e6b4b0d3255bfef95601890afd80709'],
  ];
  for (const [script, result] of cases) expect([script, await run(`return ${script}`)]).toEqual([script, result]);
  expect(String(await run('local value = cjson.decode("{"); return value'))).toMatch(
    'user_script:1: Expected object key',
  );
  expect(String(await run('return cjson.encode(print)'))).toMatch('nonexistent');
  expect(String(await run('return cmsgpack.unpack("\\221\\255\\255")'))).toMatch('Missing bytes');
});

it('a script cannot unpack more values than the interpreter has room for', async () => {
  expect(await run('return { pcall(unpack, {}, 0, 2147483647) }')).toEqual([
    null,
    expect.stringContaining('too many results to unpack'),
  ]);
  expect(await run('return { unpack({ 1, 2, 3 }, 2) }')).toEqual([2, 3]);
});
