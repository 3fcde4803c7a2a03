/**
 * Reintroduces known bugs, one at a time, to prove that the laws or the simulator detect each of them:
 *
 *   npm run --silent mutants [-- NAME…]      npm run --silent mutants -- --list
 *
 * Prints the check that detected each bug, and the number of runs until then. Names select the bugs whose names contain them;
 * `--list` prints all names. An exception does not count as a detection. Exit status 1 if a bug stays undetected, 2 if no bug has
 * such a name.
 */
import { fork } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { type Detection, KNOWN_BUGS } from '../property-tests/mutants/known-bugs.js';

/** A worker's result for one known bug. */
interface Result {
  /** Index in KNOWN_BUGS. */
  readonly index: number;
  readonly detection: Detection | undefined;
  /** The stack of an exception, which is no detection. */
  readonly thrown?: string | undefined;
}

const words = process.argv.slice(2);
if (words.includes('--help')) console.log('usage: npm run --silent mutants -- [NAME…] [--list]');
else if (words.includes('--list'))
  for (const { name, by, bug } of KNOWN_BUGS) console.log(`${name.padEnd(40)} ${by.padEnd(6)}  ${bug}`);
else if (process.send === undefined) testAll(words);
else process.on('message', (index: number) => process.send?.(testOne(index)));

function testOne(index: number): Result {
  try {
    return { index, detection: KNOWN_BUGS[index]?.detect() };
  } catch (error) {
    return { index, detection: undefined, thrown: (error as Error).stack };
  }
}

/** Distributes the bugs over one worker per core. */
function testAll(names: readonly string[]): void {
  const selected = [...KNOWN_BUGS.keys()].filter(
    (index) => names.length === 0 || names.some((name) => KNOWN_BUGS[index]?.name.includes(name)),
  );
  const queue = [...selected];
  const undetected: string[] = [];
  let running = 0;
  const report = ({ index, detection, thrown }: Result): void => {
    const { name, bug, by } = KNOWN_BUGS[index] as (typeof KNOWN_BUGS)[number];
    if (detection === undefined)
      undetected.push(thrown === undefined ? `${name}: ${bug}` : `${name} threw an exception: ${thrown}`);
    const failure = thrown === undefined ? 'NOT DETECTED' : 'EXCEPTION';
    const verdict =
      detection === undefined ? failure : `run ${String(detection.runs).padStart(4)}  ${by}: ${detection.check}`;
    console.log(`${name.padEnd(40)} ${verdict}`);
  };
  const summarise = (): void => {
    console.log(`${selected.length} known bugs, ${selected.length - undetected.length} detected`);
    for (const bug of undetected) console.error(`not detected: ${bug}`);
    process.exitCode = undetected.length > 0 ? 1 : 0;
  };
  const startWorker = (): void => {
    const worker = fork(import.meta.filename, { execArgv: ['--import', 'tsx'] });
    let index = queue.shift();
    const sendNext = (): void => {
      if (index === undefined) worker.disconnect();
      else worker.send(index);
    };
    worker.on('message', (message) => {
      report(message as Result);
      index = queue.shift();
      sendNext();
    });
    worker.once('exit', (status) => {
      if (index !== undefined) undetected.push(`${KNOWN_BUGS[index]?.name}: the process exited with status ${status}`);
      if (--running === 0) summarise();
    });
    sendNext();
  };
  running = Math.min(queue.length, availableParallelism());
  for (let i = running; i > 0; i--) startWorker();
  if (running > 0) return;
  console.error(`no known bug has a name with ${names.join(' or ')}; --list prints all names`);
  process.exitCode = 2;
}
