/** A reporter for Vitest that names the slowest files of a run. On a terminal, it also counts the finished ones. */
import type { Reporter, TestModule, TestSpecification } from 'vitest/node';

const NAMED_FILES = 8;

export class SlowestFiles implements Reporter {
  #files = 0;
  #finished = 0;

  onTestRunStart(files: readonly TestSpecification[]): void {
    [this.#files, this.#finished] = [files.length, 0];
  }

  onTestModuleEnd(): void {
    if (process.stdout.isTTY) process.stdout.write(` ${++this.#finished} of ${this.#files} files\r`);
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
