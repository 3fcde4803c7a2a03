/** Routes return from the copies of another region, once near ones have their writes. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { MerganserError } from '../../../src/base/error.js';
import { partitionOfKey } from '../../../src/base/hash-slot.js';
import type { Database } from '../../../src/client/index.js';
import { Sessions } from '../../../src/client/partitions/sessions.js';
import { Gateway } from '../../../src/node/frontends/sdk/gateway.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { CopyProbes } from '../../../src/node/partitions/clients/copy-probes.js';
import { Room } from '../../../src/node/partitions/room.js';
import { DelayedLink } from '../../../src/node/runtime/delayed-link.js';
import { FrameWriter, OPEN } from '../../../src/protocol/partitions/frames.js';
import { Wire } from '../../client/wire.js';
import { eventsAt, nextOf } from '../frontends/rest/http.js';
import { anEditor, textOf, until } from '../frontends/yjs/editors.js';
import { aClient, atTheEnd, holdMessages, urlOf, withoutFailureDetection } from '../nodes.js';
import { aHolder, aKeyAt, PARTITIONS, partitionsOf, settled, storesOf } from './region.js';

const NAMES = Array.from({ length: 100 }, (_, i) => `k${i}`);
/** One key of each partition. */
const KEYS = Array.from({ length: PARTITIONS }, (_, i) => NAMES.find((key) => partitionOfKey(key, PARTITIONS) === i)!);

function channelsAt(node: MerganserNode): number {
  return partitionsOf(node)
    .copies()
    .reduce((sum, { gateway }) => sum + gateway.clients, 0);
}

/** Increments and reads all keys until `isDone`. Returns how often. */
async function countUntil(db: Database, isDone: () => boolean): Promise<number> {
  let calls = 0;
  do {
    calls++;
    const counted = KEYS.map(async (key) =>
      db
        .counter(key)
        .increment()
        .then(() => db.counter(key).value()),
    );
    expect(await Promise.all(counted)).toEqual(KEYS.map(() => calls));
  } while (!isDone());
  return calls;
}

/** Resolves once a copy has waited in vain for the writes of a session. */
function aFailedProbe(): Promise<void> {
  const probes = vi.spyOn(CopyProbes.prototype, 'hasWrites');
  onTestFinished(() => probes.mockRestore());
  return vi.waitFor(() => expect(probes.mock.settledResults).toContainEqual({ type: 'fulfilled', value: false }));
}

/** Two near nodes, which have no copies until `fetch`. */
async function aRegionWithoutCopies() {
  const far = await aHolder('far', undefined, { region: 'eu' });
  await settled([far]);
  const noRoom = vi.spyOn(Room.prototype, 'select').mockReturnValue([]);
  onTestFinished(() => noRoom.mockRestore());
  const [a, b] = [await aHolder('a', far, { region: 'us' }), await aHolder('b', far, { region: 'us' })];
  const fetch = (): Promise<void> => {
    noRoom.mockRestore();
    // Any new report makes the nodes plan again.
    partitionsOf(far).pause(false);
    return settled([a, b]);
  };
  return { far, a, b, fetch };
}

async function aDistantClient() {
  const far = await aHolder('far', undefined, { region: 'eu' });
  const [a, b] = [await aHolder('a', far, { region: 'us' }), await aHolder('b', far, { region: 'us' })];
  await settled([a, b]);
  const link = new DelayedLink({ oneWayMs: 40 });
  atTheEnd(() => link.close());
  const wire = await Wire.to(urlOf(a));
  wire.refusing = true;
  const db = await aClient([await link.urlTo(urlOf(far)), wire.url], { recheck: 1 });
  return { a, b, db, reveal: () => void (wire.refusing = false), isHome: () => db.status().connected?.node === 'a' };
}

it('a client returns to a nearer node, while it reads its writes and each counts once', async () => {
  const { a, b, db, reveal, isHome } = await aDistantClient();
  reveal();
  const calls = await countUntil(db, isHome);
  await db.fresh();
  expect(KEYS.map((key) => storesOf([a, b], key)[0]!.counter(key).value())).toEqual(KEYS.map(() => calls));
});

it('a client stays while it has a share, and while a copy behind the nearer node lacks its writes', async () => {
  withoutFailureDetection();
  const { b, db, reveal, isHome } = await aDistantClient();
  const key = aKeyAt(b);
  await db.gauge('calls').set(1);
  reveal();
  for (let i = 0; i < 8; i++) expect([await db.gauge('calls').value(), isHome()]).toEqual([1, false]);
  const release = holdMessages(partitionsOf(b).local(partitionsOf(b).of(key))!.parts.driver);
  await db.counter(key).increment();
  await Promise.all([aFailedProbe(), db.gauge('calls').set(0)]);
  expect([await db.counter(key).value(), isHome()]).toEqual([1, false]);
  release();
  await vi.waitFor(() => expect(isHome()).toBe(true));
  expect(await db.counter(key).value()).toBe(1);
});

it('a write to an unused partition waits for the end of a move, because no probe covers it', async () => {
  const { db, reveal, isHome } = await aDistantClient();
  const sent = vi.spyOn(FrameWriter.prototype, 'add');
  let openedInPause: number | undefined;
  let written: Promise<unknown> | undefined;
  const prepareMove = Reflect.get(Sessions.prototype, 'prepareMove');
  const spy = vi.spyOn(Sessions.prototype, 'prepareMove').mockImplementation(function (this: Sessions, shouldPause) {
    const token = prepareMove.call(this, shouldPause);
    if (!shouldPause || written !== undefined) return token;
    written = db.counter('calls').increment();
    openedInPause = sent.mock.calls.filter(([kind]) => kind === OPEN).length;
    return token;
  });
  onTestFinished(() => [spy, sent].forEach((one) => one.mockRestore()));
  reveal();
  await vi.waitFor(() => expect(isHome()).toBe(true));
  await written;
  expect([openedInPause, await db.counter('calls').value()]).toEqual([0, 1]);
});

it('channels return to the copies of their region, except those with shares', async () => {
  const { far, a, b, fetch } = await aRegionWithoutCopies();
  const db = await aClient(urlOf(a), { recheck: 1 });
  const shown: number[] = [];
  db.counter(KEYS[0]!).subscribe((n) => shown.push(n));
  await db.gauge('calls').set(1);
  await Promise.all(KEYS.map((key) => db.counter(key).value()));
  expect(channelsAt(far)).toBe(PARTITIONS);
  const [calls] = await Promise.all([countUntil(db, () => channelsAt(far) === 1), fetch()]);
  expect([await db.gauge('calls').value(), shown.at(-1), shown]).toEqual([1, calls, shown.toSorted((x, y) => x - y)]);
  await db.gauge('calls').set(0);
  await vi.waitFor(() => expect([channelsAt(far), channelsAt(a) + channelsAt(b)]).toEqual([0, PARTITIONS]));
  await db.fresh();
  expect(await Promise.all(KEYS.map((key) => db.counter(key).value()))).toEqual(KEYS.map(() => calls));
  expect(partitionsOf(far).host.endpoints.gateway!.clients).toBe(0);
});

it('a channel stays while its client has a snapshot, and while the nearer copy lacks its writes', async () => {
  withoutFailureDetection();
  const { far, a, fetch } = await aRegionWithoutCopies();
  const db = await aClient(urlOf(a), { recheck: 1 });
  const snapshot = await db.snapshot();
  await fetch();
  const key = aKeyAt(a);
  const release = holdMessages(partitionsOf(a).local(partitionsOf(a).of(key))!.parts.driver);
  await db.counter(key).increment();
  expect([await snapshot.counter(key).value(), channelsAt(far)]).toEqual([0, PARTITIONS]);
  await Promise.all([aFailedProbe(), snapshot.close()]);
  await vi.waitFor(() => expect(channelsAt(far)).toBe(1));
  expect(await db.counter(key).value()).toBe(1);
  release();
  await vi.waitFor(() => expect(channelsAt(far)).toBe(0));
  expect(await db.counter(key).value()).toBe(1);
});

it('a session that the nearer copy refuses returns to its former one', async () => {
  const { far, a, fetch } = await aRegionWithoutCopies();
  const db = await aClient(urlOf(a), { recheck: 1 });
  await db.gauge('calls').set(1);
  await fetch();
  const home = partitionsOf(a).map.servers(partitionsOf(a).of('calls'))[0]!.node;
  const openSession = Reflect.get(Gateway.prototype, 'openSession');
  let refusals = 0;
  const spy = vi.spyOn(Gateway.prototype, 'openSession').mockImplementation(function (this: Gateway, ...given) {
    if (this.newRouter !== undefined || this.service.store.replica.node !== home) return openSession.apply(this, given);
    refusals++;
    throw new MerganserError('NOT_ALLOWED', 'refused');
  });
  onTestFinished(() => spy.mockRestore());
  await db.gauge('calls').set(0);
  await vi.waitFor(() => expect(refusals).toBeGreaterThan(1));
  await db.counter('{calls}').increment();
  expect(storesOf([far], 'calls')[0]!.counter('{calls}').value()).toBe(1);
});

it('event streams and editors return to the copies of their region', async () => {
  const { far, a, b, fetch } = await aRegionWithoutCopies();
  const db = await aClient(urlOf(far));
  const events = eventsAt(`${a.url}/v1/counters/calls?watch`);
  expect(await nextOf(events)).toMatchObject({ data: '0' });
  const editor = anEditor(urlOf(a), 'notes');
  editor.doc.getText('body').insert(0, 'one');
  const other = anEditor(urlOf(far), 'notes');
  await until(other.doc, () => textOf(other) === 'one');
  const reconnected = new Promise((resolve) => editor.provider.once('connection-close', resolve));
  const requests = vi.spyOn(partitionsOf(a).requests, 'send');
  await Promise.all([fetch(), reconnected]);
  const streamed = () => requests.mock.calls.flatMap(([node, { path }]) => (path.endsWith('?watch') ? [node] : []));
  await vi.waitFor(() => expect(streamed()).toEqual([storesOf([a], 'calls').length > 0 ? a.name : b.name]));
  await db.counter('calls').increment();
  expect(await nextOf(events)).toMatchObject({ data: '1' });
  other.doc.getText('body').insert(3, ' two');
  await until(editor.doc, () => textOf(editor) === 'one two');
});
