/** BullMQ, a queue in Redis, unchanged. */
import { Queue, QueueEvents, Worker } from 'bullmq';
import { expect, it } from 'vitest';
import type { MerganserNode } from '../../../../src/node/index.js';
import { aNode, atTheEnd, urlOf } from '../../nodes.js';
import { twoRegions } from './regions.js';

const connectionTo = (node: MerganserNode) => ({
  host: '127.0.0.1',
  port: Number(new URL(urlOf(node)).port),
  maxRetriesPerRequest: null,
});

/** The queue, as programs in one region use it. */
async function aQueue(node: MerganserNode) {
  const connection = connectionTo(node);
  const [queue, events] = [new Queue('mail', { connection }), new QueueEvents('mail', { connection })];
  atTheEnd(() => queue.close());
  atTheEnd(() => events.close());
  await events.waitUntilReady();
  return {
    queue,
    add: (id: string, options = {}) => queue.add('send', { to: id }, { jobId: id, ...options }),
    resultOf: (job: Awaited<ReturnType<typeof queue.add>>): Promise<string> => job.waitUntilFinished(events),
  };
}

function aWorker(node: MerganserNode, name: string): Worker<{ readonly to: string }> {
  const worker = new Worker<{ readonly to: string }>(
    'mail',
    (job) => (job.data.to === 'nobody' ? Promise.reject(new Error('no address')) : Promise.resolve(`by ${name}`)),
    { connection: connectionTo(node) },
  );
  atTheEnd(() => worker.close());
  return worker;
}

it('executes jobs at once, later, by priority and again after a failure', async () => {
  const node = await aNode();
  const { queue, add, resultOf } = await aQueue(node);
  aWorker(node, 'ann');
  expect(await resultOf(await add('now'))).toBe('by ann');
  expect(await resultOf(await add('later', { delay: 10 }))).toBe('by ann');
  expect(await resultOf(await add('first', { priority: 1 }))).toBe('by ann');
  await expect(resultOf(await add('nobody', { attempts: 2, backoff: 1 }))).rejects.toThrow('no address');
  expect(await queue.getJobCounts('completed', 'failed')).toEqual({ completed: 3, failed: 1 });
  expect((await queue.getJob('nobody'))?.attemptsMade).toBe(2);
});

it('takes jobs in two regions while their link is cut, and continues in the other one', async () => {
  const { us, eu, link } = await twoRegions();
  const [inUs, inEu] = [await aQueue(us), await aQueue(eu)];
  const worker = aWorker(us, 'us');
  expect(await inEu.resultOf(await inEu.add('before'))).toBe('by us');
  link.cut();
  const waiting = await inEu.add('in eu');
  expect(await inUs.resultOf(await inUs.add('in us'))).toBe('by us');
  expect(await waiting.getState()).toBe('waiting');
  link.heal();
  expect(await inEu.resultOf(waiting)).toBe('by us');
  expect(await (await inEu.queue.getJob('in us'))?.getState()).toBe('completed');
  await worker.close();
  link.cut();
  aWorker(eu, 'eu');
  expect(await inEu.resultOf(await inEu.add('after'))).toBe('by eu');
  // A node that stops waits until the other region has its data.
  link.heal();
});
