/** If the next copy does not receive the last writes in time, clients stay at the previous one, or somebody is told. */
import { json } from 'node:stream/consumers';
import { expect, it, vi } from 'vitest';
import { closeFailureOf } from '../../../src/node/create-node.js';
import type { MerganserNode, NodeOptions } from '../../../src/node/index.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import type { Copy } from '../../../src/node/partitions/copy.js';
import { Forwarder } from '../../../src/node/partitions/http/forwarder.js';
import { aClient, aFolder, atTheEnd, holdMessages, urlOf, withoutFailureDetection } from '../nodes.js';
import { aHolder, partitionsOf, settled } from './region.js';

const READ = { method: 'GET', path: '/v1/counters/k' };
const copyAt = (node: MerganserNode): Copy => partitionsOf(node).local(partitionsOf(node).of('k'))!;

/** Two nodes. With one copy, `a` has all partitions. */
async function aPair(copies: number, ofA: NodeOptions = {}) {
  withoutFailureDetection();
  const log = { ...silentLog, warn: vi.fn<(context: object, message: string) => void>() };
  const a = await aHolder('a', undefined, { partitions: 2, copies, weight: 1000, log, ...ofA });
  const b = await aHolder('b', a, { partitions: 2, copies, log });
  await settled([a, b]);
  return { a, b, log };
}

/** Makes a write at `from` that does not reach `to` until the returned function is called. */
function writeUnseen(from: Copy, to: Copy): () => void {
  let release: (() => void) | undefined = holdMessages(to.parts.driver);
  const releaseOnce = (): void => {
    release?.();
    release = undefined;
  };
  atTheEnd(releaseOnce);
  from.node.store.counter('k').increment();
  return releaseOnce;
}

/** Lets all limited waits of a copy time out at once, until the returned function is called. */
function withoutPatience({ parts: { waits } }: Copy): () => void {
  const waitUntil = waits.waitUntil.bind(waits);
  waits.waitUntil = (isDone, timeoutMs) => waitUntil(isDone, timeoutMs && 1);
  return () => void (waits.waitUntil = waitUntil);
}

/** The last write before `a` stops executing requests does not reach `b`. */
function loseLastWrite(a: MerganserNode, b: MerganserNode): void {
  const from = copyAt(a);
  const stopExecuting = from.service.stopExecuting.bind(from.service);
  vi.spyOn(from.service, 'stopExecuting').mockImplementationOnce(() => {
    writeUnseen(from, copyAt(b));
    stopExecuting();
  });
  withoutPatience(from);
}

it('a drain fails, and the node serves again', async () => {
  const { a, b } = await aPair(1);
  const counter = (await aClient(urlOf(a))).counter('k');
  await counter.increment();
  loseLastWrite(a, b);
  await expect(a.drain()).rejects.toThrow(/continues to serve.*last writes.*repeat/);
  expect(await counter.value()).toBe(2);
});

it('a stop without a disk reports the loss', async () => {
  const { a, b } = await aPair(1);
  loseLastWrite(a, b);
  await a.close();
  expect(closeFailureOf(a)).toMatchObject({ code: 'LOST_WRITES' });
});

it('a stop with a disk warns that clients miss the writes until the restart', async () => {
  const { a, b, log } = await aPair(2, { data: await aFolder() });
  loseLastWrite(a, b);
  await a.close();
  expect(closeFailureOf(a)).toBeUndefined();
  expect(log.warn).toHaveBeenCalledWith({ code: 'TIMEOUT' }, expect.stringMatching(/last writes.*start it again/));
});

it.each(['write', 'read'])('HTTP does not go back behind an earlier %s', async (earlier) => {
  const { a, b } = await aPair(1, { region: 'far' });
  const [from, to, forwarder] = [copyAt(a), copyAt(b), new Forwarder(partitionsOf(b))];
  const read = (): Promise<unknown> => forwarder.send(to.partition, READ).then(json);
  const release = writeUnseen(from, to);
  const restorePatience = withoutPatience(to);
  if (earlier === 'write') forwarder.noteUse(to.partition, 'a');
  else {
    vi.spyOn(partitionsOf(b), 'local').mockReturnValueOnce(undefined);
    await read();
  }
  expect(await read()).toBe(1);
  if (earlier === 'read') return;
  from.service.stopExecuting();
  await expect(read()).rejects.toThrow(/b has not received the last writes.*repeat/);
  release();
  restorePatience();
  expect(await read()).toBe(1);
});

it('HTTP does not wait for a region that it has not used', async () => {
  const { a, b } = await aPair(2);
  const far = await aHolder('far', a, { partitions: 2, copies: 2, region: 'far' });
  await settled([a, b, far]);
  const [{ partition }, forwarder] = [copyAt(b), new Forwarder(partitionsOf(b))];
  writeUnseen(copyAt(a), copyAt(far));
  forwarder.noteUse(partition, 'a');
  expect(await forwarder.send(partition, READ).then(json)).toBe(1);
  expect(forwarder.isUpToDate(partition, 'b')).toBe(true);
});

it('HTTP fails over from a node that is down, although the other copies have no link', async () => {
  const { a, b } = await aPair(2);
  const [{ partition }, forwarder] = [copyAt(b), new Forwarder(partitionsOf(b))];
  for (const node of [a, b]) vi.spyOn(partitionsOf(node).peers, 'update').mockReturnValue();
  for (const { parts, transport } of [a, b].map(copyAt)) {
    transport.closeAll();
    for (const { linkId } of parts.replicator.membership.members.others()) parts.driver.closed(linkId as number);
  }
  forwarder.noteUse(partition, 'down');
  expect(await forwarder.send(partition, READ).then(json)).toBe(0);
});
