/**
 * The tests. `test/` mirrors `src/`; `property-tests/` holds the generated ones. Tests that need a browser live in
 * `test/browser/`, those that need Helm, Kubernetes or Docker Compose in `test/deploy/`. Both are projects of their own,
 * so that `npm test` needs less.
 *
 * With `--mode built`, as in `npm test`, imports of `src/` lead to the build, which Node.js loads by itself. The tests
 * then check the code that is published, and take much less time than with modules that Vitest transforms.
 *
 * A test is never skipped and never left alone: `only` is refused here, and `scripts/tally.ts` refuses skips.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { defineConfig, type Plugin, type TestProjectInlineConfiguration } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { SOAK } from './property-tests/runs.js';

/**
 * Files that take long, especially for their size: Vitest would start the smallest files last. They start first, so that
 * all workers end at about the same time.
 */
const LONGEST = [
  'property-tests/simulator',
  'test/cli/rolling-restart',
  'test/node/memory/full-heap',
  'test/node/memory/spill',
  'upgrade.test',
  'test/node/clients/long-operations',
  'test/examples/replay',
  'test/cli/commands',
  'test/package/projects',
  'test/chaos/',
  'test/types.test',
  'property-tests/sim-command',
  'property-tests/laws',
  'test/tutorial',
  'test/node/storage/kill',
  'test/node/storage/survival',
  'test/node/memory/cache-eviction',
];

class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const isLong = ({ moduleId }: TestSpecification): boolean => LONGEST.some((name) => moduleId.includes(name));
    return (await super.sort(files)).toSorted((a, b) => Number(isLong(b)) - Number(isLong(a)));
  }
}

const ROOT = import.meta.dirname;
const FOLDERS = ['test', 'property-tests'];
const FILES = FOLDERS.map((folder) => `${folder}/**/*.test.ts`);
const OF_OTHER_PROJECTS = ['test/browser/**', 'test/deploy/**'];

/** Redirects imports of `src/` to `dist/`. The console is built as one bundle, so its modules have no files there. */
const importsFromBuild: Plugin = {
  name: 'imports-from-build',
  enforce: 'pre',
  resolveId(name, importer) {
    if (importer === undefined || !name.startsWith('.')) return null;
    const [top, ...path] = relative(ROOT, resolve(dirname(importer), name)).split(sep);
    return top === 'src' && path[0] !== 'console' ? join(ROOT, 'dist', ...path) : null;
  },
};

/** Lets Node.js load the files of the build, without a transformation by Vitest. */
const LOADS_BUILD_ITSELF = { deps: { external: [/\/dist\//] } };

/** Code that replaces or reloads modules. Vitest can do that only with modules that it transforms. */
const REPLACES_MODULES = /vi\.(mock|resetModules)\(/;
/**
 * Code that measures its whole process, or changes it for good. A clock that is ahead belongs to that, because the
 * incarnation numbers of a process never decrease.
 */
const NEEDS_OWN_PROCESS =
  /registerType|memoryUsage|cpuUsage\(|maxMemory|ProcessMemory|node:v8|executed-blocks|stubGlobal|useFakeTimers|setSystemTime|spyOn\(Date/;

function testFilesWith(pattern: RegExp): string[] {
  return FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map((file) => join(folder, file)),
  ).filter((file) => file.endsWith('.test.ts') && pattern.test(readFileSync(join(ROOT, file), 'utf8')));
}

function mainProjects(isBuilt: boolean): TestProjectInlineConfiguration[] {
  if (!isBuilt) return [{ extends: true, test: { name: 'merganser', include: FILES, exclude: OF_OTHER_PROJECTS } }];
  const ofSources = testFilesWith(REPLACES_MODULES);
  const isolated = testFilesWith(NEEDS_OWN_PROCESS);
  const exclude = [...OF_OTHER_PROJECTS, ...ofSources];
  const againstBuild = (test: TestProjectInlineConfiguration['test']): TestProjectInlineConfiguration => ({
    extends: true,
    plugins: [importsFromBuild],
    test: { ...test, server: LOADS_BUILD_ITSELF },
  });
  return [
    // These files share processes, because loading and optimising the code takes longer than most of their tests.
    againstBuild({
      name: 'merganser',
      include: FILES,
      exclude: [...exclude, ...isolated],
      isolate: false,
      setupFiles: ['test/shared-process.ts'],
    }),
    againstBuild({ name: 'isolated', include: isolated, exclude }),
    { extends: true, test: { name: 'sources', include: ofSources } },
  ];
}

export default defineConfig(({ mode }) => ({
  test: {
    allowOnly: false,
    setupFiles: ['test/patient-waits.ts'],
    // As in test/patient-waits.ts.
    expect: { poll: { timeout: 60_000 } },
    pool: 'forks',
    // More than the two cores of the build server, because many tests wait for other processes or for timers.
    maxWorkers: 4,
    sequence: { sequencer: LongestFirst },
    testTimeout: 120_000 * SOAK,
    hookTimeout: 120_000,
    coverage: { provider: 'v8', include: ['src/**/*.ts'] },
    projects: [
      ...mainProjects(mode === 'built'),
      {
        extends: true,
        plugins: mode === 'built' ? [importsFromBuild] : [],
        test: {
          name: 'browser',
          server: LOADS_BUILD_ITSELF,
          include: ['test/browser/**/*.test.ts'],
          // A busy machine may take long to draw a page.
          expect: { poll: { timeout: 100_000 } },
        },
      },
      {
        extends: true,
        test: { name: 'deploy', include: ['test/deploy/**/*.test.ts'] },
      },
    ],
  },
}));
