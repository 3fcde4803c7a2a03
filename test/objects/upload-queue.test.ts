import { describe, expect, it } from 'vitest';
import { UploadQueue } from '../../src/objects/buckets/upload-queue.js';
import { atTheEnd } from '../node/nodes.js';
import { nextTurn } from '../next-turn.js';

/** A queue whose keys that begin with "hot" change during each of their writes, at the times 1, 2, 3 and so on. */
function withHotKeys(): UploadQueue {
  let time = 0;
  const write = async (key: string): Promise<void> => {
    await nextTurn();
    if (key.startsWith('hot')) queue.add(key, ++time);
  };
  const queue = new UploadQueue(write, () => undefined);
  atTheEnd(() => queue.stop());
  return queue;
}

/** Whether a promise resolves within a hundred turns of the event loop, each of which completes some writes. */
async function resolvesSoon(promise: Promise<void>): Promise<boolean> {
  let isResolved = false;
  promise.then(() => (isResolved = true)).catch(() => undefined);
  for (let i = 0; i < 100; i++) await nextTurn();
  return isResolved;
}

describe('a key that changes during each of its uploads', () => {
  it('answers a caller once the store has the version of that moment, and counts its age from a later change', async () => {
    const queue = withHotKeys();
    queue.add('hot', 0);
    expect(await resolvesSoon(queue.uploadAndWait('hot'))).toBe(true);
    expect(queue.status.oldest).toBeGreaterThan(0);
  });

  it('takes turns with the other keys', async () => {
    const queue = withHotKeys();
    for (let i = 0; i < 20; i++) queue.add(`hot ${i}`, 0);
    queue.add('cold', 0);
    expect(await resolvesSoon(queue.uploadAndWait('cold'))).toBe(true);
  });
});

it('writes prioritised keys first, in turn with the others', async () => {
  const written: string[] = [];
  const queue = new UploadQueue(
    (key) => Promise.resolve(void written.push(key)),
    () => undefined,
  );
  for (const key of 'abcdef') queue.add(key, 0);
  for (const key of 'fex') queue.prioritise(key);
  await queue.uploadAndWait('d');
  expect(written.join('')).toBe('faebcd');
});
