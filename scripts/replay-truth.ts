/**
 * Replays a file of calls through three regions, with links cut and one region killed, and compares the figures of each region
 * with figures computed from the file alone (the truth).
 *
 * usage: replay-truth FILE TRUTH.json [RUNS] [--nodes N [--partitions N]]     exit status 1 at the first difference
 *
 * A tenth of the calls also reaches a second region. With `--nodes`, each region has N nodes with partitions, of which one is killed; one more joins, and one leaves.
 *
 * All figures must be equal. Of the last 100 calls, those in the oldest second may differ if that second has more calls than the
 * list has room for.
 */
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual, parseArgs } from 'node:util';

type View = Record<string, unknown>;

const REPLAY = fileURLToPath(new URL('../examples/call-centre/replay.ts', import.meta.url));
const REGIONS = ['us', 'eu', 'ap'] as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { nodes: { type: 'string' }, partitions: { type: 'string', default: '64' } },
});
const FAULTS =
  values.nodes === undefined ? ['--kill', '--redeliver'] : ['--nodes', values.nodes, '--partitions', values.partitions];
/** For one replay, which takes about a minute with one node per region. */
const LIMIT_SECONDS = 300 * Number(values.nodes ?? 1);

const [file, truthFile, runs = '1'] = positionals;
if (file === undefined || truthFile === undefined) {
  console.error('usage: replay-truth FILE TRUTH.json [RUNS] [--nodes N [--partitions N]]');
  process.exit(2);
}

/** Returns the standard output of the replay; its progress goes to this process's standard error. */
function replay(): Promise<string> {
  // The replay leads a process group, so that the watchdog also ends the regions that it started.
  const child = spawn(process.execPath, ['--import', 'tsx', REPLAY, file as string, '--cut', ...FAULTS, '--json'], {
    stdio: ['ignore', 'pipe', 'inherit'],
    detached: true,
  });
  let printed = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (printed += text));
  return new Promise((resolve, reject) => {
    const watchdog = setTimeout(() => {
      if (child.pid !== undefined) process.kill(-child.pid, 'SIGKILL');
      reject(new Error(`the replay took more than ${LIMIT_SECONDS} s`));
    }, LIMIT_SECONDS * 1000);
    child.on('error', reject);
    child.on('close', (code, signal) => {
      clearTimeout(watchdog);
      if (code === 0) resolve(printed);
      else reject(new Error(`the replay ended with ${signal ?? `status ${code}`}:\n${printed.slice(0, 2000)}`));
    });
  });
}

const second = (call: string): string => call.slice(0, call.lastIndexOf(' '));

function sameLastCalls(shown: unknown, truth: readonly string[]): boolean {
  if (!Array.isArray(shown) || shown.length !== truth.length) return false;
  const oldest = second(truth[0] ?? '');
  return truth.every((call, i) => {
    const other: unknown = shown[i];
    if (typeof other !== 'string') return false;
    return second(call) === oldest ? second(other) === oldest : other === call;
  });
}

function differences(shown: View, truth: View): string[] {
  const names = new Set([...Object.keys(truth), ...Object.keys(shown)]);
  return [...names].flatMap((name) => {
    const [is, should] = [shown[name], truth[name]];
    const same = name === 'last_100_calls' ? sameLastCalls(is, should as string[]) : isDeepStrictEqual(is, should);
    if (same) return [];
    return [`${name}: ${firstDifference(is, should)}`];
  });
}

/** Describes the first difference of two values in one line. */
function firstDifference(is: unknown, should: unknown): string {
  if (typeof is === 'object' && typeof should === 'object' && is !== null && should !== null) {
    const [a, b] = [is as View, should as View];
    for (const key of new Set([...Object.keys(b), ...Object.keys(a)])) {
      if (!isDeepStrictEqual(a[key], b[key]))
        return `${key} is ${JSON.stringify(a[key])}, not ${JSON.stringify(b[key])}`;
    }
  }
  return `is ${JSON.stringify(is)}, not ${JSON.stringify(should)}`;
}

const truth = JSON.parse(readFileSync(truthFile, 'utf8')) as View;
for (let run = 1; run <= Number(runs); run++) {
  const outcome = JSON.parse(await replay()) as View;
  const wrong = REGIONS.flatMap((region) =>
    differences((outcome[region] ?? {}) as View, truth).map((difference) => `${region} ${difference}`),
  );
  for (const name of ['operations', 'seconds', 'converged_ms']) {
    if (typeof outcome[name] !== 'number') wrong.push(`${name} is missing`);
  }
  for (const line of wrong) console.error(line);
  if (wrong.length > 0) process.exit(1);
  const figures = ['operations', 'seconds', 'converged_ms'].map((name) => `${name} ${JSON.stringify(outcome[name])}`);
  console.log(`replay ${run}: ${REGIONS.join(', ')} show the truth (${figures.join(', ')})`);
  if (outcome['nodes'] !== undefined) console.log(JSON.stringify(outcome['nodes']));
}
