import { describe, expect, it } from 'vitest';
import { replicate } from '../../property-tests/store/exchange.js';
import { OLDEST_PROTOCOL, PROTOCOL } from '../../src/base/protocol-version.js';
import { markedProtocol, requiredProtocol } from '../../src/store/writes/version-gate.js';
import { Lab, type LabNode, pair } from './lab.js';

const OLD = { protocol: OLDEST_PROTOCOL };

function withOldMember(): { lab: Lab; a: LabNode; old: LabNode } {
  const { lab, a, b } = pair();
  const old = lab.start('old', OLD);
  lab.link(old, b);
  lab.run(200);
  return { lab, a, old };
}

describe('the version gate', () => {
  it('is closed by an older member, linked or not, up or down, until that is upgraded', () => {
    const { lab, a, old } = withOldMember();
    expect([a.store.gate.allows(OLDEST_PROTOCOL), a.store.gate.tryUse(PROTOCOL), a.store.dot]).toEqual([
      true,
      false,
      0,
    ]);
    lab.kill(old);
    lab.wait(10_000);
    expect([a.store.gate.tryUse(PROTOCOL), a.store.gate.membersBelow(PROTOCOL)]).toEqual([false, ['old']]);
    lab.link(lab.start('old', { incarnation: 2 }), a);
    lab.run(200);
    expect([a.store.gate.tryUse(PROTOCOL), a.store.gate.tryUse(PROTOCOL), a.store.dot, a.store.keys()]).toEqual([
      true,
      true,
      1,
      [],
    ]);
  });

  it('opens when the older member is evicted', () => {
    const { lab, a } = withOldMember();
    a.replicator.membership.evict('old', true, lab.now);
    expect(a.store.gate.allows(PROTOCOL)).toBe(true);
  });

  it('is closed while a node joins, and by an older member that only its disk names', () => {
    const { lab, a } = withOldMember();
    const again = lab.start('a', { incarnation: 2, joining: true });
    expect(again.store.gate.allows(PROTOCOL)).toBe(false);
    again.replicator.membership.savedMembers.load(a.replicator.membership.savedMembers.tableToSave);
    again.replicator.membership.announceServing(lab.now);
    expect(again.store.gate.allows(PROTOCOL)).toBe(false);
  });

  it('stays open wherever the data goes, and refuses older nodes there', () => {
    const { lab, a } = pair();
    a.store.gate.tryUse(PROTOCOL);
    const restored = lab.start('c', { joining: true });
    replicate(a.store, restored.store);
    const old = lab.start('old', OLD);
    lab.link(old, restored);
    lab.run(200);
    expect(restored.closed[0]).toMatchObject({
      code: 'UNSUPPORTED_VERSION',
      message: expect.stringContaining('upgrade old'),
    });
    expect([restored.store.gate.allows(PROTOCOL), restored.replicator.membership.members.isEmpty]).toEqual([
      true,
      true,
    ]);
  });

  it('sends no new data to an older node that has joined elsewhere at the same time', () => {
    const { lab, a, b } = pair();
    lab.hold(b, a, true);
    const old = lab.start('old', OLD);
    lab.link(old, b);
    lab.run(200);
    a.store.gate.tryUse(PROTOCOL);
    lab.run(2000);
    expect([b.closed[0]?.code, old.store.vv()]).toEqual(['UNSUPPORTED_VERSION', {}]);
  });

  it('forgets a mark that it has found within a transaction that was rolled back', () => {
    const { store } = pair().a;
    const markAndFail = (): never => {
      expect([store.gate.tryUse(PROTOCOL), store.gate.isInUse(PROTOCOL)]).toEqual([true, true]);
      throw new Error('undone');
    };
    expect(() => store.transaction(markAndFail)).toThrow('undone');
    expect(store.gate.isInUse(PROTOCOL)).toBe(false);
  });

  it('is not used by a transaction that was rolled back', () => {
    const { store } = new Lab().start('a');
    const fail = (): void => {
      store.gate.tryUse(PROTOCOL);
      throw new Error('undone');
    };
    expect(() => store.transaction(fail)).toThrow('undone');
    expect(requiredProtocol(store.replica)).toBe(OLDEST_PROTOCOL);
  });
});

describe('the mark of the oldest version', () => {
  it('is not written by a start, and travels with the first write', () => {
    const { lab, a, b } = pair();
    expect([markedProtocol(a.store.replica), a.store.replica.hasNoWrites]).toEqual([undefined, true]);
    a.store.increment('calls');
    expect([markedProtocol(a.store.replica), a.store.dot, a.store.keys()]).toEqual([OLDEST_PROTOCOL, 1, ['calls']]);
    lab.run(200);
    expect([markedProtocol(b.store.replica), b.store.digest()]).toEqual([OLDEST_PROTOCOL, a.store.digest()]);
  });

  it('is written again after a rollback', () => {
    const { store } = pair().a;
    const fail = (): void => {
      store.increment('calls');
      throw new Error('undone');
    };
    expect(() => store.transaction(fail)).toThrow('undone');
    expect(markedProtocol(store.replica)).toBeUndefined();
    store.increment('calls');
    expect(markedProtocol(store.replica)).toBe(OLDEST_PROTOCOL);
  });
});
