import { describe, expect, it, vi } from 'vitest';
import { Catalog } from '../../../../src/store/features/collections/catalog.js';
import type { Collection } from '../../../../src/store/features/collections/collection.js';
import { Engine } from '../../../../src/store/engine.js';
import { code } from '../../../error-code.js';
import { eventsAt, httpTo, nextOf } from '../../../node/frontends/rest/http.js';
import { aClient, aNode, urlOf } from '../../../node/nodes.js';
import { pair } from '../../../sync/lab.js';
import { store } from '../../a-store.js';

const ANN = { id: 'u1', doc: { email: 'ann' } };
const REFUSED = { code: 'UNIQUE_VIOLATION' };

function usersIn(db: Engine = store()): Collection {
  const users = db.collection('users', { unique: ['email', ['team', 'place.desk'], 'phones[]'] });
  users.set('u1', { email: 'ann' });
  users.set('u2', { email: 'bob', team: 'a', place: { desk: 1 }, phones: [1, 2, 2] });
  return users;
}

/** So many other keys that a new index is built in the background. */
function enlarge(db: Engine): void {
  for (let i = 0; i < 40_000; i++) db.increment(`visits:${i}`);
}

describe('a unique index', () => {
  it('refuses each write that would add a duplicate, and changes nothing', () => {
    const db = store();
    const users = usersIn(db);
    users.set('u3', { team: 'b', place: { desk: 1 } });
    const { dot } = db;
    for (const write of [
      () => users.set('u4', { email: 'ann' }),
      () => users.set('u2', { email: 'ann' }),
      () => users.add({ email: 'ann' }),
      () => users.update('u2', { name: 'Bob', email: 'ann' }),
      () => users.update('u3', { team: 'a' }),
      () => users.update('u1', { phones: [3, 2] }),
    ])
      expect(code(write)).toBe('UNIQUE_VIOLATION');
    expect(db.dot).toBe(dot);
    const take = (): unknown => users.take({ team: 'b' }, { set: { team: 'a' }, atLeastOnce: true });
    expect(take).toThrow('another document of users has team "a" and the same place.desk');
    expect(users.get('u3')).toEqual({ team: 'b', place: { desk: 1 } });
  });

  it('checks all elements of a list again if another field of the index changes', () => {
    const users = store().collection('users', { unique: [['team', 'desks[]']] });
    for (const team of ['a', 'b']) users.set(team, { team, desks: [1] });
    expect(code(() => users.update('b', { team: 'a' }))).toBe('UNIQUE_VIOLATION');
  });

  it('checks each write of a transaction against the earlier ones', () => {
    const db = store();
    const users = usersIn(db);
    const addTwice = (): void => db.transaction(() => ['a', 'b'].forEach((id) => users.set(id, { email: 'eve' })));
    expect([code(addTwice), users.findUnique({ email: 'eve' })]).toEqual(['UNIQUE_VIOLATION', undefined]);
    db.transaction(() => {
      expect(code(() => users.update('u2', { email: 'ann' }))).toBe('UNIQUE_VIOLATION');
      users.update('u1', { email: null });
      users.update('u2', { email: 'ann' });
    });
    expect(users.findUnique({ email: 'ann' })?.id).toBe('u2');
  });

  it('ignores missing values and null, and frees the values of expired documents', () => {
    let now = 1_700_000_000_000;
    const users = usersIn(new Engine({ node: 'a', incarnation: 1, clock: () => now }));
    for (const id of ['a', 'b']) users.set(id, { email: null, team: 'a', phones: [null] });
    expect(users.findUnique({ email: null })).toBeUndefined();
    users.set('old', { email: 'eve' }, { ttl: 10 });
    expect(users.findUnique({ email: 'eve' })?.id).toBe('old');
    now += 1000;
    users.set('new', { email: 'eve' });
    expect(users.findUnique({ email: 'eve' })?.id).toBe('new');
  });

  it('refuses values that no look-up could name', () => {
    const users = usersIn();
    const phones = Array.from({ length: 1001 }, (_, i) => `${i}`);
    for (const doc of [
      { email: ['a'] },
      { email: 'a'.repeat(1025) },
      { phones: [{}] },
      { phones: 'one' },
      { phones },
      { email: NaN },
    ])
      expect(code(() => users.set('u3', doc))).toBe('BAD_VALUE');
  });

  it('shows the same duplicate in all regions, and lets each be changed', () => {
    const { lab, a, b } = pair();
    const here = usersIn(a.store);
    lab.run(100);
    const there = b.store.collection('users');
    here.set('z', { email: 'eve', phones: [7] });
    there.set('y', { email: 'eve', phones: [7] });
    a.store.map('users:x').set('email', 'eve');
    lab.run(100);
    for (const users of [here, there]) {
      expect([users.findUnique({ email: 'eve' })?.id, users.findUnique({ 'phones[]': 7 })?.id]).toEqual(['x', 'y']);
      expect(users.count({ email: 'eve' })).toBe(3);
      expect(code(() => users.add({ email: 'eve' }))).toBe('UNIQUE_VIOLATION');
    }
    here.set('z', { email: 'eve', phones: [7, 8] });
    here.update('y', { email: 'eve', name: 'Eve' });
    here.delete('x');
    expect(here.findUnique({ email: 'eve' })).toEqual({ id: 'y', doc: { email: 'eve', name: 'Eve', phones: [7] } });
  });

  it('can be declared for an existing index, survives a concurrent policy, and ends with configure', () => {
    const { lab, a, b } = pair();
    const users = a.store.collection('users', { indexes: ['email'] });
    lab.run(100);
    a.store.collection('users', { unique: ['email'] });
    b.store.collection('users', { indexes: ['name'] });
    lab.run(100);
    expect(b.store.collection('users').policy().unique).toEqual([['email']]);
    users.configure({ ...users.policy(), unique: [] });
    for (const id of ['a', 'b']) users.set(id, { email: 'ann' });
    expect(() => users.findUnique({ email: 'ann' })).toThrow("declare unique: ['email']");
  });

  it('is completed by the first embedded write that needs it', () => {
    const db = store();
    enlarge(db);
    db.map('users:u1').set('email', 'ann');
    expect(code(() => db.collection('users', { unique: ['email'] }).add({ email: 'ann' }))).toBe('UNIQUE_VIOLATION');
  });
});

describe('findUnique', () => {
  it('takes one value for each field of a unique index, in any order', () => {
    const users = usersIn();
    expect(users.findUnique({ 'place.desk': 1, team: 'a' })?.id).toBe('u2');
    for (const values of [{ team: 'a' }, { email: 'ann', team: 'a' }, { limit: 1 }])
      expect(code(() => users.findUnique(values))).toBe('MISSING_INDEX');
    for (const values of [undefined, {}, { email: undefined }, { email: { gt: 'a' } }, { email: { in: ['a', 'b'] } }])
      expect(code(() => users.findUnique(values as never))).toBe('BAD_ARGUMENT');
  });

  it('has the types of the documents', () => {
    const users = store().collection<{ email: string; tags: string[] }>('users', { unique: ['email', 'tags[]'] });
    expect(users.findUnique({ 'tags[]': 'a' })?.doc.email).toBeUndefined();
    // @ts-expect-error: the address is a string.
    expect(users.findUnique({ email: 1 })).toBeUndefined();
  });

  it('reads a snapshot', () => {
    const db = store();
    const users = usersIn(db);
    const before = db.snapshot().collection('users');
    users.delete('u1');
    users.set('u0', { email: 'ann' });
    expect([before.findUnique({ email: 'ann' }), before.findUnique({ email: 'eve' })]).toEqual([ANN, undefined]);
  });
});

describe('clients of a unique index', () => {
  it('declare and use it through the SDK', async () => {
    const db = await aClient(urlOf(await aNode()));
    const users = db.collection('users', { unique: ['email'] });
    await users.set('u1', ANN.doc);
    await expect(users.add(ANN.doc)).rejects.toMatchObject(REFUSED);
    const both = db.transaction((tx) => {
      tx.collection('users').set('u2', { email: 'bob' });
      tx.collection('users').update('u1', { email: 'bob' });
    });
    await expect(both).rejects.toMatchObject(REFUSED);
    for (const reader of [users, (await db.snapshot()).collection('users')]) {
      expect(await reader.findUnique({ email: 'ann' })).toEqual(ANN);
      expect(await reader.findUnique({ email: 'bob' })).toBeUndefined();
    }
    await expect(users.findUnique({ name: 'ann' })).rejects.toMatchObject({ code: 'MISSING_INDEX' });
  });

  it('declare, use and watch it over HTTP', async () => {
    const url = urlOf(await aNode());
    const http = httpTo(url);
    const path = '/v1/collections/users';
    await http(`PUT ${path}?policy`, '{"unique": ["email"]}');
    const events = eventsAt(`${url.replace('ws', 'http')}${path}?unique&email=5&watch`);
    expect((await nextOf(events))?.['event']).toBe('problem');
    expect((await http(`GET ${path}?unique&email=5`)).status).toBe(404);
    await http(`PUT ${path}/u1`, '{"email": 5}');
    const entry = { id: 'u1', doc: { email: 5 } };
    expect((await http(`GET ${path}?unique&email=5`)).json).toEqual(entry);
    expect(JSON.parse((await nextOf(events))?.['data'] ?? '')).toEqual(entry);
    await events.return(undefined);
    expect(await http(`POST ${path}`, '{"email": 5}')).toMatchObject({ status: 409, json: REFUSED });
    expect((await http(`GET ${path}?unique&email=5&limit=1`)).status).toBe(400);
  });

  it('wait until it is built in the background', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const users = db.collection('users');
    enlarge(node.store as Engine);
    await Promise.all([users.set('u1', ANN.doc), users.set('u2', { state: 'new' })]);
    const { completeIndex } = Catalog.prototype as { completeIndex: Catalog['completeIndex'] };
    const wasBuilding: boolean[] = [];
    const spy = vi.spyOn(Catalog.prototype, 'completeIndex').mockImplementation(function (this: Catalog, ...operands) {
      wasBuilding.push(this.isBuilding);
      return completeIndex.apply(this, operands);
    });
    const writes = [
      () => users.add(ANN.doc),
      () => db.transaction((tx) => tx.collection('users').update('u2', ANN.doc)),
      () => users.take({ state: 'new' }, { set: { ...ANN.doc, state: 'old' }, atLeastOnce: true }),
    ];
    try {
      for (const write of writes) {
        await users.configure({});
        await users.count();
        void users.configure({ unique: ['email'] });
        await expect(write()).rejects.toMatchObject(REFUSED);
      }
    } finally {
      spy.mockRestore();
    }
    expect(wasBuilding).toEqual([false, false, false]);
  });
});
