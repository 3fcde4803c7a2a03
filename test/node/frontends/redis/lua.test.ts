import { beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { silentLog } from '../../../../src/node/runtime/log.js';
import { scriptBudget } from '../../../../src/node/memory/budgets.js';
import { decodeJson } from '../../../../src/node/frontends/redis/scripts/json-decoder.js';
import { encodeJson } from '../../../../src/node/frontends/redis/scripts/json-encoder.js';
import { JSON_DEFAULTS } from '../../../../src/node/frontends/redis/scripts/json-settings.js';
import { Lua, ScriptTimeout } from '../../../../src/node/frontends/redis/scripts/lua.js';
import { compileLua } from '../../../../src/node/frontends/redis/scripts/lua-module.js';
import { MESSAGE_PACK_FUNCTIONS } from '../../../../src/node/frontends/redis/scripts/message-pack.js';
import { writeResult } from '../../../../src/node/frontends/redis/scripts/replies.js';
import { Scripts } from '../../../../src/node/frontends/redis/scripts/scripts.js';
import { ReplyWriter } from '../../../../src/node/frontends/redis/resp/reply-writer.js';
import { spanOf } from '../../../../src/base/span.js';

const NO_LIBRARIES = { redis: {}, cjson: {}, math: {} };

it('Lua itself reaches neither files nor other programs nor the environment', async () => {
  const compiled = await compileLua();
  const run = (script: string): number => {
    const lua = new Lua(compiled, NO_LIBRARIES, 128 << 20);
    expect(lua.compile(Buffer.from(script), 'test')).toBe(true);
    lua.call(0, 1);
    return lua.stack.number(-1);
  };
  expect(run('return 1')).toBe(1);
  for (const script of ['os.execute("true")', 'io.open("/etc/hostname")', 'os.exit(0)', 'os.remove("x")'])
    expect(() => run(script)).toThrow('scripts cannot use');
  expect(run('return os.getenv("PATH") == nil and 2')).toBe(2);
});

/** Runs work until it has read the clock a hundred times. */
function withinLimit(lua: Lua, work: () => unknown): void {
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => now++);
  try {
    lua.withTimeLimit({ isOver: () => performance.now() > 100 }, work);
  } finally {
    clock.mockRestore();
  }
}

/** Compiling it takes seconds. */
const LONG_CONDITION = `local a; if ${'a or '.repeat(60_000)} a then end`;

async function aLua(): Promise<Lua> {
  return new Lua(await compileLua(), NO_LIBRARIES, 128 << 20);
}

it.each([
  ['short coroutines', 'local function f(n) for _ = 1, n > 0 and 2 or 0 do coroutine.wrap(f)(n - 1) end end; f(22)'],
  ['loadstring', `loadstring("${LONG_CONDITION}")`],
])('a script that spends its time in %s is interrupted', async (_, script) => {
  const lua = await aLua();
  lua.compile(Buffer.from(script), 'test');
  expect(() => withinLimit(lua, () => lua.call(1, 1))).toThrow(ScriptTimeout);
});

it('a few long copies of memory are interrupted', async () => {
  const lua = await aLua();
  const script = 'local text = ("1"):rep(1e6); return function() for i = 2, 200 do local _ = text:sub(i) end end';
  lua.compile(Buffer.from(script), 'test');
  lua.call(1, 1);
  expect(() => withinLimit(lua, () => lua.call(0, 0))).toThrow(ScriptTimeout);
});

it('os.clock counts seconds, also after an hour', async () => {
  const lua = await aLua();
  const clock = vi.spyOn(performance, 'now').mockReturnValue(3_600_500);
  onTestFinished(() => clock.mockRestore());
  lua.compile(Buffer.from('return os.clock()'), 'test');
  lua.call(1, 1);
  expect(lua.stack.number(-1)).toBe(3600.5);
});

it.each([
  'local _ = text < other',
  'local _ = text + 1',
  'text:upper()',
  'text:reverse()',
  'text:find("%d2")',
  'text:gsub("1", "2")',
  'string.format("%q", text)',
  'text:rep(2)',
  'table.concat(list)',
  'table.maxn(list)',
  'table.insert(list, 1, "")',
])('one instruction or library call is interrupted: %s', async (call) => {
  const lua = await aLua();
  const values = `local text, list = ("1"):rep(4e5), {}; local other = text .. "2"; for i = 1, 2e5 do list[i] = "" end`;
  lua.compile(Buffer.from(`${values}; return function() ${call} end`), 'test');
  lua.call(1, 1);
  expect(() => withinLimit(lua, () => lua.call(0, 0))).toThrow(ScriptTimeout);
});

/** An interpreter whose stack has only the result of a script. */
async function aLuaWith(script: string): Promise<Lua> {
  const lua = await aLua();
  lua.stack.size = 0;
  lua.compile(Buffer.from(script), 'test');
  expect(lua.call(0, 1)).toBe(true);
  return lua;
}

const MANY = 'local t = {}; for i = 1, 15e4 do t[i] = 1 end; return t';

it.each<[string, string, (lua: Lua) => unknown]>([
  ['cjson.encode', MANY, ({ stack }) => encodeJson(stack, JSON_DEFAULTS)],
  ['cjson.decode', 'return "[" .. ("1,"):rep(3e5) .. "1]"', ({ stack }) => decodeJson(stack, JSON_DEFAULTS)],
  ['cmsgpack.pack', MANY, ({ stack }) => MESSAGE_PACK_FUNCTIONS['pack']!(stack)],
  [
    'cmsgpack.unpack',
    String.raw`return "\221\0\4\0\0" .. ("\1"):rep(2^18)`,
    ({ stack }) => MESSAGE_PACK_FUNCTIONS['unpack']!(stack),
  ],
])('one call of %s is interrupted', async (_, argument, call) => {
  const lua = await aLuaWith(argument);
  expect(() => withinLimit(lua, () => call(lua))).toThrow(ScriptTimeout);
});

it('the compiler is interrupted', async () => {
  const lua = await aLua();
  expect(() => withinLimit(lua, () => lua.compile(Buffer.from(LONG_CONDITION), 'test'))).toThrow(ScriptTimeout);
});

it.each([
  ['a reply', ({ stack }: Lua): unknown => writeResult(new ReplyWriter(), stack, false)],
  ['JSON', ({ stack }: Lua): unknown => encodeJson(stack, JSON_DEFAULTS)],
])('converting tables that share their items to %s is interrupted', async (_, convert) => {
  const lua = await aLua();
  lua.compile(Buffer.from('local t = {}; for _ = 1, 22 do t = { t, t } end; return t'), 'test');
  lua.call(1, 1);
  expect(() => withinLimit(lua, () => convert(lua))).toThrow(ScriptTimeout);
});

describe('the scripts of a node with little memory', () => {
  const scripts = new Scripts(silentLog, scriptBudget(16 << 20));
  const add = (source: string): string => scripts.add('', Buffer.from(source));
  const run = (source: string): void =>
    scripts.run('', { hash: add(source), keys: [], parameters: [], execute: () => spanOf('') }, new ReplyWriter());
  const fill = (count: number, item: string): string =>
    `local s, t = ("x"):rep(1e4), {}; for i = 1, ${count} do t[i] = ${item} end`;

  beforeAll(() => vi.waitUntil(() => scripts.isReady()).then(() => undefined));
  beforeEach(() => {
    const clock = vi.spyOn(performance, 'now').mockReturnValue(0);
    return () => clock.mockRestore();
  });

  it.each([
    ['values', fill(300, 's .. i'), 'not enough memory'],
    ['copies', `${fill(300, 's')}; cjson.encode(t)`, 'more than 1 MB'],
    ['decoded JSON', 'cjson.decode("[" .. ("{},"):rep(1e5) .. "1]")', 'not enough memory'],
    ['unpacked values', String.raw`cmsgpack.unpack("\221\0\2\0\0" .. ("\144"):rep(2^17))`, 'not enough memory'],
    ['replies', `${fill(300, 's')}; return t`, 'more than 2 MB'],
    ['code', `local f; ${'f = function() end '.repeat(30_000)}`, 'not enough memory'],
  ])('have less room for their %s, and the next one has all of it again', (_, source, error) => {
    expect(() => run(source)).toThrow(error);
    run(fill(120, 'i .. s'));
  });

  it('free their arguments when they end', () => {
    const isCrowded = vi.spyOn(Lua.prototype, 'isCrowded', 'get');
    onTestFinished(() => isCrowded.mockRestore());
    const hash = add('return 1');
    for (let i = 0; i < 100; i++)
      scripts.run(
        'another user',
        { hash, keys: [], parameters: [spanOf(Buffer.alloc(20_000, i))], execute: () => spanOf('') },
        new ReplyWriter(),
      );
    expect(isCrowded.mock.results.filter(({ value }) => value === true)).toHaveLength(0);
  });

  it('are forgotten earlier', () => {
    const hashes = [1, 2, 3].map((n) => add(`return ${n}${' '.repeat(100_000)}`));
    expect(hashes.map((hash) => scripts.has(hash))).toEqual([false, true, true]);
  });
});

it('encodes a table with a gap and more entries than a function can have arguments', async () => {
  const { stack } = await aLuaWith('local t = {}; for i = 2, 14e4 do t[i] = true end; return t');
  encodeJson(stack, JSON_DEFAULTS);
  expect(stack.bytes(-1).toString('latin1', 0, 11)).toBe('[null,true,');
});
