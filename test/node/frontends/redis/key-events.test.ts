/** Messages about changed keys, and clients that wait for elements. */
import { expect, it } from 'vitest';
import { aCluster, aNode, urlOf } from '../../nodes.js';
import { RawClient, requestOf } from './raw-client.js';

it('subscribers in another region learn which commands change keys', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const [writer, subscriber] = [await RawClient.open(urlOf(us!)), await RawClient.open(urlOf(eu!))];
  await writer.call('CONFIG', 'SET', 'notify-keyspace-events', 'EA$');
  expect(await writer.call('CONFIG', 'GET', 'notify-keyspace-events')).toEqual(['notify-keyspace-events', 'AE']);
  await subscriber.call('PSUBSCRIBE', '__key*');
  await us!.waitFor(eu!.store.token());
  for (const command of [
    'SET a 1',
    'INCR a',
    'HSET h f v',
    'HDEL h f',
    'HDEL h f',
    'SELECT 3',
    'RPUSH l x',
    'RPOPLPUSH l m',
    'XGROUP CREATE s g 0 MKSTREAM',
    'XADD s 1-1 f v',
    'XREADGROUP GROUP g ann STREAMS s >',
    'XREADGROUP GROUP g ann STREAMS s >',
    'XACK s g 1-1',
    'XGROUP DELCONSUMER s g ann',
  ])
    await writer.call(...command.split(' '));
  const events = [
    'set a',
    'incrby a',
    'hset h',
    'hdel h',
    'del h',
    'rpush l',
    'lpush m',
    'rpop l',
    'del l',
    'xgroup-create s',
  ];
  for (const [i, event] of events.entries()) {
    const [name, key] = event.split(' ') as [string, string];
    expect(await subscriber.reply()).toEqual(['pmessage', '__key*', `__keyevent@${i < 5 ? 0 : 3}__:${name}`, key]);
  }
});

it('each key that a command changes has the event that Redis gives it', async () => {
  const url = urlOf(await aNode());
  const [writer, subscriber] = [await RawClient.open(url), await RawClient.open(url)];
  for (const command of ['RPUSH list 1 2 3 4', 'GEOADD places 13 38 a', 'CONFIG SET notify-keyspace-events EA'])
    await writer.call(...command.split(' '));
  await subscriber.call('PSUBSCRIBE', '__keyevent*');
  for (const [command, ...events] of [
    ['BLPOP absent list 0', '0__:lpop list'],
    ['LMPOP 2 absent list RIGHT', '0__:rpop list'],
    ['LMOVE list other LEFT RIGHT', '0__:rpush other', '0__:lpop list'],
    ['SORT list GET store STORE sorted', '0__:sortstore sorted'],
    ['GEORADIUS places 13 38 1 km STORE near', '0__:georadiusstore near'],
    ['ZADD near XX INCR 1 a', '0__:zincr near'],
    ['SET text a NX EX 100', '0__:set text', '0__:expire text'],
    ['GETEX text PERSIST', '0__:persist text'],
    ['MOVE text 2', '0__:move_from text', '2__:move_to text'],
    ['DEL near near', '0__:del near'],
    ['HSETEX h FIELDS 3 a 1 b 2 px 3 EX 100', '0__:hset h', '0__:hexpire h'],
    ['HGETEX h FIELDS 1 a PERSIST', '0__:hpersist h'],
    ['HPEXPIRE h 0 FIELDS 1 a', '0__:hdel h'],
    ['HGETEX h EXAT 1 FIELDS 2 b px', '0__:hdel h', '0__:del h'],
    ['HSETEX h PXAT 1 FIELDS 1 a 1', '0__:hset h', '0__:hdel h', '0__:del h'],
  ] as const) {
    await writer.call(...command.split(' '));
    await writer.call('PUBLISH', '__keyevent@end', 'end');
    const received: string[] = [];
    while (received.at(-1) !== 'end end')
      received.push(((await subscriber.reply()) as string[]).slice(2).join(' ').replace('__keyevent@', ''));
    expect([command, ...received.slice(0, -1)]).toEqual([command, ...events]);
  }
});

it('an expired key has an event, also if no client asks for it', async () => {
  const url = urlOf(await aNode());
  const [writer, subscriber] = [await RawClient.open(url), await RawClient.open(url)];
  expect(await writer.call('CONFIG', 'SET', 'notify-keyspace-events', 'Kq')).toEqual(
    new Error("ERR Invalid event class character. Use 'g$lshzxetdKEAmn'."),
  );
  await writer.call('CONFIG', 'SET', 'notify-keyspace-events', 'Kx');
  await subscriber.call('SUBSCRIBE', '__keyspace@0__:session');
  await writer.call('SET', 'session', 'x', 'PX', '20');
  expect(await subscriber.reply()).toEqual(['message', '__keyspace@0__:session', 'expired']);
});

it('expired fields have an event in each region, and the last of them deletes the hash', async () => {
  const [us, eu] = await aCluster('us', 'eu');
  const writer = await RawClient.open(urlOf(us!));
  await writer.call('HSET', 'h', 'a', '1', 'b', '2', 'c', '3');
  await writer.call('CONFIG', 'SET', 'notify-keyspace-events', 'Khg');
  await eu!.waitFor(us!.store.token());
  const subscribers = [await RawClient.open(urlOf(us!)), await RawClient.open(urlOf(eu!))];
  for (const subscriber of subscribers) await subscriber.call('SUBSCRIBE', '__keyspace@0__:h');
  for (const [fields, events] of [
    [['a'], ['hexpired']],
    [
      ['b', 'c'],
      ['hexpired', 'del'],
    ],
  ] as const) {
    // A write of the store itself has no event.
    const time = Date.now() + 1000;
    for (const field of fields) us!.store.map('h').expireAt(field, time);
    for (const subscriber of subscribers)
      for (const event of events) expect(await subscriber.reply()).toEqual(['message', '__keyspace@0__:h', event]);
  }
});

it('a client that waits for a list ignores a key of another type', async () => {
  const url = urlOf(await aNode());
  const [waiting, writer] = [await RawClient.open(url), await RawClient.open(url)];
  waiting.send(requestOf(['BLPOP', 'jobs', '0']));
  while (!String(await writer.call('INFO', 'clients')).includes('blocked_clients:1')) continue;
  await writer.call('SET', 'jobs', 'text');
  await writer.call('DEL', 'jobs');
  await writer.call('RPUSH', 'jobs', 'first');
  expect(await waiting.reply()).toEqual(['jobs', 'first']);
});

it('a client that waits for entries of a group receives an error when the stream is deleted or replaced', async () => {
  const url = urlOf(await aNode());
  const [waiting, writer] = [await RawClient.open(url), await RawClient.open(url)];
  for (const [command, error] of [
    ['DEL s', 'NOGROUP'],
    ['SET s text', 'WRONGTYPE'],
    ['FLUSHALL', 'NOGROUP'],
  ] as const) {
    await writer.call('DEL', 's');
    await writer.call('XGROUP', 'CREATE', 's', 'g', '0', 'MKSTREAM');
    waiting.send(requestOf('XREADGROUP GROUP g ann BLOCK 0 STREAMS s >'.split(' ')));
    while (!String(await writer.call('INFO', 'clients')).includes('blocked_clients:1')) continue;
    await writer.call(...command.split(' '));
    expect([command, String(await waiting.reply())]).toEqual([command, expect.stringContaining(error)]);
  }
});

it('an element passes through all clients that wait for it before the next command', async () => {
  const url = urlOf(await aNode());
  const [first, second, writer] = [await RawClient.open(url), await RawClient.open(url), await RawClient.open(url)];
  first.send(requestOf(['BRPOPLPUSH', 'a', 'b', '0']));
  second.send(requestOf(['BRPOPLPUSH', 'b', 'c', '0']));
  while (!String(await writer.call('INFO', 'clients')).includes('blocked_clients:2')) continue;
  const commands = ['LPUSH a x', 'LLEN a', 'LLEN b', 'LLEN c'];
  writer.send(Buffer.concat(commands.map((command) => requestOf(command.split(' ')))));
  const replies = [];
  for (const _ of commands) replies.push(await writer.reply());
  expect(replies).toEqual([1, 0, 0, 1]);
  expect([await first.reply(), await second.reply()]).toEqual(['x', 'x']);
});

it('adding an existing element or score again is no event, and no change for WATCH', async () => {
  const url = urlOf(await aNode());
  const [writer, subscriber] = [await RawClient.open(url), await RawClient.open(url)];
  const adds = ['SADD s a', 'ZADD z 1 a', 'GEOADD g 13 38 a'];
  await subscriber.call('PSUBSCRIBE', '__key*');
  for (const command of [...adds, 'CONFIG SET notify-keyspace-events EA', 'WATCH s z g', ...adds, 'MULTI', 'SET k 1'])
    await writer.call(...command.split(' '));
  expect(await writer.call('EXEC')).toEqual(['OK']);
  expect(await subscriber.reply()).toEqual(['pmessage', '__key*', '__keyevent@0__:set', 'k']);
});
