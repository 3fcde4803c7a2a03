import { describe, expect, it, vi } from 'vitest';
import { EncodedFrame } from '../../../../property-tests/store/exchange.js';
import { MerganserError } from '../../../../src/base/error.js';
import { finish, LATER } from '../../../../src/base/steps.js';
import type { AnyDocument } from '../../../../src/store/features/collections/collection.js';
import { Homes } from '../../../../src/store/features/collections/homes.js';
import type { Query } from '../../../../src/store/features/collections/query.js';
import { type Waiter, Waiters } from '../../../../src/store/features/collections/waiters.js';
import { Random } from '../../../../src/testing/random.js';
import { code } from '../../../error-code.js';
import type { Lab, LabNode } from '../../../sync/lab.js';
import { mesh } from '../../../sync/trunk.js';
import { store as aStore } from '../../a-store.js';

const QUERY = { order: 'at' };
const upTo = (n: number): number[] => Array.from({ length: n }, (_, i) => i);

/** Two regions with a queue. With `set`, both are the homes of some documents; with `add`, only `us` is. */
function queue(length: number, method: 'set' | 'add'): { lab: Lab; us: LabNode; eu: LabNode } {
  const { lab, nodes } = mesh(['us', 'eu']);
  const [us, eu] = nodes as [LabNode, LabNode];
  lab.run(500);
  const jobs = us.store.collection('jobs', { indexes: ['at'] });
  for (const at of upTo(length)) {
    if (method === 'set') jobs.set(`${at}`, { at });
    else jobs.add({ at });
  }
  lab.run(100);
  return { lab, us, eu };
}

function aWaiter(timeoutMs = 2000): Waiter {
  return { id: {}, timeoutMs };
}

/** One attempt of a client. Returns the position of the document in the queue; undefined after a refusal. */
function attempt({ store }: LabNode, waiter: Waiter, query: Query<AnyDocument> = QUERY): number | undefined {
  let at: unknown;
  const steps = store.collection('jobs').takeInSteps(query, {}, (take) => (at = take()?.doc['at']), waiter);
  expect([undefined, 'INSUFFICIENT_RIGHTS']).toContain(code(() => finish(steps)));
  return at as number | undefined;
}

/** Repeats the attempts of one caller. @param meanwhile runs between them */
function takeWaiting(lab: Lab, node: LabNode, waiter = aWaiter(), meanwhile?: () => void): number | undefined {
  for (const end = lab.now + waiter.timeoutMs; lab.now <= end; lab.run(10)) {
    const at = attempt(node, waiter);
    if (at !== undefined) return at;
    meanwhile?.();
  }
  return undefined;
}

/** Takes documents in order, until a caller has to wait. Returns the position of the document for which it waits. */
function takeUntilWaiting(node: LabNode, waiter: Waiter): number {
  let taken = 0;
  while (attempt(node, waiter) !== undefined) taken++;
  return taken;
}

describe('a caller of take that can wait', () => {
  it.each(['set', 'add'] as const)('gets the documents of %s in order, also in turns with another region', (method) => {
    const { lab, us, eu } = queue(30, method);
    expect(upTo(30).map((i) => takeWaiting(lab, i < 10 || i % 2 === 0 ? eu : us))).toEqual(upTo(30));
  });

  it('gets several documents in order within one transaction', () => {
    const { lab, eu } = queue(30, 'set');
    const jobs = eu.store.collection('jobs');
    const waiter = aWaiter();
    let taken: unknown;
    const work = (): unknown => (taken = eu.store.transaction(() => upTo(8).map(() => jobs.take(QUERY)?.doc['at'])));
    while (code(() => eu.store.asWaiter(waiter, work)) === 'INSUFFICIENT_RIGHTS') lab.run(10);
    expect(taken).toEqual(upTo(8));
  });

  it('gets a later document at once if the home of the first is unreachable', () => {
    const { lab, us, eu } = queue(30, 'set');
    const waiter = aWaiter();
    const first = takeUntilWaiting(eu, waiter);
    lab.cut(us, eu);
    expect(attempt(eu, waiter)).toBeGreaterThan(first);
  });

  it('gets a later document within its timeout if the home of the first is silent', () => {
    const { lab, us, eu } = queue(30, 'set');
    lab.hold(us, eu, true);
    const waiter = aWaiter(200);
    const first = takeUntilWaiting(eu, waiter);
    expect(takeWaiting(lab, eu, waiter)).toBeGreaterThan(first);
  });

  it('does not wait behind another caller, without an order, or without a timeout', () => {
    const { eu } = queue(30, 'set');
    const first = takeUntilWaiting(eu, aWaiter());
    expect(attempt(eu, aWaiter())).toBeGreaterThan(first);
    const other = queue(30, 'set').eu;
    takeUntilWaiting(other, aWaiter());
    expect(attempt(other, aWaiter(), {})).toBeGreaterThan(first);
    const impatient = queue(30, 'set').eu;
    expect(takeUntilWaiting(impatient, aWaiter(0))).toBeGreaterThan(first);
  });

  it('stops waiting for a while after others have taken two of its documents', () => {
    const waiters = new Waiters();
    const waiter = aWaiter();
    expect(['a', 'a', 'b', 'c'].map((key) => waiters.waitFor(waiter, 'jobs', key))).toEqual([true, true, true, false]);
    expect(['jobs', 'calls'].map((name) => waiters.waitFor(aWaiter(), name, `${name}:d`))).toEqual([false, true]);
    waiters.advance(1000);
    expect(['jobs', 'calls'].map((name) => waiters.waitFor(aWaiter(), name, `${name}:d`))).toEqual([true, true]);
  });

  it('gets a document although callers at the home take the first ones faster than it can request them', () => {
    const { lab, us, eu } = queue(1100, 'add');
    const takeSome = (): void => upTo(5).forEach(() => us.store.collection('jobs').take(QUERY));
    expect(takeWaiting(lab, eu, aWaiter(), takeSome)).toBeDefined();
  });

  it('requests a further document in each attempt while it competes, also when earlier requests are under way', () => {
    const { lab, us, eu } = queue(30, 'add');
    lab.hold(eu, us, true);
    for (let caller = 0; caller < 3; caller++) {
      attempt(eu, aWaiter());
      lab.run(60);
    }
    lab.hold(eu, us, false);
    lab.run(50);
    expect(takeUntilWaiting(eu, aWaiter())).toBe(3);
  });

  it('examines only the beginning of a long queue of another region', () => {
    const { eu } = queue(1100, 'add');
    const isHere = vi.spyOn(Homes.prototype, 'isHere');
    attempt(eu, aWaiter());
    const examined = isHere.mock.calls.length;
    isHere.mockRestore();
    expect(examined).toBeLessThan(1000);
  });
});

describe('behind a long queue of a dead region', () => {
  /** The largest number of documents whose homes one step examines. */
  function mostExamined(steps: Iterator<unknown>): number {
    const isHere = vi.spyOn(Homes.prototype, 'isHere');
    let most = 0;
    for (let isOver = false; !isOver; isHere.mockClear()) {
      isOver = code(() => (isOver = steps.next().done === true)) !== undefined || isOver;
      most = Math.max(most, isHere.mock.calls.length);
    }
    isHere.mockRestore();
    return most;
  }

  it('take pauses, and repeats its search for a document of its own node only after a while', () => {
    const { lab, us, eu } = queue(1500, 'add');
    lab.kill(us);
    const jobs = eu.store.collection('jobs');
    expect(mostExamined(jobs.takeInSteps(QUERY, {}, (take) => take()))).toBeLessThan(600);
    for (const at of [2000, 2001]) jobs.add({ at });
    expect(() => jobs.take(QUERY)).toThrow('only us can hand them out now');
    expect(attempt(eu, aWaiter())).toBeUndefined();
    expect(jobs.take({ order: '-at' })?.doc['at']).toBe(2001);
    lab.run(50);
    expect(attempt(eu, aWaiter())).toBe(2000);
  });
});

it('take does not choose a document while a large frame, which may name a new home, is partly merged', () => {
  const [db, other] = [aStore('us'), aStore('eu')];
  const jobs = db.collection('jobs');
  for (const at of upTo(600)) jobs.set(`${at}`, { at });
  jobs.buildIndexes();
  const steps = jobs.takeInSteps(QUERY, {}, (take) => take()?.id);
  expect(steps.next().done).toBe(false);
  for (const i of upTo(100)) other.increment(`k${i}`);
  db.replica.apply([finish(new EncodedFrame(other, undefined, false).decodeInSteps(db, Random.seeded(1)))]);
  let step = steps.next();
  while (step.value === undefined) step = steps.next();
  expect(step.value).toBe(LATER);
  db.replica.finishMerging();
  expect(finish(steps)).toBe('0');
});

it('a node hands out the documents that it has added while the other region is dead', () => {
  const { lab, us, eu } = queue(20, 'add');
  lab.kill(eu);
  lab.run(5000);
  const jobs = us.store.collection('jobs');
  const ids = upTo(20).map((at) => jobs.add({ at: 20 + at }));
  expect(ids).toEqual(ids.toSorted());
  expect(upTo(40).map(() => jobs.take(QUERY)?.doc['at'])).toEqual(upTo(40));
});

describe.each(['announceStopping', 'announceLeaving'] as const)('after %s', (announce) => {
  it.each(['us', 'eu'] as const)('of us, %s can take every document', (taker) => {
    const { lab, ...nodes } = queue(10, 'set');
    nodes.us.replicator.membership[announce](lab.now);
    lab.run(200);
    expect(upTo(10).map(() => takeWaiting(lab, nodes[taker]))).toEqual(upTo(10));
  });

  it('of all nodes, they still pass documents on', () => {
    const { lab, us, eu } = queue(10, 'set');
    for (const { replicator } of [us, eu]) replicator.membership[announce](lab.now);
    lab.run(200);
    expect(upTo(10).map(() => takeWaiting(lab, eu))).toEqual(upTo(10));
  });
});

it('a node that stops returns the documents that it has requested', () => {
  const { lab, us, eu } = queue(1, 'add');
  expect(attempt(eu, aWaiter())).toBeUndefined();
  lab.run(100);
  eu.store.returnRequestedDocuments();
  lab.run(100);
  lab.kill(eu);
  expect(attempt(us, aWaiter())).toBe(0);
});

it('a document that reaches a node after its last write can be taken elsewhere, even if its memory was full', () => {
  const { lab, us, eu } = queue(1, 'add');
  lab.hold(us, eu, true);
  expect(attempt(eu, aWaiter())).toBeUndefined();
  lab.run(100);
  expect(attempt(us, aWaiter())).toBeUndefined();
  eu.store.admitWrites = () => {
    throw new MerganserError('OUT_OF_MEMORY', 'full');
  };
  eu.store.fenceForExit(new MerganserError('SHUTTING_DOWN', 'closed'));
  lab.hold(us, eu, false);
  lab.run(100);
  expect(attempt(us, aWaiter())).toBe(0);
});

it.each([
  ['has got it', true],
  ['has given up', false],
])('no record names a requested document after its deletion, if the caller %s', (_, isPatient) => {
  const { lab, us, eu } = queue(1, 'add');
  expect(isPatient ? takeWaiting(lab, eu) : attempt(eu, aWaiter())).toBe(isPatient ? 0 : undefined);
  lab.run(100);
  for (const key of us.store.keys()) us.store.delete(key);
  lab.run(3000);
  for (const { store } of [us, eu]) {
    const records = store.reservedNames('collection ').map((name) => store.reservedRegister(name).values());
    expect(JSON.stringify(records)).not.toContain('jobs:');
  }
});

it('a request reaches its home behind a stalled link, although its caller has not waited', () => {
  const { lab, us, eu } = queue(1, 'add');
  expect(attempt(eu, aWaiter())).toBeUndefined();
  lab.cut(us, eu);
  lab.run(1000);
  lab.link(us, eu);
  lab.run(500);
  expect(attempt(eu, aWaiter())).toBe(0);
});
