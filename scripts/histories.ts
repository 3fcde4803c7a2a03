/** The command line of property-tests/histories; `--help` prints its options. */
import { ALPHABETS } from '../property-tests/histories/alphabets.js';
import { play } from '../property-tests/histories/cluster.js';
import { historiesOf } from '../property-tests/histories/enumeration.js';
import { History } from '../property-tests/histories/history.js';
import { Report } from '../property-tests/histories/report.js';
import { TOLERANCES } from '../property-tests/histories/tolerances.js';
import { verdictOf } from '../property-tests/histories/verdict.js';
import { verifying } from '../src/base/assert.js';
import { optionsOf } from './options.js';

const DEFAULT_LENGTH = 6;
const USAGE = `usage: npm run --silent histories -- [--length N] [--alphabet NAME]… [--failures N]

  --length N        check all histories of up to N steps (default ${DEFAULT_LENGTH})
  --alphabet NAME   only these: ${Object.keys(ALPHABETS).join(', ')}
  --failures N      print at most N surprises of an alphabet (default 10)

exit status: 0 all histories are right, or fail as expected; 1 otherwise; 2 wrong command line`;

const values = optionsOf(USAGE, {
  length: { type: 'string' },
  alphabet: { type: 'string', multiple: true, default: Object.keys(ALPHABETS) },
  failures: { type: 'string', default: '10' },
});
const isValid = Number(values.length ?? DEFAULT_LENGTH) > 0 && Number(values.failures) > 0;
if (!isValid || !values.alphabet.every((name) => Object.hasOwn(ALPHABETS, name))) {
  console.error(USAGE);
  process.exit(2);
}

verifying.isOn = true;
const reports: Report[] = [];
for (const [name, alphabet] of Object.entries(ALPHABETS).filter(([one]) => values.alphabet.includes(one))) {
  const length = Number(values.length ?? DEFAULT_LENGTH);
  const [began, report] = [performance.now(), new Report(name)];
  reports.push(report);
  for (const steps of historiesOf(alphabet, length))
    report.add(steps, verdictOf(new History(alphabet, steps), play(alphabet, steps)));
  const surprises = report.surprises(length);
  for (const surprise of surprises.slice(0, Number(values.failures))) console.log(`${surprise}\n`);
  if (surprises.length > 0) process.exitCode = 1;
  const wrong = `${report.failures.length} wrong${surprises.length === 0 && report.failures.length > 0 ? ' as expected' : ''}`;
  const seconds = Math.round((performance.now() - began) / 1000);
  console.log(`${name}: ${report.count} histories of up to ${length} steps, ${wrong}, ${seconds} s`);
}
for (const [tolerance, { write }] of Object.entries(TOLERANCES)) {
  const count = reports.reduce((sum, { tolerated }) => sum + (tolerated.get(tolerance as never) ?? 0), 0);
  console.log(`${count} histories need the tolerance "${tolerance}": ${write}`);
}
