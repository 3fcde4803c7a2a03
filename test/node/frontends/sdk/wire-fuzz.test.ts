/**
 * Sends valid client messages with operands that no SDK would send: all kinds of operands in all kinds of operations, on keys of all
 * types with all kinds of settings. The node must keep running, and all of its answers must be readable.
 */
import { expect, it } from 'vitest';
import { WebSocket } from 'ws';
import type { MerganserNode } from '../../../../src/node/index.js';
import { type NodeMessageHandler, readNodeMessage } from '../../../../src/protocol/answer.js';
import { BatchWriter, CLIENT_PROTOCOL, encodeHello } from '../../../../src/protocol/request.js';
import { isRead, isShare, Op, typeOf } from '../../../../src/protocol/methods.js';
import type { Operation } from '../../../../src/protocol/operands.js';
import type { BuiltIn } from '../../../../src/crdt/crdt.js';
import { TYPE_NAMES } from '../../../../src/crdt/schema.js';
import { Random } from '../../../../src/testing/random.js';
import { aClient, aNode, atTheEnd, urlOf } from '../../nodes.js';
import { engineOf } from '../../../../src/store/engine.js';
import { extent } from '../../../../property-tests/runs.js';

const EVIL = { toString: 1, valueOf: 1, toJSON: 1 };
const VALUES: readonly unknown[] = [
  undefined,
  null,
  Number.NaN,
  Number.POSITIVE_INFINITY,
  -0,
  1,
  -1,
  1.5,
  2 ** 53,
  1e300,
  10n,
  '',
  'x',
  '__proto__',
  '\ud800',
  true,
  {},
  [],
  EVIL,
  [EVIL],
  [[EVIL]],
  [undefined],
  [10n],
  [Number.NaN],
  { a: EVIL },
  { ['__proto__']: { x: 1 } },
  new Uint8Array([1, 2]),
  new Uint8Array([200, 255, 255, 255]),
  'x'.repeat(5_000),
  Array.from({ length: 2_000 }, () => 0.5),
  [0.1, 0.5, 2],
  { min: 0 },
  Array.from({ length: 70 }).reduce((inner) => [inner], 1),
];
const INTEGERS = [0, 1, -1, 5, 2 ** 31, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER];
const FLOATS = [0, 1, -1, 0.5, 1e300, -1e300, 5e-324, 2 ** 53, Number.NaN, Number.POSITIVE_INFINITY];
const NAMES = ['f', '', '__proto__', '\ud800', 'us', 'x'.repeat(4_097)];
const NUMBERS = ['scale', 'cap', 'bucket', 'keep'];
const SETTINGS = ['min', 'max', 'initial', 'items', 'other'];

class Fuzz {
  readonly #random: Random;

  constructor(seed: number) {
    this.#random = Random.seeded(seed);
  }

  pick<T>(values: readonly T[]): T {
    return values[this.#random.below(values.length)] as T;
  }

  #settings(type: BuiltIn): Record<string, unknown> {
    if (this.pick([true, false])) return {};
    // For the first types, the encoding contains two numbers.
    const isPair = ['counter', 'gauge', 'register', 'set', 'log', 'window'].includes(type);
    const values = isPair ? INTEGERS.filter((n) => n >= 0) : VALUES;
    const names = isPair ? NUMBERS : SETTINGS;
    return Object.fromEntries(names.filter(() => this.pick([true, false])).map((name) => [name, this.pick(values)]));
  }

  #operation(code: number, targetNumber: number): Operation {
    const n = this.pick([...INTEGERS, ...FLOATS]);
    const at = this.pick([undefined, ...FLOATS]);
    const expiry = this.pick([undefined, undefined, { ttl: 5 }, { ttl: Infinity }, { expireAt: 1e12 }]);
    return {
      code,
      targetNumber,
      n,
      at,
      step: this.pick(FLOATS),
      value: this.pick(VALUES),
      name: this.pick(NAMES),
      expiry,
    };
  }

  /** Returns a batch of random items, without those that the writer refuses to encode. */
  batch(): Uint8Array {
    const batch = new BatchWriter(1, 0, this.pick([0, 0, 0, 2]));
    const codes = Object.values(Op).flatMap((all) => Object.values<number>(all));
    for (let slot = 0; slot < 6; slot++) {
      const code: number = this.pick(codes);
      const type = (typeOf(code) ?? this.pick(TYPE_NAMES)) as BuiltIn;
      batch.define(slot, type, this.pick(['a', 'b', '', '\u0000session/x', `k${type}`]), this.#settings(type));
      for (let i = 0; i < 4; i++) this.#put(batch, 10 * slot + i, this.#operation(code, slot));
    }
    const bytes = Uint8Array.from(batch.finish());
    if (this.pick([true, false, false, false])) bytes[this.#random.below(bytes.length)] = this.#random.below(256);
    return bytes;
  }

  #put(batch: BatchWriter, id: number, operation: Operation): void {
    const { code } = operation;
    const put = (into: BatchWriter): void => {
      if (!isRead(code)) return isShare(code) && id % 2 === 0 ? into.repeatShare(operation) : into.write(operation);
      return id % 2 === 0 ? into.subscribe(id, operation) : into.read(id, operation);
    };
    try {
      put(new BatchWriter(1, 0, 0));
    } catch {
      return;
    }
    put(batch);
  }
}

/** Sends the batch. Resolves once the node has answered all of it or closed the connection. Throws if an answer cannot be decoded. */
async function say(node: MerganserNode, session: string, bytes: Uint8Array): Promise<void> {
  const socket = new WebSocket(`${urlOf(node).replace('http', 'ws')}/client`);
  atTheEnd(() => socket.terminate());
  await new Promise<void>((resolve, reject) => {
    const handler = new Proxy({} as NodeMessageHandler, {
      get: (_, kind) => () => {
        if (kind === 'pong') resolve();
      },
    });
    const parts: Uint8Array[] = [];
    socket.on('message', (answer: Buffer) => {
      try {
        readNodeMessage(answer, handler, parts);
      } catch (error) {
        reject(error);
      }
    });
    socket.on('error', () => undefined);
    socket.on('close', () => resolve());
    socket.on('open', () => {
      socket.send(encodeHello({ version: CLIENT_PROTOCOL, session, acked: 0, isResumed: false }));
      socket.send(bytes);
      const last = new BatchWriter(1, 0, 0);
      last.ping();
      socket.send(last.finish());
    });
  });
  socket.terminate();
}

it(
  'a node survives whatever is said in its protocol, and answers so that it can be read',
  { timeout: 120_000 },
  async () => {
    const node = await aNode({ graceMs: 1 });
    const other = await aClient(urlOf(node));
    const fuzz = new Fuzz(1);
    const sessions = extent(50, 600);
    for (let i = 0; i < sessions; i++) {
      await say(node, `a-session-of-the-fuzz-${i}`, fuzz.batch());
      if (i % 50 === 0) await other.counter('alive').increment();
    }
    expect(await other.counter('alive').value()).toBe(sessions / 50);
    expect(node.status().clients.faults).toBe(0);
    // All of it can be read, and is what another node would have.
    expect(engineOf(node.store).digest()).toMatch(/^[\da-f]{16}$/);
    const second = await aNode({ region: 'eu', join: [urlOf(node)] });
    expect(second.store.keys()).toEqual(node.store.keys());
  },
);
