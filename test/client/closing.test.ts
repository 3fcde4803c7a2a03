import { describe, expect, it, vi } from 'vitest';
import { createClient } from '../../src/client/index.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';
import { aRegion } from '../node/partitions/region.js';
import { Wire } from './wire.js';

const UNLIMITED = { timeout: Infinity };

describe('close', () => {
  it.each(['one store', 'partitions'])('waits for the writes of a client that still connects to %s', async (kind) => {
    const url = urlOf(kind === 'partitions' ? (await aRegion(['a']))[0] : await aNode());
    const db = createClient(url, UNLIMITED);
    await Promise.all([db.counter('n').increment(), db.close(UNLIMITED)]);
    expect(await (await aClient(url)).counter('n').value()).toBe(1);
  });

  it('waits across a lost connection, but not for reads or beyond its limit', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const [writer, reader, hasty] = [await aClient(wire.url), await aClient(wire.url), await aClient(wire.url)];
    wire.refusing = true;
    wire.cut();
    for (const db of [writer, reader, hasty]) await vi.waitFor(() => expect(db.status().state).toBe('connecting'));
    const written = Promise.all([writer.counter('n').increment(), writer.close(UNLIMITED)]);
    const dropped = Promise.allSettled([reader.counter('n').value(), hasty.counter('n').increment()]);
    await Promise.all([reader.close(UNLIMITED), hasty.close({ timeout: 1 })]);
    for (const call of await dropped) expect(call).toMatchObject({ reason: { code: 'DISCONNECTED' } });
    wire.refusing = false;
    await written;
    expect(node.store.counter('n').value()).toBe(1);
  });

  it('waits offline for configure, but not for the policy of an opened collection', async () => {
    const wire = await Wire.to(urlOf(await aNode()));
    wire.refusing = true;
    const [reader, writer] = [createClient(wire.url, UNLIMITED), createClient(wire.url, UNLIMITED)];
    const configured = Promise.all([writer.collection('c').configure({ ttl: '1h' }), writer.close(UNLIMITED)]);
    reader.collection('c', { indexes: ['n'] });
    await reader.close(UNLIMITED);
    wire.refusing = false;
    await expect(configured).resolves.toHaveLength(2);
  });

  it('waits for a write between two of its attempts', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const done = Promise.all([db.bounded('a', { min: 0 }).decrement(1, { timeoutMs: 3_600_000 }), db.close(UNLIMITED)]);
    await vi.waitFor(() => expect(db.status().ackedWrite).toBeGreaterThan(0));
    node.store.bounded('a', { min: 0 }).increment(3);
    await done;
    expect(node.store.bounded('a').value()).toBe(2);
  });
});
