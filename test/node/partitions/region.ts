/** Creates nodes with partitions, and waits until their partitions have moved. */
import { expect, vi } from 'vitest';
import type { MerganserNode, NodeOptions } from '../../../src/node/index.js';
import { partitionsOf } from '../../../src/node/partitions/partitioned-node.js';
import type { Store } from '../../../src/store/api/store.js';
import { aNode } from '../nodes.js';

/** Few partitions keep the tests fast. */
export const PARTITIONS = 6;

export { partitionsOf };

/** A node with one copy of each partition per region, which joins `seed` if there is one. */
export function aHolder(name: string, seed?: MerganserNode, options: NodeOptions = {}): Promise<MerganserNode> {
  const join = seed === undefined ? [] : [seed.url as string];
  return aNode({ node: name, partitions: PARTITIONS, copies: 1, weight: 1, join, ...options });
}

/** Nodes with these names, once each has its share. */
export async function aRegion<const Names extends readonly string[]>(
  names: Names,
  options: NodeOptions = {},
): Promise<{ -readonly [I in keyof Names]: MerganserNode }> {
  const nodes: MerganserNode[] = [];
  for (const name of names) nodes.push(await aHolder(name, nodes[0], options));
  await settled(nodes);
  return nodes as never;
}

/** Waits until each node serves exactly the partitions that are placed on it, and all nodes know that. */
export async function settled(nodes: readonly MerganserNode[]): Promise<void> {
  await vi.waitFor(() => {
    for (const node of nodes) {
      const { placement } = partitionsOf(node).map;
      const states = placement.map((placed) => (placed.includes(node.name) ? 'serving' : undefined));
      for (const other of nodes)
        expect(partitionsOf(other).map.nodes.get(node.name)).toMatchObject({ states, isUp: true });
    }
  });
}

/** The stores of the nodes that serve a key. */
export function storesOf(nodes: readonly MerganserNode[], key: string): Store[] {
  return nodes.flatMap((node) => partitionsOf(node).local(partitionsOf(node).of(key))?.node.store ?? []);
}

/** A key that the node serves. */
export function aKeyAt(node: MerganserNode, prefix = 'key'): string {
  const keys = Array.from({ length: 1000 }, (_, i) => `${prefix}${i}`);
  return keys.find((key) => storesOf([node], key).length > 0) as string;
}
