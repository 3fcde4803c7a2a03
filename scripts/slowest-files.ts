/** A reporter for Vitest that names the slowest files of a run. It also counts the finished ones. */
import type { Reporter, TestModule, TestSpecification } from 'vitest/node';

const NAMED_FILES = 8;
/** A log cannot overwrite a line, so it gets one this often. */
const LINE_MS = 15_000;

export class SlowestFiles implements Reporter {
  #files = 0;
  #finished = 0;
  #beganAt = 0;
  #printedAt = 0;

  onTestRunStart(files: readonly TestSpecification[]): void {
    [this.#files, this.#finished] = [files.length, 0];
    this.#beganAt = this.#printedAt = performance.now();
  }

  onTestModuleEnd(): void {
    const [now, { isTTY }] = [performance.now(), process.stdout];
    const progress = ` ${++this.#finished} of ${this.#files} files after ${Math.round((now - this.#beganAt) / 1000)} s`;
    if (!isTTY && now - this.#printedAt < LINE_MS) return;
    this.#printedAt = now;
    process.stdout.write(progress + (isTTY ? '\r' : '\n'));
  }

  onTestRunEnd(files: readonly TestModule[]): void {
    if (files.length < 2) return;
    console.log('\n The slowest files:');
    for (const file of files.toSorted((a, b) => secondsOf(b) - secondsOf(a)).slice(0, NAMED_FILES))
      console.log(`${secondsOf(file).toFixed(1).padStart(8)} s  ${file.relativeModuleId}`);
  }
}

function secondsOf(file: TestModule): number {
  const { collectDuration, duration } = file.diagnostic();
  return (collectDuration + duration) / 1000;
}
