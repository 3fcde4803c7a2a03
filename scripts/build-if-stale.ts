/** Builds what has changed since this script last began a build. `npm ci && npm test` thus builds once. */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const STAMP = 'dist/inputs.json';

function timesOf(extension: string, folders: readonly string[]): string {
  const paths = [
    ...readdirSync('.').filter((name) => name.endsWith(extension)),
    ...folders
      .filter((folder) => existsSync(folder))
      .flatMap((folder) =>
        readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((path) => join(folder, path)),
      ),
  ];
  return paths.map((path) => `${path} ${statSync(path).mtimeMs}`).join();
}

const inputs = { code: timesOf('.json', ['src', 'examples', 'scripts', 'api']), docs: timesOf('.md', ['docs']) };
const built = (existsSync(STAMP) ? JSON.parse(readFileSync(STAMP, 'utf8')) : {}) as Partial<typeof inputs>;

if (built.code !== inputs.code || built.docs !== inputs.docs) {
  // Only the console contains the manual.
  const script = built.code === inputs.code ? 'build:console' : 'build';
  const { status } = spawnSync(`npm run --silent ${script}`, { shell: true, stdio: 'inherit' });
  if (status === 0) writeFileSync(STAMP, JSON.stringify(inputs));
  process.exitCode = status ?? 1;
}
