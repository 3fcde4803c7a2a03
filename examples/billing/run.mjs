// Bills a few calls in a test cluster. An array stands in for the queue, and a Map for the accounting database.
import { createTestCluster } from 'merganser/testing';
import { consume, record, topUp, writeInvoice } from './billing.mjs';

const cluster = await createTestCluster({ regions: ['us', 'eu', 'ap'] });
const db = cluster.client('us');
const invoices = new Map();

for (const region of ['us', 'eu']) await record(cluster.client(region), { id: 'call-0', account: 'ann', cents: 20 });
console.log('postpaid invoice:', await writeInvoice(db, invoices, 'ann', '2026-03'));

await topUp(db, { id: 'payment-1', account: 'acme', cents: 1000 });

const short = { id: 'call-1', account: 'acme', cents: 35 };
const long = { id: 'call-2', account: 'acme', cents: 2000 };
const queue = [short, short, long];
while (queue.length > 0) {
  const call = queue.shift();
  await consume(db, {
    call,
    ack: () => console.log(call.id, 'acknowledged'),
    park: () => console.log(call.id, 'parked'),
    retry: () => queue.unshift(call),
  });
}
console.log('prepaid invoice:', await writeInvoice(db, invoices, 'acme', '2026-03'));
await cluster.close();
