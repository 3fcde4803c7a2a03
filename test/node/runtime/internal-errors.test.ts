/** Tests unexpected exceptions in a client's request: only that client receives an error, and all others are served. */
import { describe, expect, it, vi } from 'vitest';
import * as flags from '../../../src/crdt/scalars/flag.js';
import { InternalErrors } from '../../../src/node/runtime/internal-errors.js';
import { httpApp, type HttpSource } from '../../../src/node/frontends/admin/routes.js';
import { type NodeLog, silentLog } from '../../../src/node/runtime/log.js';
import type { Access } from '../../../src/store/writes/access.js';
import { Handle } from '../../../src/store/data-types/handles/handle.js';
import { Op } from '../../../src/protocol/methods.js';
import { registerType } from '../../../src/protocol/register-type.js';
import { aClient, aNode, urlOf } from '../nodes.js';
import { operation, RawClient } from '../raw-client.js';

const TAG = 90;

/** A flag whose methods can be made to throw. */
class Rotten extends Handle {
  static isSound = false;

  constructor(access: Access, key: string) {
    super(access, key, TAG);
  }

  enable(): void {
    const { slots, self } = this.access.replica;
    this.access.mutate(this.writableCell(), (head, dot) => flags.enable(slots, head, self, dot));
  }

  break(): void {
    throw new TypeError('rotten');
  }

  look(): unknown {
    if (Rotten.isSound) return this.liveCell !== 0;
    return Object.defineProperty(Object.freeze({}), 'x', {});
  }

  circle(): unknown {
    const round: unknown[] = [];
    round.push(round);
    return round;
  }
}

registerType({
  crdt: { ...flags.flag, name: 'rotten', tag: TAG },
  open: (access, key) => new Rotten(access, key),
  remove: () => undefined,
  writes: { break: { code: 240 }, enable: { code: 243 } },
  reads: { look: { code: 241 }, circle: { code: 242 } },
  live: { subscribe: 'look' },
});

interface RottenHandle extends Record<'break' | 'look' | 'circle' | 'enable', () => Promise<unknown>> {
  subscribe(listener: (value: unknown) => void): void;
}

const internal = expect.objectContaining({ code: 'INTERNAL_ERROR' });

function listening(): { log: NodeLog; errors: object[] } {
  const errors: object[] = [];
  return { errors, log: { ...silentLog, error: (context) => void errors.push(context) } };
}

describe('an operation that causes an unexpected exception', () => {
  it('is answered, counted and logged, and the operations before and after it are done', async () => {
    const { log, errors } = listening();
    const node = await aNode({ log });
    const [db, other] = [await aClient(urlOf(node)), await aClient(urlOf(node))];
    const bad = db.open<RottenHandle>('rotten', 'k');
    const outcomes = await Promise.allSettled([
      db.counter('c').increment(),
      bad.break(),
      bad.look(),
      bad.circle(),
      db.counter('c').increment(),
      db.counter('c').value(),
    ]);
    const refused = { status: 'rejected', reason: internal };
    const done = { status: 'fulfilled', value: undefined };
    expect(outcomes).toEqual([done, refused, refused, refused, done, { status: 'fulfilled', value: 2 }]);
    expect(await other.keys()).toEqual(['c']);
    const { clients, healthy, problems } = node.status();
    expect([clients.faults, healthy]).toEqual([3, false]);
    expect(problems).toEqual([expect.stringContaining('INTERNAL_ERROR: 3 requests')]);
    expect(errors).toEqual([
      expect.objectContaining({ code: 'INTERNAL_ERROR', error: expect.stringContaining('rotten') }),
    ]);
  });

  it('is recorded as refused for a client that returns', async () => {
    const node = await aNode();
    const write = (client: RawClient): void =>
      client.send(1, (batch) => {
        batch.define(0, 'rotten', 'k', {});
        batch.write(operation(240, 0));
      });
    const first = await RawClient.to(urlOf(node));
    write(first);
    await first.hears('writeFailed');
    await first.breaks();
    const second = await RawClient.to(urlOf(node));
    expect(second.welcome).toMatchObject({ done: 1, failures: [{ from: 1, to: 1, code: 'INTERNAL_ERROR' }] });
  });

  it('ends a subscription, at once or when a new value causes it', async () => {
    Rotten.isSound = true;
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const told = vi.fn();
    db.on('error', told);
    const values: unknown[] = [];
    const key = db.open<RottenHandle>('rotten', 'k');
    key.subscribe((value) => values.push(value));
    await vi.waitFor(() => expect(values).toEqual([false]));
    Rotten.isSound = false;
    await key.enable();
    await vi.waitFor(() => expect(told).toHaveBeenCalledWith(internal));
    key.subscribe(() => undefined);
    await vi.waitFor(() => expect(told).toHaveBeenCalledTimes(2));
    expect(await db.counter('c').value()).toBe(0);
  });
});

describe('invalid operands that no SDK sends', () => {
  it('are refused, and end only their own subscription', async () => {
    const node = await aNode();
    const client = await RawClient.to(urlOf(node));
    const round = Array.from({ length: 3 }, () => Number.NaN);
    const values = [10n, [10n], undefined, null, round, { a: 1n }, '', new Uint8Array([1])];
    client.send(1, (batch) => {
      batch.define(0, 'quantiles', 'q', {});
      batch.define(1, 'counter', 'c', {});
      values.forEach((value, i) => batch.subscribe(i + 1, operation(Op.quantiles.quantiles, 0, { value })));
      batch.subscribe(100, operation(Op.counter.value, 1));
    });
    await client.hears('subscriptionValue');
    expect(client.of('subscriptionInterrupted').map(([, id]) => id)).toEqual(values.map((_, i) => i + 1));
    expect(client.of('closingError')).toEqual([]);
  });
});

describe('an exception while creating the status', () => {
  it('is answered with a problem document, and counted', async () => {
    const faults = new InternalErrors(silentLog);
    const source = {
      status: () => {
        throw new RangeError('no');
      },
      reportError: (error: unknown) => faults.report(error),
    } as unknown as HttpSource;
    const answer = await httpApp(source).request('/status');
    expect([answer.status, ((await answer.json()) as { code: string }).code]).toEqual([500, 'INTERNAL_ERROR']);
    expect(faults.count).toBe(1);
  });
});

describe('repeated internal errors', () => {
  it('are all counted, but logged only occasionally', () => {
    const { log, errors } = listening();
    const faults = new InternalErrors(log);
    for (let i = 0; i < 1000; i++) faults.run(() => assertNever());
    expect(faults.count).toBe(1000);
    expect(errors.length).toBeLessThan(10);
  });
});

function assertNever(): never {
  throw new Error('invariant broken');
}
