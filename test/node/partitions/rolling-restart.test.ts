/** Nodes with partitions restart one after the other, while a client writes to all partitions. */
import { describe, expect, it } from 'vitest';
import { extent } from '../../../property-tests/runs.js';
import { closeFailureOf } from '../../../src/node/create-node.js';
import type { MerganserNode, NodeOptions } from '../../../src/node/index.js';
import { freePort } from '../../processes/free-port.js';
import { aClient, aFolder } from '../nodes.js';
import { aHolder, partitionsOf, settled, storesOf } from './region.js';

const NAMES = ['a', 'b', 'c'];
const KEYS = Array.from({ length: 12 }, (_, i) => `key${i}`);

describe('a rolling restart with partitions', () => {
  it.each([
    { copies: 1, hasDisks: false },
    ...extent(
      [],
      [
        { copies: 1, hasDisks: true },
        { copies: 2, hasDisks: false },
      ],
    ),
  ])('fails no write, and counts each once: %o', async ({ copies, hasDisks }) => {
    const options: NodeOptions[] = [];
    const nodes: MerganserNode[] = [];
    for (const name of NAMES) {
      const listen = `127.0.0.1:${await freePort(new Set())}`;
      options.push({ listen, copies, returnMs: 0, stopMs: 0, ...(hasDisks && { data: await aFolder() }) });
      nodes.push(await aHolder(name, nodes[0], options.at(-1)));
    }
    const db = await aClient(nodes[0]!.url as string, { timeout: Infinity });
    const writes: Promise<unknown>[] = [];
    const write = (): Promise<unknown> => Promise.all(KEYS.map((key) => db.counter(key).increment()));
    // Each change of a map causes writes, so they meet every phase of a move.
    const writer = (): void => void writes.push(write().catch((error: unknown) => error));
    for (const node of nodes) partitionsOf(node).onChange.add(writer);
    for (const [i, name] of NAMES.entries()) {
      await write();
      await nodes[i]!.close();
      expect(closeFailureOf(nodes[i])).toBeUndefined();
      nodes[i] = await aHolder(name, nodes.at(i - 1), options[i]);
      partitionsOf(nodes[i]).onChange.add(writer);
    }
    await settled(nodes);
    for (const node of nodes) partitionsOf(node).onChange.delete(writer);
    expect((await Promise.all(writes)).filter((result) => result instanceof Error)).toEqual([]);
    const values = (): number[][] => KEYS.map((key) => storesOf(nodes, key).map((store) => store.counter(key).value()));
    await expect
      .poll(values)
      .toEqual(KEYS.map(() => Array.from({ length: copies }, () => writes.length + NAMES.length)));
  });
});
