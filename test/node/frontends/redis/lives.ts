/** Writes that begin, change and end the life of a key, as Redis commands and as calls of the SDK. */
import type { Database } from '../../../../src/client/index.js';
import { type RawClient, requestOf } from './raw-client.js';

export const DAY_MS = 86_400_000;

/** The commands, in which `k` is the key and `ttl` a number of milliseconds; and the SDK's equivalent. */
type Write = readonly [string, (on: { db: Database; key: string; id: string; ttl: number }) => Promise<unknown>];

export const ANY_TYPE: Record<string, Write> = {
  delete: ['DEL k', ({ db, key }) => db.delete(key)],
  'expire with a ttl': ['PEXPIRE k ttl', ({ db, key, ttl }) => db.expire(key, ttl)],
  'expire in the past': ['PEXPIREAT k 1', ({ db, key }) => db.expireAt(key, Date.UTC(2021, 0))],
  persist: ['PERSIST k', ({ db, key }) => db.persist(key)],
};

export const WRITES: Record<string, Record<string, Write>> = {
  register: {
    'set a register': ['SET k 7', ({ db, key }) => db.register(key).set(7)],
    'set a register with a ttl': ['SET k 0 PX ttl', ({ db, key, ttl }) => db.register(key).set(0, { ttl })],
    'increment a register': ['INCRBY k 2', ({ db, key }) => db.register(key).increment(2)],
    'increment a register with a ttl': [
      'INCR k, PEXPIRE k ttl',
      ({ db, key, ttl }) => db.register(key).increment(1, { ttl }),
    ],
  },
  counter: {
    increment: ['INCR k', ({ db, key }) => db.counter(key).increment()],
    decrement: ['DECR k', ({ db, key }) => db.counter(key).decrement()],
    'increment with a ttl': ['INCR k, PEXPIRE k ttl', ({ db, key, ttl }) => db.counter(key).increment(1, { ttl })],
    reset: ['GETDEL k', ({ db, key }) => db.counter(key).reset()],
  },
  map: {
    'set a field': ['HSET k a x', ({ db, key }) => db.map(key).set('a', 'x')],
    'set a field with a ttl': ['HSET k a y, PEXPIRE k ttl', ({ db, key, ttl }) => db.map(key).set('a', 'y', { ttl })],
    'increment a field': ['HINCRBY k n 1', ({ db, key }) => db.map(key).increment('n')],
    'delete a field': ['HDEL k a', ({ db, key }) => db.map(key).delete('a')],
    'delete a counting field': ['HDEL k n', ({ db, key }) => db.map(key).delete('n')],
    'expire a field with a ttl': ['HPEXPIRE k ttl FIELDS 1 a', ({ db, key, ttl }) => db.map(key).expire('a', ttl)],
    'expire a counting field with a ttl': [
      'HPEXPIRE k ttl FIELDS 1 n',
      ({ db, key, ttl }) => db.map(key).expire('n', ttl),
    ],
    'persist a field': ['HPERSIST k FIELDS 1 a', ({ db, key }) => db.map(key).persist('a')],
  },
  document: {
    'set a document': ['DEL k, HSET k a x b x', ({ db, id }) => db.collection('k').set(id, { a: 'x', b: 'x' })],
    'set a document with a ttl': [
      'DEL k, HSET k a y, PEXPIRE k ttl',
      ({ db, id, ttl }) => db.collection('k').set(id, { a: 'y' }, { ttl }),
    ],
    update: [
      "EVAL if(redis.call('EXISTS',KEYS[1])==1)then\tredis.call('HSET',KEYS[1],'b','z')end 1 k",
      ({ db, id }) => db.collection('k').update(id, { b: 'z' }),
    ],
    'remove a field by an update': ['HDEL k a', ({ db, id }) => db.collection('k').update(id, { a: undefined })],
    'increment in a document': ['HINCRBY k n 1', ({ db, key }) => db.map(key).increment('n')],
  },
  set: {
    'add an element': ['SADD k a', ({ db, key }) => db.set(key).add('a')],
    'add an element with a ttl': ['SADD k a, PEXPIRE k ttl', ({ db, key, ttl }) => db.set(key).add('a', { ttl })],
    'remove an element': ['SREM k a', ({ db, key }) => db.set(key).delete('a')],
  },
  sorted: {
    'set a score': ['ZADD k 5 a', ({ db, key }) => db.sorted(key).set('a', 5)],
    'increment a score with a ttl': [
      'ZINCRBY k 1 a, PEXPIRE k ttl',
      ({ db, key, ttl }) => db.sorted(key).increment('a', 1, { ttl }),
    ],
    'remove a member': ['ZREM k a', ({ db, key }) => db.sorted(key).delete('a')],
  },
  list: {
    append: ['RPUSH k a', ({ db, key }) => db.list(key).append('a')],
    'prepend with a ttl': ['LPUSH k b, PEXPIRE k ttl', ({ db, key, ttl }) => db.list(key).prepend('b', { ttl })],
    'clear a list': ['LTRIM k 1 0', ({ db, key }) => db.list(key).clear()],
  },
};

const READS = { string: 'GET k', set: 'SMEMBERS k', zset: 'ZRANGE k 0 -1 WITHSCORES', list: 'LRANGE k 0 -1' };
type Day = number | 'never';

/** The keys of a server. Days count from the start of the test. */
export class Keys {
  /** The days that `passDay` has skipped. */
  today = 0;
  readonly #client: RawClient;
  readonly #start = Date.now();
  #lastReply: Promise<unknown> = Promise.resolve();

  constructor(client: RawClient) {
    this.#client = client;
    client.socket.setNoDelay();
  }

  /** Returns the last reply. Concurrent calls share the connection as a pipeline. */
  async run(commands: string, key: string, ttl = 0) {
    const values = { k: key, ttl: `${ttl + this.today * DAY_MS}` };
    for (const command of commands.split(', ')) {
      this.#client.send(requestOf(command.split(' ').map((word) => values[word] ?? word)));
      this.#lastReply = this.#lastReply.then(async () => {
        const reply = await this.#client.reply();
        if (reply instanceof Error) throw reply;
        return reply;
      });
    }
    return this.#lastReply;
  }

  /** The value and the day of the deadline; undefined if the key does not exist. A hash has rows of field, value and day. */
  async read(key: string): Promise<{ value: unknown; day: Day } | undefined> {
    const type = await this.run('TYPE k', key);
    if (type === 'none') return undefined;
    const day = this.#dayOf((await this.run('PEXPIRETIME k', key)) as number);
    return { value: type === 'hash' ? await this.#fieldsOf(key) : await this.run(READS[type as string], key), day };
  }

  /** For Redis, whose clock cannot be set: later ttls are a day longer, and what is due today expires now. */
  async passDay(keys: readonly string[]): Promise<void> {
    await Promise.all(keys.map((key) => this.#expireDue(key)));
    this.today++;
  }

  async #expireDue(key: string): Promise<void> {
    const { day, value } = (await this.read(key)) ?? {};
    if (day === this.today) await this.run('PEXPIREAT k 1', key);
    else if ((await this.run('TYPE k', key)) === 'hash')
      for (const [field, , due] of value as unknown[][])
        if (due === this.today) await this.run(`HPEXPIREAT k 1 FIELDS 1 ${field as string}`, key);
  }

  async #fieldsOf(key: string): Promise<unknown[][]> {
    const flat = (await this.run('HGETALL k', key)) as string[];
    const fields = flat.filter((_, i) => i % 2 === 0);
    const times = (await this.run(`HPEXPIRETIME k FIELDS ${fields.length} ${fields.join(' ')}`, key)) as number[];
    const rows = fields.map((field, i) => [field, flat[2 * i + 1], this.#dayOf(times[i])] as const);
    return rows.toSorted(([a], [b]) => a.localeCompare(b)).map((row) => [...row]);
  }

  #dayOf(time: number): Day {
    return time < 0 ? 'never' : Math.floor((time - this.#start) / DAY_MS);
  }
}
