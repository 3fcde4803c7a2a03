/** The parts of `--help` that commander does not derive from the commands: groups of options, units and examples. */
import type { Command } from 'commander';

/** The headings of the server's options, in the order of the help. */
const GROUPS: Readonly<Record<string, string>> = {
  'Name and addresses:': 'region node former-node cluster listen join merge-with advertise redis-port s3-port',
  'Queues and locks:':
    'global-redis-port primary-region failover-after failover-async no-redis-primary redis-replica-role sentinel-port sentinel-name',
  'Memory and disk:': 'data fsync accept-damage max-memory spill ttl cache maxmemory-policy redis-maxmemory',
  'Security:': 'secret-file tls-cert tls-key tls-ca no-tls plain-redis insecure allow-origin allow-host trust-proxy',
  'Users of an application:':
    'jwt-issuer jwt-audience jwt-allow jwks-url jwt-key-file jwt-secret-file jwt-issuer-file jwt-same-users-as',
  'Partitions:': 'partitions repartition copies threads weight machine repair-after move-rate',
  'Objects:': 'objects objects-memory objects-disk',
  'Replication:': 'flush no-compress max-bandwidth compatible-with id-reuse standby-rights',
  'Time limits:': 'join-timeout stop-timeout grace id-retention drop-after read-script-time',
  'Logs:': 'log-level json-logs slow-ms',
};

const UNITS: readonly (readonly [placeholder: RegExp, text: string])[] = [
  [/time>/, 'Times take the units ms, s, m, h and d, as in 30s or 1h30m.'],
  [/<(?:bytes|size)>/, 'Sizes take the units b, kb, mb, gb and tb, as in 512mb; 1kb is 1000 bytes, and 1Ki is 1024.'],
];

/** The arguments of examples, by the name of the command. */
const EXAMPLES: Readonly<Record<string, readonly string[]>> = {
  merganser: ['demo', 'start', 'incr visits', 'start --help'],
  start: [
    'start --region us --data ./us --max-memory 2gb',
    'start --region eu --listen 127.0.0.1:7401 --join ws://127.0.0.1:7400',
  ],
  init: ['init --region us --listen 0.0.0.0:7400'],
  join: ['join us.example.com:7400 --region eu'],
  plan: ['plan --keys 500m --regions 3 --value-size 1kb'],
  import: ['import people.csv --collection people --id email', 'import redis://10.0.0.5:6379', 'import dump.rdb'],
  demo: ['demo --regions 2 --nodes 3'],
};

/** Sorts options into their groups. One that no group names comes last, among the general options. */
export function inGroups<T extends { readonly name: string }>(options: readonly T[]): (T & { heading: string })[] {
  const grouped = Object.entries(GROUPS).flatMap(([heading, names]) =>
    names.split(' ').flatMap((name) => options.filter((one) => one.name === name).map((one) => ({ ...one, heading }))),
  );
  const others = options.filter((one) => !grouped.some(({ name }) => name === one.name));
  return [...grouped, ...others.map((one) => ({ ...one, heading: 'Options:' }))];
}

/** Writes milliseconds in the largest unit that divides them. */
export function withTimeUnit(ms: number): string {
  const units = Object.entries({ h: 3_600_000, m: 60_000, s: 1000 });
  const [unit, size] = units.find(([, each]) => ms >= each && ms % each === 0) ?? ['ms', 1];
  return `${ms / size}${unit}`;
}

export function addUnitsAndExamples(command: Command): void {
  const units = UNITS.filter(([placeholder]) => command.options.some(({ flags }) => placeholder.test(flags)));
  if (units.length > 0) command.addHelpText('after', `\n${units.map(([, text]) => text).join('\n')}`);
  const examples = EXAMPLES[command.name()]?.map((words) => `  merganser ${words}`);
  if (examples !== undefined) command.addHelpText('after', `\nExamples:\n${examples.join('\n')}`);
}
