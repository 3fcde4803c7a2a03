/** The table of the benchmark `operations` has every public operation, its samples work, and the manual repeats it. */
import { readFile } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { callsOf } from '../../bench/operations/measure.js';
import { COSTS } from '../../bench/operations/row.js';
import { ROWS } from '../../bench/operations/rows.js';
import { World } from '../../bench/operations/world.js';
import { SCHEMA } from '../../src/crdt/schema.js';
import { COMMANDS, FAMILIES } from '../../src/node/frontends/redis/execution/command-table.js';
import { openApi } from '../../src/node/frontends/rest/openapi.js';
import { OPERATIONS } from '../../src/node/frontends/s3/operation-table.js';
import { Op } from '../../src/protocol/methods.js';

const methods = Object.entries(SCHEMA).flatMap(([type, { writes, reads, live }]) =>
  Object.keys({ ...writes, ...reads, ...live }).map((name) => `${type}.${name}`),
);
const routes = Object.entries(openApi('').paths).flatMap(([path, item]) =>
  Object.keys(item)
    .filter((name) => name !== 'parameters')
    .map((verb) => `${verb.toUpperCase()} ${path}`),
);

it.each([
  ['sdk', [...methods, ...Object.keys(Op.store).map((name) => `store.${name}`)]],
  ['redis', [...COMMANDS.keys()]],
  ['http', routes],
  ['s3', Object.keys(OPERATIONS)],
])('each operation of the interface %s has a row in bench/operations/', (via, operations) => {
  const covered = new Set(ROWS.filter((row) => row.via === via).flatMap(({ covers }) => covers));
  expect([...covered].sort()).toEqual(operations.toSorted());
});

it('all samples run without an error', async () => {
  const world = await World.open(50);
  onTestFinished(() => world.close());
  const failures = [];
  for (const row of ROWS)
    await callsOf(row, world, 2, async (call) => (await call(), 0)).catch((error) =>
      failures.push(`${row.group} ${row.name} (${row.via}): ${error.message}`),
    );
  expect(failures).toEqual([]);
});

it('docs/reference/complexity.md lists all rows; `vitest -u` writes the tables', async () => {
  const tableOf = (label, groups) =>
    [
      `| ${label} | complexity | operations |\n|---|---|---|`,
      ...groups.flatMap((group) =>
        COSTS.flatMap((cost) => {
          const rows = ROWS.filter((row) => row.group === group && row.cost === cost && row.name !== '');
          const names = [...new Set(rows.flatMap(({ name }) => name.split(', ')))];
          const listed = names.map((name) => (/^[a-z]+ /.test(name) ? name : `\`${name}\``)).join(', ');
          return names.length === 0 ? [] : [`| ${group.replace('Redis: ', '')} | O(${cost}) | ${listed} |`];
        }),
      ),
    ].join('\n');
  const page = fileURLToPath(new URL('../../docs/reference/complexity.md', import.meta.url));
  const [introduction] = (await readFile(page, 'utf8')).split('## Methods\n');
  const sections = [
    `## Methods\n\n${tableOf('type', [...Object.keys(SCHEMA), 'keys and collections'])}`,
    `## Redis commands\n\n${tableOf(
      'family',
      Object.keys(FAMILIES).map((family) => `Redis: ${family}`),
    )}`,
    `## Further HTTP requests, and S3\n\n${tableOf('interface', ['HTTP', 'S3'])}`,
  ];
  await expect(`${introduction}${sections.join('\n\n')}\n`).toMatchFileSnapshot(page);
});
