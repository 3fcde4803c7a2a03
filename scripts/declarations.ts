/** Finds the type declarations in `dist` that a package needs. */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';

const RELATIVE_IMPORT = /(?:from |import[ (])['"](\.[^'"]+)\.js['"]/g;

/** The given declaration files, and all that they import directly or indirectly. */
export function declarationsFrom(entries: readonly string[]): Set<string> {
  const declarations = new Set(entries.map((file) => posix.normalize(file)));
  // The loop also visits the files that it adds.
  for (const file of declarations)
    for (const [, path] of readFileSync(file, 'utf8').matchAll(RELATIVE_IMPORT))
      declarations.add(posix.join(file, '..', `${path}.d.ts`));
  return declarations;
}
