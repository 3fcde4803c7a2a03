/**
 * Builds the client and the React hooks for web pages, which bundlers select by the export condition `browser`.
 * It is the client for Node.js with IN_PAGE set, and without the code that this makes unreachable. The application
 * minifies it. test/client/browser-build.test.ts compares the two clients.
 */
import { resolve } from 'node:path';
import { defineConfig } from 'vite';

/** Only the code for partitions calls these, but unused imports would put them into the first file. */
const ONLY_FOR_PARTITIONS =
  /[/\\](?:operand-reader|query-reader|encoded-items|limited-decoding|is-utf8|temporary-utf8)\.js$/;
const ENTRIES = /dist[/\\](?:react[/\\]|client[/\\]index\.js$)/;

export default defineConfig({
  logLevel: 'warn',
  publicDir: false,
  resolve: { alias: [{ find: /^.*\/in-page\.js$/, replacement: resolve('scripts/in-page.ts') }] },
  build: {
    target: 'es2022',
    outDir: 'dist/browser',
    minify: false,
    // Only a library keeps its dynamic import as it is.
    lib: { entry: { client: 'dist/client/index.js', react: 'dist/react/index.js' }, formats: ['es'] },
    rolldownOptions: {
      // Only code for Node.js loads the last two. It is dropped, but they would still become chunks.
      external: ['react', 'ws', /handshake-failure/],
      preserveEntrySignatures: 'allow-extension',
      checks: { pluginTimings: false },
      optimization: { inlineConst: { mode: 'all', pass: 3 } },
      output: {
        chunkFileNames: 'chunks/[name].js',
        // Inlines the constants, which an application's minifier keeps. Names and lines stay readable.
        topLevelVar: false,
        minify: { compress: { target: 'es2022' }, mangle: false, codegen: { removeWhitespace: false } },
        comments: { jsdoc: false },
        // Without the group, the modules that the login shares would form a second file, and two compress worse.
        codeSplitting: {
          includeDependenciesRecursively: false,
          groups: [
            { name: 'client', tags: ['$initial'], test: (id) => !ENTRIES.test(id) && !ONLY_FOR_PARTITIONS.test(id) },
          ],
        },
      },
    },
  },
});
