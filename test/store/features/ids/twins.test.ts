/** Two executions of a write with an id are one write: once either version is gone, the other goes too. */
import { describe, expect, it, vi } from 'vitest';
import { map } from '../../../../src/crdt/containers/map.js';
import { NO_CELL } from '../../../../src/store/replica/cells/cells.js';
import { Trail } from '../../../../src/store/features/ids/repairs/trail.js';
import { Lab } from '../../../sync/lab.js';

const PLACES = {
  register: [(s, state) => s.register('call').set(state), (s) => s.delete('call'), (s) => s.register('call').get()],
  field: [(s, state) => s.map('m').set('c', state), (s) => s.map('m').delete('c'), (s) => s.map('m').get('c')],
  score: [
    (s, state) => s.sorted('z').set('c', state.length),
    (s) => s.sorted('z').delete('c'),
    (s) => ({ 7: 'ringing', 8: 'answered' })[s.sorted('z').score('c')],
  ],
  document: [
    (s, state) => s.collection('calls').set('c', { state, queue: 'sales', caller: 1, at: 2 }, { ttl: '1h' }),
    (s) => s.collection('calls').delete('c'),
    (s) => s.collection('calls').get('c') && (s.collection('calls').get('c').state ?? 'a fragment'),
  ],
};
const [setDocument, deleteDocument, stateOf] = PLACES.document;

/** The nodes are cut off from each other. The clock of `b` is ahead, so its writes win by their times. */
function regions({ hasRows = false, ...options } = {}) {
  const lab = new Lab();
  const [a, b] = [lab.start('a', options), lab.start('b', { ...options, ahead: 5000 })];
  if (!hasRows) for (const { store } of [a, b]) store.replica.rows.policy.minFields = Infinity;
  lab.link(a, b);
  lab.run(300, 50);
  lab.cut(a, b);
  const event = ({ store }, id, write) => store.transaction((tx) => void write(tx, id), { id });
  const healed = (read) => {
    lab.link(a, b);
    lab.run(500, 50);
    expect(a.store.digest()).toBe(b.store.digest());
    return read(a.store);
  };
  return { lab, a, b, event, healed };
}

describe.each([...Object.keys(PLACES), 'row'])('a %s that two regions have written', (place) => {
  const [write, remove, read] = PLACES[place] ?? PLACES.document;
  const ringing = () => {
    const world = regions({ hasRows: place === 'row' });
    for (const node of [world.a, world.b]) world.event(node, 'ringing', write);
    return world;
  };

  it('stays', () => expect(ringing().healed(read)).toBe('ringing'));

  it.each(['a', 'b'])('goes if %s removes it', (name) => {
    const world = ringing();
    remove(world[name].store);
    expect(world.healed(read)).toBeUndefined();
  });

  it('loses to the write that has replaced one version, whatever the clocks say', () => {
    const { a, healed } = ringing();
    write(a.store, 'answered');
    expect(healed(read)).toBe('answered');
  });

  it('leaves the concurrent write of another client', () => {
    const { a, b, healed } = ringing();
    remove(a.store);
    write(b.store, 'answered');
    expect(healed(read)).toBe('answered');
  });
});

it('an element goes with either addition, but an addition without that id wins over the removal', () => {
  const { a, b, event, healed } = regions();
  for (const node of [a, b]) for (const id of ['x', 'y']) event(node, id, (tx) => tx.set('up').add(id));
  b.store.set('up').add('y');
  a.store.set('up').clear();
  expect(healed((store) => store.set('up').values())).toEqual(['y']);
});

it('two regions that got two events in opposite orders keep a version', () => {
  const { a, b, event, healed } = regions();
  for (const id of ['ringing', 'answered']) event(a, id, PLACES.register[0]);
  for (const id of ['answered', 'ringing']) event(b, id, PLACES.register[0]);
  expect(healed((store) => store.register('call').values().sort())).toEqual(['answered', 'ringing']);
});

it('an update that has missed its document does not take its twin along', () => {
  const { a, b, event, healed } = regions();
  const answer = (tx) => tx.collection('calls').update('c', { state: 'answered' });
  event(b, 'answered', answer);
  for (const node of [a, b]) event(node, 'ringing', setDocument);
  event(a, 'answered', answer);
  expect(healed(stateOf)).toBe('answered');
});

describe('fields that one execution has found in place', () => {
  /** Unlike in a cut, `a` has no reason to write them again. */
  const answeredTwice = (options = {}) => {
    const world = regions(options);
    setDocument(world.a.store, 'ringing');
    for (const node of [world.a, world.b]) world.event(node, 'answered', setDocument);
    return world;
  };

  it('stay', () => {
    const document = answeredTwice().healed((store) => store.collection('calls').get('c'));
    expect(document).toEqual({ state: 'answered', queue: 'sales', caller: 1, at: 2 });
  });

  it('leave no fragment after a deletion', () => {
    const { a, healed } = answeredTwice();
    deleteDocument(a.store);
    expect(healed(stateOf)).toBeUndefined();
  });

  it('leave none either if the tombstones were dropped meanwhile', () => {
    const { lab, a, healed } = answeredTwice({ maxGhosts: 0 });
    deleteDocument(a.store);
    lab.run(12_000, 500);
    expect(a.store.replica.cells.findKey(map.tag, 'calls:c')).toBe(NO_CELL);
    expect(healed(stateOf)).toBeUndefined();
  });
});

it('a duplicate goes although its node is the heir of the deleter, and drops the kept expiry first', () => {
  const { lab, a, b, event } = regions();
  const repairs = vi.spyOn(b.store.ids, 'run').mockReturnValue();
  for (const node of [a, b]) event(node, 'ring', (tx) => setDocument(tx, 'ringing'));
  deleteDocument(a.store);
  vi.spyOn(a.store.replica.cluster, 'isSelfOrHeirOf').mockReturnValue(false);
  vi.spyOn(b.store.replica.cluster, 'isSelfOrHeirOf').mockReturnValue(true);
  lab.link(a, b);
  lab.run(1000, 50);
  expect([b.store.replica.expiryIndex.kept.size, stateOf(b.store)]).toEqual([0, 'ringing']);
  repairs.mockRestore();
  lab.run(1000, 50);
  expect(stateOf(b.store)).toBeUndefined();
});

it('a field goes although only the remover can tell that its tombstone was dropped', () => {
  const { lab, a, b, event, healed } = regions({ maxGhosts: 0 });
  const set = (agent, state) => (tx) => tx.collection('calls').set('c', { agent, state });
  set(null, 'ringing')(a.store);
  healed(stateOf);
  lab.cut(a, b);
  set('ann', 'answered')(a.store);
  for (const node of [a, b]) event(node, 'held', set('ann', 'held'));
  deleteDocument(a.store);
  lab.run(12_000, 500);
  expect(a.store.replica.cells.cellsOfKey('calls:c')).toEqual([]);
  healed(stateOf);
  expect(healed(stateOf)).toBeUndefined();
});

it.each([false, true])(
  'a duplicate that creates an ended document again loses only the removed field (rows: %s)',
  (hasRows) => {
    const { lab, a, b, event, healed } = regions({ hasRows });
    setDocument(a.store, 'ringing');
    healed(stateOf);
    lab.cut(a, b);
    event(a, 'held', setDocument);
    deleteDocument(b.store);
    event(b, 'held', setDocument);
    a.store.map('calls:c').delete('state');
    expect(healed((store) => store.collection('calls').get('c'))).toEqual({ queue: 'sales', caller: 1, at: 2 });
  },
);

it('a duplicate that has renewed unchanged fields keeps them when its only change is removed', () => {
  const { lab, a, b, event, healed } = regions();
  const set = (tx, more = {}) => tx.collection('calls').set('c', { caller: 1, ...more });
  set(a.store);
  healed(stateOf);
  lab.cut(a, b);
  const hold = (tx) => set(tx, { music: true });
  event(a, 'held', hold);
  event(b, 'held', hold);
  a.store.map('calls:c').delete('music');
  expect(healed((store) => store.collection('calls').get('c'))).toEqual({ caller: 1 });
});

it('a removal that arrives after the twins have met still takes both', () => {
  const { lab, a, b, event } = regions();
  const c = lab.start('c');
  lab.link(a, b);
  for (const node of [a, b]) lab.link(c, node);
  lab.run(1000, 50);
  for (const node of [a, c]) lab.cut(b, node);
  for (const node of [a, b]) event(node, 'ringing', setDocument);
  lab.run(100, 50);
  lab.cut(a, c);
  deleteDocument(c.store);
  lab.link(a, b);
  lab.run(1000, 50);
  expect(stateOf(b.store)).toBe('ringing');
  lab.link(a, c);
  lab.run(5000, 50);
  expect([a, b, c].map(({ store }) => stateOf(store))).toEqual([undefined, undefined, undefined]);
});

it('the records of twins end with the retention of ids', () => {
  const { lab, a, b, event, healed } = regions();
  for (const node of [a, b]) node.store.ids.limits.retentionMs = 1000;
  for (const node of [a, b]) event(node, 'ringing', setDocument);
  healed(stateOf);
  lab.run(9000, 100);
  expect([a.store.ids.bytes, b.store.ids.bytes, stateOf(a.store)]).toEqual([0, 0, 'ringing']);
});

it('a field stays if its twin may have ended by an expiry of its own', () => {
  const { lab, a, b, event, healed } = regions();
  lab.run(5000, 500);
  for (const node of [a, b]) event(node, 'in', (tx) => tx.map('sessions').set('ann', 'in'));
  a.store.map('sessions').expire('ann', 1000);
  b.store.map('sessions').expire('ann', 3_600_000);
  lab.run(15_000, 500);
  healed(() => undefined);
  lab.run(5000, 100);
  expect(healed((store) => store.map('sessions').get('ann'))).toBe('in');
});

it('a retried deletion spares a later write, although the receipt of its first attempt is gone', () => {
  const { lab, a, b, event, healed } = regions();
  event(a, 'ended', PLACES.register[1]);
  a.store.ids.limits.budgetBytes = () => 0;
  lab.run(250, 250);
  a.store.ids.limits.budgetBytes = () => Infinity;
  expect(a.store.ids.pageBytes).toBe(a.store.ids.bytes);
  const from = a.store.dot;
  a.store.register('call').set('ringing');
  const trail = new Trail([{ first: 2, last: 2, from, to: a.store.dot, hasMissed: false }]).bytes;
  a.store.ids.order.keepTrail('session', { trail, trailOf: a.store.ids.order.actor });
  const before = b.store.dot;
  event(b, 'ended', PLACES.register[1]);
  b.store.ids.order.recordOverwrites('session', [b.store.ids.order.overwriteOf(3, false, [['call']], before)]);
  expect(healed(PLACES.register[2])).toBe('ringing');
});
