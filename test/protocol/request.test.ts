import { describe, expect, it } from 'vitest';
import { joinBytes } from '../../src/base/byte-array.js';
import { finish } from '../../src/base/steps.js';
import { EncodedValue } from '../../src/base/encoded-value.js';
import { AnswerWriter, type NodeMessageHandler, readNodeMessage } from '../../src/protocol/answer.js';
import { ValueEncoder } from '../../src/protocol/value-encoder.js';
import {
  BatchWriter,
  type ClientMessageHandler,
  encodeBye,
  encodeHello,
  readClientMessage,
} from '../../src/protocol/request.js';
import { Op } from '../../src/protocol/methods.js';
import { blankOperation, type Operation } from '../../src/protocol/operands.js';

/** Records every call with its name and arguments. */
function recorder<Handler extends object>(): { readonly handler: Handler; readonly calls: unknown[][] } {
  const calls: unknown[][] = [];
  const copy = (value: unknown): unknown => (typeof value === 'object' && value !== null ? { ...value } : value);
  const handler = new Proxy({} as Handler, {
    get:
      (_, name) =>
      (...args: unknown[]) =>
        name === 'finishItem' || calls.push([name, ...args.map(copy)]),
  });
  return { handler, calls };
}

function operation(code: number, operands: Partial<Operation> = {}): Operation {
  return { ...blankOperation(), code, targetNumber: 3, ...operands };
}

describe('the messages of a client', () => {
  it.each([
    { isResumed: false, exactlyOnce: true, wantsTokens: false },
    {
      isResumed: true,
      exactlyOnce: false,
      wantsTokens: true,
      lastProcess: 'us-1@17',
      probe: 'a token',
    },
  ])('begin with a hello that identifies the session and its progress: %o', (properties) => {
    const { handler, calls } = recorder<ClientMessageHandler>();
    const hello = { version: 1, session: 'a-session-of-length', acked: 70_000, ...properties };
    readClientMessage(encodeHello(hello), handler);
    expect(calls).toEqual([['hello', { ...hello, isOutdated: false }]]);
  });

  it('are refused with a code if their version is unknown', () => {
    const { handler } = recorder<ClientMessageHandler>();
    const bytes = encodeHello({ version: 9, session: 'a-session-of-length', acked: 0, isResumed: false });
    expect(() => readClientMessage(bytes, handler)).toThrow(expect.objectContaining({ code: 'UNSUPPORTED_VERSION' }));
  });

  it('keep every item of a batch in order, with its operands', () => {
    const { handler, calls } = recorder<ClientMessageHandler>();
    const batch = new BatchWriter(100, 90, 2);
    batch.define(3, 'log', 'calls', { cap: 100 });
    batch.write(operation(Op.counter.increment, { n: -5 }));
    batch.write(operation(Op.log.append, { value: { a: [1, 'x', null] }, at: 1_700_000_000_000 }));
    batch.write(operation(Op.window.add, { n: Number.MAX_SAFE_INTEGER, at: undefined }));
    batch.read(7, operation(Op.window.series, { n: 0, at: 60_000.5, step: 1_000 }));
    batch.subscribe(8, operation(Op.log.last, { n: 10 }));
    batch.unsubscribe(8);
    batch.confirm(5, 9);
    batch.repeatShare(operation(Op.gauge.set, { n: -4 }));
    batch.repeatShare(operation(Op.presence.join, { name: 'ann', value: 7 }));
    batch.ping();
    readClientMessage(batch.finish(), handler);
    expect(calls.map(([name]) => name)).toEqual([
      'batch',
      'define',
      'write',
      'write',
      'write',
      'read',
      'subscribe',
      'unsubscribe',
      'confirm',
      'repeatShare',
      'repeatShare',
      'ping',
    ]);
    expect(calls[0]).toEqual(['batch', 100, 90, 2]);
    expect(calls[1]?.slice(0, 4)).toEqual(['define', 3, 'log', 'calls']);
    expect(calls[2]?.[1]).toMatchObject({ code: Op.counter.increment, targetNumber: 3, n: -5 });
    const { value, at } = (calls[3] ?? [])[1] as Operation;
    expect([EncodedValue.is(value) && value.decode(), at]).toEqual([{ a: [1, 'x', null] }, 1_700_000_000_000]);
    expect(calls[4]?.[1]).toMatchObject({ n: Number.MAX_SAFE_INTEGER, at: undefined });
    expect(calls[5]).toEqual(['read', 7, expect.objectContaining({ n: 0, at: 60_000.5, step: 1_000 })]);
    expect(calls[8]).toEqual(['confirm', 5, 9]);
    expect(calls[9]?.[1]).toMatchObject({ code: Op.gauge.set, targetNumber: 3, n: -4 });
    expect(calls[10]?.[1]).toMatchObject({ code: Op.presence.join, targetNumber: 3, name: 'ann', value: 7 });
  });

  it('end with a bye that has no further content', () => {
    const { handler, calls } = recorder<ClientMessageHandler>();
    readClientMessage(encodeBye(), handler);
    expect(calls).toEqual([['bye']]);
    expect(() => readClientMessage(Uint8Array.of(...encodeBye(), 1), handler)).toThrow('after the end');
  });

  it('are refused at the first invalid byte: a kind, an item, a type or an operation that does not exist', () => {
    const { handler } = recorder<ClientMessageHandler>();
    for (const bytes of [[], [99], [2, 1, 0, 0, 31], [2, 1, 0, 0, 63], [2, 1, 0, 0, 200], [2, 1, 0, 0, 65, 1, 1]]) {
      expect(() => readClientMessage(Uint8Array.from(bytes), handler)).toThrow(
        expect.objectContaining({ code: 'MALFORMED_MESSAGE' }),
      );
    }
    expect(() => readClientMessage(Uint8Array.of(2, 1, 0, 0, 64, 0, 99, 1, 65, 0, 0), handler)).toThrow(
      expect.objectContaining({ code: 'UNKNOWN_TYPE' }),
    );
  });

  it('take three bytes per increment once the key is known', () => {
    const batch = new BatchWriter(1, 0, 0);
    const before = batch.size;
    for (let i = 0; i < 1_000; i += 1) batch.write(operation(Op.counter.increment, { n: 1 }));
    expect(batch.size - before).toBe(3_000);
  });
});

describe('the messages of a node', () => {
  it('keep every answer in order', () => {
    const { handler, calls } = recorder<NodeMessageHandler>();
    const answers = new AnswerWriter();
    const welcome = {
      node: 'us-1',
      region: 'us',
      incarnation: 1_795_000_000_000,
      done: 41,
      isKnown: false,
      failures: [{ from: 3, to: 9, code: 'BAD_KEY', message: 'no' }],
    };
    answers.welcome(welcome);
    answers.writeFailed(42, 'TYPE_CONFLICT', 'a set');
    answers.writesDone(42, 90);
    answers.readDone(7, [1, 2, 3]);
    answers.readFailed(8, 'BAD_ARGUMENT', 'why');
    answers.subscriptionValue(2, finish(new ValueEncoder().encode('shared')));
    answers.subscriptionRefused(3, 'TYPE_CONFLICT', 'a log');
    answers.pong();
    answers.closingError('SHUTTING_DOWN', 'bye');
    readNodeMessage(joinBytes(answers.take()), handler);
    expect(calls).toEqual([
      ['welcome', welcome],
      ['writeFailed', 42, 'TYPE_CONFLICT', 'a set'],
      ['writesDone', 42, 90],
      ['readDone', 7, { 0: 1, 1: 2, 2: 3 }],
      ['readFailed', 8, 'BAD_ARGUMENT', 'why'],
      ['subscriptionValue', 2, 'shared'],
      ['subscriptionRefused', 3, 'TYPE_CONFLICT', 'a log'],
      ['pong'],
      ['closingError', 'SHUTTING_DOWN', 'bye'],
    ]);
    expect(answers.size).toBe(0);
  });

  it('are encoded with pauses, also if they are lists of empty lists', () => {
    const steps = new ValueEncoder().encode(Array.from({ length: 6400 }, () => []));
    let pauses = 0;
    while (steps.next().done !== true) pauses++;
    expect(pauses).toBe(100);
  });
});
