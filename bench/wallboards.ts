/** A process with wallboards of live.ts. Those of the sample record what they show, and send that to their parent. */
import { connect } from 'merganser/client';
import { NatsClient } from './nats.js';

/** A key's number, its number of writes, and when that was shown. */
export type Shown = readonly [key: number, count: number, at: number];

const [url = '', server, role, ...counts] = process.argv.slice(2);
const [boards = 0, counters = 0, keys = 0] = counts.map(Number);
const records: Shown[][] = [];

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
