/** An edit changes only what the person changed, and only if it is still as they saw it. */
import { Redis } from 'ioredis';
import { expect, it } from 'vitest';
import { aToken, SECRET, administer } from '../node/access/credentials.js';
import { run } from '../cli/run.js';
import { aClient, aFolder, atTheEnd } from '../node/nodes.js';
import { aBuiltNode, aProcess, sharedBrowser } from './console.js';

const open = sharedBrowser();
const EDITOR = '/#/board?key=boards/b&edit=1';
const boardOf = (title) => ({ title, tiles: [] });

it('the prompt and the command line print the amount that a take has removed', async () => {
  const { url } = await aBuiltNode();
  const tab = await open(`${url}/#/prompt`);
  await tab.command('incr due 42');
  expect(await tab.command('call counter due take')).toBe('42');
  await tab.command('incr due 4.20 --with scale=2');
  expect((await run(['call', 'counter', 'due', 'take', '--at', url])).out).toBe('4.2\n');
});

it('the prompt uses the scale of a counter, and has the totals of the command line', async () => {
  const { url } = await aBuiltNode();
  const tab = await open(`${url}/#/prompt`);
  await tab.command('incr shop/price 4.20 --with scale=2');
  expect(await tab.command('get shop/price')).toBe('4.2');
  await tab.command('incr shop/price 1');
  expect((await run(['get', 'shop/price', '--at', url])).out).toBe('5.2\n');
  expect(JSON.parse(await tab.command('totals shop/ --top 1 --json'))).toMatchObject({ count: 1, sum: 5.2 });
});

it.each([
  ['an expired map', (store) => store.map('s').set('ann', 1), (store) => store.expire('s', 1)],
  ['a deleted sorted set', (store) => store.sorted('s').set('ann', 1), (store) => store.delete('s')],
])('an edit of a row does not revive %s', async (_, create, end) => {
  const { url, store } = await aBuiltNode();
  create(store);
  const tab = await open(`${url}/#/data?key=s`);
  await tab.edit('ann');
  await tab.fill('Value', '2');
  end(store);
  await tab.sees('There is no such key');
  await tab.click('Save');
  await tab.sees('has expired or was deleted meanwhile');
  expect(store.keys()).toEqual([]);
});

it.each([
  ['Data', 'data?key=u:1', 'Value'],
  ['Collections', 'collections?name=u', 'otp'],
])('an edit in %s keeps the expiries of a field and of its key', async (_, address, label) => {
  const { url } = await aBuiltNode();
  const redis = new Redis(Number(new URL(url).port), '127.0.0.1');
  atTheEnd(() => redis.disconnect());
  await redis.hset('u:1', { otp: 'old', z: 1 });
  await redis.call('HEXPIRE', 'u:1', 3600, 'FIELDS', 1, 'otp');
  await redis.expire('u:1', 7200);
  const expiries = async () => [
    await redis.call('HPEXPIRETIME', 'u:1', 'FIELDS', 1, 'otp'),
    await redis.pexpiretime('u:1'),
  ];
  const before = await expiries();
  const tab = await open(`${url}/#/${address}`);
  await tab.edit('old');
  await tab.fill(label, 'new');
  await tab.save();
  expect([await redis.hget('u:1', 'otp'), await expiries()]).toEqual(['new', before]);
});

it('an edit that is cancelled while the node is down is never sent', async () => {
  const options = { data: await aFolder(), node: 'us-1' };
  const node = await aBuiltNode(options);
  node.store.register('greeting').set('old');
  node.store.register('mark').set('old');
  const tab = await open(`${node.url}/#/data?key=greeting`);
  await tab.click('Edit');
  await tab.fill('Value', 'new');
  await node.close();
  await tab.click('Save');
  await tab.click('Cancel');
  const { store } = await aBuiltNode({ ...options, listen: new URL(node.url).host });
  // A later edit of the same client would follow the cancelled one.
  await tab.page.evaluate("location.hash = '#/data?key=mark'");
  await tab.page.getByRole('heading', { name: 'mark' }).waitFor();
  await tab.click('Edit');
  await tab.fill('Value', 'new');
  await tab.save();
  expect([store.register('greeting').get(), store.register('mark').get()]).toEqual(['old', 'new']);
});

/** Opens a tab whose first message with this text waits until `release` is called. */
async function openHolding(url, text) {
  const tab = await open('about:blank');
  const held = [];
  let isHolding = true;
  await tab.page.routeWebSocket(/client/, (socket) => {
    const server = socket.connectToServer();
    socket.onMessage((message) => {
      if (isHolding && (held.length > 0 || message.includes(text))) held.push(() => server.send(message));
      else server.send(message);
    });
  });
  await tab.page.goto(url);
  const release = () => {
    isHolding = false;
    for (const send of held) send();
  };
  return { tab, isSent: () => held.length > 0, release };
}

it('an edit that is cancelled on its way says that it may be done', async () => {
  const { url, store } = await aBuiltNode();
  store.register('greeting').set('old');
  const { tab, isSent } = await openHolding(`${url}/#/data?key=greeting`, 'on its way');
  await tab.click('Edit');
  await tab.fill('Value', 'on its way');
  await tab.click('Save');
  await expect.poll(isSent).toBe(true);
  await tab.click('Cancel');
  await tab.sees('so it may be done');
});

it.each([
  ['other', /^mine$/, { state: 'mine', other: 'theirs' }],
  ['state', 'changed meanwhile', { state: 'theirs', other: 'queued' }],
])('a write of the field "%s" that overtakes an edit of "state" is kept', async (field, text, doc) => {
  const { url, store } = await aBuiltNode();
  store.collection('jobs').set('1', { state: 'queued', other: 'queued' });
  const { tab, isSent, release } = await openHolding(`${url}/#/collections?name=jobs`, 'mine');
  await tab.edit('queued');
  await tab.fill('state', 'mine');
  await tab.click('Save');
  await expect.poll(isSent).toBe(true);
  store.collection('jobs').update('1', { [field]: 'theirs' });
  release();
  await tab.page.locator('td, .problem').getByText(text).waitFor();
  expect(store.collection('jobs').get('1')).toEqual(doc);
});

it('an edit is decided by the cluster, and in a region that is cut off says that it was checked only there', async () => {
  const us = await aBuiltNode({ node: 'us-1' });
  us.bootstrap();
  const others = [];
  for (const region of ['eu', 'ap'])
    others.push(await aProcess('--region', region, '--node', `${region}-1`, '--join', us.url));
  await expect.poll(() => us.status().decisions?.voters).toHaveLength(3);
  us.store.register('greeting').set('old');
  const tab = await open(`${us.url}/#/data?key=greeting`);
  const change = async (value) => {
    await tab.click('Edit');
    await tab.fill('Value', value);
    await tab.save();
    await tab.page.locator('pre.value').getByText(value).waitFor();
    return tab.page.locator('.outcome').allTextContents();
  };
  expect(await change('decided')).toEqual([]);
  for (const { child } of others) child.kill('SIGKILL');
  await expect.poll(() => us.status().peers.map(({ state }) => state)).toEqual(['down', 'down']);
  expect(await change('alone')).toEqual([expect.stringContaining('checked only in this region')]);
  expect(us.store.register('greeting').get()).toBe('alone');
});

it('a value that keeps changing is replaced after two warnings, and keeps its expiry', async () => {
  const { url, store } = await aBuiltNode();
  const write = (value) => store.register('r').set(value, { ttl: '1h' });
  write('first');
  const tab = await open(`${url}/#/data?key=r`);
  await tab.click('Edit');
  await tab.fill('Value', 'mine');
  write('second');
  await tab.click('Save');
  await tab.sees('changed meanwhile');
  write('third');
  await tab.click('Save anyway');
  await tab.sees('keeps changing');
  write('fourth');
  await tab.save('Save anyway');
  expect([store.register('r').get(), store.ttl('r') <= 3_600_000]).toEqual(['mine', true]);
});

it.each([
  ['another member', 'member-1', /^5000.1$/, 5000.1],
  ['the edited member', 'member-1099', 'changed meanwhile', 7000],
])('in a large key, a write of %s that overtakes an edit is kept', async (_, member, text, score) => {
  const { url, store } = await aBuiltNode();
  const large = store.sorted('large');
  for (let i = 0; i < 1100; i++) large.set(`member-${i}`, i);
  const { tab, isSent, release } = await openHolding(
    `${url}/#/data?key=large`,
    Buffer.from(Float64Array.of(5000.1).buffer).reverse(),
  );
  await tab.edit('member-1099');
  await tab.fill('Value', '5000.1');
  await tab.click('Save');
  await expect.poll(isSent).toBe(true);
  large.set(member, 7000);
  release();
  await tab.page.locator('td, .problem').getByText(text).waitFor();
  expect([large.score(member), large.score('member-1099')]).toEqual([7000, score]);
  expect(await tab.page.locator('.outcome').count()).toBe(0);
});

it('the deletion of a key that is too large for a condition says so', async () => {
  const { url, store } = await aBuiltNode();
  for (let i = 0; i < 1100; i++) store.sorted('large').set(`member-${i}`, i);
  const tab = await open(`${url}/#/data?key=large`);
  await tab.click('Delete key');
  await tab.save('Delete');
  await tab.sees('too large for a condition');
  expect(store.keys()).toEqual([]);
});

it.each([{}, { partitions: 2 }])('an import keeps a document that overtakes it, with %j', async (options) => {
  const { url } = await aBuiltNode(options);
  const people = (await aClient(url)).collection('people');
  const { tab, isSent, release } = await openHolding(`${url}/#/collections`, 'imported');
  await tab.click('Import a file');
  const buffer = Buffer.from('id,name\na,imported\nb,imported\nc,imported\nd,imported\n');
  await tab.page.locator('[type=file]').setInputFiles({ name: 'people.csv', mimeType: 'text/csv', buffer });
  await tab.click('Import');
  await expect.poll(isSent).toBe(true);
  await people.set('b', { name: 'theirs' });
  release();
  await tab.sees(/Imported \d/);
  expect(await people.get('b')).toEqual({ name: 'theirs' });
  await tab.sees('Imported 3 of 4 records; 1 existed and were kept');
});

it('a new index keeps a change of the policy that overtakes it', async () => {
  const { url, store } = await aBuiltNode();
  store.collection('jobs').set('1', { n: 1 });
  const { tab, isSent, release } = await openHolding(`${url}/#/collections?name=jobs`, 'mine');
  await tab.click('New index');
  await tab.fill('Fields', 'mine');
  await tab.click('Save');
  await expect.poll(isSent).toBe(true);
  store.collection('jobs').configure({ indexes: ['theirs'], ttl: 60_000 });
  release();
  await tab.page.locator('dialog').waitFor({ state: 'detached' });
  expect(store.collection('jobs').policy()).toEqual({ indexes: [['theirs'], ['mine']], ttl: 60_000 });
});

it('the form of an expiry changes nothing unless a time or "never" is entered', async () => {
  const { url, store } = await aBuiltNode();
  store.register('tok').set('x', { ttl: '1h' });
  const tab = await open(`${url}/#/data?key=tok`);
  await tab.click('Expire');
  await tab.page.keyboard.press('Enter');
  await tab.page.locator('dialog').waitFor({ state: 'detached' });
  expect(store.ttl('tok')).toBeLessThanOrEqual(3_600_000);
  await tab.click('Expire');
  await tab.fill('Expires in', 'never');
  await tab.save();
  expect(store.ttl('tok')).toBe(Infinity);
});

it('a new field gets the type of its column, also in a new document', async () => {
  const { url, store } = await aBuiltNode();
  store.map('t:1').add('tags', 'red');
  store.map('t:1').increment('calls', 3);
  store.map('t:2').set('name', 'second');
  const tab = await open(`${url}/#/collections?name=t`);
  await tab.edit('second');
  await tab.fill('tags', '["blue"]');
  await tab.fill('calls', '7');
  await tab.save();
  await tab.click('New document');
  await tab.fill('Document id', '3');
  await tab.fill('tags', '["green"]');
  await tab.fill('calls', '1');
  await tab.save();
  for (const key of ['t:2', 't:3'])
    expect(['tags', 'calls'].map((field) => store.map(key).type(field))).toEqual(['set', 'counter']);
  expect(store.map('t:2').value()).toEqual({ name: 'second', tags: ['blue'], calls: 7 });
});

it('an edit of a counter field adds the difference, also beside the same edit in another region', async () => {
  const [us, eu] = [await aBuiltNode(), await aBuiltNode({ region: 'eu' })];
  // Both begin with the same write, and meet only after their edits.
  us.store.map('m').increment('calls', 100);
  const file = `${await aFolder()}/backup`;
  expect((await run(['backup', file, '--at', us.url])).code).toBe(0);
  expect((await run(['restore', file, '--at', eu.url])).code).toBe(0);
  for (const { url } of [us, eu]) {
    const tab = await open(`${url}/#/data?key=m`);
    await tab.edit('calls');
    await tab.fill('Value', '90');
    await tab.save();
  }
  const { store } = await aBuiltNode({ region: 'ap', join: [us.url, eu.url] });
  await expect.poll(() => store.map('m').get('calls')).toBe(80);
});

it('a document keeps or gets its expiry if only counters are filled', async () => {
  const { url, store } = await aBuiltNode();
  store.collection('t', { ttl: '2h' });
  store.map('t:1').increment('calls', 3);
  store.collection('t').set('2', { name: 'second' }, { ttl: '1h' });
  const tab = await open(`${url}/#/collections?name=t`);
  await tab.edit('second');
  await tab.page.getByLabel('kind of name').selectOption('absent');
  await tab.fill('calls', '7');
  await tab.save();
  await tab.click('New document');
  await tab.fill('Document id', '3');
  await tab.fill('calls', '1');
  await tab.save();
  expect(['t:2', 't:3'].map((key) => Math.ceil(store.ttl(key) / 3_600_000))).toEqual([1, 2]);
});

it('a register that never expires does not get the default expiry of its prefix', async () => {
  const { url } = await aProcess('--ttl', 'session:=30m');
  const db = await aClient(url);
  await db.register('session:a').set('old', { ttl: Infinity });
  const tab = await open(`${url}/#/data?key=session:a`);
  await tab.click('Edit');
  await tab.fill('Value', 'new');
  await tab.save();
  expect([await db.register('session:a').get(), await db.ttl('session:a')]).toEqual(['new', Infinity]);
});

it('a deletion notices a change on another page, and an expiry notices another expiry', async () => {
  const { url, store } = await aBuiltNode();
  for (let i = 0; i < 60; i++) store.list('l').append(i);
  store.expire('l', '1h');
  const tab = await open(`${url}/#/data?key=l`);
  await tab.click('Delete key');
  store.list('l').append('new');
  await tab.click('Delete');
  await tab.sees('changed meanwhile');
  await tab.click('Cancel');
  await tab.click('Expire');
  store.persist('l');
  await tab.fill('Expires in', '5min');
  await tab.click('Save');
  await tab.sees('changed meanwhile');
  expect([store.list('l').size(), store.ttl('l')]).toEqual([61, Infinity]);
});

it('the draft of a board is hidden from a later token that may not read the board', async () => {
  const node = await aBuiltNode({ secret: SECRET });
  node.store.register('boards/b').set(boardOf('secret'));
  const tab = await open(node.url + EDITOR);
  await tab.signIn(await aToken(node, 'a', ['admin']));
  await tab.fill('Key of the board', 'boards/c');
  await administer(node, '/v1/admin/tokens/revoke', { name: 'a' });
  await tab.signIn(await aToken(node, 'b', ['read,write:other/*']));
  await tab.sees('lacks the permission read:boards/b');
  expect(await tab.page.getByLabel('Board as JSON').count()).toBe(0);
});

it('each type of key can be changed and deleted, and each kind of row removed', async () => {
  const node = await aBuiltNode();
  const { url, store } = node;
  node.bootstrap();
  await expect.poll(() => store.bounded('bounded', { max: 10 }).availableUp()).toBe(10);
  store.counter('counter', { scale: 2 }).increment(1);
  store.window('window', { scale: 2, bucket: 1000 }).add(1);
  store.bounded('bounded', { max: 10 }).increment(1);
  store.flag('flag').enable();
  store.set('set').add('row');
  store.list('list').append('row');
  store.stream('stream').append('row');
  const tab = await open(`${url}/#/data`);
  const visit = async (key) => {
    await tab.page.goto(`${url}/#/data?key=${key}`);
    await tab.page.getByRole('heading', { name: key }).waitFor();
  };
  for (const [key, amount, text] of [
    ['counter', '0.25', /^1\.25$/],
    ['window', '0.25', /^1\.25 in all/],
    ['bounded', '2', /^3; here/],
  ]) {
    await visit(key);
    await tab.click('Add');
    await tab.fill('Amount', amount);
    await tab.save();
    await tab.sees(text);
    await tab.click('Delete key');
    await tab.save('Delete');
  }
  for (const key of ['set', 'list', 'stream']) {
    await visit(key);
    await tab.click('Remove');
    await tab.save('Remove');
  }
  await visit('flag');
  await tab.click('Turn off');
  await expect.poll(() => store.flag('flag').enabled()).toBe(false);
  expect([store.set('set').size(), store.list('list').size(), store.stream('stream').size()]).toEqual([0, 0, 0]);
  expect(['counter', 'window', 'bounded'].filter((key) => store.keys().includes(key))).toEqual([]);
});

it('the second of two people who save a board sees both versions, and decides', async () => {
  const { url, store } = await aBuiltNode();
  store.register('boards/b').set(boardOf('old'));
  const [ann, bob] = [await open(url + EDITOR), await open(url + EDITOR)];
  await ann.fill('Board as JSON', JSON.stringify(boardOf('of Ann')));
  await bob.fill('Board as JSON', JSON.stringify(boardOf('of Bob')));
  await ann.click('Save');
  await expect.poll(() => store.register('boards/b').get().title).toBe('of Ann');
  await bob.click('Save');
  expect(await bob.page.getByLabel('Stored now').textContent()).toContain('of Ann');
  expect(await bob.page.getByLabel('Yours').textContent()).toContain('of Bob');
  expect(store.register('boards/b').get().title).toBe('of Ann');
  await bob.click('Save anyway');
  await expect.poll(() => store.register('boards/b').get().title).toBe('of Bob');
});

it('the draft of a board survives a reload and a visit to another page, until it is discarded', async () => {
  const { url, store } = await aBuiltNode();
  store.register('boards/b').set(boardOf('stored'));
  const tab = await open(url + EDITOR);
  const text = () => tab.page.getByLabel('Board as JSON').inputValue();
  await tab.fill('Board as JSON', '{ "half');
  await tab.page.reload();
  expect(await text()).toBe('{ "half');
  await tab.page.getByRole('link', { name: 'Data' }).click();
  await tab.sees('Prefixes');
  await tab.page.goBack();
  expect(await text()).toBe('{ "half');
  await tab.click('Discard draft');
  await expect.poll(text).toContain('stored');
});

it('a board with a mistake is not saved', async () => {
  const { url, store } = await aBuiltNode();
  store.register('boards/b').set(boardOf('stored'));
  store.list('queue').append('a');
  const tab = await open(url + EDITOR);
  const alert = { above: 1 };
  for (const [board, refusal] of [
    [{ tile: [] }, /Not saved.*"tile"/],
    [{ tiles: [{ key: 'queue', alert }] }, /Not saved.*"queue" is a list/],
    [{ tiles: [{ total: { collection: 'c', by: 'at:hour' }, show: 'series', alert }] }, /Not saved.*no thresholds/],
    [{ tiles: [{ total: { collection: 'c', by: 'at:week' } }] }, /Not saved.*unknown unit/],
  ]) {
    await tab.fill('Board as JSON', JSON.stringify(board));
    await tab.click('Save');
    await tab.sees(refusal);
  }
  expect(store.register('boards/b').get()).toEqual(boardOf('stored'));
});

it('a dialog stays when a collection appears that sorts before the open one', async () => {
  const { url, store } = await aBuiltNode();
  store.collection('people').set('1', { name: 'Ann' });
  const tab = await open(`${url}/#/collections`);
  await tab.edit('Ann');
  await tab.fill('name', 'Anna');
  store.map('aaa:1').set('x', 1);
  await tab.sees('aaa');
  await tab.save();
  expect(store.collection('people').get('1')).toEqual({ name: 'Anna' });
});
