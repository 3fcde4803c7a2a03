/**
 * Detects that the npm process which started this command was killed. npm runs `npx merganser` and package.json scripts
 * in a shell (npm → `sh -c SCRIPT` → this process), and forwards signals only to that shell. Without this check, the
 * command would keep running after npm and the shell have died.
 *
 * Invariant: npm's exit is reported only if npm was waiting for this process, because only then must it have been
 * killed. In case of doubt, such as a background command or an unreadable file in /proc, nothing is reported.
 */
import { readFileSync, readlinkSync } from 'node:fs';

const CHECK_MS = 250;

/**
 * Matches shell syntax that starts a background job: an `&` that is not part of `&&` or `2>&1`, or bash's process
 * substitution or "coproc". `&>` matches too, because the shell dash reads it as `&` followed by `>`.
 */
const BACKGROUND = /(?<![&<>])&(?!&)|[<>]\(|\bcoproc\s/;
/** Matches `source`, `eval` and `.`. They run code that is not visible here, and that may start a background job. */
const RUNS_OTHER_CODE = /(?:^|[\s;&|(])(?:source|eval)\s|(?:^|[\n;&|({]|\b(?:then|else|do)\s)\s*\.\s/;
/** Matches a script that is a single `merganser` command with any arguments, as with `npx merganser`. */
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

/**
 * Returns a function that tests whether npm has ended; undefined if no npm process is known to wait for this one.
 * The test relies on reparenting: when a process dies, the system gives its children another parent.
 *
 *   process tree                      npm has ended if
 *   npm → shell → this                this process or the shell has a new parent
 *   npm → this                        this process has a new parent (bash uses `exec` for its last command)
 *   other package manager → … → this  this process has a new parent
 *   npm → … → launcher → this         unknown, because a launcher may start the server and then exit normally
 */
export function endOfNpm(env: NodeJS.ProcessEnv): (() => boolean) | undefined {
  // npm and other package managers pass the script's text and their own name in these variables.
  const { npm_lifecycle_script: script = '', npm_config_user_agent: packageManager = '' } = env;
  if (!/\bmerganser\b/.test(script) || BACKGROUND.test(script) || RUNS_OTHER_CODE.test(script)) return undefined;

  const parent = process.ppid;
  const [program = '', flag, shellCommand] = readProc(parent, 'cmdline')?.split('\0') ?? [];
  // The script's shell runs as `sh -c "SCRIPT ARGUMENTS"`. The appended spaces make the match end at a word boundary.
  const isParentShell = flag === '-c' && `${shellCommand} `.startsWith(`${script} `);
  const hasNewParent = (): boolean => process.ppid !== parent;
  const mayHaveLauncher = !isParentShell && !ONLY_COMMAND.test(script);
  if (mayHaveLauncher) {
    const isParentNpm = program.startsWith('npm ');
    return isParentNpm ? hasNewParent : undefined;
  }
  // Other package managers may `exec` the script, so the process above it can be the user's shell. Watch only the
  // direct parent.
  if (!packageManager.startsWith('npm/')) return hasNewParent;
  const npmPid = isParentShell ? statusOf(parent)?.parent : undefined;
  const childOfNpm = isParentShell ? parent : process.pid;
  // npm may have been killed while this program was loading.
  if (isOrphan(childOfNpm)) return () => true;
  // If only npm is killed, the shell survives and gets a new parent. An unreadable status counts as unchanged.
  const hasShellLostNpm = (): boolean => npmPid !== undefined && (statusOf(parent)?.parent ?? npmPid) !== npmPid;
  return () => hasNewParent() || hasShellLostNpm();
}

/**
 * Whether the original parent of a process has died. A process inherits its parent's Unix session, unless it leads a
 * session itself. So if its current parent is in another session, the process was reparented.
 */
function isOrphan(pid: number): boolean {
  const own = statusOf(pid);
  const parent = own && statusOf(own.parent);
  return own !== undefined && parent !== undefined && own.session !== pid && own.session !== parent.session;
}

function statusOf(pid: number): { readonly parent: number; readonly session: number } | undefined {
  // The format is `pid (name) state parent group session …`. The name can contain `)`, so match up to the last one.
  const [, parent, session] = /^.*\) \S (\d+) \d+ (\d+) /s.exec(readProc(pid, 'stat') ?? '') ?? [];
  return parent === undefined ? undefined : { parent: Number(parent), session: Number(session) };
}

/** Reads a file that describes a process. Undefined if the process has ended, or the system is not Linux. */
function readProc(pid: number, name: string): string | undefined {
  try {
    // In a sandbox, /proc can show the host's process IDs. Trust it only if it agrees about this process's ID.
    return readlinkSync('/proc/self') === `${process.pid}` ? readFileSync(`/proc/${pid}/${name}`, 'utf8') : undefined;
  } catch {
    return undefined;
  }
}
