/**
 * Compares the client with the embedded store: every method that both have must accept the same values with the same result, and refuse
 * others with the same code and a message about the same argument. Each argument receives unusual values, on a key with content.
 */
import { describe, expect, it, vi } from 'vitest';
import type { Database } from '../../src/client/index.js';
import { TYPE_NAMES } from '../../src/crdt/schema.js';
import { methodsOf } from '../../src/protocol/methods.js';
import { HOSTILE } from '../hostile-values.js';
import { aClient, aNode, urlOf } from '../node/nodes.js';
import { type Kind, SUBJECTS } from './methods.js';

/** Valid names and numbers that code might treat specially. */
const ODD: Readonly<Record<string, unknown>> = {
  ...HOSTILE,
  'parts of an address': 'a/../b?c=1#d%zz%20',
  dots: '..',
  'a long name': 'n'.repeat(4096),
  'an emoji': '👩‍👩‍👧',
  toString: 'toString',
  '0': 0,
  '2**53 - 1': Number.MAX_SAFE_INTEGER,
};

/** Fields that differ between calls: a cursor contains the name of its log, and time passes. */
const PASSING = new Set(['cursor', 'from']);

/** Returns the result of a call, or its refusal. */
async function outcome(call: () => unknown): Promise<string> {
  try {
    return JSON.stringify(await call(), (name, value: unknown) => (PASSING.has(name) ? undefined : value)) ?? 'nothing';
  } catch (error) {
    const { code, message } = error as { readonly code?: string; readonly message: string };
    // The message of a wrong argument begins with its name.
    return `${code} ${/^(?<name>.*?) (?:must|may)\b/.exec(message)?.groups?.['name'] ?? ''}`;
  }
}

type Handle = Readonly<Record<string, ((...operands: readonly unknown[]) => unknown) | undefined>>;

const isOptions = ({ fields }: Kind): boolean => fields?.['signal'] !== undefined;

const TYPES = Object.entries(SUBJECTS).filter(([type]) => type !== 'a handle of any type');

describe.each(TYPES)('%s', (_, subject) => {
  it('has the same results through a client and in the store', { timeout: 60_000 }, async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    const different: string[] = [];
    let keys = 0;
    for (const [name, kinds] of Object.entries(subject.methods)) {
      const places = kinds.filter((kind) => !isOptions(kind));
      const good = places.map((kind) => kind.good);
      const odd = places.flatMap((_, i) =>
        Object.entries(ODD).map(
          ([what, value]) => [`${name}: ${what} as argument ${i + 1}`, good.with(i, value)] as const,
        ),
      );
      const alone = [`${name}: an object as the only argument`, [{ a: 1 }]] as const;
      for (const [what, operands] of [[name, good] as const, alone, ...odd]) {
        const [here, there] = [node.store as unknown as Database, db].map(
          (one, i) => subject.open(one, `${keys} ${i}`) as Handle,
        );
        keys += 1;
        if (here?.[name] === undefined || name === 'subscribe') continue;
        const [expected, came] = await Promise.all(
          [here, there].map(async (handle) => {
            const call = await outcome(() => handle?.[name]?.(...operands));
            return `${call}, then ${await outcome(() => (handle?.['value'] ?? handle?.['size'] ?? handle?.['count'])?.call(handle))}`;
          }),
        );
        if (came !== expected) different.push(`${what}: ${came}, in the store ${expected}`);
      }
    }
    expect(different).toEqual([]);
  });
});

describe('a member with an empty name', () => {
  it('is included when a presence is read in pages', async () => {
    const node = await aNode();
    const db = await aClient(urlOf(node));
    for (const name of ['', 'ann', 'bea']) await db.presence('room').join(name);
    for (const room of [node.store.presence('room'), db.presence('room')]) {
      const seen: string[] = [];
      for (let after: string | undefined; seen.length < 9;) {
        const [next] = await room.members({ limit: 1, after });
        if (next === undefined) break;
        seen.push((after = next.member));
      }
      expect(seen).toEqual(['', 'ann', 'bea']);
      expect(await room.members({ limit: Number.POSITIVE_INFINITY })).toHaveLength(3);
    }
    const pages: string[][] = [];
    db.presence('room').subscribe((members) => pages.push(members.map(({ member }) => member)), { after: '' });
    await vi.waitFor(() => expect(pages).toEqual([['ann', 'bea']]));
  });
});

it('a lone surrogate is refused wherever it would select or name other data', async () => {
  const node = await aNode();
  const half = '\ud800';
  for (const db of [node.store as unknown as Database, await aClient(urlOf(node))]) {
    const calls = db.collection('calls');
    await db.map('m').add('tags', 'a');
    const snapshot = await db.snapshot();
    for (const call of [
      () => db.map('m').assign({ tags: [half, '\ud801'] }),
      () => db.keys(half),
      () => db.keys('', { after: half }),
      () => snapshot.keys(half),
      () => snapshot.collection('calls').keys(half),
      () => calls.keys(half),
      ...['after', 'before', 'match'].map((option) => () => calls.keys('', { [option]: half })),
      () => calls.find({ [half]: 1 }),
      () => calls.find({ order: half }),
      () => calls.take({ where: { [`a.${half}`]: 1 } }),
      () => calls.configure({ indexes: [half] }),
      () => calls.set('c1', { customer: { [half]: 1 } }),
      () => db.register('r').set([{ [half]: 1, '\ud801': 2 }]),
    ])
      await expect(async () => call()).rejects.toThrow('must not contain a lone surrogate');
    await snapshot.close();
  }
});

it('`count` refuses the options of a page', async () => {
  const node = await aNode();
  for (const db of [node.store as unknown as Database, await aClient(urlOf(node))])
    for (const calls of [db.collection('calls'), (await db.snapshot()).collection('calls')])
      for (const query of [{ limit: 1 }, { order: 'at', after: { id: 'c1', doc: { at: 1 } } }])
        await expect(async () => calls.count(query)).rejects.toThrow('count has no limit');
});

it('the same writes accept an expiry through a client and in the store', async () => {
  const node = await aNode();
  const db = await aClient(urlOf(node));
  const different: string[] = [];
  for (const type of TYPE_NAMES) {
    const { open, methods } = SUBJECTS[type]!;
    const { writes = {}, writesShares = false } = methodsOf(type);
    for (const name of writesShares || type === 'window' ? [] : Object.keys(writes)) {
      const operands = methods[name]!.filter((kind) => !isOptions(kind)).map((kind) => kind.good);
      const [here, there] = await Promise.all(
        [node.store as unknown as Database, db].map(async (one, i) => {
          const handle = open(one, `${type} ${name} ${i}`) as Handle;
          const refusal = await (async () => handle[name]?.(...operands, { ttl: 60_000 }))().catch(String);
          return String(refusal).includes('ttl');
        }),
      );
      if (here !== there) different.push(`${type}.${name}`);
    }
  }
  expect(different).toEqual([]);
  await expect(db.window('w').clear({ ttl: 1 } as never)).rejects.toThrow('ttl');
  node.store.register('r').increment(1, { ttl: 60_000 });
  expect(node.store.ttl('r')).toBeLessThanOrEqual(60_000);
});
