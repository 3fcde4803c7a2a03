/** The command line of property-tests/histories; `--help` prints its options. */
import { ALPHABETS } from '../property-tests/histories/alphabets.js';
import { failureOf, historiesOf } from '../property-tests/histories/enumeration.js';
import { verifying } from '../src/base/assert.js';
import { optionsOf } from './options.js';

const USAGE = `usage: npm run --silent histories -- [--length N] [--alphabet NAME]… [--failures N]

  --length N        check all histories of up to N steps (default 6)
  --alphabet NAME   only these: ${Object.keys(ALPHABETS).join(', ')}
  --failures N      leave an alphabet after N failures (default 1)

exit status: 0 all histories are right; 1 one is wrong; 2 wrong command line`;

const values = optionsOf(USAGE, {
  length: { type: 'string', default: '6' },
  alphabet: { type: 'string', multiple: true, default: Object.keys(ALPHABETS) },
  failures: { type: 'string', default: '1' },
});
const [length, maxFailures] = [Number(values.length), Number(values.failures)];
if (!(length > 0 && maxFailures > 0) || !values.alphabet.every((name) => Object.hasOwn(ALPHABETS, name))) {
  console.error(USAGE);
  process.exit(2);
}

verifying.isOn = true;
for (const [name, alphabet] of Object.entries(ALPHABETS).filter(([one]) => values.alphabet.includes(one))) {
  const began = performance.now();
  let [count, failures] = [0, 0];
  for (const steps of historiesOf(alphabet, length)) {
    count++;
    const failure = failureOf(alphabet, steps);
    if (failure === undefined) continue;
    console.log(`${failure}\n`);
    process.exitCode = 1;
    if (++failures === maxFailures) break;
  }
  console.log(`${name}: ${count} histories, ${failures} wrong, ${Math.round((performance.now() - began) / 1000)} s`);
}
