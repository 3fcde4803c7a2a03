/**
 * The part of the scripts' environment that is written in Lua. It runs once per interpreter, receives the functions of
 * the node (`host`, from interpreter.ts), and returns the function that executes a script. In this order, it
 *
 * 1. builds the libraries that scripts see, such as `redis` and `cjson`;
 * 2. replaces standard functions that differ in Redis, are slow, or could damage the interpreter or the libraries;
 * 3. makes the libraries read-only, because all scripts share them;
 * 4. defines how scripts (EVAL) and function libraries (FUNCTION LOAD, FCALL) are executed.
 *
 * A read-only table is an empty proxy (`protect`): its metatable forwards reads to the content, and refuses writes.
 * Functions such as `rawset`, `table.insert` and `pairs` bypass metatables, so they are wrapped to recognize proxies.
 *
 * Functions that reach files, the process or compiled code are missing. As in Redis, a script cannot create global
 * variables. In `error(text, n)`, `n` is the level of the call stack from which the message takes its line number.
 */
import { REDIS_VERSION } from '../server/redis-version.js';

/** The version as scripts compare it: one byte for each of its numbers. */
const VERSION_NUMBER = REDIS_VERSION.split('.').reduce((sum, part) => 256 * sum + Number(part), 0);

/**
 * The Lua source. A guide to its less obvious parts, in order:
 *
 * Setup
 * - `protected` maps each read-only proxy to its content. `__mode = 'kv'` makes its keys and values weak. Lua 5.1 would
 *   never free a strong value that refers to its key, as `globals._G` does. A proxy's metatable retains the content.
 *
 * Section 1
 * - `libraries` collects all globals that scripts see. So `libraries.pcall` is the `pcall` of scripts, while a bare
 *   `pcall` in the prelude is Lua's original.
 *
 * Section 2
 * - In `string.rep`, `rep(text, 1)` converts a number to a string, and `most` is the number of repetitions per piece.
 * - `string.format` first looks for a *long* argument: a number outside the range from 0 to 2^31 − 1. If there is one,
 *   the host formats each long integer, and `%s` replaces its specifier. Example: `('%d', 2^40)` becomes
 *   `('%s', '1099511627776')`.
 * - `tonumber` with a base other than 10 saturates at 2^32 − 1. The replacement then parses the digits itself. It
 *   returns 2^64 if they exceed 64 bits or have a minus sign.
 *
 * Section 3
 * - `pairs` iterates over a copy of a proxy's content, because it returns the iterated table to the script.
 *
 * Section 4
 * - A global name is looked up in `current` (an empty proxy), and then in its `globals`, which raise an error for an
 *   unknown name.
 * - Here, `library` is a user's function library. The first FCALL runs its code, which registers its functions.
 */
export const PRELUDE: string = String.raw`
local host, null = ...
local pairs, select, setfenv, tonumber, type = pairs, select, setfenv, tonumber, type
-- The global variables of the script that is executed.
local current
-- Tables that scripts cannot change, with their content.
local protected = setmetatable({}, { __mode = 'kv' })

local readOnly = 'Attempt to modify a readonly table'
local function refuseChange() error(readOnly, 2) end

-- What scripts receive instead of the metatable of a protected table.
local metatable = setmetatable({}, { __newindex = refuseChange, __metatable = false })
protected[metatable] = metatable

-- Returns a table with the same content that scripts can only read.
local function protect(content)
  local table = {}
  protected[table] = content
  return setmetatable(table, { __index = content, __newindex = refuseChange, __metatable = metatable })
end

-- For functions that ignore metatables.
local function checkChange(table) if protected[table] then error(readOnly, 3) end end

-- 1. Libraries

-- The empty functions accept settings that have no effect here.
local redis = {
  call = host.redis.call,
  pcall = host.redis.pcall,
  sha1hex = host.redis.sha1hex,
  log = host.redis.log,
  setresp = host.redis.setresp,
  set_repl = function() end,
  replicate_commands = function() return true end,
  REDIS_VERSION = '${REDIS_VERSION}', REDIS_VERSION_NUM = ${VERSION_NUMBER},
  LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
}

local NO_TEXT = 'ERR wrong number or type of arguments'

function redis.status_reply(text)
  if type(text) ~= 'string' then return { err = NO_TEXT } end
  return { ok = text }
end

-- Clients take the first word of an error as its code, so a single word gets one.
function redis.error_reply(text)
  if type(text) ~= 'string' then return { err = NO_TEXT } end
  if text:sub(1, 1) == '-' then text = text:sub(2) end
  return { err = text:find(' ', 1, true) and text or 'ERR ' .. text }
end

local libraries = {
  redis = redis,
  cjson = host.cjson, cmsgpack = host.cmsgpack, struct = host.struct, bit = host.bit,
  string = string, table = table, math = math, coroutine = coroutine,
  os = host.os,
  _VERSION = _VERSION,
}
-- Scripts for Valkey use this name.
libraries.server = redis
libraries.cjson.null = null

-- 2. Replacements for standard functions

math.random, math.randomseed = host.math.random, host.math.randomseed

-- The original unpack computes the number of results with 32 bits, and writes beyond its stack on overflow.
local originalUnpack = unpack
function unpack(list, from, to)
  -- Omitting the bounds leaves more room: parameters and results share 8000 places on the stack.
  if from == nil and to == nil then return originalUnpack(list) end
  local first, last = tonumber(from or 1), tonumber(to or #list)
  if not (first and last) then error("bad argument #" .. (first and 3 or 2) .. " to 'unpack' (number expected)", 2) end
  if not (last - first < 8000 and first > -2^31 and last < 2^31) then error('too many results to unpack', 2) end
  if first == 1 and last == #list then return originalUnpack(list) end
  return originalUnpack(list, first, last)
end

local rep, insert, sort = string.rep, table.insert, table.sort

-- The original rep is slow for very many repetitions. So a short text is first repeated to a piece of this size.
local PIECE_BYTES = 10000

function string.rep(text, count)
  text, count = rep(text, 1), math.floor(count)
  if text == '' or count < 1 then return '' end
  if #text * count >= 2^31 then error('not enough memory', 0) end
  local most = math.ceil(PIECE_BYTES / #text)
  if count <= most then return rep(text, count) end
  return rep(rep(text, most), math.floor(count / most)) .. rep(text, count % most)
end

-- The original format and tonumber compute with integers of 32 bits, where those of Redis have 64.
local format = string.format
local function isLong(value)
  local n = tonumber(value)
  return n and not (n > -1 and n < 2^31)
end

function string.format(pattern, ...)
  local count, values, i = select('#', ...), { ... }, 1
  while i <= count and not isLong(values[i]) do i = i + 1 end
  if i > count then return format(pattern, ...) end
  i = 0
  pattern = string.gsub(pattern, '%%([-+ #0]*)(%d?%d?)(%.?%d?%d?)(.)', function(flags, width, precision, letter)
    if letter == '%' then return end
    i = i + 1
    if not (letter:find('[diouxX]') and isLong(values[i])) then return end
    values[i] = host.string.formatInteger(tonumber(values[i]), flags, width, precision, letter)
    return '%s'
  end)
  return format(pattern, originalUnpack(values, 1, count))
end

function libraries.tonumber(value, base)
  local n = tonumber(value, base)
  -- With a base, the original returns this number for all larger ones.
  if n ~= 2^32 - 1 or not base or tonumber(base) == 10 then return n end
  local digits = string.match(value, '^%s*0[xX](%x+)%s*$')
  digits = tonumber(base) == 16 and digits or string.match(value, '%w+')
  n = 0
  for digit in digits:gmatch('.') do n = n * base + tonumber(digit, base) end
  return string.find(value, '-', 1, true) and 2^64 or math.min(n, 2^64)
end

-- A failed command raises a table, but scripts expect its text from pcall.
local function withErrorText(isDone, ...)
  local problem = ...
  if not isDone and type(problem) == 'table' and type(problem.err) == 'string' then return false, problem.err end
  return isDone, ...
end

function libraries.pcall(...) return withErrorText(pcall(...)) end

function table.insert(list, ...)
  if protected[list] then error(readOnly, 2) end
  return insert(list, ...)
end

function table.sort(list, isBefore)
  checkChange(list)
  return sort(list, isBefore)
end

for _, name in pairs({
  'assert', 'error', 'getmetatable', 'ipairs', 'next', 'pairs', 'rawequal', 'rawget', 'rawset', 'select',
  'setmetatable', 'tostring', 'type', 'unpack', 'xpcall',
}) do
  libraries[name] = _G[name]
end

-- Refuses bytecode, which begins with the byte 27.
function libraries.loadstring(source, name)
  if type(source) ~= 'string' or source:byte(1) == 27 then return nil, 'source must be a text' end
  local compiled, message = loadstring(source, name)
  if not compiled then return nil, message end
  return setfenv(compiled, current)
end

-- 3. Protection of the libraries

-- All strings share this metatable, so scripts must not reach it.
getmetatable('').__metatable = false

function libraries.setmetatable(table, metatable)
  checkChange(table)
  return setmetatable(table, metatable)
end

function libraries.pairs(table)
  if not protected[table] then return pairs(table) end
  local copy = {}
  for key, value in pairs(protected[table]) do copy[key] = value end
  return next, copy
end

function libraries.rawset(table, key, value)
  checkChange(table)
  return rawset(table, key, value)
end

for name, library in pairs(libraries) do
  if type(library) == 'table' then libraries[name] = protect(library) end
end

local unknownNames = {
  __index = function(_, name)
    error('Script attempted to access nonexistent global variable \'' .. tostring(name) .. '\'', 2)
  end,
}

-- 4. Execution

-- These global variables and the libraries, all of them read-only.
local function environmentOf(globals)
  for name, value in pairs(libraries) do globals[name] = globals[name] or value end
  globals._G = protect(setmetatable(globals, unknownNames))
  return globals._G
end

-- Scripts cannot change their environment, so all of them share one.
local scriptGlobals = {}
local scriptEnvironment = environmentOf(scriptGlobals)

-- Reads the arguments of redis.register_function: a name and a function, or a table.
local parameters = { function_name = 'string', callback = 'function', description = 'string', flags = 'table' }
local function functionIn(...)
  local definition = ...
  if type(definition) ~= 'table' then
    if select('#', ...) ~= 2 then error('wrong number of arguments to redis.register_function', 3) end
    definition = { function_name = (...), callback = (select(2, ...)) }
  end
  for name, value in pairs(definition) do
    if not parameters[name] then error('unknown argument given to redis.register_function', 3) end
    if type(value) ~= parameters[name] then
      error(name .. ' argument given to redis.register_function must be a ' .. parameters[name], 3)
    end
  end
  for _, name in ipairs({ 'function_name', 'callback' }) do
    if not definition[name] then error('redis.register_function must get a ' .. name .. ' argument', 3) end
  end
  return definition
end

-- Executes the code of a library, which registers its functions and cannot use commands yet. Returns what it keeps.
local function register(library)
  local functions = {}
  local api = { log = redis.log, sha1hex = redis.sha1hex }
  for name, value in pairs(redis) do if type(value) ~= 'function' then api[name] = value end end
  function api.register_function(...)
    local definition = functionIn(...)
    local name = definition.function_name
    if not name:match('^[%w_]+$') then
      error('Function names can only contain letters, numbers, or underscores(_) and must be at least one character long', 2)
    end
    if functions[name:lower()] then error('Function already exists in the library', 2) end
    functions[name:lower()] = definition
  end
  local visible = protect(api)
  local environment = environmentOf({ redis = visible, server = visible })
  current = environment
  setfenv(library, environment)()
  -- The library is loaded. From now on its functions can use commands, but register no further functions.
  for name, value in pairs(redis) do api[name] = value end
  api.register_function = function() error('redis.register_function can only be called on FUNCTION LOAD command', 2) end
  return { functions = functions, environment = environment }
end

local function describe(functions)
  local list = {}
  for _, definition in pairs(functions) do
    list[#list + 1] = { definition.function_name, definition.description or false, definition.flags or {} }
  end
  return host.cjson.encode(list)
end

-- The results of register, for as long as the node keeps the compiled library.
local loaded = setmetatable({}, { __mode = 'k' })

-- Executes a script, or a function of a library. An empty name returns a description of all functions in JSON.
return function(script, keys, arguments, name)
  if not name then
    current, scriptGlobals.KEYS, scriptGlobals.ARGV = scriptEnvironment, keys, arguments
    return setfenv(script, current)()
  end
  scriptGlobals.KEYS, scriptGlobals.ARGV = nil, nil
  if name == '' then return describe(register(script).functions) end
  local library = loaded[script] or register(script)
  loaded[script], current = library, library.environment
  return library.functions[name].callback(keys, arguments)
end
`;
