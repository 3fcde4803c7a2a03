import { expect, it } from 'vitest';
import { peak } from '../../../src/crdt/scalars/peak.js';
import * as kit from '../../../src/protocol/type-kit.js';
import { aNode } from '../nodes.js';
import { aRegion } from '../partitions/region.js';
import { backupOf, exportOf, post } from './tenants.js';

class Latest extends kit.Handle {
  put(n) {
    const { slots, self } = this.access.replica;
    this.access.mutate(this.writableCell(), (head, dot) => kit.overwrite(slots, head, self, dot, n, kit.NUMBERS));
  }
}

for (const [i, format] of [undefined, { read: () => ({ value: 1 }) }].entries())
  kit.registerType({
    crdt: { ...peak, name: `own:${i}`, tag: 64 + i },
    open: (access, key) => new Latest(access, key, 64 + i),
    remove: (handle) => handle.put(0),
    writes: { put: { code: 208 + i, takes: 'integer' } },
    reads: {},
    ...(format && { format }),
  });

async function aTenant() {
  const node = await aNode();
  for (const i of [0, 1]) node.store.open(`own:${i}`, `t/a/${i}`).put(1);
  node.store.increment('t/a/calls');
  return node;
}

it('a move names the keys that it cannot copy, so that they are not erased', async () => {
  const node = await aTenant();
  const [lines, backup] = [await exportOf(node, 't/a/'), await backupOf(node)];
  const [partitioned] = await aRegion(['a']);
  for (const [target, path, body] of [
    [node, 'import', lines],
    [node, 'backup', backup],
    [partitioned, 'import', lines],
  ] as const)
    expect((await post(target, `${path}?prefix=t/a/&to=t/b/`, body)).refusedKeys.sort()).toEqual(['t/b/0', 't/b/1']);
  expect(await post(node, 'backup?add', backup)).toMatchObject({ refusedKeys: ['t/a/0', 't/a/1'] });
});

it('a plain import omits them, also at a node that lacks their type', async () => {
  const lines = (await exportOf(await aTenant(), 't/a/')).replace('own:0', 'unknown');
  expect(await post(await aNode(), 'import', lines)).toEqual({ imported: 1, existing: 0, expired: 0, omitted: 2 });
});
