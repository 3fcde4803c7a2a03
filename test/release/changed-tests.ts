/** Finds the tests of the previous release that its present ones do not repeat. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join, posix } from 'node:path';
import { root } from '../example-code.js';

/** These decide how tests run, and not what they expect. */
const HARNESS = new Set(['property-tests/runs.ts', 'test/cli/run.ts']);

/** Of a page, only the code counts. */
function codeOf(path: string): string {
  if (!existsSync(path)) return '';
  if (statSync(path).isDirectory())
    return readdirSync(path)
      .map((name) => codeOf(join(path, name)))
      .join();
  const text = readFileSync(path, 'utf8');
  return path.endsWith('.md') ? String(text.match(/^```\w[^]*?^```$/gm)) : text;
}

/** The helpers, programs and pages that a file names. */
function inputsOf(file: string, code: string): string[] {
  const beside = code.match(/(?<=')(?:\.[\w./-]+\.js|[\w./-]+\.mjs)(?=')/g) ?? [];
  return [
    ...beside.map((name) => posix.join(file, '..', name.replace(/\.js$/, '.ts'))),
    ...(code.match(/README\.md|docs\/[\w/-]+\.md|docs(?=[\w/]*\$\{)|(?<=['`/])examples(?:\/[\w-]+)?/g) ?? []),
  ].filter((path) => !/^(?:src|dist)\//.test(path) && !HARNESS.has(path));
}

/** Whether a test or one of its inputs differs. */
export function hasChanged(previous: string, test: string): boolean {
  const files = new Set([test]);
  for (const file of files) {
    const [before, now] = [codeOf(join(previous, file)), codeOf(join(root, file))];
    if (before !== now) return true;
    if (file.endsWith('.ts')) for (const input of inputsOf(file, before)) files.add(input);
  }
  return false;
}
