import { describe, expect, it } from 'vitest';
import type * as Y from 'yjs';
import { replicate, stage as frameFor } from '../../../property-tests/store/exchange.js';
import { Reader, Writer } from '../../../src/base/bytes.js';
import { cellObject } from '../../../src/crdt/memory/cell-object.js';
import type { StateParts } from '../../../src/crdt/crdt.js';
import { VersionVector } from '../../../src/crdt/version-vector.js';
import type { Engine } from '../../../src/store/engine.js';
import type { Doc } from '../../../src/store/data-types/handles/doc.js';
import { scaleName } from '../../../src/store/replica/indexes/scale-conflicts.js';
import type { ReplicatorOptions } from '../../../src/sync/options.js';
import { canonical, Replicas, type State } from '../../../src/testing/replicas.js';
import { SUBJECTS } from '../../../src/testing/subjects.js';
import { EPOCH_MS, Lab, type LabNode } from '../../sync/lab.js';
import { store } from '../a-store.js';

const KEY = 'call/1';

/** For each type, a write that raises the result of a read by one. */
const TYPES = {
  log: {
    // Later writes have earlier times, so that no deletion may remove entries by their time.
    write: (to: Engine, n: number) => to.log(KEY).append(n, { at: EPOCH_MS - n }),
    read: (from: Engine) => from.log(KEY).size(),
  },
  unique: {
    write: (to: Engine, n: number) => to.unique(KEY).add(`${n}`),
    read: (from: Engine) => from.unique(KEY).count(),
  },
  top: {
    write: (to: Engine, n: number) => to.top(KEY).add(`${n}`),
    read: (from: Engine) => from.top(KEY).total(),
  },
  quantiles: {
    write: (to: Engine, n: number) => to.quantiles(KEY).add(n),
    read: (from: Engine) => from.quantiles(KEY).summary()?.count ?? 0,
  },
  doc: {
    write: (to: Engine, n: number) => to.doc(KEY).transact((page: Y.Doc) => page.getMap('fields').set(`${n}`, n)),
    read: (from: Engine) => Object.keys(from.doc(KEY).toJSON()['fields'] ?? {}).length,
  },
} as const;

function linked(options: Partial<ReplicatorOptions> = {}): { lab: Lab; us: LabNode; eu: LabNode } {
  const lab = new Lab();
  const [us, eu] = [lab.start('us', options), lab.start('eu', options)];
  lab.link(us, eu);
  lab.run(100);
  return { lab, us, eu };
}

function cellCounts(...nodes: readonly LabNode[]): number[] {
  return nodes.map((node) => node.store.replica.cells.cellsOfKey(KEY).length);
}

describe.each(['log', 'unique', 'top', 'quantiles', 'doc'] as const)('a deleted %s', (type) => {
  const { write, read } = TYPES[type];

  /** Two linked nodes that have both written the key. */
  function written(options?: Partial<ReplicatorOptions>): ReturnType<typeof linked> {
    const { lab, us, eu } = linked(options);
    write(us.store, 1);
    write(eu.store, 2);
    lab.run(100);
    return { lab, us, eu };
  }

  /** The result of a read if both nodes have the same result, digest and version. */
  function sharedResult(us: LabNode, eu: LabNode): number | 'different' {
    const [one, other] = [us, eu].map(({ store: db }) => `${read(db)} ${db.digest()} ${db.version(KEY)}`);
    return one === other ? read(us.store) : 'different';
  }

  it('keeps no content, at its writer and at other replicas', () => {
    const [us, eu, late] = [store('us'), store('eu'), store('late')];
    write(us, 1);
    replicate(us, eu);
    us.delete(KEY);
    for (const other of [eu, late]) replicate(us, other);
    const contents = [us, eu, late].map(({ replica: { cells, slots } }) =>
      cells.cellsOfKey(KEY).map((cell) => cellObject(slots, cells.head(cell))),
    );
    expect(contents).toEqual([[undefined], [undefined], [undefined]]);
  });

  it('leaves nothing behind after it has expired', () => {
    const { lab, us, eu } = written();
    us.store.expire(KEY, 100);
    lab.run(8000);
    expect(cellCounts(us, eu)).toEqual([0, 0]);
  });

  it('keeps the writes that follow two concurrent deletions', () => {
    const { lab, us, eu } = written();
    for (const node of [us, eu]) node.store.delete(KEY);
    write(us.store, 3);
    write(eu.store, 4);
    lab.run(100);
    expect(sharedResult(us, eu)).toBe(2);
  });

  it('can be written at once by a node that has dropped its ghost and by one that has not', () => {
    const { lab, us, eu } = written();
    // A watcher keeps the cell.
    us.store.watch(type, KEY, () => {});
    us.store.delete(KEY);
    lab.run(3000);
    expect(cellCounts(us, eu)).toEqual([1, 0]);
    write(us.store, 3);
    write(eu.store, 4);
    lab.run(100);
    expect(sharedResult(us, eu)).toBe(2);
  });

  it.each([0, 1])('does not return from a node that has missed the deletion; writes since: %i', (writes) => {
    const { lab, us, eu } = written({ maxGhosts: 0 });
    lab.cut(us, eu);
    us.store.delete(KEY);
    lab.run(3000);
    expect(cellCounts(us)).toEqual([0]);
    if (writes > 0) write(us.store, 3);
    // This write is concurrent with the deletion. Only a log keeps it.
    write(eu.store, 4);
    lab.link(us, eu);
    lab.run(5000);
    const result = writes + (type === 'log' ? 1 : 0);
    expect(sharedResult(us, eu)).toBe(result);
    expect(cellCounts(us, eu)).toEqual(result === 0 ? [0, 0] : [1, 1]);
  });
});

it('a deleted log can return with a larger cap', () => {
  const { lab, us, eu } = linked();
  us.store.log(KEY, { cap: 1 }).append('old');
  lab.run(100);
  us.store.delete(KEY);
  for (const value of ['a', 'b']) us.store.log(KEY, { cap: 2 }).append(value);
  lab.run(100);
  expect([eu.store.log(KEY).size(), eu.store.digest()]).toEqual([2, us.store.digest()]);
});

it.each([50, undefined])('a log that a concurrent, too old append has left empty gets the new cap %s', (cap) => {
  const { lab, us, eu } = linked();
  us.store.log(KEY, { cap: 1 }).append('new');
  lab.run(100);
  eu.store.log(KEY).append('old', { at: EPOCH_MS - 1000 });
  us.store.delete(KEY);
  lab.run(100);
  for (const value of ['a', 'b']) us.store.log(KEY, cap === undefined ? {} : { cap }).append(value);
  lab.run(100);
  expect([eu.store.log(KEY).size(), eu.store.digest()]).toEqual([2, us.store.digest()]);
});

it.each(['unique', 'doc'] as const)(
  'the deletion of a %s that both regions know wins over a concurrent write, whoever has begun it',
  (type) => {
    const { write, read } = TYPES[type];
    // The letters are the names of the deleting node, the adding node, and a third one.
    for (const names of ['abc', 'acb', 'bac', 'bca', 'cab', 'cba'])
      for (const beginners of ['a', 'b', 'c', 'ab', 'ac', 'bc', 'abc']) {
        const all = names.split('').map((name) => store(name));
        const [deleting, adding] = all as [Engine, Engine];
        const synchronise = (): void => {
          for (const from of all) for (const to of all) if (from !== to) replicate(from, to);
        };
        for (const [n, db] of all.entries()) if (beginners.includes(db.replica.node)) write(db, n);
        synchronise();
        deleting.delete(KEY);
        write(adding, 3);
        replicate(adding, deleting);
        synchronise();
        expect([names, beginners, ...all.map(read)]).toEqual([names, beginners, 0, 0, 0]);
      }
  },
);

it.each([
  ['log', 1],
  ['log', 2],
  ['top', 2],
  ['doc', 2],
] as const)(
  'a %s that is deleted between its parts, and written before part %i, arrives as it is then',
  (type, writtenAt) => {
    const { crdt } = SUBJECTS[type];
    const db = store();
    const { slots, cells, vv } = db.replica;
    const head = (): number => cells.head(cells.findKey(crdt.tag, KEY));
    let staged = 0;
    /** Merges a message as a staging area does. */
    const stage = (w: Writer): void => {
      const part = crdt.read(slots, new Reader(w.finish()), { actor: (actor) => actor, top: vv });
      staged = crdt.merge(slots, staged, new VersionVector(), slots, part, new VersionVector());
    };
    for (let n = 1; n <= 20; n++) TYPES[type].write(db, n);
    const sent = vv.clone();
    const parts = crdt.divide?.(slots, head(), undefined, 10) as StateParts;
    for (let i = 0, hasMore = true; hasMore || i <= 2; i++) {
      if (i === 1) db.delete(KEY);
      if (i === writtenAt) TYPES[type].write(db, 100);
      if (!hasMore) continue;
      const w = new Writer();
      hasMore = parts.writeNext(head(), w, vv);
      stage(w);
    }
    const changes = new Writer();
    crdt.write(slots, head(), changes, vv, sent);
    stage(changes);
    expect([TYPES[type].read(db), canonical(crdt, slots, staged)]).toEqual([1, canonical(crdt, slots, head())]);
  },
);

describe('a doc', () => {
  const { write, read } = TYPES.doc;

  it('keeps the edits of a node that has begun it without having seen the deleted one', () => {
    const [us, eu] = [store('us'), store('eu')];
    write(us, 1);
    us.delete(KEY);
    write(eu, 2);
    replicate(us, eu);
    replicate(eu, us);
    expect([us, eu].map((db) => db.doc(KEY).toJSON())).toEqual([{ fields: { 2: 2 } }, { fields: { 2: 2 } }]);
  });

  it.each<[string, (handle: Doc) => void]>([
    ['has read it', () => {}],
    ['has discarded its copy', (handle) => expect(() => handle.transact(() => JSON.parse(''))).toThrow(SyntaxError)],
  ])('that was dropped and written again resets a handle that %s', (_, use) => {
    const { lab, us, eu } = linked();
    const handle = eu.store.doc(KEY);
    write(us.store, 1);
    lab.run(100);
    handle.toJSON();
    use(handle);
    const resets: boolean[] = [];
    handle.observe((update) => resets.push(update === undefined));
    us.store.delete(KEY);
    lab.run(3000);
    expect(cellCounts(us, eu)).toEqual([0, 0]);
    write(us.store, 2);
    lab.run(100);
    expect([handle.toJSON(), resets, read(us.store)]).toEqual([{ fields: { 2: 2 } }, [true, false], 1]);
  });
});

it('a deleted bounded counter keeps no object, and still removes a row that arrives late', () => {
  const [us, eu, late] = [store('us'), store('eu'), store('late')];
  for (const db of [us, late]) db.bounded(KEY, { min: 0 }).increment(5);
  replicate(us, eu);
  us.delete(KEY);
  replicate(us, eu);
  replicate(late, eu);
  replicate(eu, late);
  const objects = [us, eu, late].map(({ replica: { cells, slots } }) =>
    cells.cellsOfKey(KEY).map((cell) => cellObject(slots, cells.head(cell))),
  );
  expect(objects).toEqual([[undefined], [undefined], [undefined]]);
  late.bounded(KEY, { min: 0 }).increment(2);
  replicate(late, us);
  expect(us.bounded(KEY).value()).toBe(2);
});

describe('the scale of a counter', () => {
  const CENTS = { scale: 2 };
  const CONFLICT = expect.objectContaining({ code: 'CONFIG_CONFLICT' });

  function counted(): ReturnType<typeof linked> {
    const { lab, us, eu } = linked();
    for (const node of [us, eu]) node.store.counter(KEY, CENTS).increment(1.5);
    lab.run(100);
    return { lab, us, eu };
  }

  it.each<[string, (db: Engine) => unknown]>([
    ['reset', (db) => db.counter(KEY, CENTS).reset()],
    ['deletion', (db) => db.delete(KEY)],
    ['expiry', (db) => db.expire(KEY, 100)],
  ])('leaves nothing behind after its %s', (_, end) => {
    const { lab, us, eu } = counted();
    end(us.store);
    lab.run(8000);
    expect([us, eu].flatMap((node) => node.store.replica.cells.cellsOfKey(scaleName(KEY)))).toEqual([]);
  });

  it('stays for an increment that is concurrent with a reset', () => {
    const { lab, us, eu } = counted();
    lab.cut(us, eu);
    us.store.delete(KEY);
    eu.store.counter(KEY, CENTS).increment(0.25);
    lab.run(3000);
    lab.link(us, eu);
    lab.run(5000);
    for (const node of [us, eu]) expect(() => node.store.counter(KEY, { scale: 3 }).value()).toThrow(CONFLICT);
  });

  it.each(['us', 'eu'] as const)(
    'stays if %s creates the counter again just after us has dropped its ghost',
    (writer) => {
      const { lab, us, eu } = counted();
      const handle = { us, eu }[writer].store.counter(KEY, CENTS);
      handle.value();
      us.store.delete(KEY);
      for (let left = 500; left > 0 && cellCounts(us)[0] === 1; left--) lab.run(10);
      expect(cellCounts(us)).toEqual([0]);
      handle.increment(0.25);
      lab.run(5000);
      for (const node of [us, eu]) expect(() => node.store.counter(KEY, { scale: 3 }).value()).toThrow(CONFLICT);
    },
  );

  /** Returns a store that has removed a counter and its scale, and one that has a copy from before the removal. */
  function removedAtOne(knowsReset: boolean): [Engine, Engine] {
    const [us, eu] = [store('us'), store('eu')];
    us.counter(KEY, CENTS).increment(1.5);
    replicate(us, eu);
    us.delete(KEY);
    if (knowsReset) replicate(us, eu);
    us.replica.ghosts.collect(us.replica.vv, us.replica.vv);
    us.runBackgroundWork(0);
    expect(us.counter(KEY, { scale: 3 }).value()).toBe(0);
    return [us, eu];
  }

  it('stays for the increment of a node that has restarted from a disk without the reset', () => {
    const [us, eu] = removedAtOne(false);
    eu.counter(KEY, CENTS).increment(0.25);
    replicate(eu, us);
    expect(us.counter(KEY, CENTS).value()).toBe(0.25);
    expect(() => us.counter(KEY, { scale: 3 }).value()).toThrow(CONFLICT);
  });

  it('conflicts with the next scale of the name, if such a node still counts with it', () => {
    const [us, eu] = removedAtOne(false);
    us.counter(KEY, { scale: 3 }).increment(1);
    eu.counter(KEY, CENTS).increment(0.25);
    replicate(eu, us);
    expect(() => us.counter(KEY, { scale: 3 }).value()).toThrow(CONFLICT);
  });

  it('stays if an increment in units creates the counter again during its removal', () => {
    const [us, eu] = removedAtOne(true);
    eu.counter(KEY, { scale: 0 }).increment(25);
    eu.counter(KEY, CENTS).increment(1);
    replicate(eu, us);
    expect(us.counter(KEY, CENTS).value()).toBe(1.25);
    expect(() => us.counter(KEY, { scale: 3 }).value()).toThrow(CONFLICT);
  });

  it('is compared again while a large frame with the next scale is not merged yet', () => {
    const [us, eu] = removedAtOne(true);
    const handle = eu.counter(KEY, CENTS);
    handle.value();
    us.counter(KEY, { scale: 4 }).increment(1);
    eu.replica.apply([frameFor(us, eu)], true);
    expect(() => handle.value()).toThrow(CONFLICT);
  });
});

describe('a gauge whose shares are all zero', () => {
  it('leaves nothing behind', () => {
    const { lab, us, eu } = linked();
    for (const share of [1, 0]) {
      for (const node of [us, eu]) node.store.gauge(KEY).set(share);
      lab.run(3000);
    }
    expect(cellCounts(us, eu)).toEqual([0, 0]);
  });

  it('is not revived by, or at, a replica that still has an earlier share of zero', () => {
    const replicas = new Replicas(SUBJECTS.gauge, 3);
    const [writer, early, late] = replicas.states as [State, State, State];
    for (const [share, receiver] of [
      [0, early],
      [4, late],
    ] as const) {
      replicas.perform(writer, { share }, true);
      replicas.receive(receiver, replicas.pack(writer));
    }
    replicas.perform(writer, { share: 0 }, true);
    replicas.dropGhost(writer);
    replicas.receive(early, replicas.pack(writer));
    const [fromEarly, fromLate] = [replicas.pack(early), replicas.pack(late)];
    replicas.receive(early, fromLate);
    replicas.receive(late, fromEarly);
    expect([early, late].map(({ slots, head }) => SUBJECTS.gauge.value(slots, head))).toEqual([0, 0]);
  });

  it.each([0, 10])('does not get a share back from a node that was away and has the share %i', (share) => {
    const { lab, us, eu } = linked({ maxGhosts: 0 });
    us.store.gauge(KEY).set(1);
    lab.run(100);
    lab.cut(us, eu);
    us.store.gauge(KEY).set(0);
    lab.run(3000);
    expect(cellCounts(us)).toEqual([0]);
    eu.store.gauge(KEY).set(share);
    lab.link(us, eu);
    lab.run(5000);
    expect([us, eu].map((node) => node.store.gauge(KEY).value())).toEqual([share, share]);
    expect(us.store.digest()).toBe(eu.store.digest());
  });
});
