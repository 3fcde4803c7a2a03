/** A client whose token function changes its user. */
import { describe, expect, it } from 'vitest';
import { connect, createClient } from '../../src/client/index.js';
import { sharedValue } from '../../src/react/live-value.js';
import { keepJoined } from '../../src/react/present-members.js';
import { errorsOf } from '../../src/react/source-errors.js';
import { aToken } from '../node/access/credentials.js';
import { aNodeForUsers, sign, aKeyFile } from '../node/access/users.js';
import { aClient, atTheEnd, urlOf } from '../node/nodes.js';
import { Wire } from './wire.js';

const codeOf = (call) =>
  call.then(
    () => 'done',
    ({ code }) => code,
  );

async function aPage(claims, options = {}) {
  const node = await aNodeForUsers(options);
  const wire = await Wire.to(urlOf(node));
  const login = { token: () => claims && sign(claims) };
  const db = await aClient(wire.url, { token: () => login.token() });
  const become = (next) => {
    login.token = () => next && sign(next);
    return db.reauthenticate();
  };
  const other = await aClient(urlOf(node), { token: await sign({ sub: 'eve', org: ['acme', 'beta'] }) });
  return { node, wire, login, db, become, other };
}

/** What `useValue` and `useError` return. */
function aHook(handle) {
  const shared = sharedValue(handle, '', (listener) => handle.subscribe(listener));
  for (const store of [errorsOf(handle), shared]) store.subscribe(() => undefined);
  return () => [shared.current().value, errorsOf(handle).first()?.code];
}

describe.each([1, 4])('with %i partitions', (partitions) => {
  it('logs in, changes the user and logs out', async () => {
    const { db, become, other } = await aPage(null, { partitions, graceMs: 600_000 });
    const [own, common] = [aHook(db.counter('users/ann/n')), aHook(db.counter('all/n'))];
    expect([db.status().state, await codeOf(db.counter('all/n').increment())]).toEqual([
      'signed-out',
      'NOT_AUTHENTICATED',
    ]);
    await Promise.all([become({}), db.counter('users/ann/n').increment(7), db.gauge('all/open').set(2)]);
    await expect.poll(own).toEqual([7, undefined]);
    const before = codeOf(db.counter('all/n').increment());
    const changed = become({ sub: 'böb' });
    const between = codeOf(db.counter('all/n').increment(10));
    await changed;
    expect([await before, await between, own()[0], db.status().user]).toEqual([
      'done',
      'NOT_AUTHENTICATED',
      undefined,
      'böb',
    ]);
    await expect.poll(() => [...own(), ...common()]).toEqual([undefined, 'NOT_ALLOWED', 1, undefined]);
    await expect.poll(() => other.gauge('all/open').value()).toBe(0);
    await db.presence('all/online').join('böb');
    await become(null);
    expect(common()).toEqual([undefined, 'NOT_AUTHENTICATED']);
    await expect.poll(() => other.presence('all/online').count()).toBe(0);
    await become({});
    await expect.poll(own).toEqual([7, undefined]);
  });

  it('sends no queued write of one user as the next, also without being told', async () => {
    const { db, wire, login } = await aPage({}, { partitions });
    wire.refusing = true;
    wire.cut();
    await expect.poll(() => db.status().state).toBe('connecting');
    const queued = codeOf(db.counter('all/n').increment());
    login.token = () => sign({ sub: 'bob' });
    wire.refusing = false;
    expect([await queued, await db.counter('all/n').value()]).toEqual(['NOT_AUTHENTICATED', 0]);
  });

  it('keeps the calls of the same user, and follows the tenant', async () => {
    const { db, become, other } = await aPage({ org: 'acme' }, { partitions });
    const [acme, beta] = [aHook(db.counter('t/acme/n')), aHook(db.counter('t/beta/n'))];
    await db.presence('t/acme/online').join('ann');
    const { connected } = db.status();
    await Promise.all([become({ org: 'acme' }), db.counter('t/acme/n').increment()]);
    expect(db.status().connected).toBe(connected);
    await Promise.all([become({ org: 'beta' }), db.counter('t/beta/n').increment(2)]);
    await expect.poll(() => [...acme(), ...beta()]).toEqual([undefined, 'NOT_ALLOWED', 2, undefined]);
    expect(await codeOf(db.presence('t/acme/online').leave('ann'))).toBe('NOT_ALLOWED');
    await become({ org: 'acme' });
    await expect.poll(acme).toEqual([1, undefined]);
    expect([await db.presence('t/acme/online').count(), await other.presence('t/acme/online').count()]).toEqual([0, 0]);
  });
});

it('ignores the late token of a former user', async () => {
  const { db, login, become } = await aPage({});
  let answer;
  login.token = () => new Promise((resolve) => (answer = resolve));
  const slow = db.reauthenticate();
  await become({ sub: 'bob' });
  answer(await sign());
  await slow;
  expect([await codeOf(db.counter('users/bob/n').value()), db.status().user]).toEqual(['done', 'bob']);
});

it('keeps its token, its writes and its members while the function returns null', async () => {
  const { db, login, wire } = await aPage({});
  await db.gauge('users/ann/lines').add(1);
  login.token = () => null;
  wire.cut();
  await db.counter('users/ann/n').increment();
  expect([db.status().user, await db.gauge('users/ann/lines').value()]).toEqual(['ann', 1]);
  await db.reauthenticate();
  expect(db.status().state).toBe('signed-out');
});

it.each([1, 4])('logs in with 200 groups, with %i partitions', async (partitions) => {
  const claims = { groups: Array.from({ length: 200 }, () => crypto.randomUUID()), more: 'x'.repeat(9000) };
  const { db, node, become } = await aPage(claims, { partitions });
  await become(claims);
  await db.counter('users/ann/n').increment();
  const headers = { authorization: `Bearer ${await sign(claims)}` };
  expect(await (await fetch(`${urlOf(node)}/v1/counters/users%2Fann%2Fn`, { headers })).json()).toBe(1);
});

it('keeps its session between two issuers with the same users', async () => {
  const key = 'r'.repeat(40);
  const replica = {
    jwtIssuer: 'replica',
    jwtAudience: 'db',
    jwtAllow: ['read,write:users/{sub}/*'],
    jwtSecretFile: await aKeyFile(key),
  };
  await expect(aNodeForUsers({ jwtIssuers: [replica] })).rejects.toThrow('jwt-same-users-as');
  const node = await aNodeForUsers({ jwtIssuers: [{ ...replica, jwtSameUsersAs: 'app' }] });
  let token = sign();
  const db = await aClient(urlOf(node), { token: () => token, sameIssuers: ['app', 'replica'] });
  await db.gauge('users/ann/lines').add(1);
  token = sign({ iss: 'replica' }, key);
  await db.reauthenticate();
  expect(await db.gauge('users/ann/lines').value()).toBe(1);
});

it('notices a logout at the renewal, and a later login', async () => {
  const { db, login } = await aPage({
    // Counts from the signing, so that a slow start of the node does not use the time up.
    get exp() {
      return Date.now() / 1000 + 3;
    },
  });
  login.token = () => null;
  await expect.poll(() => db.status().state).toBe('signed-out');
  login.token = () => sign({ sub: 'bob' });
  await expect.poll(() => db.status()).toMatchObject({ state: 'connected', user: 'bob' });
});

it('tells stored tokens apart by their names', async () => {
  const { node, db, login } = await aPage(null);
  for (const name of ['ann', 'bob']) {
    const token = await aToken(node, name, [`read,write:${name}`]);
    login.token = () => token;
    await db.reauthenticate();
    expect([db.status().user, await codeOf(db.counter(name).increment())]).toEqual([name, 'done']);
  }
});

it('does not retry a write as the next user', async () => {
  const { db, become } = await aPage({});
  const retried = codeOf(db.bounded('all/seats', { min: 0 }).decrement(1, { timeoutMs: 5000 }));
  await db.token();
  await become({ sub: 'bob' });
  expect(await retried).toBe('NOT_AUTHENTICATED');
});

it('announces a member again only for its own user', async () => {
  const { db, become } = await aPage({});
  const online = db.presence('all/online');
  const owner = {};
  const announce = () => keepJoined(online, 'Ann', owner, () => online.join('Ann'));
  let stop = announce();
  const counts = [await online.count()];
  for (const sub of ['bob', 'ann']) {
    await become(null);
    // As after a change of `meta`.
    stop();
    stop = announce();
    counts.push(await become({ sub }).then(() => online.count()));
  }
  expect(counts).toEqual([1, 0, 1]);
});

it('reports a failing function and a refused token, drops the values, and recovers', async () => {
  const { node, db, login, become } = await aPage({});
  const hook = aHook(db.counter('all/n'));
  const refusal = { code: 'NOT_AUTHENTICATED', message: expect.stringMatching(/^the JWT has a wrong claim aud/) };
  await expect(connect(urlOf(node), { token: () => sign({ aud: 'x' }), connectTimeout: 1000 })).rejects.toMatchObject(
    refusal,
  );
  login.token = () => '<h1>502</h1>';
  await expect(db.reauthenticate()).rejects.toThrow('it returned no token');
  expect(hook()).toEqual([undefined, 'NOT_AUTHENTICATED']);
  await expect(become({ aud: 'x' })).rejects.toMatchObject(refusal);
  await become({});
  await expect.poll(hook).toEqual([0, undefined]);
});

it('a hook of a closed client has an error, and does not throw', async () => {
  const { db, other } = await aPage({});
  await db.close();
  for (const source of [db.counter('all/n'), db.totals('all/'), db.collection('all/c')])
    expect(aHook(source)()).toEqual([undefined, 'DISCONNECTED']);
  expect([await codeOf(db.reauthenticate()), await codeOf(other.reauthenticate())]).toEqual([
    'DISCONNECTED',
    'BAD_ARGUMENT',
  ]);
});

it('sends no write as the next user if the first token never came', async () => {
  let calls = 0;
  const token = () => (calls++ === 0 ? new Promise(() => undefined) : sign({ sub: 'bob' }));
  const db = createClient(urlOf(await aNodeForUsers()), { token });
  atTheEnd(() => db.close());
  const queued = codeOf(db.counter('all/n').increment());
  await expect.poll(() => calls).toBe(1);
  await db.reauthenticate();
  expect([await queued, await db.counter('all/n').value()]).toEqual(['NOT_AUTHENTICATED', 0]);
});

it('drops the values if the function stalls while the client is offline, and recovers', async () => {
  const wire = await Wire.to(urlOf(await aNodeForUsers()));
  const db = createClient(wire.url, {
    token: () => (wire.refusing ? new Promise(() => undefined) : sign()),
    connectTimeout: 500,
  });
  atTheEnd(() => db.close());
  const hook = aHook(db.counter('all/n'));
  await expect.poll(hook).toEqual([0, undefined]);
  wire.refusing = true;
  wire.cut();
  await expect(db.reauthenticate({ timeout: Infinity })).rejects.toThrow('has not answered');
  expect(hook()).toEqual([undefined, 'NOT_AUTHENTICATED']);
  wire.refusing = false;
  await expect.poll(hook).toEqual([0, undefined]);
});
