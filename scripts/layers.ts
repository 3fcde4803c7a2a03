/**
 * Checks the layers of ARCHITECTURE.md: a file imports only its own layer and lower ones, node and client do not import each other,
 * the folders of store and of node import only downwards, no imports are circular, front ends import only store/api
 * and never read the replica, and the additions are used through their entries. Imports of types count too.
 *
 * dependency-cruiser reports no violation if it finds no TypeScript compiler, because it then reads no file. Therefore this
 * script also fails if a source file was not read.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { cruise } from 'dependency-cruiser';
import type { IForbiddenRuleType, ICruiseResult } from 'dependency-cruiser';
import ts from 'typescript';

/** The other layers that each layer may import. */
const MAY_IMPORT: Record<string, readonly string[]> = {
  base: [],
  crdt: ['base'],
  store: ['base', 'crdt'],
  protocol: ['base', 'crdt', 'store'],
  sync: ['base', 'crdt', 'store'],
  system: ['base'],
  objects: ['base', 'crdt', 'store', 'system'],
  node: ['base', 'crdt', 'store', 'protocol', 'sync', 'system', 'objects'],
  client: ['base', 'crdt', 'store', 'protocol'],
  react: ['client'],
  cli: ['base', 'crdt', 'store', 'protocol', 'sync', 'system', 'objects', 'node', 'client'],
  // The page shows the status of the node and of the demo, and has the commands of the prompt.
  console: [
    'react',
    'base',
    'crdt',
    'store',
    'protocol',
    'sync',
    'client',
    'cli/data/actions.ts',
    'cli/data/terminal.ts',
    'cli/demo/demo-state.ts',
    'node/access/permissions.ts',
    'node/service/activity.ts',
    'node/cluster/history-report.ts',
    'node/service/slow-commands.ts',
  ],
  testing: ['base', 'crdt', 'store', 'protocol', 'sync', 'system', 'objects', 'node', 'client'],
};
/** The floors of src/store, from the lowest. Each imports only itself and those before it. */
const STORE_FLOORS: readonly string[] = ['replica', 'writes', 'data-types', 'features', 'api'];
const STORE_ENTRY_POINTS: readonly string[] = ['engine.ts'];
/** The folders of src/node, from the lowest. Each imports only itself and those before it. */
const NODE_FOLDERS: readonly string[] = [
  'runtime',
  'access',
  'memory',
  'storage',
  'cluster',
  'decisions',
  'primary',
  'service',
  'http',
  'frontends',
  'assembly',
  'partitions',
];
const NODE_ENTRY_POINTS: readonly string[] = ['index.ts', 'create-node.ts'];
const FRONTENDS = 'src/node/frontends/';
/** Each folder is used only through its entry, except by the other folders of the same addition (`own`). */
const ENTRIES: readonly { readonly folder: string; readonly entry: string; readonly own: readonly string[] }[] = [
  { folder: 'node/frontends/redis', entry: 'redis-clients', own: ['node/partitions/redis', 'cli/redis'] },
  { folder: 'node/partitions/redis', entry: 'redis-cluster', own: [] },
  { folder: 'objects', entry: '(index|published)', own: ['node/frontends/s3'] },
  { folder: 'node/frontends/yjs', entry: 'rooms', own: [] },
];
const PURE = '^src/(base|crdt|store|protocol|sync)/';
const BROWSER = '^src/(client|react|console)/';

const layers = Object.entries(MAY_IMPORT).map(([layer, lower]): IForbiddenRuleType => ({
  name: `layer-${layer}`,
  comment: `${layer} imports only itself${lower.length === 0 ? '' : ` and ${lower.join(', ')}`}`,
  severity: 'error',
  from: { path: `^src/${layer}/` },
  to: { path: '^src/', pathNot: `^src/(${[layer, ...lower].join('|')})(/|$)` },
}));

function onlyDownwards(layer: string, folders: readonly string[]): IForbiddenRuleType[] {
  return folders.map((folder, i) => ({
    name: `${layer}-${folder}`,
    severity: 'error',
    from: { path: `^src/${layer}/${folder}/` },
    to: { path: `^src/${layer}/`, pathNot: `^src/${layer}/(${folders.slice(0, i + 1).join('|')})/` },
  }));
}

const entries = ENTRIES.map(({ folder, entry, own }): IForbiddenRuleType => ({
  name: `entry-of-${folder}`,
  comment: `${folder} is used through ${entry}.ts`,
  severity: 'error',
  from: { path: '^src/', pathNot: `^src/(${[folder, ...own].join('|')})/` },
  to: { path: `^src/${folder}/`, pathNot: `^src/${folder}/${entry}\\.ts$` },
}));

const forbidden: IForbiddenRuleType[] = [
  ...layers,
  ...entries,
  {
    name: 'redis-formats-only',
    comment: 'the commands that copy from and to Redis share only its formats and errors with the server',
    severity: 'error',
    from: { path: '^src/cli/redis/' },
    to: { path: `^${FRONTENDS}redis/`, pathNot: `^${FRONTENDS}redis/(dump/|resp/redis-error\\.ts$)` },
  },
  ...onlyDownwards('store', STORE_FLOORS),
  ...onlyDownwards('node', NODE_FOLDERS),
  {
    name: 'core-without-objects',
    comment: 'the core runs no code of object storage; the assembly passes in what it needs',
    severity: 'error',
    from: { path: '^src/node/(runtime|access|memory|storage|cluster|primary|service|frontends/sdk)/' },
    to: { path: '^src/objects/', dependencyTypesNot: ['type-only'] },
  },
  {
    name: 'separate-frontends',
    comment: 'no front end imports another',
    severity: 'error',
    from: { path: '^src/node/frontends/([^/]+)/' },
    to: { path: '^src/node/frontends/', pathNot: '^src/node/frontends/$1/' },
  },
  {
    name: 'store-api-only',
    comment: 'front ends import nothing of the store but its top floor',
    severity: 'error',
    from: { path: `^${FRONTENDS}` },
    to: { path: '^src/store/', pathNot: '^src/store/api/' },
  },
  { name: 'no-circular', severity: 'error', from: {}, to: { circular: true } },
  { name: 'resolvable', severity: 'error', from: {}, to: { couldNotResolve: true } },
  {
    name: 'pure-documents',
    comment: 'only the modules of documents import Yjs',
    severity: 'error',
    from: { path: PURE, pathNot: '/(doc|doc-[a-z-]+|live-doc)\\.ts$' },
    to: { path: 'node_modules/yjs/' },
  },
  {
    name: 'pure-packages',
    comment: 'the pure layers import no packages but lib0 (codec, SHA-256) and Yjs (documents)',
    severity: 'error',
    from: { path: PURE },
    to: {
      dependencyTypes: ['npm', 'npm-dev', 'npm-no-pkg', 'npm-unknown', 'core'],
      pathNot:
        'node_modules/(lib0/(src/)?(encoding|decoding|binary|string|math|number|hash/sha256)\\.(js|d\\.ts)$|yjs/)',
    },
  },
  {
    name: 'pure-loading',
    comment: 'the pure layers are synchronous, so they have no dynamic imports',
    severity: 'error',
    from: { path: PURE },
    to: { dynamic: true },
  },
  {
    name: 'browser-safe',
    comment: 'the SDK and the console run in a browser',
    severity: 'error',
    from: { path: BROWSER },
    to: { dependencyTypes: ['core'] },
  },
  {
    name: 'shipped-packages',
    comment: 'published code imports only dependencies that are installed with the package (the console is bundled)',
    severity: 'error',
    from: { path: '^src/', pathNot: '^src/console/' },
    to: {
      dependencyTypes: ['npm-dev', 'npm-no-pkg', 'npm-unknown'],
      dependencyTypesNot: ['type-only', 'npm-peer'],
      // The bundle includes these (bundle.config.ts).
      pathNot: 'node_modules/(@peculiar|@noble|hucre|fast-xml-builder|@hono|hono|jose|https-proxy-agent)/',
    },
  },
  {
    name: 'shipped-only',
    comment: 'published code imports no unpublished code',
    severity: 'error',
    from: { path: '^src/' },
    to: { path: '^(test|property-tests|bench|examples|scripts)/' },
  },
];

/** Whether the code reads the member `replica` of anything, which needs no import. */
function readsReplica(node: ts.Node): boolean {
  const isMember = ts.isPropertyAccessExpression(node) || ts.isBindingElement(node);
  const name = isMember ? ('propertyName' in node && node.propertyName) || node.name : undefined;
  if (name !== undefined && ts.isIdentifier(name) && name.text === 'replica') return true;
  return ts.forEachChild(node, readsReplica) === true;
}

const folders = ['src', 'test', 'property-tests', 'bench', 'examples', 'scripts'];
const onDisk = folders.flatMap((folder) => {
  try {
    return readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter((name) => /\.tsx?$/.test(name))
      .map((name) => `${folder}/${name}`);
  } catch {
    return []; // a folder that does not exist has no files
  }
});

const { output } = await cruise(
  folders.filter((folder) => onDisk.some((file) => file.startsWith(`${folder}/`))),
  {
    validate: true,
    ruleSet: { forbidden },
    doNotFollow: { path: '(^|/)(node_modules|dist)/' },
    tsPreCompilationDeps: true,
    combinedDependencies: false,
  },
  {
    exportsFields: ['exports'],
    extensions: ['.ts', '.tsx', '.js', '.d.ts'],
    conditionNames: ['import', 'types', 'node', 'default'],
  },
);

const result = output as ICruiseResult;
const read = new Set(result.modules.map((module) => module.source));
const unread = onDisk.filter((file) => !read.has(file));
for (const { from, to, rule } of result.summary.violations) console.error(`${rule.name}: ${from} -> ${to}`);
for (const file of unread) console.error(`not read: ${file}`);
const unlisted = onDisk.filter((file) => {
  const [top, layer = '', part = ''] = file.split('/');
  if (top !== 'src') return false;
  if (layer === 'store') return ![...STORE_FLOORS, ...STORE_ENTRY_POINTS].includes(part);
  return layer === 'node' ? ![...NODE_FOLDERS, ...NODE_ENTRY_POINTS].includes(part) : !(layer in MAY_IMPORT);
});
for (const file of unlisted) console.error(`in no layer of scripts/layers.ts: ${file}`);
const pastTheStore = onDisk
  .filter((file) => file.startsWith(FRONTENDS))
  .filter((file) => readsReplica(ts.createSourceFile(file, readFileSync(file, 'utf8'), ts.ScriptTarget.Latest)));
for (const file of pastTheStore) console.error(`no-replica: ${file} reads \`replica\`; use \`store.commands\``);
const edges = result.modules.reduce((sum, module) => sum + module.dependencies.length, 0);
const broken = result.summary.violations.length + unread.length + unlisted.length + pastTheStore.length;
console.log(`layers: ${onDisk.length} files, ${edges} imports, ${broken} violations`);
if (edges === 0) console.error('no imports were read: is the TypeScript 6 alias installed?');
process.exitCode = broken > 0 || edges === 0 ? 1 : 0;
