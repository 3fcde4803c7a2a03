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
