/**
 * A step of the bundler that lets V8 treat imported and exported names as constants. V8 keeps such a name in a cell that
 * it loads and compares at every use, even within the file that declares it. A plain constant needs no such check. So
 * the files `base` and `engine` (chunks.ts) export copies of their names, and other files copy what they import:
 *
 *   base.js     const exported$hashWord = hashWord;
 *               export { exported$hashWord as a };
 *
 *   engine.js   import { a as imported$hashWord } from './base.js';
 *               const hashWord = imported$hashWord;
 *
 * The copies are right because these two files export no variables, and contain all that they depend on: they have run
 * completely before any file that imports them.
 */
import type { Plugin } from 'vite';
import { HOT_FILE } from './chunks.js';

export const constantBindings: Plugin = {
  name: 'constant-bindings',
  renderChunk(code, { fileName }) {
    // The code before `end` is in `middle`, with the changed names.
    let [start, middle, last, end] = ['', '', '', 0];
    for (const node of this.parse(code).body) {
      if (node.type === 'ImportDeclaration' && HOT_FILE.test(node.source.value)) {
        for (const specifier of node.specifiers) {
          if (specifier.type !== 'ImportSpecifier') continue;
          const { name } = specifier.local;
          start += `const ${name} = imported$${name};\n`;
          middle += `${code.slice(end, specifier.imported.end)} as imported$${name}`;
          end = specifier.end;
        }
      } else if (node.type === 'ExportNamedDeclaration' && node.source === null && HOT_FILE.test(fileName)) {
        for (const { local, exported, start: from } of node.specifiers) {
          const name = code.slice(local.start, local.end);
          last += `\nconst exported$${name} = ${name};`;
          middle += `${code.slice(end, from)}exported$${name} as `;
          end = exported.start;
        }
      }
    }
    return start + middle + code.slice(end) + last;
  },
};
