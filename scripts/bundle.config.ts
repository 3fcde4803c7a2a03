/**
 * Combines the modules in `dist` into the few files that Node.js loads: each entry of the package as an ES module and as
 * CommonJS, with type declarations for CommonJS projects, and the program of the command line.
 *
 * A bundle loads faster, and runs faster: V8 inlines a constant of the same file, but loads an imported one at each use.
 *
 * Node.js could load the ES modules for `require` as well. But the loaders of Jest and tsx cannot, or load some modules twice, and a
 * CommonJS application has the CommonJS copy of `yjs`, whose documents the other copy does not accept.
 *
 * The library for certificates becomes a part of the files: it consists of a hundred ES modules, which `require` loads slowly and Jest not at
 * all. So does the builder of XML, with its dependencies: its CommonJS form has another default export than its ES module.
 * And so do the libraries of a node that exist only as ES modules.
 */
import { win32 } from 'node:path';
import { pathToFileURL } from 'node:url';
import { defineConfig, type Plugin, type Rolldown } from 'vite';
import manifest from '../package.json' with { type: 'json' };
import { chunksOf } from './chunks.js';

const FOLDER = 'dist/bundle';
const INCLUDED =
  /^(?:#call-centre\/|@peculiar\/|@noble\/|asn1js|hucre|fast-xml-builder|path-expression-matcher|xml-naming|@hono\/|hono|jose|https-proxy-agent|agent-base|proxy-agent-negotiate|debug$|ms$)/;

/** Maps the name of each CommonJS file to the ES module of the same package entry. */
const entries = Object.fromEntries(
  Object.values(manifest.exports).flatMap((entry) =>
    typeof entry === 'string'
      ? []
      : [[entry.require.default.slice(`./${FOLDER}/`.length, -'.cjs'.length), entry.types.replace(/\.d\.ts$/, '.js')]],
  ),
);

/**
 * Declares the values of an entry by reference to its ES module. A plain `export *` would not compile in a CommonJS project, and a copy of the
 * declarations would make two types of each class.
 */
async function declarationsOf(file: string): Promise<string> {
  const values = (await import(pathToFileURL(file).href)) as Record<string, unknown>;
  const source = `'../${file.slice('./dist/'.length)}' with { 'resolution-mode': 'import' }`;
  const lines = [`import type * as entry from ${source};`, `export type * from ${source};`];
  for (const [name, value] of Object.entries(values)) {
    lines.push(`export declare const ${name}: typeof entry.${name};`);
    if (String(value).startsWith('class ')) lines.push(`export type ${name} = entry.${name};`);
  }
  return `${lines.join('\n')}\n`;
}

const declarations: Plugin = {
  name: 'declarations',
  async generateBundle({ format }) {
    if (format !== 'cjs') return;
    for (const [name, file] of Object.entries(entries))
      this.emitFile({ type: 'asset', fileName: `${name}.d.cts`, source: await declarationsOf(file) });
  },
};

/** The command line runs as CommonJS, so only the files that a package entry reaches are needed as ES modules. */
const commandLineOnce: Plugin = {
  name: 'command-line-once',
  generateBundle({ format }, bundle) {
    if (format !== 'es') return;
    const reached = new Set(Object.keys(entries).map((name) => `${name}.js`));
    for (const name of reached) {
      const file = bundle[name];
      if (file?.type === 'chunk') for (const other of [...file.imports, ...file.dynamicImports]) reached.add(other);
    }
    for (const [name, { type }] of Object.entries(bundle))
      if (type === 'chunk' && !reached.has(name)) Reflect.deleteProperty(bundle, name);
  },
};

/** Jest loads the CommonJS files, and with jsdom it hides these two globals. A `require` would break bundlers for browsers. */
function textCodersFor({ moduleIds }: Rolldown.RenderedChunk): string {
  return moduleIds.some((id) => /[\\/]base[\\/]text\.js$/.test(id))
    ? "const { TextEncoder, TextDecoder } = globalThis.process?.getBuiltinModule?.('util') ?? globalThis;"
    : '';
}

/** The same code as CommonJS and as ES modules. @param groups the modules that share a file */
export function outputsWith(groups: Rolldown.CodeSplittingGroup[]): Rolldown.OutputOptions[] {
  const outputWith = (extension: string): Rolldown.OutputOptions => ({
    entryFileNames: `[name].${extension}`,
    chunkFileNames: `chunks/[name].${extension}`,
    comments: false,
    // V8 keeps the text of each file, with two bytes per character if a single one needs them.
    minify: { compress: false, mangle: false, codegen: { removeWhitespace: false, asciiOnly: true } },
    codeSplitting: { groups },
    // Vite would turn all constants into variables, whose values V8 has to load again at each use.
    topLevelVar: false,
    // If the exports of two CommonJS files began with the same name, V8 would make the second ones a dictionary, and
    // inline no call into that file.
    minifyInternalExports: false,
  });
  return [
    { ...outputWith('cjs'), format: 'cjs', strict: true, dynamicImportInCjs: false, intro: textCodersFor },
    { ...outputWith('js'), format: 'es', polyfillRequire: false },
  ];
}

export default defineConfig({
  logLevel: 'warn',
  publicDir: false,
  plugins: [declarations, commandLineOnce],
  ssr: { noExternal: [INCLUDED] },
  build: {
    ssr: true,
    license: { fileName: 'licenses.md' },
    target: 'node26',
    outDir: FOLDER,
    rolldownOptions: {
      checks: { pluginTimings: false },
      input: { ...entries, cli: './dist/cli/main.js', thread: './dist/cli/threads/worker.js' },
      // Otherwise an entry also exports what other chunks need from it.
      preserveEntrySignatures: 'strict',
      // The rule of Windows knows both `/a` and `C:/a`.
      external: (id) => !id.startsWith('.') && !win32.isAbsolute(id) && !INCLUDED.test(id),
      optimization: { inlineConst: { mode: 'all', pass: 3 } },
      output: outputsWith(chunksOf('dist')),
    },
  },
});
