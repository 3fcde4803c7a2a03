/** Tests creating and closing embedded nodes. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';
import { createNode, DelayedLink } from '../../../src/node/index.js';
import { run } from '../../example-code.js';
import { HOSTILE } from '../../hostile-values.js';
import { aClient, aNode, atTheEnd, urlOf } from '../nodes.js';
import { engineOf } from '../../../src/store/engine.js';

describe('an embedded node', () => {
  it('reports the first result of a live query although nothing is written', () => {
    const program = `import { createNode } from 'merganser';
      const node = await createNode();
      const calls = node.store.collection('calls');
      for (let i = 0; i < 3; i++) console.log(await new Promise((resolve) => calls.watch({}, resolve)));
      await node.close();`;
    expect(run(program)).toBe('[]\n[]\n[]\n');
  });

  it('restores only from a stream of bytes', async () => {
    const node = await aNode();
    for (const backup of ['monday.backup', Buffer.alloc(9), undefined, Readable.from(['text'])])
      await expect(node.restore(backup as never)).rejects.toMatchObject({
        code: 'BAD_ARGUMENT',
        message: expect.stringContaining('createReadStream(path)'),
      });
    await node.restore(Readable.from(await buffer(node.backup())));
  });
});

describe('an option', () => {
  it.each([
    ['regoin', 'region'],
    ['lissten', 'listen'],
    ['joins', 'join'],
    ['maxbandwidth', 'maxBandwidth'],
  ])('%s that there is not is refused, and %s named', async (name, nearest) => {
    await expect(createNode({ [name]: 'us' })).rejects.toMatchObject({
      code: 'BAD_ARGUMENT',
      message: `there is no option "${name}"; did you mean ${nearest}?`,
    });
  });

  it.each(['port', 'host'])('%s is refused, and listen named', async (name) => {
    await expect(createNode({ [name]: 7400 })).rejects.toThrow(`there is no option "${name}"; use listen`);
  });

  it.each([
    ...['a.example', 'h.example:3000', '*.b.example', 'https://*.e.example', 'https://c.example/app', 'https://']
      .concat('https://f.example,https://g.example', 'https://f.example,g.example', 'https://ann@c.example')
      .map((origin) => ({ allowOrigins: [origin] })),
    ...['https://db.example', '*.x.example', 'a.example,b.example'].map((host) => ({ allowHosts: [host] })),
    { ttl: { 'session:*': 1000 } },
    { cache: ['cache:*'] },
  ])('that would never match is refused: %j', async (options) => {
    await expect(aNode(options)).rejects.toMatchObject({ code: 'BAD_CONFIG' });
  });

  it('for the log is refused if it lacks a method', async () => {
    const log = { info: () => undefined } as never;
    await expect(createNode({ log })).rejects.toThrow('log is an object with the methods of pino');
  });

  it('of the wrong type is refused before an address is used', async () => {
    const node = await aNode();
    const wanted = /BAD_ARGUMENT|BAD_CONFIG|ADDRESS_IN_USE/;
    const listen = new URL(urlOf(node)).host;
    const names = [
      'region',
      'node',
      'cluster',
      'join',
      'advertise',
      'ended',
      'compress',
      'allowOrigins',
      'allowHosts',
      'log',
      'eager',
    ];
    const times = ['dropAfterMs', 'flushMs', 'graceMs', 'retentionMs', 'joinMs', 'settleMs', 'maxBandwidth'];
    for (const [what, value] of Object.entries(HOSTILE)) {
      if (value === undefined) continue;
      const isAddress = typeof value === 'string' || typeof value === 'number';
      for (const name of [...names, ...times, ...(isAddress ? [] : ['listen'])]) {
        const refusal: unknown = await createNode({ listen, [name]: value }).then(
          (made) => atTheEnd(() => made.close()),
          (error: unknown) => error,
        );
        expect((refusal as { code?: string } | undefined)?.code, `${name}: ${what}`).toMatch(wanted);
      }
    }
    await expect(createNode(5 as never)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    await expect(createNode(null as never)).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
  });
});

describe('a duration', () => {
  it('beyond its range is refused with a message that names the option and the range', async () => {
    const durations = ['dropAfterMs', 'flushMs', 'graceMs', 'retentionMs', 'joinMs', 'settleMs'];
    for (const name of durations) {
      for (const value of [Infinity, -1, Number.NaN, 31 * 86_400_000]) {
        const message = expect.stringMatching(new RegExp(`^${name} takes milliseconds, from 0 to \\d+, not`)) as string;
        await expect(createNode({ [name]: value })).rejects.toMatchObject({ code: 'BAD_ARGUMENT', message });
      }
    }
  });

  it('for a call is refused in the same way, without any effect', async () => {
    const [node, other] = [await aNode(), await aNode({ region: 'eu' })];
    await other.join(urlOf(node));
    const timeoutMs = 2 ** 31;
    const calls = [
      () => node.leave({ timeoutMs }),
      () => node.durable(0, { timeoutMs }),
      () => node.fresh({ timeoutMs }),
      () => node.waitFor(other.store.token(), { timeoutMs }),
      () => node.verify({ timeoutMs }),
      async () => new DelayedLink({ oneWayMs: timeoutMs }),
    ];
    for (const call of calls) await expect(call()).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    expect(node.status().problems).toEqual([]);
    node.store.increment('still');
  });
});

describe('a closed node', () => {
  it('refuses reads and writes with the reason, and shows its status', async () => {
    const node = await aNode();
    const { store } = node;
    const kept = store.counter('kept');
    kept.increment(3);
    const closing = node.close();
    store.increment('late');
    await closing;
    const refused = expect.objectContaining({ code: 'SHUTTING_DOWN', message: `${node.name} was closed` });
    const writes = [
      () => kept.increment(),
      () => store.increment('kept'),
      () => store.increment('new'),
      () => store.register('r').set(1),
      () => store.set('s').add('e'),
      () => store.map('m').assign({ a: 1 }),
      () => store.doc('d').transact((doc) => doc.getText('t').insert(0, 'x')),
      () => store.transaction((tx) => tx.flag('f').enable()),
      () => store.delete('kept'),
    ];
    // Reads would return values that no longer change.
    const reads = [
      () => kept.value(),
      () => store.counter('late').value(),
      () => store.set('s').values(),
      () => store.doc('d').toJSON(),
      () => store.keys(),
      () => store.size,
      () => store.type('kept'),
      () => store.token(),
      () => store.watch('counter', 'kept', () => undefined),
    ];
    for (const call of [...writes, ...reads]) expect(call).toThrow(refused);
    expect(node.status()).toMatchObject({ ready: false, keys: 2 });
  });

  it('refuses a call with an error whose stack leads to that call', async () => {
    const node = await aNode();
    const { store } = node;
    await node.close();
    function callerOfAClosedNode(): void {
      store.increment('calls');
    }
    expect(callerOfAClosedNode).toThrow(
      expect.objectContaining({ stack: expect.stringContaining('callerOfAClosedNode') as string }),
    );
  });

  it('has handed over all earlier writes', async () => {
    const us = await aNode({ region: 'us' });
    const eu = await aNode({ region: 'eu', join: [urlOf(us)] });
    us.store.increment('c');
    const closing = us.close();
    us.store.increment('c');
    await closing;
    expect(eu.store.counter('c').value()).toBe(2);
  });
});

describe('assigning a map through a client', () => {
  it('changes all fields or none', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const map = db.map('m');
    await map.increment('count', 1);
    await map.assign({ a: 1, b: 2 });
    const before = engineOf(node.store).dot;
    await expect(map.assign({ a: 9, new: 1, count: 'no number', b: 9 })).rejects.toMatchObject({
      code: 'BAD_ARGUMENT',
    });
    expect(await map.value()).toEqual({ a: 1, b: 2, count: 1 });
    expect(node.store.map('m').fields()).toEqual(['a', 'b', 'count']);
    await map.assign({ a: 9, count: 5 });
    expect(await map.value()).toEqual({ a: 9, b: 2, count: 5 });
    expect(engineOf(node.store).dot).toBeGreaterThan(before);
  });
});

it('keeps its process alive while it starts and stops, although nothing else does', async () => {
  const program = `
    import { createNode } from 'merganser';
    const node = await createNode({ join: ['ws://127.0.0.1:1'], joinMs: 300, stopMs: 300 });
    node.store.increment('calls');
    console.log('ready');
    await node.close();
    console.log('closed');`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
  expect(stdout).toBe('ready\nclosed\n');
});
