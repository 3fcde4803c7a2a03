/** A read that makes progress outlasts the default timeout, and commands show how far it has come. */
import { expect, it, vi } from 'vitest';
import { withProgress } from '../../src/cli/long-request.js';
import { ProgressLine } from '../../src/cli/progress-line.js';
import { CallTimeouts } from '../../src/client/call-timeouts.js';
import { Session } from '../../src/client/session.js';
import { resolveConnectOptions } from '../../src/client/connect-options.js';
import { STORE_TARGET } from '../../src/client/target.js';
import { FEATURE_LEVEL } from '../../src/protocol/answer.js';
import { Op } from '../../src/protocol/methods.js';
import { operationOf } from '../../src/protocol/operation-codec.js';
import { OpenTotals } from '../../src/store/features/totals/open-totals.js';
import { aClient, aNode, atTheEnd, urlOf } from '../node/nodes.js';

/** Holds each total after its first pages, as if it had many more, until the returned function is called. */
function slowTotals() {
  const over = new AbortController();
  const read = Reflect.get(OpenTotals.prototype, 'read');
  const spy = vi.spyOn(OpenTotals.prototype, 'read').mockImplementation(function* (this: OpenTotals, ...given) {
    const steps = read.apply(this, given);
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done === true) return step.value;
      do yield step.value;
      while (this.scannedKeys > 0 && !over.signal.aborted);
    }
  });
  atTheEnd(() => spy.mockRestore());
  return () => over.abort();
}

it.each([1, 2])('a long total renews its deadline, and shows its progress, with %i partitions', async (partitions) => {
  const node = await aNode({ partitions });
  for (let i = 0; i < 2000; i++) node.storeOf(`calls/${i}`).increment(`calls/${i}`);
  const db = await aClient(urlOf(node), { timeout: undefined });
  const finish = slowTotals();
  const watch = vi.spyOn(CallTimeouts.prototype, 'watch');
  atTheEnd(() => watch.mockRestore());
  const write = vi.fn();
  const total = withProgress(
    urlOf(node),
    db.totals('calls/').value(),
    new ProgressLine({ isTTY: true, columns: 80, write }),
  );
  await vi.waitFor(() => expect(write.mock.calls.join()).toMatch(/\d+ keys read for totals \(\d+ s\)/));
  const now = performance.now();
  const [read] = watch.mock.lastCall!;
  const writes = [];
  await vi.waitFor(() => {
    for (const key of 'abcd') writes.push(db.counter(key).increment(1, { timeout: Infinity }));
    expect(read.calledAt).toBeGreaterThan(now + 400);
  });
  finish();
  await Promise.all(writes);
  expect([(await total).sum, node.status().progress]).toEqual([2000, undefined]);
});

it.each([
  ['a read, once the node has stopped working', 70, {}],
  ['a read with a timeout', 10, { call: { timeout: 10_000 } }],
  ['a read of a client with a timeout', 10, { client: { timeout: 10_000 } }],
  ['a read at a node that only answers pings', 10, { pings: true }],
  ['a wait for other regions', 10, { code: Op.store.fresh }],
])('%s times out after %i s', async (_, seconds, { call, client = {}, pings, code = Op.store.token }) => {
  vi.useFakeTimers();
  atTheEnd(() => void vi.useRealTimers());
  const session = new Session(resolveConnectOptions(client), {
    welcomed() {},
    flushSoon() {},
    connectionProblem: () => '',
  } as never);
  session.attach({ send() {}, buffered: 0 });
  session.features(FEATURE_LEVEL);
  session.welcome({ node: 'us-1', region: 'us', incarnation: 1, done: 0, isKnown: true, failures: [] });
  const began = Date.now();
  const outcome = session
    .read(STORE_TARGET, operationOf(code, []), call)
    .catch((error) => [error.code, Date.now() - began]);
  session.flush();
  for (let second = 0; second < 60; second++) {
    await vi.advanceTimersByTimeAsync(1000);
    if (pings) session.ping();
    session.pong();
  }
  await vi.runAllTimersAsync();
  expect(await outcome).toEqual(['TIMEOUT', seconds * 1000]);
});
