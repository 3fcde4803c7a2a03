import { describe, expect, it } from 'vitest';
import { SUBJECTS } from '../../../property-tests/store/methods.js';
import { TYPE_NAMES } from '../../../src/crdt/schema.js';
import { pair } from '../../sync/lab.js';
import { store } from '../a-store.js';

describe('the version of an element', () => {
  const WRITERS = {
    map: (db, n) => db.map('k').set(`${n}`, n),
    set: (db, n) => db.set('k').add(`${n}`),
    sorted: (db, n) => db.sorted('k').set(`${n}`, n),
    list: (db, n) => db.list('k').append(n),
    stream: (db, n) => db.stream('k').append(n),
  };

  it.each(Object.keys(WRITERS).flatMap((type) => [3, 1100].map((size) => [type, size])))(
    'of a %s with %i elements depends only on that element, and on the key being there',
    (type, size) => {
      const { lab, a, b } = pair();
      const db = a.store;
      for (let n = 0; n < size; n++) WRITERS[type](db, n);
      const ids = { list: () => db.list('k').range(0, 1), stream: () => db.stream('k').last(1) };
      const element = ids[type]?.()[0].id ?? '0';
      const holds = (version) => () => db.transaction(() => undefined, { if: { k: version } });
      const version = db.version('k', { element });
      WRITERS[type](db, size);
      lab.run(2000);
      expect(b.store.version('k', { element })).toBe(version);
      expect(holds(version)).not.toThrow();
      db.open(type, 'k').delete(element);
      expect(holds(version)).toThrow('has changed');
      const absent = db.version('k', { element });
      db.delete('k');
      expect(holds(absent)).toThrow('has changed');
    },
  );

  it('of a document is the same whether or not it is folded into a row', () => {
    const db = store();
    db.collection('c').set('1', { a: 1, b: 2 });
    const version = db.version('c:1', { element: 'a' });
    db.map('c:1').add('tags', 'red');
    expect(db.version('c:1', { element: 'a' })).toBe(version);
    db.map('c:1').set('a', 3);
    expect(db.version('c:1', { element: 'a' })).not.toBe(version);
  });

  it('covers the whole key of a type without elements', () => {
    const db = store();
    db.register('k').set(1);
    const version = db.version('k', { element: 'a' });
    db.register('k').set(2);
    expect(db.version('k', { element: 'a' })).not.toBe(version);
  });
});

describe('the version of a key', () => {
  it.each(TYPE_NAMES)('of type %s changes with each write, and is 0 before the first', (type) => {
    const db = store();
    const versions = [db.version('k')];
    for (let n = 1; n <= 3; n++) {
      SUBJECTS[type]?.fill(db, 'k');
      versions.push(db.version('k'));
      expect(db.version('k')).toBe(versions.at(-1));
    }
    expect([versions[0], new Set(versions).size]).toEqual(['0', 4]);
  });

  it('is the same at every node that shows the same writes', () => {
    const { lab, a, b } = pair();
    a.store.map('order').assign({ state: 'new', customer: 'Ada' });
    a.store.map('order').add('tags', 'urgent');
    const version = a.store.version('order');
    lab.run(2000);
    expect(b.store.version('order')).toBe(version);
    b.store.map('order').remove('tags', 'urgent');
    lab.run(2000);
    expect(a.store.version('order')).toBe(b.store.version('order'));
    expect(a.store.version('order')).not.toBe(version);
  });

  it('is 0 again after the key was deleted, and does not depend on other keys', () => {
    const db = store();
    db.set('a').add('x');
    const version = db.version('a');
    db.set('ab').add('x');
    db.set('a b').add('x');
    expect(db.version('a')).toBe(version);
    db.delete('a');
    expect(db.version('a')).toBe('0');
  });

  it('is refused for a key with more than 1,000 elements', () => {
    const db = store();
    for (let i = 0; i < 1000; i++) db.set('large').add(`${i}`);
    expect(db.version('large')).toMatch(/^[0-9a-f]{16}$/);
    db.set('large').add('one more');
    expect(() => db.version('large')).toThrow('"large" has too many elements for a version; the limit is 1000');
  });
});

describe('a transaction with conditions', () => {
  it('is refused if their keys have more than 1,000 elements together', () => {
    const db = store();
    for (const key of ['a', 'b']) for (let i = 0; i < 500; i++) db.set(key).add(`${i}`);
    const conditions = { a: db.version('a'), b: db.version('b') };
    expect(() => db.transaction(() => undefined, { if: conditions })).toThrow(
      'the conditions up to "b" concern too many keys and elements; the limit is 1000',
    );
  });

  it('is done if all versions are unchanged', () => {
    const db = store();
    db.register('state').set('new');
    const state = db.version('state');
    db.transaction(
      (tx) => {
        tx.register('state').set('open');
        tx.counter('opened').increment();
      },
      { if: { state, opened: '0' } },
    );
    expect([db.register('state').get(), db.counter('opened').value()]).toEqual(['open', 1]);
  });

  it('changes nothing if a key was changed, created or deleted meanwhile', () => {
    const db = store();
    db.register('changed').set(1);
    db.register('deleted').set(1);
    const [changed, deleted] = [db.version('changed'), db.version('deleted')];
    db.register('changed').set(2);
    db.register('created').set(1);
    db.delete('deleted');
    const before = db.digest();
    const attempt = (versions: Record<string, string>) => () =>
      db.transaction((tx) => tx.increment('calls'), { if: versions });
    expect(attempt({ changed })).toThrow('"changed" has changed; nothing was done');
    expect(attempt({ created: '0' })).toThrow('"created" exists already; nothing was done');
    expect(attempt({ deleted })).toThrow('"deleted" does not exist; nothing was done');
    expect(db.digest()).toBe(before);
  });

  it('refuses a missing version, so that a mistake does not make it unconditional', () => {
    const work = (): void => undefined;
    expect(() => store().transaction(work, { if: { a: undefined as never } })).toThrow(
      'the version of "a" must be a text that version() has returned, not undefined',
    );
  });
});
