/**
 * Bundles the benchmarks with the sources that they import. Users run a bundle (scripts/bundle.config.ts), which is
 * faster than separate modules, so the benchmarks must measure one too.
 */
import { basename, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build, type Plugin } from 'vite';
import { chunksOf } from '../scripts/chunks.js';

const SOURCES = join(import.meta.dirname, '../src');
const FOLDER = join(import.meta.dirname, '../.cache/bench');

/** Lets each module still find the files beside its source. */
const keepsLocations: Plugin = {
  name: 'keeps-locations',
  transform: (code, file) =>
    code
      .replaceAll('import.meta.url', JSON.stringify(pathToFileURL(file).href))
      .replaceAll('import.meta.filename', JSON.stringify(file)),
};

/** Returns the path of the bundled program. */
export async function bundleOf(program: string): Promise<string> {
  await build({
    configFile: false,
    logLevel: 'warn',
    publicDir: false,
    plugins: [keepsLocations],
    build: {
      ssr: program,
      target: 'node26',
      outDir: FOLDER,
      rolldownOptions: {
        checks: { pluginTimings: false },
        external: (id) => /^[^./]/.test(id) || id === './bundle.js',
        optimization: { inlineConst: { mode: 'all', pass: 3 } },
        output: { topLevelVar: false, codeSplitting: { groups: chunksOf(SOURCES) } },
      },
    },
  });
  return join(FOLDER, `${basename(program, '.ts')}.js`);
}
