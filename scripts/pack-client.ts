/**
 * Packs `merganser-client`: the client and the React hooks of the last build, without the server and its dependencies.
 * Arguments go to `npm pack`, as in `npm run pack:client -- --pack-destination ../my-service`.
 *
 * The modules are bundled anew, because in the bundle of the full package the client shares files with the store.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'vite';
import manifest from '../package.json' with { type: 'json' };
import bundle, { outputsWith } from './bundle.config.js';
import { declarationsFrom } from './declarations.js';

const { './client': client, './react': react } = manifest.exports;

const MANIFEST = {
  name: 'merganser-client',
  version: manifest.version,
  description: 'The client of the Merganser database for Node.js and browsers, with React hooks.',
  license: manifest.license,
  author: manifest.author,
  type: 'module',
  sideEffects: false,
  main: client.require.default,
  types: client.types,
  typesVersions: { '*': { react: [react.types] } },
  exports: { '.': client, './react': react, './package.json': './package.json' },
  dependencies: { ws: manifest.dependencies.ws },
  peerDependencies: { react: manifest.peerDependencies.react },
  peerDependenciesMeta: { react: { optional: true } },
  engines: manifest.engines,
};

const README = `# merganser-client

${MANIFEST.description}

\`\`\`ts
import { connect } from 'merganser-client';

const db = await connect('ws://127.0.0.1:7400');
await db.counter('orders').increment();
await db.close();
\`\`\`

Every Merganser node serves the manual at \`/docs/\`. Where it imports \`merganser/client\` and \`merganser/react\`, import \`merganser-client\` and \`merganser-client/react\`.
`;

const folder = mkdtempSync(join(tmpdir(), 'merganser-client-'));
try {
  await build({
    configFile: false,
    logLevel: 'warn',
    publicDir: false,
    ssr: { noExternal: true },
    build: {
      ...bundle.build,
      outDir: join(folder, 'dist/bundle'),
      emptyOutDir: false,
      rolldownOptions: {
        ...bundle.build?.rolldownOptions,
        input: { client: 'dist/client/index.js', react: 'dist/react/index.js' },
        external: ['ws', 'react'],
        output: outputsWith([]),
      },
    },
  });
  const declarations = [...declarationsFrom([client.types, react.types]), client.require.types, react.require.types];
  for (const path of [...declarations, 'dist/browser', 'LICENSE'])
    cpSync(path, join(folder, path), { recursive: true });
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify(MANIFEST, undefined, 2)}\n`);
  writeFileSync(join(folder, 'README.md'), README);
  execFileSync('npm', ['pack', folder, ...process.argv.slice(2)], { stdio: 'inherit' });
} finally {
  rmSync(folder, { recursive: true });
}
