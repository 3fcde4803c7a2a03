/** Backups of clusters with a secret, and files that others have made of them. */
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { describe, expect, it } from 'vitest';
import { joinBytes } from '../../../src/base/byte-array.js';
import { newSecret } from '../../../src/node/access/secret.js';
import type { MerganserNode } from '../../../src/node/index.js';
import { RecordEncoder, RecordReader } from '../../../src/node/storage/records.js';
import { engineOf } from '../../../src/store/engine.js';
import { aNode, atTheEnd, urlOf } from '../nodes.js';
import { run } from '../../cli/run.js';
import { aClosedNode, ask, aToken, SECRET } from '../access/credentials.js';

const UNSIGNED = { code: 'BAD_BACKUP', message: expect.stringContaining('is not signed') };

/** A record of a backup, and its signatures. */
type Signed = readonly [record: Uint8Array, signatures: Uint8Array];

async function recordsOf(backup: AsyncIterable<Uint8Array>): Promise<Signed[]> {
  const bytes = await buffer(backup);
  const reader = new RecordReader({ read: async (from, length) => bytes.subarray(from, from + length) });
  const next = async (): Promise<Uint8Array | undefined> => (await reader.next())?.slice();
  const records: Signed[] = [];
  for (let record = await next(); record !== undefined; record = await next()) records.push([record, (await next())!]);
  return records;
}

/** A backup with these records, and correct checksums. */
async function* backupOf(records: readonly Signed[]): AsyncGenerator<Uint8Array> {
  const encoder = new RecordEncoder();
  yield joinBytes(records.flat().flatMap((record) => encoder.encode(record)));
}

function replaceText([record, signatures]: Signed, before: string, after: string): Signed {
  const text = Buffer.from(record).toString('latin1');
  expect(text).toContain(before);
  return [Buffer.from(text.replace(before, after), 'latin1'), signatures];
}

describe('a backup that was written without the secret of the cluster', () => {
  it.each<[string, string, (record: object) => unknown]>([
    ['revokes a token', 'token/web', (record) => ({ ...record, secrets: [], isRevoked: true })],
    ['makes a name unusable', 'token/web', (record) => ({ ...record, generation: Number.MAX_SAFE_INTEGER })],
    ['has a malformed token', 'token/web', (record) => ({ ...record, secrets: [{ hash: 'x', proofs: { x: {} } }] })],
    ['has a function for Redis clients', 'redis/libraries', () => ({ visits: '#!lua name=visits' })],
  ])('changes nothing if it %s', async (_, name, change) => {
    const [node, author] = [await aClosedNode(), await aNode()];
    const token = await aToken(node, 'web', ['admin']);
    const genuine = await recordsOf(node.backup());
    await author.restore(backupOf(genuine));
    const register = engineOf(author.store).reservedRegister<object>(name);
    register.set(change(register.get() ?? {}) as object);
    const crafted = await recordsOf(author.backup());
    const { digest } = await node.digest();
    const withSignatures = crafted.map(([record], i): Signed => [record, genuine[i]![1]]);
    for (const records of [crafted, withSignatures, [genuine[0]!, ...crafted.slice(1)]])
      await expect(node.restore(backupOf(records))).rejects.toMatchObject(UNSIGNED);
    expect((await node.digest()).digest).toBe(digest);
    const headers = { authorization: `Bearer ${token}` };
    expect(await ask(`${urlOf(node)}/v1/admin/tokens`, { headers })).toMatchObject({ status: 200 });
  });
});

describe('a signed backup', () => {
  it('is refused if a record was changed, exchanged, moved or left out', async () => {
    const [node, other] = [await aClosedNode({ node: 'us' }), await aClosedNode({ node: 'us' })];
    node.store.register('state').set('open');
    const [header, message, end] = (await recordsOf(node.backup())) as [Signed, Signed, Signed];
    node.store.register('state').set('closed');
    const later = (await recordsOf(node.backup()))[1]!;
    for (const records of [
      [replaceText(header, '"us"', '"eu"'), message, end],
      [header, replaceText(message, 'open', 'shut'), end],
      [header, later, end],
      [header, message, replaceText(end, '"time":"2', '"time":"1')],
      [header, message, message, end],
      [header, end],
      [message, header, end],
    ])
      await expect(other.restore(backupOf(records))).rejects.toMatchObject({ code: 'BAD_BACKUP' });
    expect(other.store.keys()).toEqual([]);
    await other.restore(backupOf([header, message, end]));
    expect(other.store.register('state').get()).toBe('open');
  });

  it('is accepted while the secret is replaced, with the previous and with the next one', async () => {
    const next = newSecret();
    const nodes: MerganserNode[] = [];
    for (const secret of [[SECRET], [next, SECRET], [next]]) nodes.push(await aNode({ secret }));
    const [before, between, after] = nodes as [MerganserNode, MerganserNode, MerganserNode];
    between.store.increment('calls');
    for (const node of [before, after]) {
      await node.restore(between.backup());
      await between.restore(node.backup());
      expect(node.store.counter('calls').value()).toBe(1);
    }
    await expect(before.restore(after.backup())).rejects.toMatchObject(UNSIGNED);
  });

  it('can be restored into a cluster with another secret, if the operator trusts the file', async () => {
    const [node, other] = [await aClosedNode(), await aNode({ secret: newSecret() })];
    other.store.increment('calls');
    const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
    atTheEnd(() => rm(folder, { recursive: true }));
    const file = join(folder, 'all.backup');
    await writeFile(file, await buffer(other.backup()));
    const restore = (...args: readonly string[]): ReturnType<typeof run> =>
      run(['restore', ...args, '--at', urlOf(node)], { MERGANSER_SECRET: SECRET });
    expect(await restore(file)).toMatchObject({ code: 1, err: expect.stringContaining('restore it with --unsigned') });
    expect(node.store.keys()).toEqual([]);
    expect(await restore(file, '--unsigned')).toMatchObject({ code: 0, err: '' });
    expect(node.store.counter('calls').value()).toBe(1);
  });
});
