/**
 * The last step of the build. `dist` also has the compiler's separate modules, which only the bundler and the tests
 * read. `.npmignore` files therefore limit the package to the bundles, and the declarations that an entry reaches.
 */
import { chmodSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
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
