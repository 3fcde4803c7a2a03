import { describe, expect, it, vi } from 'vitest';
import { aClient, aCluster, aNode, holdMessages, urlOf } from '../node/nodes.js';
import { aClientAt, Wire } from './wire.js';
import { Driver } from '../../src/node/cluster/driver.js';
import { engineOf } from '../../src/store/engine.js';

describe("a client's share of a gauge", () => {
  it('is added to the shares of other clients', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const one = await aClient(urlOf(us!), { durable: 1 });
    const two = await aClient(urlOf(eu!), { durable: 1 });
    await one.gauge('calls').add(3);
    await two.gauge('calls').set(5);
    await two.gauge('calls').add(-1);
    expect(await one.gauge('calls').value()).toBe(7);
    await one.gauge('calls').set(1);
    expect(await two.gauge('calls').value()).toBe(5);
  });

  it('stays when the program of the node sets or deletes the gauge, and ends without a remainder', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const gauge = node.store.gauge('calls');
    await db.gauge('calls').add(3);
    gauge.set(10);
    expect(gauge.value()).toBe(13);
    node.store.delete('calls');
    expect(gauge.value()).toBe(3);
    await db.close();
    await vi.waitFor(() => expect(node.store.keys()).toEqual([]));
  });

  it('cannot be deleted by another client', async () => {
    const node = await aNode();
    const owner = await aClient(urlOf(node));
    const other = await aClient(urlOf(node));
    await owner.gauge('calls').add(3);
    await expect(other.delete('calls')).rejects.toMatchObject({ code: 'BAD_ARGUMENT' });
    expect(node.store.gauge('calls').value()).toBe(3);
    await owner.close();
    await vi.waitFor(() => expect(node.store.gauge('calls').value()).toBe(0));
  });

  it('disappears at once when the client closes', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    await db.gauge('calls').add(3);
    await db.close();
    await vi.waitFor(() => expect(node.store.gauge('calls').value()).toBe(0));
    expect(engineOf(node.store).reservedRegister(`session/${db.status().session}`).get()).toBeUndefined();
  });

  it('disappears after the grace period when the connection is lost', async () => {
    const node = await aNode({ graceMs: 1 });
    const wire = await Wire.to(urlOf(node));
    const db = await aClient(wire.url);
    await db.gauge('calls').add(3);
    wire.refusing = true;
    wire.cut();
    await vi.waitFor(() => expect(node.store.gauge('calls').value()).toBe(0));
    wire.refusing = false;
    await vi.waitFor(() => expect(node.store.gauge('calls').value()).toBe(3));
    expect(db.status().connected?.known).toBe(false);
  });

  it('remains if the client returns within the grace period', async () => {
    const node = await aNode();
    const wire = await Wire.to(urlOf(node));
    const db = await aClient(wire.url);
    await db.gauge('calls').add(3);
    const seen: number[] = [];
    node.store.watch('gauge', 'calls', () => seen.push(node.store.gauge('calls').value()));
    wire.cut();
    await db.gauge('calls').add(1);
    await vi.waitFor(() => expect(seen.at(-1)).toBe(4));
    expect(seen).not.toContain(0);
    expect(db.status().connected?.known).toBe(true);
  });

  it('is restored at another node, with pending changes counted once', async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const wire = await Wire.to(urlOf(us!));
    const db = await aClientAt(wire.url, urlOf(eu!), { durable: 1 });
    await db.gauge('calls').add(10);
    wire.deaf = true;
    const underWay = [db.gauge('calls').add(1), db.gauge('calls').add(1), db.counter('mark').increment()];
    await vi.waitFor(() => expect(eu!.store.counter('mark').value()).toBe(1));
    wire.refusing = true;
    await us!.close();
    await Promise.all(underWay);
    await db.gauge('calls').add(5, { durable: 0 });
    expect(db.status().connected?.region).toBe('eu');
    await vi.waitFor(() => expect(eu!.store.gauge('calls').value()).toBe(17));
  });

  it("has the client's current value after it returns to a node that still holds an old one", async () => {
    const [us, eu] = await aCluster('us', 'eu');
    const wires = [await Wire.to(urlOf(us!)), await Wire.to(urlOf(eu!))] as const;
    const db = await aClient(wires.map(({ url }) => url));
    await db.gauge('calls').add(3);
    await moves(wires[0]);
    await db.gauge('calls').add(4, { durable: 1 });
    expect(db.status().connected?.region).toBe('eu');
    wires[0].refusing = false;
    await moves(wires[1]);
    await db.counter('mark').increment();
    expect(db.status().connected).toMatchObject({ region: 'us', known: false });
    expect(us!.store.gauge('calls').share()).toBe(7);
  });

  it('stays removed after a return to its former node, while a write there waits for another region', async () => {
    const started = vi.spyOn(Driver.prototype, 'start');
    const [us, eu] = await aCluster('us', 'eu');
    const drivers = [...started.mock.contexts] as Driver[];
    started.mockRestore();
    const wires = [await Wire.to(urlOf(us!)), await Wire.to(urlOf(eu!))] as const;
    const db = await aClientAt(wires[0].url, wires[1].url, { recheck: Infinity });
    await db.gauge('calls').set(3);
    const deliveries = drivers.map(holdMessages);
    const durable = db.counter('mark').increment(1, { durable: 1 });
    await db.counter('mark').value();
    await moves(wires[0]);
    await db.gauge('calls').set(0);
    wires[0].refusing = false;
    await moves(wires[1]);
    await db.counter('mark').value();
    const share = us!.store.gauge('calls').share();
    for (const deliver of deliveries) deliver();
    await durable;
    expect(share).toBe(0);
  });

  it("is correct even if the nodes have no information about each other's time", async () => {
    const [one, two] = [await aNode({ region: 'us' }), await aNode({ region: 'eu' })];
    const wires = [await Wire.to(urlOf(one)), await Wire.to(urlOf(two))] as const;
    const db = await aClient(wires.map(({ url }) => url));
    await db.gauge('calls').add(3);
    await moves(wires[0]);
    await db.gauge('calls').add(4);
    expect(two.store.gauge('calls').value()).toBe(7);
    wires[0].refusing = false;
    await moves(wires[1]);
    await db.counter('mark').increment();
    expect(db.status().connected).toMatchObject({ region: 'us', known: false });
    expect(one.store.gauge('calls').value()).toBe(7);
  });
});

/** The client loses its connection and cannot return to the same node. */
async function moves(wire: Wire): Promise<void> {
  wire.refusing = true;
  wire.cut();
  await vi.waitFor(() => expect(wire.connections).toBe(0));
}
