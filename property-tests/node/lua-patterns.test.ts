/** Searches for patterns in scripts have the results of the original Lua, which cannot interrupt them. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { Lua as OriginalLua } from 'wasmoon-lua5.1';
import { Interpreter, sha1 } from '../../src/node/frontends/redis/scripts/interpreter.js';
import { compileLua } from '../../src/node/frontends/redis/scripts/lua-module.js';
import { silentLog } from '../../src/node/runtime/log.js';
import { extent, runs } from '../runs.js';
import { spanOf } from '../../src/base/span.js';

/** Uses all functions for patterns, and returns their results as a text. */
const SCRIPT = `
local function shown(...)
  local parts = { select('#', ...) }
  for i = 1, select('#', ...) do parts[i + 1] = tostring((select(i, ...))) end
  return table.concat(parts, '|')
end
local all = { shown(text:find(pattern)), shown(text:find(pattern, -3)), shown(text:find(pattern, 2, true)) }
all[#all + 1] = shown(text:match(pattern, 2))
all[#all + 1] = shown(text:gsub(pattern, replacement))
all[#all + 1] = shown(text:gsub(pattern, { a = 'T', b = false }, 2))
all[#all + 1] = shown(text:gsub(pattern, function(...) return select('#', ...) end))
for first, second in text:gmatch(pattern) do all[#all + 1] = shown(first, second) end
return table.concat(all, '\\n')`;

const characters = fc.constantFrom('.', 'a', 'b', '%a', '%D', '%s', '%.', '[ab]', '[^%w]', '[a-c1]', '[]-]');
const repeated = fc.tuple(characters, fc.constantFrom('', '', '*', '+', '-', '?')).map((parts) => parts.join(''));
const item = fc.oneof(repeated, repeated, fc.constantFrom('()', '%b()', '%f[%w]', '%f[%W]'));
const items = fc.array(item, { maxLength: 3 }).map((parts) => parts.join(''));
const captured = fc.tuple(items, fc.constantFrom('', '%1')).map(([inner, again]) => `(${inner})${again}`);
const pattern = fc
  .tuple(fc.constantFrom('', '', '^'), items, fc.oneof(items, captured), items, fc.constantFrom('', '', '$'))
  .map((parts) => parts.join(''));
const text = fc.string({ unit: fc.constantFrom('a', 'b', 'c', '1', ' ', '(', ')', '-', ']'), maxLength: 12 });
const replacement = fc.constantFrom('', 'x', '<%0>', '%1%1', '%%');

it('all functions for patterns return what those of the original Lua return', async () => {
  const original = await OriginalLua.create();
  const interpreter = new Interpreter(await compileLua(), silentLog, 128 << 20);
  const call = { keys: [], parameters: [], execute: () => spanOf('') };
  await fc.assert(
    fc.property(fc.tuple(text, pattern, replacement), (values) => {
      const names = 'local text, pattern, replacement';
      const script = `${names} = ${values.map((value) => JSON.stringify(value)).join()}${SCRIPT}`;
      const found = interpreter.run({ ...call, hash: sha1(Buffer.from(script)) }, Buffer.from(script), (stack) =>
        stack.bytes(-1),
      );
      interpreter.clean();
      expect(found.toString()).toBe(original.doStringSync(script));
    }),
    runs(extent(300, 2000)),
  );
});
