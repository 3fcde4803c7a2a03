/** The records of ids that name deleted keys end early. No write may count twice because of that. */
import { describe, expect, it } from 'vitest';
import { finish } from '../../../../src/base/steps.js';
import { accessOf } from '../../../../src/store/api/store.js';
import { noteDeletedPrefix } from '../../../../src/store/features/erasure/deleted-prefixes.js';
import { Traces } from '../../../../src/store/features/erasure/traces.js';
import { JournalReader } from '../../../../src/sync/journal/journal-reader.js';
import { JournalWriter } from '../../../../src/sync/journal/journal-writer.js';
import { Lab, pair } from '../../../sync/lab.js';

const KEYS = ['t/acme/calls', 't/other/calls'];
const countsAt = ({ store }) => KEYS.map((key) => store.counter(key).value());
const book = ({ store }) =>
  store.transaction((tx) => KEYS.forEach((key) => tx.counter(key).increment()), { id: 'call' }).duplicate;
/** As after a failover. */
const repeat = ({ store }, keys) =>
  store.ids.once.execute({ kind: 'repetition', session: 'session', write: 1, sinceDot: 0 }, [], () =>
    keys.forEach((key) => store.counter(key).increment()),
  );
const journalOf = ({ store }) => Buffer.from(new JournalWriter(store.replica).next(0));

function erase({ store }) {
  const seen = store.token();
  store.delete(KEYS[0]);
  noteDeletedPrefix(accessOf(store), 't/acme/', seen);
}

function purge(lab, ...nodes) {
  lab.run(500);
  const found = nodes.map(({ store }) => new Traces(accessOf(store), store.ids));
  for (const traces of found) finish(traces.find(true));
  lab.run(3000);
  return found[0];
}

describe('an id of an erased write', () => {
  it('is known at each node, and after a restart', () => {
    const { lab, a, b } = pair();
    book(a);
    erase(a);
    purge(lab, a, b);
    expect(journalOf(b).includes('t/acme/')).toBe(false);
    const restarted = new Lab().start('a', { incarnation: 2 });
    new JournalReader(restarted.store.replica).read(journalOf(a));
    expect([a, b, restarted].map(book)).toEqual([true, true, true]);
    expect([a, b, restarted].flatMap(countsAt)).toEqual([0, 1, 0, 1, 0, 1]);
  });

  it.each(['earlier', 'later'])('counts once if a member that was away has executed it %s', (when) => {
    const { lab, a, b } = pair();
    lab.run(3000);
    lab.cut(a, b);
    for (const node of when === 'earlier' ? [b, a] : [a, b]) {
      book(node);
      erase(node);
      lab.run(10);
    }
    purge(lab, a, b);
    lab.link(a, b);
    purge(lab, a, b);
    expect([book(a), book(b), countsAt(a), countsAt(b)]).toEqual([true, true, [0, 1], [0, 1]]);
    expect(journalOf(b).includes('t/acme/')).toBe(false);
  });
});

describe('a repetition whose other execution is at a node that is not known yet', () => {
  function cluster(keys) {
    const { lab, a, b } = pair();
    const stranger = lab.start('c');
    repeat(stranger, keys);
    lab.run(3000);
    const meet = () => {
      lab.link(stranger, a);
      lab.link(stranger, b);
      lab.run(5000);
    };
    return { lab, a, b, meet };
  }

  it('is taken back from a key that was not erased', () => {
    const { lab, a, b, meet } = cluster(KEYS);
    repeat(a, KEYS);
    erase(a);
    const { held } = purge(lab, a, b);
    meet();
    expect([countsAt(a)[1], held]).toEqual([1, 1]);
  });

  it('is taken back from a key that was created after the erasure', () => {
    const { lab, a, b, meet } = cluster([KEYS[0]]);
    erase(a);
    repeat(a, [KEYS[0]]);
    purge(lab, a, b);
    meet();
    expect(countsAt(a)[0]).toBe(1);
  });

  it('loses the names of its keys if all are erased, and is still skipped', () => {
    const { lab, a, b } = cluster([]);
    repeat(a, [KEYS[0]]);
    erase(a);
    purge(lab, a, b);
    expect([journalOf(b).includes('t/acme/'), repeat(b, [KEYS[0]])]).toEqual([false, 'duplicate']);
  });
});
