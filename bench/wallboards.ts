/**
 * A process with wallboards of live.ts. Those of the sample record what they show, and send that to their parent. Those
 * of the crowd decode nothing, for either server: real boards have a core each, and these share one. A *crowd of SDKs*
 * decodes everything.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'merganser/client';
import { WebSocket } from 'ws';
import { AnswerWriter } from '../src/protocol/answer.js';
import { ItemCode, Op } from '../src/protocol/methods.js';
import { operationOf } from '../src/protocol/operation-codec.js';
import { BatchWriter, CLIENT_PROTOCOL, encodeHello } from '../src/protocol/request.js';
import { NatsClient } from './nats.js';

/** A key's number, its number of writes, and when that was shown. */
export type Shown = readonly [key: number, count: number, at: number];

const [url = '', server, role, ...counts] = process.argv.slice(2);
const [boards = 0, counters = 0, keys = 0] = counts.map(Number);
const records: Shown[][] = [];

/** The byte with which a push asks for a receipt, and that receipt. */
function receiptBytes(): [number | undefined, Uint8Array] {
  const [answers, batch] = [new AnswerWriter(), new BatchWriter(1, 0, 0)];
  answers.receiptWanted();
  batch.item(ItemCode.receipt);
  return [answers.take()[0]?.[0], batch.finish().slice()];
}
const [RECEIPT_WANTED, RECEIPT] = receiptBytes();

/** Subscribes as the SDK does, and only sends receipts. */
async function openWithoutSdk(): Promise<void> {
  const socket = new WebSocket(url);
  await once(socket, 'message');
  const session = randomBytes(8).toString('hex');
  socket.send(encodeHello({ version: CLIENT_PROTOCOL, session, acked: 0, isResumed: false }));
  const batch = new BatchWriter(1, 0, 0);
  for (let key = 0; key < keys; key++) {
    batch.define(key, key < counters ? 'counter' : 'log', `k${key}`, {});
    const read = operationOf(key < counters ? Op.counter.value : Op.log.last, []);
    batch.subscribe(key + 1, { ...read, targetNumber: key });
  }
  socket.send(batch.finish());
  socket.on('message', (bytes: Buffer) => bytes.at(-1) === RECEIPT_WANTED && socket.send(RECEIPT));
  socket.on('close', (_, reason) => {
    throw new Error(`the node has closed the connection of a board: ${reason.toString()}`);
  });
  await once(socket, 'message');
}

async function open(): Promise<void> {
  const record: Shown[] | undefined = role === 'sample' ? [] : undefined;
  if (record !== undefined) records.push(record);
  const show = (key: number, count: number): void =>
    void record?.push([key, count, performance.timeOrigin + performance.now()]);
  if (server === 'nats') {
    const client = await NatsClient.connect(url);
    await client.send(Array.from({ length: keys }, (_, key) => `SUB ${key} ${key}\r\n`).join(''));
    if (record !== undefined)
      client.onMessage = (key, json) => show(Number(key), (JSON.parse(json) as { n: number }).n);
    return;
  }
  if (role === 'crowd') return openWithoutSdk();
  const db = await connect(url, { connectTimeout: 60_000, timeout: 60_000 });
  for (let key = 0; key < keys; key++)
    if (key < counters) db.counter(`k${key}`).subscribe((count) => show(key, count));
    else db.log<{ n: number }>(`k${key}`).subscribe((entries) => show(key, entries.at(-1)?.value.n ?? 0));
  await db.token();
}

for (let first = 0; first < boards; first += 100)
  await Promise.all(Array.from({ length: Math.min(100, boards - first) }, open));
process.send?.('ready');
process.on('message', () => process.send?.(records));
process.on('disconnect', () => process.exit());
