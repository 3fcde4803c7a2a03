/**
 * A node of the previous release still links with the release before it, which would misread the writes of present
 * nodes. Only the SDK of the previous release works with all three. Real nodes of all three releases show that they never share a cluster.
 */
import { expect, it } from 'vitest';
import { PROGRAM } from '../../src/node/assembly/server-process.js';
import { run } from '../cli/run.js';
import { aFolder, atTheEnd } from '../node/nodes.js';
import { freePort } from '../processes/free-port.js';
import { RegionProcess } from '../processes/region-process.js';
import { aPreviousClient, PREVIOUS_PROGRAM, REFUSED_PROGRAM } from './previous-build.js';

const taken = new Set<number>();
const LONGER_THAN_A_SUSPICION_MS = 20_000;
const ADVICE = 'must first run release 0.10, without --compatible-with';

/** The node is not ready yet. */
async function aMachine(node, program, seeds = [], ...more) {
  const port = await freePort(taken);
  taken.add(port);
  const flags = ['--data', await aFolder(), '--advertise', `127.0.0.1:${port}`, ...more];
  const options = { node, region: node, cluster: 'floor', join: seeds.map(({ url }) => url), port, flags, program };
  const machine = new RegionProcess(options, (reason) => {
    throw reason;
  });
  atTheEnd(() => machine.kill());
  machine.spawn();
  return Object.assign(machine, { flags });
}

async function aReadyMachine(node, program, seeds = [], ...more) {
  const machine = await aMachine(node, program, seeds, ...more);
  await machine.waitUntilReady();
  if (seeds.length === 0) await machine.bootstrap();
  return machine;
}

const statusOf = ({ url }) =>
  fetch(`${url}/status`).then(
    (response) => response.text(),
    () => '',
  );
const check = async ({ url }) => (await run(['upgrade-check', '--at', url])).out;
const book = async ({ url }, n, id) => (await aPreviousClient(url)).counter('calls').increment(n, { id });
const callsAt = async ({ url }) => (await aPreviousClient(url)).counter('calls').value();

async function upgrade(machine, program) {
  await machine.stop();
  machine.program = program;
  await machine.start();
}

it('a node refuses a seed of 0.9, and says what to do', async () => {
  const present = await aMachine('new', PROGRAM, [await aReadyMachine('old', REFUSED_PROGRAM)]);
  await expect.poll(() => statusOf(present)).toContain('UNSUPPORTED_VERSION');
  expect((await fetch(`${present.url}/readyz`)).ok).toBe(false);
});

it('after the first write of a present node, a node of 0.10 refuses one of 0.9, so an id counts once', async () => {
  const previous = await aReadyMachine('previous', PREVIOUS_PROGRAM);
  await (await aPreviousClient(previous.url)).counter('calls').increment();
  const present = await aReadyMachine('new', PROGRAM, [previous]);
  await book(present, 10, 'call');
  await expect.poll(() => callsAt(previous)).toBe(11);
  const old = await aMachine('old', REFUSED_PROGRAM, [previous]);
  await expect.poll(() => statusOf(old)).toContain('UNSUPPORTED_VERSION');
  await upgrade(old, PREVIOUS_PROGRAM);
  expect(await book(old, 10, 'call')).toEqual({ duplicate: true });
  expect(await Promise.all([previous, present, old].map(callsAt))).toEqual([11, 11, 11]);
});

it('the check refuses, and a present node waits, until no member of 0.9 runs', async () => {
  const previous = await aReadyMachine('previous', PREVIOUS_PROGRAM);
  const old = await aReadyMachine('old', REFUSED_PROGRAM, [previous]);
  for (const machine of [previous, old]) await expect.poll(() => check(machine)).toContain(`old ${ADVICE}`);
  const present = await aMachine('new', PROGRAM, [previous]);
  await expect.poll(() => statusOf(present)).toContain(`old ${ADVICE}`);
  // The present node suspects the member that it cannot reach. Each suspicion is refuted through the third node.
  const [db, since] = [await aPreviousClient(old.url), Date.now()];
  while (Date.now() - since < LONGER_THAN_A_SUSPICION_MS) {
    await db.counter('waits').increment(1, { durable: 1 });
    expect((await fetch(`${present.url}/readyz`)).ok).toBe(false);
  }
  await book(old, 11, 'call');
  await upgrade(old, PREVIOUS_PROGRAM);
  await present.waitUntilReady();
  expect(await book(present, 11, 'call')).toEqual({ duplicate: true });
  await expect.poll(() => check(previous)).toContain('can be restarted');
}, 180_000);

it('a node of 0.10 with --compatible-with 0.9 counts as one of 0.9', async () => {
  const held = await aReadyMachine('held', PREVIOUS_PROGRAM, [], '--compatible-with', '0.9');
  expect(await check(held)).toContain(`held ${ADVICE}`);
});

it('a stopped cluster of 0.9 starts with the present release, and keeps its members', async () => {
  const us = await aReadyMachine('us', REFUSED_PROGRAM);
  const eu = await aReadyMachine('eu', REFUSED_PROGRAM, [us]);
  await book(us, 1, 'first');
  await expect.poll(() => callsAt(eu)).toBe(1);
  for (const machine of [eu, us]) await machine.stop();
  await upgrade(us, PROGRAM);
  expect(JSON.parse(await statusOf(us)).members.map(({ node }) => node)).toEqual(['eu', 'us']);
  await book(us, 10, 'second');
  await upgrade(eu, PROGRAM);
  for (const id of ['first', 'second']) expect(await book(eu, 10, id)).toEqual({ duplicate: true });
  expect(await Promise.all([us, eu].map(callsAt))).toEqual([11, 11]);
});

it('a stopped cluster of 0.9 counts an id once, although its receipt is only on the disk of a later starter', async () => {
  const us = await aReadyMachine('us', REFUSED_PROGRAM);
  const eu = await aReadyMachine('eu', REFUSED_PROGRAM, [us]);
  await (await aPreviousClient(eu.url)).counter('linked').increment(1, { durable: 1 });
  await us.stop();
  await book(eu, 10, 'call');
  await eu.stop();
  await upgrade(us, PROGRAM);
  await book(us, 10, 'call');
  await upgrade(eu, PROGRAM);
  for (const { url } of [us, eu]) await (await aPreviousClient(url)).settled();
  expect(await Promise.all([us, eu].map(callsAt))).toEqual([10, 10]);
});

it('a restore skips what 0.9 may have undeleted, unless its prefix was deleted after the upgrade', async () => {
  const keys = ['t/single/calls', 't/before/calls', 't/after/calls'];
  const held = await aReadyMachine('held', PREVIOUS_PROGRAM, [], '--compatible-with', '0.9');
  const old = await aPreviousClient(held.url);
  for (const key of keys) await old.counter(key).increment(782);
  const backup = await (await fetch(`${held.url}/v1/backup`)).bytes();
  await old.delete(keys[0]);
  await old.deletePrefix('t/before/');
  // Its undelete makes ordinary writes.
  for (const key of keys.slice(0, 2)) await old.counter(key).increment(782);
  held.flags.splice(-2);
  await upgrade(held, PROGRAM);
  const db = await aPreviousClient(held.url);
  await db.deletePrefix('t/after/');
  for (const key of keys) await db.counter(key).increment();
  const restored = await fetch(`${held.url}/v1/backup?add`, { method: 'POST', body: backup });
  expect(await restored.json()).toMatchObject({ differing: 2 });
  expect(await Promise.all(keys.map((key) => db.counter(key).value()))).toEqual([783, 783, 783]);
});
