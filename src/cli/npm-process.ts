/**
 * Notices that the npm process which started this command was killed. npm runs `npx merganser` and the scripts of a
 * package.json in a shell, and passes signals only to that shell. The command would continue after both have ended.
 *
 * Invariant: an end is reported only if npm was waiting for this process, because npm then cannot have ended in order.
 * In each doubtful case, such as a command in the background or a file of /proc that cannot be read, nothing is
 * reported.
 */
import { readFileSync, readlinkSync } from 'node:fs';

const CHECK_MS = 250;

/**
 * An `&` that is no part of `&&` or `2>&1`, or a form of bash with the same effect. `&>` counts, because dash reads it
 * as `&` and `>`.
 */
const BACKGROUND = /(?<![&<>])&(?!&)|[<>]\(|\bcoproc\s/;
/** A command with which the shell runs further text, which may contain such an `&`. */
const FURTHER_TEXT = /(?:^|[\s;&|(])(?:source|eval)\s|(?:^|[\n;&|({]|\b(?:then|else|do)\s)\s*\.\s/;
/** A script that consists of this command alone, as with `npx merganser`. */
const ONLY_COMMAND = /^["']?merganser["']?(?: (?:[^\n;&|`(]|>&)*)?$/;

/** Calls `onEnd` once the npm process that waits for this one has ended. Does nothing if there is none. */
export function watchNpm(onEnd: () => void): void {
  const hasEnded = endOfNpm(process.env);
  if (hasEnded === undefined) return;
  const timer = setInterval(() => {
    if (!hasEnded()) return;
    clearInterval(timer);
    onEnd();
  }, CHECK_MS);
  timer.unref();
}

/** Returns a function that tests whether npm has ended; undefined if no npm process is known to wait for this one. */
export function endOfNpm(env: NodeJS.ProcessEnv): (() => boolean) | undefined {
  const { npm_lifecycle_script: script = '', npm_config_user_agent: tool = '' } = env;
  if (!/\bmerganser\b/.test(script) || BACKGROUND.test(script) || FURTHER_TEXT.test(script)) return undefined;

  // The parent is the shell of the script, or npm if the shell has replaced itself by its last command, as bash does.
  const parent = process.ppid;
  const [program = '', flag, text] = readProc(parent, 'cmdline')?.split('\0') ?? [];
  const isShell = flag === '-c' && `${text} `.startsWith(`${script} `);
  // The system assigns another parent to a process whose parent has ended.
  const hasNewParent = (): boolean => process.ppid !== parent;
  // A parent other than npm may be a program that starts a server and then ends in order.
  if (!isShell && !ONLY_COMMAND.test(script)) return program.startsWith('npm ') ? hasNewParent : undefined;
  // Other tools set the same variables, but may replace themselves by the script. Its parent is then the user's shell.
  if (!tool.startsWith('npm/')) return hasNewParent;
  const npm = isShell ? statusOf(parent)?.parent : undefined;
  // npm may have been killed while this program was loading.
  if (isOrphan(isShell ? parent : process.pid)) return () => true;
  return () => hasNewParent() || (npm !== undefined && (statusOf(parent)?.parent ?? npm) !== npm);
}

/** Whether a process has lost its first parent: it has inherited a session, to which its parent does not belong. */
function isOrphan(pid: number): boolean {
  const own = statusOf(pid);
  const parent = own && statusOf(own.parent);
  return own !== undefined && parent !== undefined && own.session !== pid && own.session !== parent.session;
}

function statusOf(pid: number): { readonly parent: number; readonly session: number } | undefined {
  // The name in parentheses can contain any character. The state, the parent, the group and the session follow it.
  const [, parent, session] = /^.*\) \S (\d+) \d+ (\d+) /s.exec(readProc(pid, 'stat') ?? '') ?? [];
  return parent === undefined ? undefined : { parent: Number(parent), session: Number(session) };
}

/** Reads a file that describes a process. Undefined if the process has ended, or the system is not Linux. */
function readProc(pid: number, name: string): string | undefined {
  try {
    // In a sandbox, /proc can show the processes of the host, which have other numbers.
    return readlinkSync('/proc/self') === `${process.pid}` ? readFileSync(`/proc/${pid}/${name}`, 'utf8') : undefined;
  } catch {
    return undefined;
  }
}
