/** Runs examples/billing, the program of docs/build/billing.md. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { createTestCluster } from '../../src/testing/index.js';
import { blocksOf, root } from '../example-code.js';
import { atTheEnd } from '../node/nodes.js';

const PAGE = 'docs/build/billing.md';
const PROGRAM = join(root, 'examples/billing/billing.mjs');
const { consume, record, topUp, writeInvoice } = await import(PROGRAM);
const account = 'acme';

function deliver(db, id, cents) {
  return consume(db, { call: { id, account, cents }, ack: () => 'ack', park: () => 'park', retry: () => 'retry' });
}

it('the page shows the program and its output', async () => {
  expect(blocksOf(PAGE, 'js').join('\n')).toBe(readFileSync(PROGRAM, 'utf8').replace(/^.*\n\n/, ''));
  const { stdout } = await promisify(execFile)(process.execPath, [join(root, 'examples/billing/run.mjs')]);
  expect([stdout]).toEqual(blocksOf(PAGE, 'text'));
});

it('charges and invoices each call once through a cut and a kill', async () => {
  const cluster = await createTestCluster({ regions: ['us', 'eu', 'ap'] });
  atTheEnd(() => cluster.close());
  const us = cluster.client('us');
  // This client writes only while its region is cut off, so each durable write times out.
  const isolated = cluster.client('eu', { durableTimeout: 50 });
  const unbilled = (db) => db.counter('unbilled/{acme}').value();
  const balance = (db) => db.bounded('balance/{acme}', { min: 0 });
  const book = async (db, id, cents) => {
    await expect.poll(() => deliver(db, id, cents)).toBe('ack');
  };
  const chargeUnconfirmed = async (id, cents, sum) => {
    await expect
      .poll(async () => [await deliver(isolated, id, cents), await unbilled(isolated)])
      .toEqual(['retry', sum]);
  };
  const invoices = new Map();

  for (const region of cluster.regions) {
    const db = cluster.client(region);
    const payment = { id: `payment-${region}`, account, cents: 100_000 };
    await topUp(db, payment);
    await topUp(db, payment);
    await book(db, `call-${region}`, 10);
  }
  await book(us, 'free', 0);
  await cluster.converged();

  // Both sides of a cut charge the same call.
  cluster.cut('eu');
  await chargeUnconfirmed('doubled', 5, 35);
  await book(us, 'doubled', 5);
  cluster.heal();
  await cluster.converged();
  await expect.poll(() => Promise.all([us, isolated].map(unbilled))).toEqual([35, 35]);

  expect(await writeInvoice(isolated, invoices, account, 'march')).toBe(35);

  // A region dies with the only copy of a charge.
  cluster.cut('eu');
  await chargeUnconfirmed('lost', 7, 42);
  await cluster.kill('eu');
  expect(await unbilled(us)).toBe(35);
  await book(us, 'lost', 7);
  cluster.heal();
  await cluster.restart('eu');
  await cluster.converged();
  await book(cluster.client('eu'), 'lost', 7);

  await expect.poll(() => deliver(us, 'costly', 300_000)).toBe('park');
  for (const [period, cents] of Object.entries({ march: 35, april: 7, may: 0 }))
    expect(await writeInvoice(us, invoices, account, period)).toBe(cents);
  await cluster.converged();
  for (const db of cluster.regions.map((region) => cluster.client(region)))
    expect([await balance(db).value(), await unbilled(db)]).toEqual([300_000 - 42, 42]);
});

it('an invoice waits out a network partition, and is never negative', async () => {
  const cluster = await createTestCluster({ regions: ['us', 'eu', 'ap'] });
  atTheEnd(() => cluster.close());
  const [us, eu] = [cluster.client('us'), cluster.client('eu', { durableTimeout: 50 })];
  const invoices = new Map();
  const calls = Array.from({ length: 200 }, (_, i) => ({ id: `call-${i}`, account, cents: 1 }));
  cluster.cut('eu');
  await Promise.allSettled(calls.map((call) => record(eu, call)));
  await Promise.all(calls.map((call) => record(us, call)));
  const monday = writeInvoice(eu, invoices, account, 'monday');
  await eu.fresh();
  cluster.heal();
  expect(await monday).toBe(200);

  await record(us, { id: 'refund', account, cents: -30 });
  expect(await writeInvoice(eu, invoices, account, 'tuesday')).toBe(0);
  await record(us, { id: 'long call', account, cents: 50 });
  expect(await writeInvoice(eu, invoices, account, 'wednesday')).toBe(20);
});
