import { buffer } from 'node:stream/consumers';
import { expect, vi } from 'vitest';
import {
  type BackedInfo,
  type BackedPart,
  type BackedWrite,
  type BackingStore,
  checkCondition,
  describeParts,
  joinParts,
  listKeys,
  type ListOptions,
  type MerganserNode,
  type NodeOptions,
} from '../../src/node/index.js';
import type { Objects } from '../../src/objects/objects.js';
import { aNode } from '../node/nodes.js';
import { inChunks, md5 } from './an-object-store.js';

export class Store implements BackingStore {
  readonly objects = new Map<string, { info: BackedInfo; bytes: Buffer }>();
  readonly requests: string[] = [];
  readonly #history: { info: BackedInfo; bytes: Buffer }[][] = [];
  gate: Promise<void> | undefined;

  /** The content after each change. */
  get states(): string[] {
    return this.#history.map((all) => stateOf(all.map(({ info, bytes }) => [info.key, String(bytes.subarray(0, 9))])));
  }

  hold(): () => void {
    let open!: () => void;
    this.gate = new Promise((resolve) => (open = resolve));
    return open;
  }

  set(key: string, text: string): void {
    const bytes = Buffer.from(text);
    this.objects.set(key, {
      bytes,
      info: { key, size: bytes.length, etag: md5(bytes), modified: Date.now(), headers: {} },
    });
  }

  json(id: string): unknown {
    return JSON.parse(String(this.objects.get(`users/${id}.json`)?.bytes ?? null));
  }

  async info(key: string) {
    this.requests.push('info');
    return this.objects.get(key)?.info;
  }

  async read(key: string, start: number) {
    this.requests.push('read');
    const found = this.objects.get(key);
    return found && { info: found.info, body: inChunks(found.bytes.subarray(start)) };
  }

  async write(key: string, parts: readonly BackedPart[], write: BackedWrite) {
    this.requests.push('write');
    await this.gate;
    const bytes = await buffer(joinParts(parts));
    checkCondition(key, this.objects.get(key)?.info, write);
    const info = describeParts(key, parts, write.headers);
    this.objects.set(key, { info, bytes });
    this.#note();
    return info.etag;
  }

  async delete(key: string) {
    this.objects.delete(key);
    this.#note();
  }

  list(options: ListOptions) {
    return listKeys(this.objects.keys(), options, async (key) => this.objects.get(key)?.info);
  }

  #note(): void {
    this.#history.push([...this.objects.values()]);
  }
}

export function stateOf(entries: Iterable<string[]>): string {
  return Array.from(entries, String).sort().join(' ');
}

export function optionsFor(store: Store): NodeOptions {
  return { objects: ['test://box?write=unsafe'], backingStores: { test: () => store } };
}

export async function inFrontOf(store: Store, options: NodeOptions = {}): Promise<MerganserNode> {
  const node = await aNode({ ...optionsFor(store), ...options });
  await node.ready();
  return node;
}

export function uploaded(...nodes: MerganserNode[]): Promise<void> {
  return vi.waitFor(async () => {
    for (const node of nodes) await (node.objects as Objects).hastenUploads();
    for (const node of nodes) expect(node.status().objects.uploads['box']?.waiting).toBe(0);
  });
}
