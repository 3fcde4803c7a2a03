/** Tests the table of unanswered calls. */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { PendingCalls } from '../../src/client/pending.js';
import { STORE_TARGET } from '../../src/client/target.js';
import { Op } from '../../src/protocol/methods.js';
import { operationOf } from '../../src/protocol/operation-codec.js';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as (options?: { readonly type: 'minor' }) => void;

const CALLS = 100_000;
const BATCH = 100;

it('needs no full garbage collection to release answered calls, also while an older one waits', () => {
  const calls = new PendingCalls();
  const operation = operationOf(Op.store.token, []);
  const add = (): number => calls.add('read', STORE_TARGET, operation).id;
  const waiting = add();
  // Moves the table into the old generation.
  collectGarbage();
  collectGarbage();
  const before = getHeapStatistics().used_heap_size;
  let most = 0;
  for (let done = 0; done < CALLS; done += BATCH) {
    for (const id of Array.from({ length: BATCH }, add)) calls.removeCall(id);
    if (done % 10_000 !== 0) continue;
    collectGarbage({ type: 'minor' });
    most = Math.max(most, getHeapStatistics().used_heap_size - before);
  }
  expect(most).toBeLessThan(4_000_000);
  expect(calls.all().map(({ id }) => id)).toEqual([waiting]);
});

it('acknowledges only the calls before the oldest unanswered one', () => {
  const calls = new PendingCalls();
  for (let i = 0; i < 5; i++) calls.add('write', STORE_TARGET, operationOf(Op.counter.increment, [1]));
  const positions = [2, 1, 1, 5, 3, 4, 6].map((id) => {
    calls.removeCall(id);
    return calls.answeredUpTo;
  });
  expect(positions).toEqual([0, 2, 2, 2, 3, 5, 5]);
});

it('finds calls that are answered in any order, and lists them by age, while the table grows and shrinks', () => {
  const calls = new PendingCalls();
  const operation = operationOf(Op.store.token, []);
  let waiting: number[] = [];
  for (const count of [5, 20, 20, 20, 9000, 100, 3000, 3000]) {
    for (let i = 0; i < count; i++) waiting.push(calls.add('read', STORE_TARGET, operation).id);
    const answered = waiting.filter((id) => id % 64 !== 1 || id % 7 === count % 7);
    if (count % 3 === 0) answered.reverse();
    expect(answered.map((id) => calls.removeCall(id)?.id)).toEqual(answered);
    const removed = new Set(answered);
    expect(waiting.filter((id) => (calls.get(id)?.id === id) === removed.has(id))).toEqual([]);
    waiting = waiting.filter((id) => !removed.has(id));
    expect(calls.all().map(({ id }) => id)).toEqual(waiting);
    expect(calls.size).toBe(waiting.length);
  }
});
