/**
 * The tests. `test/` mirrors `src/`; `property-tests/` holds the generated ones. The mode selects files and code:
 *
 *   none             all files, against the sources
 *   built            all files, against the build
 *   regular, long…   one suite (test/suites.ts), against the build
 *   core             a part of the regular suite
 *
 * Against the build, imports of `src/` lead to `dist/`, which Node.js loads by itself. That takes much less time than
 * modules that Vitest transforms.
 *
 * A test is never skipped and never left alone: `only` is refused here, and `scripts/tally.ts` refuses skips.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { defineConfig, type Plugin, type TestProjectInlineConfiguration } from 'vitest/config';
import { BaseSequencer, type TestSpecification } from 'vitest/node';
import { extent, SOAK } from './property-tests/runs.js';
import { SlowestFiles } from './scripts/slowest-files.js';
import { CORE, suiteOf, SUITES } from './test/suites.js';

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
  'test/node/frontends/sdk/long-operations',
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
const FILES = ['test', 'property-tests']
  .flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map(
      (file) => `${folder}/${file.replaceAll(sep, '/')}`,
    ),
  )
  .filter((file) => file.endsWith('.test.ts'));

const SELECTIONS: typeof SUITES = { core: CORE };

const stale = Object.values({ ...SUITES, ...SELECTIONS })
  .flat()
  .filter((start) => !FILES.some((file) => file.startsWith(start)));
if (stale.length > 0) throw new Error(`test/suites.ts names tests that do not exist: ${stale.join(', ')}`);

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

function projectOf(file: string, isBuilt: boolean): string {
  const suite = suiteOf(file);
  if (suite === 'browser' || suite === 'deploy') return suite;
  if (!isBuilt) return 'merganser';
  const code = readFileSync(join(ROOT, file), 'utf8');
  if (REPLACES_MODULES.test(code)) return 'sources';
  return NEEDS_OWN_PROCESS.test(code) ? 'isolated' : 'merganser';
}

function projectsFor(mode: string): TestProjectInlineConfiguration[] {
  const isSuite = mode === 'regular' || mode in SELECTIONS || mode in SUITES;
  const isBuilt = isSuite || mode === 'built';
  // The limit only ends a hang: a test can get a sixth of a core, and simulations run at a low priority.
  // At their full extent, some enumerations take five minutes on a busy machine.
  const timeoutMs = mode === 'sim' ? 3_600_000 : extent(300_000, 900_000);
  const files = FILES.filter(
    (file) => SELECTIONS[mode]?.some((start) => file.startsWith(start)) ?? (!isSuite || suiteOf(file) === mode),
  ).map((file) => ({
    file,
    project: projectOf(file, isBuilt),
  }));
  const project = (
    name: string,
    usesBuild: boolean,
    test: TestProjectInlineConfiguration['test'] = {},
  ): TestProjectInlineConfiguration => ({
    extends: true,
    plugins: usesBuild ? [importsFromBuild] : [],
    test: {
      ...test,
      name,
      // A project would inherit these from an evaluation of this file without the mode.
      testTimeout: timeoutMs * SOAK,
      hookTimeout: timeoutMs,
      include: files.filter((one) => one.project === name).map(({ file }) => file),
      ...(usesBuild && { server: LOADS_BUILD_ITSELF }),
    },
  });
  return [
    // These files share processes, because loading and optimising the code takes longer than most of their tests.
    project('merganser', isBuilt, isBuilt ? { isolate: false, setupFiles: ['test/shared-process.ts'] } : {}),
    project('isolated', isBuilt),
    project('sources', false),
    // A busy machine may take long to draw a page.
    project('browser', isBuilt, { expect: { poll: { timeout: 100_000 } } }),
    project('deploy', false),
  ];
}

export default defineConfig(({ mode }) => ({
  test: {
    allowOnly: false,
    setupFiles: ['test/patient-waits.ts', 'test/verifying.ts'],
    // As in test/patient-waits.ts.
    expect: { poll: { timeout: 60_000 } },
    pool: 'forks',
    // More than the two cores of the build server, because many tests wait for other processes or for timers.
    maxWorkers: 4,
    sequence: { sequencer: LongestFirst },
    coverage: { provider: 'v8', include: ['src/**/*.ts'] },
    reporters: [new SlowestFiles(), 'minimal', 'json'],
    // For scripts/tally.ts.
    outputFile: `.cache/reports/${mode}.json`,
    projects: projectsFor(mode),
  },
}));
