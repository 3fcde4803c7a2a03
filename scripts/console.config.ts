/**
 * Builds the console: the page of every node, and the documentation as web pages. A node therefore serves the documentation of
 * its own version, without access to the internet.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { defineConfig, normalizePath, type Plugin } from 'vite';
import { apiPage } from './api-page.js';
import { pageOf, sectionsOf, servedPath } from './docs-page.js';

const documentation: Plugin = {
  name: 'documentation',
  buildStart() {
    this.emitFile({ type: 'chunk', id: resolve('src/console/docs-search.ts'), fileName: 'docs/search.js' });
  },
  generateBundle() {
    const files = readdirSync('docs', { recursive: true, encoding: 'utf8' }).map((path) =>
      normalizePath(`docs/${path}`),
    );
    for (const file of ['README.md', ...files]) {
      const fileName = servedPath(file) ?? file;
      if (file.endsWith('.md'))
        this.emitFile({ type: 'asset', fileName, source: pageOf(file, readFileSync(file, 'utf8')) });
      else if (/\.(svg|png|json|yml)$/.test(file))
        this.emitFile({ type: 'asset', fileName, source: readFileSync(file) });
    }
    const pages = ['README.md', ...files].filter((file) => file.endsWith('.md'));
    const sections = pages.flatMap((file) => sectionsOf(file, readFileSync(file, 'utf8')));
    this.emitFile({ type: 'asset', fileName: 'docs/search.json', source: JSON.stringify(sections) });
    const { version } = JSON.parse(readFileSync('package.json', 'utf8')) as { readonly version: string };
    this.emitFile({ type: 'asset', fileName: 'docs/api.html', source: apiPage(version) });
    for (const name of ['docs.css', 'icon.svg'])
      this.emitFile({ type: 'asset', fileName: `docs/${name}`, source: readFileSync(`src/console/${name}`) });
  },
};

/** Commander, and the texts of the commands that the prompt shares, import a few parts of Node.js. */
const nodeStandIns: Plugin = {
  name: 'node-stand-ins',
  enforce: 'pre',
  resolveId: (id, importer = '') =>
    id.startsWith('node:') && /\/(?:node_modules\/commander|src\/cli)\//.test(normalizePath(importer))
      ? normalizePath(resolve('src/console/prompt/node-stand-ins.ts'))
      : undefined,
};

export default defineConfig({
  root: 'src/console',
  base: './',
  logLevel: 'warn',
  plugins: [documentation, nodeStandIns],
  build: {
    outDir: '../../dist/console',
    emptyOutDir: true,
    // In kB. The pages are one file, so that all of them open while the node is away.
    chunkSizeWarningLimit: 700,
    license: { fileName: 'licenses.md' },
    rolldownOptions: { checks: { pluginTimings: false } },
  },
});
