/**
 * Checks conventions that the linter cannot check: names of files, module headers, stale names in comments, skipped or
 * sleeping tests. `--self-test` checks that each rule detects its sample.
 */
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { namesInCode, staleFiles, staleMembers, staleNames } from './stale-names.js';
import type { Project } from './stale-names.js';

interface Rule {
  readonly message: string;
  readonly where: RegExp;
  /** Whether the file breaks the rule, or the places that do. */
  readonly broken: (path: string, text: string, project: Project) => boolean | string;
  /** A file that breaks the rule. */
  readonly sample: readonly [path: string, text: string];
}

const SOURCE = /^(src|test|property-tests|bench|examples|scripts)\/.*\.tsx?$/;
const TEST = /^(test|property-tests)\/.*\.tsx?$/;
const READ = /\.(tsx?|md)$/;

const rules: readonly Rule[] = [
  {
    message: 'name the file after a concept, not utils, helpers, common or misc',
    where: /./,
    broken: (path) => /(^|\/)(utils?|helpers?|common|misc)(\/|\.[a-z]+$)/i.test(path),
    sample: ['src/base/utils.ts', ''],
  },
  {
    message: 'begin the module with a comment: purpose, invariants, cost',
    where: /^src\/.*\.tsx?$/,
    broken: (_path, text) => !/^(#!.*\n)?\s*\/\*\*?/.test(text),
    sample: ['src/base/bare.ts', 'export const one: number = 1;\n'],
  },
  {
    message: 'finish the work that TODO, FIXME or "for now" announce',
    where: /^src\/.*\.tsx?$/,
    broken: (_path, text) => /\b(TODO|FIXME|XXX|not implemented|for now)\b/i.test(text),
    sample: ['src/base/later.ts', '/** TODO */\n'],
  },
  {
    message: 'run every test: no skip, only or todo',
    where: TEST,
    broken: (_path, text) =>
      /\b(it|test|describe)\.(skip|skipIf|runIf|todo|only|fails)\b|\bx(it|describe)\(/.test(text),
    sample: ['test/base/off.test.ts', "it.skip('later', () => {});"],
  },
  {
    message: 'wait for an event or a condition instead of sleeping',
    where: TEST,
    // The simulator has the name of that module as a key, to substitute it.
    // The harness of processes polls, and runs outside Vitest too.
    broken: (path, text) =>
      path !== 'test/processes/status.ts' &&
      /\b(setTimeout|setInterval|sleep|delay)\(|timers\/promises(?!':)/.test(text),
    sample: ['test/base/slow.test.ts', 'await sleep(100);'],
  },
  {
    message: 'do not disable checks in the pure layers: the compiler and the linter keep them pure',
    where: /^src\/(base|crdt|store|protocol|sync)\//,
    broken: (_path, text) => /(ox|es)lint-disable|@ts-(ignore|expect-error|nocheck)/.test(text),
    sample: ['src/store/off.ts', '/** Off. */\n// oxlint-disable-next-line no-restricted-globals\n'],
  },
  {
    message: 'use only the public interface of ws, whose private fields change in patch releases',
    where: /^src\/.*\.ts$/,
    broken: (_path, text) => /\b_(receiver|sender|socket)\b/.test(text),
    sample: ['src/node/runtime/private-apis/ws.ts', '/** Peeks. */\nconst { _receiver } = socket;\n'],
  },
  {
    message: 'keep private APIs of libraries in src/node/runtime/private-apis, or for Yjs in src/store/data-types/yjs',
    where: /^src\/(?!node\/runtime\/private-apis\/|store\/data-types\/yjs\/|node\/frontends\/redis\/scripts\/).*\.ts$/,
    broken: (_path, text) => /[\w)?]\._[a-z]/.test(text),
    sample: ['src/node/http/peek.ts', '/** Peeks. */\nsocket._handle.close();\n'],
  },
  {
    message: 'correct private members and constants in comments that this file does not have',
    where: SOURCE,
    broken: (_path, text) => staleMembers(text),
    sample: ['src/store/renamed.ts', '/** Ends after `WAIT_MS`. */\nconst LIMIT_MS = 1;\n'],
  },
  {
    message: 'correct names in comments that no file has',
    where: SOURCE,
    broken: (_path, text, project) => staleNames(text, project),
    sample: ['src/store/gone.ts', '/** Sends up to `turns` cells. */\nconst maxCells = 1;\n'],
  },
  {
    message: 'correct names of files that do not exist',
    where: READ,
    broken: staleFiles,
    sample: ['ARCHITECTURE.md', 'Begin with `src/store/moved.ts`.'],
  },
];

if (process.argv.includes('--self-test')) {
  const ineffective = rules.filter(
    ({ where, broken, sample: [path, text] }) =>
      !where.test(path) || !broken(path, text, { files: [path], names: new Set(namesInCode(text)) }),
  );
  for (const { message } of ineffective) console.error(`this rule does not detect its sample: ${message}`);
  process.exitCode = ineffective.length > 0 ? 1 : 0;
} else {
  // Includes untracked files, so that the check also sees the files of the next commit.
  const files = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard'], {
    encoding: 'utf8',
  })
    .split('\n')
    .filter((path) => path !== '' && existsSync(path));
  const texts = files.map((path) => (READ.test(path) ? readFileSync(path, 'utf8') : ''));
  const names = new Set(texts.flatMap((text, i) => (SOURCE.test(files[i] ?? '') ? namesInCode(text) : [])));
  let broken = 0;
  for (const [i, path] of files.entries()) {
    for (const rule of rules) {
      const places = rule.where.test(path) && rule.broken(path, texts[i] ?? '', { files, names });
      if (places === false || places === '') continue;
      broken += 1;
      console.error(`${path}: ${rule.message}${places === true ? '' : `: ${places}`}`);
    }
  }
  console.log(`tidy: ${files.length} files, ${rules.length} rules, ${broken} broken`);
  process.exitCode = broken > 0 || files.length === 0 ? 1 : 0;
}
