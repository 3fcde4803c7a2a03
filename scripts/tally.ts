/**
 * Adds up the JSON reports of all test runs, and prints the total counts in one line.
 *
 * usage: tally REPORT.json…   exit status 1 if a test failed or was skipped, or if no test ran
 */
import { readFileSync } from 'node:fs';

interface Report {
  readonly success: boolean;
  readonly numTotalTests: number;
  readonly numPassedTests: number;
  readonly numFailedTests: number;
  readonly testResults: readonly {
    readonly assertionResults: readonly {
      readonly status: string;
      readonly fullName: string;
      readonly failureMessages?: readonly string[];
    }[];
  }[];
}

const reports = process.argv.slice(2).map((path) => JSON.parse(readFileSync(path, 'utf8')) as Report);
const sum = (pick: (report: Report) => number): number => reports.reduce((total, report) => total + pick(report), 0);

const passed = sum((report) => report.numPassedTests);
const failed = sum((report) => report.numFailedTests);
const skipped = sum((report) => report.numTotalTests) - passed - failed;
const cases = reports.flatMap((report) => report.testResults.flatMap((file) => file.assertionResults));
for (const { status, fullName, failureMessages = [] } of cases) {
  const cause = failureMessages.slice(0, 1).flatMap((message) => message.slice(0, 400).split('\n', 3));
  if (status !== 'passed') console.error([`${status}: ${fullName}`, ...cause].join('\n  '));
}
if (skipped > 0) console.error('Skipped tests prove nothing: repair or remove them.');

console.log(`merganser: ${passed} passed, ${failed} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`);
// `success` is also false if a file failed to load; such a file adds no tests to the counts.
const green = reports.length > 0 && reports.every((report) => report.success);
process.exitCode = green && passed > 0 && failed === 0 && skipped === 0 ? 0 : 1;
