/**
 * Tests that work that nobody can observe, such as parsing and encoding, leaves room for other clients.
 * The work that delays a
 * second client is counted in executed blocks of code, so the speed of the machine does not matter.
 */
import { beforeAll, describe, expect, it, vi } from 'vitest';
import type { WebSocket } from 'ws';
import * as Y from 'yjs';
import type { BuiltIn } from '../../../../src/crdt/crdt.js';
import { SCHEMA, TYPE_NAMES } from '../../../../src/crdt/schema.js';
import { finish } from '../../../../src/base/steps.js';
import type { KeyTarget } from '../../../../src/protocol/key-target.js';
import { type Method, Op } from '../../../../src/protocol/methods.js';
import { blankOperation, type Operation, type ShapeName } from '../../../../src/protocol/operands.js';
import { BatchWriter } from '../../../../src/protocol/request.js';
import { TransactionWriter } from '../../../../src/protocol/transaction.js';
import { type Engine, engineOf } from '../../../../src/store/engine.js';
import { SUBJECTS } from '../../../../property-tests/store/methods.js';
import { executed, startCountingBlocks } from '../../../executed-blocks.js';
import { aNode, urlOf } from '../../nodes.js';
import { httpTo } from '../rest/http.js';
import { operation, RawClient } from '../../raw-client.js';

/** Lets operations pause after a number of steps instead of a time. */
const pace = vi.hoisted(() => ({ stepsPerTurn: 1, steps: 0 }));
vi.mock('../../../../src/node/runtime/turn-queue.js', async (original) => ({
  ...(await original<object>()),
  get TURN_MS() {
    return ++pace.steps % pace.stepsPerTurn === 0 ? 0 : Number.POSITIVE_INFINITY;
  },
}));

/** Elements, fields, entries or buckets of a key. */
const SIZE = 5000;
/** Executed blocks during which a client may wait: some milliseconds. */
const LIMIT = 300_000;
/** A turn of an HTTP request has about 70,000 blocks, and the round trip of a ping spans a varying number of turns. */
const HTTP_LIMIT = LIMIT + 3 * 70_000;
/** Rows of a document, each of which takes less work. */
const ROWS = 10_000;

const names = Array.from({ length: SIZE }, (_, i) => `element ${i}`);
const now = Date.now();

function document(): Uint8Array {
  const doc = new Y.Doc();
  doc.transact(() => doc.getArray('rows').push(Array.from({ length: ROWS }, (_, i) => new Y.Map([['name', i]]))));
  return Y.encodeStateAsUpdate(doc);
}

/** Large content; other types have content of any size. */
const FILL = {
  register: (store, key) => store.register(key).set(names),
  window: (store, key) => names.forEach((_, i) => store.window(key, WINDOW).add(1, now - i * WINDOW.bucket)),
  doc: (store, key) => store.doc(key).apply(document()),
  unique: (store, key) => names.forEach((name) => store.unique(key).add(name)),
  quantiles: (store, key) => names.forEach((_, i) => store.quantiles(key).add(1.02 ** (i % 1000))),
  top: (store, key) => names.forEach((name) => store.top(key, TOP).add(name)),
} satisfies Partial<Record<BuiltIn, (store: Engine, key: string) => void>>;

const TOP = { items: SIZE };
/** A week of minutes. */
const WINDOW = { bucket: 60_000, keep: SIZE * 60_000 };

const OPERANDS: { readonly [Name in ShapeName]: Partial<Operation> } = {
  none: {},
  integer: { n: 1 },
  count: { n: SIZE },
  number: { n: 0.5 },
  value: { value: names },
  fields: { value: Object.fromEntries(names.slice(0, SIZE / 2).map((name, i) => [name, i])) },
  numbers: { value: Array.from({ length: 1000 }, (_, i) => i / 1000) },
  text: { value: '' },
  page: { n: SIZE },
  element: { value: 'element 1' },
  bytes: {},
  update: { value: document() },
  entry: { value: names },
  names: { n: SIZE },
  'integer at': { n: 1, at: now - SIZE * WINDOW.bucket },
  range: { n: 0, at: SIZE },
  series: { n: 0, at: SIZE, step: SIZE },
  'named value': { name: 'element 1', value: names.slice(0, 100) },
  'named element': { name: 'set', value: 'element 1' },
  'named integer': { name: 'element 1', n: 1 },
  'named number': { name: 'element 1', n: 1 },
  'named ttl': { name: 'element 1', n: 1e9 },
  'named time': { name: 'element 1', n: 4e12 },
};

/** Operands of methods for which those of the shape do not reach the whole key. */
const SPECIAL: Readonly<Record<string, Partial<Operation>>> = {
  'window.sum': { n: 0, at: now },
  'window.series': { n: now - WINDOW.keep, at: now, step: WINDOW.bucket },
  'window.recent': { n: WINDOW.keep, at: WINDOW.bucket },
  'window.today': { value: 'UTC' },
  'window.days': { name: 'UTC', n: 6 },
};

/** Methods with hundreds of tiny steps, and their `waits` as in `LongCall`. */
const WAITS: Readonly<Record<string, number>> = { 'doc.apply': 8 };

interface LongCall {
  readonly prepare?: (store: Engine) => void;
  readonly fill: (batch: BatchWriter) => void;
  /** How many waits in a row must stay below the limit together. Counting is slow, so this suits many tiny steps. */
  readonly waits?: number;
}

/** Long calls besides the methods of the types. */
const CALLS: Readonly<Record<string, LongCall>> = {
  'reading a map with large values': {
    prepare: (store) => names.slice(0, 60).forEach((name) => store.map('key').set(name, names)),
    fill(batch) {
      batch.define(0, 'map', 'key', {});
      batch.read(1, operation(Op.map.entries, 0));
    },
  },
  'taking a document with a query that reads all of them': {
    waits: 10,
    prepare(store) {
      // Unpacking multiplies the blocks per document, but not the documents per step.
      store.replica.pager.setLeastBudget(1e6);
      for (let at = 0; at < 4 * SIZE; at++) store.collection('jobs').set(`${at}`, { at });
      store.collection('jobs').count();
      // The node's first listing of reserved keys scans all cells in the background, which is no work of the `take`.
      finish(store.replica.reservedKeyOrder.page('', '', 1));
    },
    fill(batch) {
      const value = { name: 'jobs', query: { order: '-at', scan: true }, atLeastOnce: true };
      batch.define(0, 'map', 'key', {});
      batch.write(operation(Op.store.take, 0, { value }));
    },
  },
  'a transaction with large values': {
    fill: (batch) =>
      transact(batch, (add) => {
        for (const key of names.slice(0, 100))
          add({ type: 'register', key, options: {} }, { code: Op.register.set, value: names.slice(0, 1000) });
      }),
  },
};

function transact(
  batch: BatchWriter,
  fill: (add: (target: KeyTarget, operation: Partial<Operation>) => void) => void,
): void {
  const writer = new TransactionWriter([]);
  fill((target, operation) => writer.add(target, { ...blankOperation(), ...operation }));
  batch.define(0, 'register', '', {});
  batch.write(operation(Op.store.transaction, 0, { value: writer.finish() }));
}

beforeAll(startCountingBlocks);

/** Connects a client that does not decode its answers. */
async function aSocket(url: string, id: string): Promise<WebSocket> {
  const { socket } = await RawClient.to(url, 0, id);
  return socket.removeAllListeners('message');
}

/** The tag of a message that contains a fragment of an answer, but not the last one. */
const FRAGMENT = 12;
/** The tag of an answer to a ping, which has no content. A node also sends it as a sign of life during long work. */
const PONG = 9;

/** Resolves after the last fragment of an answer. @param isPing whether the answer to a ping is expected */
function answered(socket: WebSocket, isPing = false): Promise<void> {
  return new Promise((resolve) => {
    socket.on('message', function heard(message: Buffer) {
      if (message[0] === FRAGMENT || (!isPing && message.every((byte) => byte === PONG))) return;
      socket.off('message', heard);
      resolve();
    });
  });
}

function message(first: number, fill: (batch: BatchWriter) => void): Uint8Array {
  const batch = new BatchWriter(first, 0, 0);
  fill(batch);
  return batch.finish();
}

/** Returns the most work during which one client waits for an answer to a ping while the other's batch is executed. */
function longestWait(busy: WebSocket, other: WebSocket, batch: Uint8Array, waits = 1): Promise<number> {
  const work = (): Promise<void> => {
    busy.send(batch);
    return answered(busy);
  };
  return longestWaitDuring(other, work, waits);
}

/** Returns the most work during which a client waits for the answers to `waits` pings until the other work is done. */
async function longestWaitDuring(other: WebSocket, work: () => Promise<unknown>, waits = 1): Promise<number> {
  let most = 0;
  executed();
  const done = work().then(() => true);
  for (let isDone = false; !isDone;) {
    for (let i = 0; i < waits; i++) {
      other.send(message(1, (ping) => ping.ping()));
      await answered(other, true);
    }
    most = Math.max(most, executed());
    isDone = await Promise.race([done, Promise.resolve(false)]);
  }
  return most;
}

describe('while a client operates on a large key, another one waits for at most a short step of', () => {
  // A call on these types handles all its elements at one moment.
  const atomic = ['set', 'log', 'map', 'sorted', 'presence'];

  it.each(TYPE_NAMES.filter((type) => !atomic.includes(type)))('each method of a %s', async (type) => {
    const node = await aNode();
    const store = engineOf(node.store);
    // Removed elements are released in portions of a constant size.
    vi.spyOn(store.replica.ghosts, 'collect').mockReturnValue(0);
    const busy = await aSocket(urlOf(node), 'a-session-of-the-busy-client');
    const other = await aSocket(urlOf(node), 'a-session-of-the-other-client');
    const { writes, reads } = SCHEMA[type];
    const fill = type in FILL ? FILL[type as keyof typeof FILL] : SUBJECTS[type]?.fill;
    const waits: [string, number][] = [];
    let first = 1;
    for (const [name, { code, takes = 'none' }] of Object.entries<Method>({ ...reads, ...writes })) {
      if (store.type('key') === undefined) fill?.(store, 'key');
      const batch = message(first, (items) => {
        const doing = operation(code, 0, SPECIAL[`${type}.${name}`] ?? OPERANDS[takes]);
        items.define(0, type, 'key', type === 'top' ? TOP : {});
        if (name in reads) items.read(first, doing);
        else items.write(doing);
      });
      if (name in writes) first++;
      // The steps of reads are shorter.
      pace.stepsPerTurn = name in reads ? 12 : 1;
      waits.push([name, await longestWait(busy, other, batch, WAITS[`${type}.${name}`])]);
    }
    expect(waits.filter(([, wait]) => wait > LIMIT)).toEqual([]);
  });

  it.each(Object.entries(CALLS))('%s', { timeout: 600_000 }, async (_, { prepare, fill, waits }) => {
    const node = await aNode();
    const store = engineOf(node.store);
    prepare?.(store);
    const busy = await aSocket(urlOf(node), 'a-session-of-the-busy-client');
    const other = await aSocket(urlOf(node), 'a-session-of-the-other-client');
    pace.stepsPerTurn = 1;
    expect(await longestWait(busy, other, message(1, fill), waits)).toBeLessThan(LIMIT);
  });

  const pairs = Array.from({ length: 10_000 }, (_, i) => [i, { i }]);
  const requests = names.slice(0, 100).map((key) => ({ method: 'PUT', path: `/v1/registers/${key}`, body: pairs[0] }));

  it.each([
    ['PUT /v1/registers/key', pairs],
    ['POST /v1/logs/key', { append: pairs }],
    ['POST /v1/maps/key', { assign: { pairs } }],
    ['PUT /v1/collections/jobs/1', { pairs }],
    ['PATCH /v1/collections/jobs/1', { pairs }],
    ['POST /v1/transaction', [...requests.slice(1), { ...requests[0], body: pairs }]],
  ])('%s with a large body', async (line, body) => {
    const node = await aNode();
    node.store.collection('jobs').set('1', { state: 'queued' });
    const other = await aSocket(urlOf(node), 'a-session-of-the-other-client');
    const http = httpTo(urlOf(node));
    pace.stepsPerTurn = 3;
    const request = async (): Promise<void> => {
      expect(await http(line, JSON.stringify(body))).toMatchObject({ status: 204, body: '' });
    };
    // Counting is slow, so two waits count together. One step of the transaction is too long for that.
    const waits = line.endsWith('transaction') ? 1 : 2;
    expect(await longestWaitDuring(other, request, waits)).toBeLessThan(HTTP_LIMIT);
  });

  it.each([
    ['/v1/registers/key', { pairs }],
    ['/v1/collections/jobs/1', { pairs }],
    ['/v1/collections/jobs?order=pairs', [{ id: '1', doc: { pairs } }]],
  ])('GET %s with a large value', async (path, value) => {
    const node = await aNode();
    node.store.register('key').set({ pairs });
    node.store.collection('jobs').set('1', { pairs });
    // The entity tag is a hash of all bytes, each of which is much less work than another block.
    vi.spyOn(engineOf(node.store).commands, 'recentVersion').mockReturnValue('1');
    const other = await aSocket(urlOf(node), 'a-session-of-the-other-client');
    pace.stepsPerTurn = 3;
    const request = async (): Promise<void> => {
      expect(await (await fetch(`${urlOf(node).replace('ws', 'http')}${path}`)).json()).toEqual(value);
    };
    expect(await longestWaitDuring(other, request)).toBeLessThan(HTTP_LIMIT);
  });
});
