/**
 * The last step of the build. `dist` also has the compiler's separate modules, which only the bundler and the tests
 * read. `.npmignore` files therefore limit the package to the bundles, and the declarations that an entry reaches.
 */
import { chmodSync, readdirSync, writeFileSync } from 'node:fs';
import manifest from '../package.json' with { type: 'json' };
import { declarationsFrom } from './declarations.js';

const declarations = declarationsFrom(
  Object.values(manifest.exports).flatMap((entry) => (typeof entry === 'string' ? [] : [entry.types])),
);

const published = [
  '/browser/**',
  '/bundle/**',
  '/console/**',
  // The demo loads this module into its servers with `--import`.
  'rerouted-ports.js',
  manifest.bin.merganser.slice('dist'.length),
  '*.d.ts',
];

/** npm matches each file with all rules above it, so one list for all folders would make packing take quadratic time. */
function writeRules(folder: string, rules: string[] = []): void {
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory() && !published.includes(`${path.slice('dist'.length)}/**`)) writeRules(path);
    else if (path.endsWith('.d.ts') && !declarations.has(path)) rules.push(`/${entry.name}`);
  }
  writeFileSync(`${folder}/.npmignore`, [...rules, ''].join('\n'));
}

// npx sets the mode only when it first links the command, not after a new build.
chmodSync(manifest.bin.merganser, 0o755);
writeRules('dist', ['*.*', ...published.map((pattern) => `!${pattern}`)]);
