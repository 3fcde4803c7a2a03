/**
 * A step of the bundler that turns each top-level `function f() {}` into `const f = function () {}`, at the start of
 * its file. A declared function can be assigned, so V8 loads and compares it at every call, even where it has inlined
 * the call. A constant needs no such check. The sources keep their declarations, which may follow their callers.
 */
import type { Plugin } from 'vite';

/** Names on the left of an assignment. Some libraries assign their functions, which must then stay as they are. */
const ASSIGNED = /(?<=^\t*|[(,] ?|return )[\w$]+(?= = )/gm;
/** This directive has an effect only as the first statement. */
const STRICT = '"use strict";\n';

export const constantFunctions: Plugin = {
  name: 'constant-functions',
  renderChunk(code) {
    const assigned = new Set(code.match(ASSIGNED));
    let end = code.startsWith(STRICT) ? STRICT.length : 0;
    let [constants, rest] = [code.slice(0, end), ''];
    for (const node of this.parse(code).body) {
      if (node.type !== 'FunctionDeclaration' || node.id === null || assigned.has(node.id.name)) continue;
      const withoutName = code.slice(node.start, node.id.start) + code.slice(node.id.end, node.end);
      constants += `const ${node.id.name} = ${withoutName};\n`;
      rest += code.slice(end, node.start);
      end = node.end;
    }
    return constants + rest + code.slice(end);
  },
};
