/**
 * An operator's ordinary actions on a day of the guide's calls, with default settings and time limits. After each step,
 * every call must be there. Exit status 1 if one is missing, or if a command fails; the folders are then kept.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { freePort } from '../test/processes/free-port.js';
import { DrillNode } from './drill/drill-node.js';
import { expectCalls, recordCalls } from './drill/guide-calls.js';
import { optionsOf } from './options.js';

const USAGE = 'usage: npm run --silent drill -- [--calls N]';
const calls = Number(optionsOf(USAGE, { calls: { type: 'string', default: '300000' } }).calls);
if (!Number.isSafeInteger(calls) || calls < 1) throw new Error(`--calls must be a positive whole number; ${USAGE}`);

const folder = await mkdtemp(join(tmpdir(), 'merganser-drill-'));
const backup = join(folder, 'day.backup');
const ports = new Set<number>();
const [us, ap, eu] = [await aNode('us'), await aNode('ap'), await aNode('eu')];

async function aNode(region: string): Promise<DrillNode> {
  const port = await freePort(ports);
  ports.add(port);
  return new DrillNode(region, port, folder);
}

/** Later steps run even after a failure, because a day's calls take long to record. */
async function step(name: string, work: () => Promise<unknown>): Promise<void> {
  const began = performance.now();
  const outcome = await work().then(() => 'right', String);
  if (outcome !== 'right') process.exitCode = 1;
  console.log(`${name}: ${outcome}, after ${Math.round((performance.now() - began) / 1000)} s`);
}

async function start(node: DrillNode, ...seeds: readonly DrillNode[]): Promise<void> {
  await node.start(seeds);
  await expectCalls(node.url, calls);
}

await us.start([]);
await step(`record ${calls} calls in ${folder}`, () => recordCalls(us.url, calls));
await step('a total through the SDK', () => expectCalls(us.url, calls));
await step('a table on the command line', async () => {
  const table = await us.command('totals', 'calls', '--by', 'queue', '--by', 'at:hour', '--value', 'slow=p90:wait');
  if (!table.startsWith(`count: ${calls}\n`)) throw new Error(table);
});
await step('backup', () => us.command('backup', backup));
for (const signal of ['SIGTERM', 'SIGKILL'] as const)
  await step(`restart after ${signal}`, () => us.stop(signal).then(() => start(us)));
await step('restore', async () => {
  await us.stop('SIGTERM');
  await ap.start([]);
  await ap.command('restore', backup);
  await expectCalls(ap.url, calls);
});
await step('a region joins', () => start(eu, ap));
await step('both agree', async () => {
  const digests = await Promise.all([ap, eu].map((node) => node.command('status', '--digest', '--json')));
  const [first, second] = digests.map((text) => JSON.stringify((JSON.parse(text) as { digest: unknown }).digest));
  if (first === undefined || first !== second) throw new Error(`the digests are ${first} and ${second}`);
});
await step('the first region loses power', () => ap.stop('SIGKILL'));
// The second start shows what the first one has done to the folder.
await step('the new region restarts alone', () => eu.stop('SIGTERM').then(() => start(eu)));
await step('it loses power too, and returns alone', () => eu.stop('SIGKILL').then(() => start(eu)));
await step('the first region returns', () => start(ap, eu));
await step('both stop', () => Promise.all([ap, eu].map((node) => node.stop('SIGTERM'))));
if (process.exitCode === undefined) await rm(folder, { recursive: true });
