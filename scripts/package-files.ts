/**
 * The last step of the build. `dist` also has the compiler's separate modules, which only the bundler and the tests
 * read. `dist/.npmignore` therefore lists what is published: the bundles, and the declarations that an entry reaches.
 */
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { posix } from 'node:path';
import manifest from '../package.json' with { type: 'json' };

const RELATIVE_IMPORT = /(?:from |import[ (])['"](\.[^'"]+)\.js['"]/g;

const declarations = new Set(
  Object.values(manifest.exports).flatMap((entry) => (typeof entry === 'string' ? [] : [posix.normalize(entry.types)])),
);
// The loop also visits the files that it adds.
for (const file of declarations)
  for (const [, path] of readFileSync(file, 'utf8').matchAll(RELATIVE_IMPORT))
    declarations.add(posix.join(file, '..', `${path}.d.ts`));

const published = [
  '/browser/**',
  '/bundle/**',
  '/console/**',
  // The demo loads this module into its servers with `--import`.
  'rerouted-ports.js',
  ...[manifest.bin.merganser, ...declarations].map((file) => file.slice('dist'.length)),
];
// npx sets the mode only when it first links the command, not after a new build.
chmodSync(manifest.bin.merganser, 0o755);
writeFileSync('dist/.npmignore', ['*.*', ...published.map((pattern) => `!${pattern}`), ''].join('\n'));
