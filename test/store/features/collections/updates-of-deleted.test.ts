/** An update beside a deletion in another region. property-tests/histories has all short histories. */
import { describe, expect, it } from 'vitest';
import { Lab, pair } from '../../../sync/lab.js';

const CALL = { from: '+36', to: '+1', queue: 'sales', state: 'up' };

describe.each([
  ['a row', 1],
  ['cells', Infinity],
])('in a document that has %s', (_, minFields) => {
  /** What both nodes show after they have written without knowing of each other. */
  function after(write: (us, eu, meet: () => void) => unknown) {
    const { lab, a, b } = pair();
    const [us, eu] = [a, b].map(({ store }) => {
      store.replica.rows.policy.minFields = minFields;
      return Object.assign(store.collection('calls'), { store, map: store.map('calls:c') });
    });
    const meet = () => [lab.link(a, b), lab.run(500, 50), lab.cut(a, b)];
    us!.set('c', CALL);
    meet();
    write(us, eu, meet);
    meet();
    expect(a.store.digest()).toBe(b.store.digest());
    return us!.get('c');
  }

  it.each([
    ['delete', (us) => us.delete('c')],
    ['the deletion of its key', (us) => us.store.delete('calls:c')],
    ['clear', (us) => us.map.clear()],
  ])('%s takes concurrent updates with it', (_name, remove) => {
    expect(after((us, eu) => [remove(us), eu.update('c', { note: 'new' })])).toBeUndefined();
    const updateOften = (eu) => Array.from({ length: 200 }, (_, n) => eu.update('c', { [n < 9 ? 'state' : 'n']: n }));
    expect(after((us, eu) => [remove(us), updateOften(eu)])).toBeUndefined();
  });

  it('the removal of all other fields is no deletion', () => {
    const others = { from: undefined, to: undefined, queue: undefined };
    const removeBesideUpdate = (us, eu) => [us.update('c', others), eu.update('c', { state: 'held' })];
    expect(after(removeBesideUpdate)).toEqual({ state: 'held' });
    const removeAfterUpdate = (us, eu, meet) => [
      eu.update('c', { note: 'new' }),
      meet(),
      us.update('c', { ...others, state: undefined }),
    ];
    expect(after(removeAfterUpdate)).toEqual({ note: 'new' });
  });

  it('nor is the mark of an earlier one', () => {
    const write = (us, eu, meet) => [
      us.delete('c'),
      us.set('c', CALL),
      meet(),
      eu.update('c', { state: 'held' }),
      us.update('c', { from: undefined, to: undefined, queue: undefined }),
    ];
    expect(after(write)).toEqual({ state: 'held' });
  });

  it('a set that the deletion has not seen survives with its updates', () => {
    const paid = { plan: 'paid', seats: 1 };
    const updates = [[{ seats: 2 }], [{ seats: 2 }, { plan: 'gold' }], [{ seats: 2 }, { plan: undefined }]];
    for (const changes of updates) {
      const write = (us, eu) => [us.delete('c'), eu.set('c', paid), changes.map((one) => eu.update('c', one))];
      expect(after(write)).toEqual(Object.assign({}, paid, ...changes));
    }
  });

  it('writes that can create a document survive', () => {
    const write = (us, eu) => [us.delete('c'), eu.update('c', { note: 'new' }), eu.map.assign({ agent: 'ann' })];
    expect(after(write)).toEqual({ agent: 'ann' });
  });

  it('so does one that has got the dots of an update that was rolled back', () => {
    const write = (us, eu) => {
      us.delete('c');
      const fail = () => [eu.update('c', { note: 'new' }), eu.update('c', { note: Symbol('invalid') })];
      expect(() => eu.store.transaction(fail)).toThrow(expect.objectContaining({ name: 'MerganserError' }));
      eu.map.set('agent', 'ann');
    };
    expect(after(write)).toEqual({ agent: 'ann' });
  });

  it('a whole set wins over an earlier change, and writes an equal counter only once', () => {
    const write = (us, eu, meet) => {
      us.map.increment('holds', 2);
      meet();
      eu.set('c', { ...CALL, state: 'busy', holds: 2 });
      us.store.replica.clock.observe(eu.store.replica.clock.next());
      us.set('c', { ...CALL, holds: 2 });
    };
    expect(after(write)).toEqual({ ...CALL, holds: 2 });
  });
});

describe('behind slow links', () => {
  function regions() {
    const lab = new Lab();
    const nodes = ['us', 'eu', 'ap'].map((name) => lab.start(name));
    const pairs = nodes.flatMap((from) => nodes.filter((to) => to !== from).map((to) => [from, to] as const));
    for (const [from, to] of pairs) if (nodes.indexOf(from) < nodes.indexOf(to)) lab.link(from, to);
    lab.run(500, 50);
    const holdAll = (isHeld: boolean) => pairs.forEach(([from, to]) => lab.hold(from, to, isHeld));
    const calls = nodes.map(({ store }) => store.collection('calls'));
    const send = (from, to) => {
      lab.hold(nodes[calls.indexOf(from)]!, nodes[calls.indexOf(to)]!, false);
      lab.run(200, 50);
      holdAll(true);
    };
    const meet = () => [holdAll(false), lab.run(1000, 50), holdAll(true)];
    holdAll(true);
    return { us: calls[0]!, eu: calls[1]!, ap: calls[2]!, send, meet, pause: () => lab.run(50, 10) };
  }

  it.each(['eu', 'ap'] as const)('a concurrent set of %s keeps the field that an update has overwritten', (name) => {
    const all = regions();
    const { us, eu, send, meet, pause } = all;
    us.set('c', { a: 1, b: 1, x: 1 });
    pause();
    all[name].set('c', { a: 1, b: 1 });
    send(us, eu);
    if (name === 'ap') send(all.ap, eu);
    eu.update('c', { a: 2 });
    us.delete('c');
    meet();
    expect(us.get('c')).toEqual({ a: 2, b: 1 });
  });

  it('an update of the fragment goes with it', () => {
    const { us, eu, send, meet } = regions();
    us.set('c', CALL);
    meet();
    eu.update('c', { state: 'held' });
    us.delete('c');
    send(eu, us);
    expect(us.update('c', { note: 'new' })).toBe(true);
    meet();
    expect(us.get('c')).toBeUndefined();
  });

  it('so do the updates of two nodes that have seen each other', () => {
    const { us, eu, ap, send, meet } = regions();
    eu.set('c', CALL);
    meet();
    us.delete('c');
    eu.update('c', { queue: 'support' });
    ap.update('c', { state: 'held' });
    send(eu, ap);
    send(ap, eu);
    meet();
    expect(us.get('c')).toBeUndefined();
  });

  it('and those of two nodes that have found different sets', () => {
    const { us, eu, ap, send, meet, pause } = regions();
    us.set('c', CALL);
    meet();
    eu.update('c', { state: 'parked' });
    pause();
    us.set('c', { ...CALL, queue: 'support' });
    send(us, ap);
    ap.update('c', { state: 'held' });
    us.delete('c');
    send(eu, ap);
    send(us, ap);
    meet();
    expect(us.get('c')).toBeUndefined();
  });

  it('a set that has survived a deletion also survives the removal of another update', () => {
    const { us, eu, ap, send, meet, pause } = regions();
    eu.set('c', { a: 1, b: 1 });
    eu.update('c', { a: 2 });
    pause();
    us.set('c', { a: 0, x: 0 });
    send(us, ap);
    ap.update('c', { a: 3 });
    send(ap, eu);
    send(us, eu);
    us.delete('c');
    send(us, eu);
    eu.update('c', { b: 2 });
    send(us, ap);
    send(ap, eu);
    meet();
    expect(us.get('c')).toEqual({ a: 2, b: 2 });
  });

  it('a set that the deletion has not seen survives if updates have overwritten all its fields', () => {
    const { us, eu, send, meet } = regions();
    eu.set('c', { state: 'ringing' });
    eu.update('c', { state: 'up' });
    us.set('c', CALL);
    send(us, eu);
    us.delete('c');
    send(us, eu);
    meet();
    expect(us.get('c')).toEqual({ state: 'up' });
  });
});
