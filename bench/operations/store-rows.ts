/** The operations on keys of any type, and on collections. Each entry has the name of its code in protocol/methods.ts. */
import type { Cost, Row } from './row.js';
import type { World } from './world.js';

/** Receives a client, or an embedded store. */
type Call = (db: World['db'], i: number, world: World) => unknown;
type Entry = readonly [code: string, name: string, cost: Cost, fixture: string, call: Call | string];

const RANGE = { state: 'up', at: { gte: 5 } };
const BY_THE_SDK = 'the SDK sends it by itself';

async function inSnapshot(db: World['db'], read: (snapshot) => unknown): Promise<void> {
  const snapshot = await db.snapshot();
  await read(snapshot);
  await snapshot.close();
}

const IN_BOTH: readonly Entry[] = [
  ['delete', 'delete', 'n', 'map', (db) => db.delete('map')],
  ['expire', 'expire', '1', 'map', (db, i) => db.expire('map', 60_000 + i)],
  ['ttl', 'ttl', '1', 'map', (db) => db.ttl('map')],
  ['version', 'version', 'n', 'register', (db) => db.version('register')],
  ['settings', 'settings', '1', 'log', (db) => db.settings('log')],
  ['keys', 'keys', 'log n + k', 'key', (db) => db.keys('key:', { after: 'key:1', limit: 10 })],
  ['totals', 'totals', 'n', 'key', (db) => db.totals('key:').value()],
  [
    'transaction',
    'transaction',
    'k',
    'map',
    (db, i) => db.transaction((tx) => tx.map('map').set('m0', i), { id: `${Math.random()}` }),
  ],
  ['token', 'token', '1', 'out', (db) => db.token()],
  ['snapshot closeSnapshot', 'snapshot', '1', 'key', (db) => inSnapshot(db, () => undefined)],
  [
    'setDocument',
    'collection.set',
    'log n + k',
    'calls',
    (db, i) => db.collection('calls').set(`new${i}`, { state: 'up', at: i }),
  ],
  [
    'updateDocument',
    'collection.update',
    'log n + k',
    'calls',
    (db, i) => db.collection('calls').update(`m${i}`, { at: -i }),
  ],
  ['take', 'collection.take', 'log n + k', 'calls', (db) => db.collection('calls').take({ state: 'up', order: 'at' })],
  [
    'find',
    'collection.find',
    'log n + k',
    'calls',
    (db) => db.collection('calls').find({ ...RANGE, order: 'at', limit: 10 }),
  ],
  [
    'explain',
    'collection.explain',
    'log n + k',
    'calls',
    (db) => db.collection('calls').explain({ ...RANGE, limit: 10 }),
  ],
  ['count', 'collection.count', 'log n', 'calls', (db) => db.collection('calls').count(RANGE)],
  ['findUnique', 'collection.findUnique', '1', 'calls', (db, i) => db.collection('calls').findUnique({ ticket: i })],
  ['ids', 'collection.keys', 'log n + k', 'calls', (db) => db.collection('calls').keys('m', { limit: 10 })],
  ['policy', 'collection.policy', '1', 'calls', (db) => db.collection('calls').policy()],
  ['declareCollection', 'collection.configure', 'n log n', 'calls', 'it builds its indexes in the background'],
  ['backing', 'collection.load', 'n', 'calls', 'it needs a backing store'],
];

const IN_THE_SDK: readonly Entry[] = [
  [
    'snapshotRead',
    'a field of a snapshot',
    '1',
    'map',
    (db) => inSnapshot(db, (snapshot) => snapshot.map('map').get('m0')),
  ],
  ['changes', 'changes', 'k', 'key', 'its pages have a fixed size'],
  ['lease', 'lease', '1', 'out', (db) => db.lease('pbx', '1h')],
  ['leases', 'leases', 'k', 'out', (db) => db.leases()],
  [
    'joinLeased leaveLeased',
    'join with a lease',
    'log n',
    'presence',
    async (db) => {
      await db.lease('pbx', '1h');
      await db.presence('presence').join('leased', {}, { lease: 'pbx' });
      await db.presence('presence').leave('leased');
    },
  ],
  ['elementVersion', 'version of an element', '1', 'map', (db) => db.version('map', { element: 'a' })],
  ['deletePrefix', 'deletePrefix', 'log n + k', 'key', (db) => db.deletePrefix('gone/')],
  ['waitFor', 'waitFor', '1', 'out', (db, _, { store }) => db.waitFor(store.token())],
  ['fresh', 'fresh', '1', 'out', (db) => db.fresh()],
  ['settled', 'settled', '1', 'out', (db) => db.settled()],
  ['stateSum requestRights unreceived', '', '1', 'out', BY_THE_SDK],
];

function rowOf(via: 'sdk' | 'embedded', [codes, name, cost, fixture, call]: Entry): Row {
  return {
    via,
    group: 'keys and collections',
    name,
    cost,
    covers: codes.split(' ').map((code) => `store.${code}`),
    uses: [fixture],
    run: typeof call === 'string' ? call : (world, i) => call(via === 'sdk' ? world.db : world.store, i, world),
  };
}

export const STORE_ROWS: readonly Row[] = [
  ...[...IN_BOTH, ...IN_THE_SDK].map((entry) => rowOf('sdk', entry)),
  ...IN_BOTH.map((entry) => rowOf('embedded', entry)),
];
