import { createCipheriv, createHash } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import type { BackedBucketOptions } from '../../src/objects/buckets/backed-bucket.js';
import type { PutOptions } from '../../src/objects/object-store.js';
import { Objects } from '../../src/objects/objects.js';
import type { ObjectsOptions } from '../../src/objects/objects-options.js';
import { DiskTier } from '../../src/objects/slices/disk-tier.js';
import { Slices } from '../../src/objects/slices/slices.js';
import { Engine } from '../../src/store/engine.js';

export const never: AbortSignal = new AbortController().signal;
export const plain: PutOptions = { headers: {}, signal: never };

type Replication = 'cluster' | 'isReady' | 'hasMembers' | 'caughtUp' | 'caughtUpWithLinked' | 'trackDelivery';

export interface Storage extends Partial<Pick<ObjectsOptions, Replication | 'orderUnprotected' | 'recordFailed'>> {
  readonly store?: Engine;
  /** Undefined for a storage in memory. */
  readonly folder?: string;
  readonly memoryBytes?: number;
  readonly diskBytes?: number;
  readonly maxCached?: number;
  readonly backed?: readonly BackedBucketOptions[];
}

/** The object storage of one node, with the bucket `box`. */
export async function objectStore({
  store = new Engine({ node: 'a', incarnation: 1, clock: Date.now }),
  folder,
  memoryBytes = 64 << 20,
  diskBytes = Number.POSITIVE_INFINITY,
  maxCached = 1000,
  backed = [],
  isReady = () => true,
  ...others
}: Storage = {}): Promise<Objects> {
  const disk = folder === undefined ? undefined : await DiskTier.open(folder, diskBytes, maxCached);
  const slices = new Slices({ disk, memoryBytes, maxCached });
  const defaults = {
    now: () => store.replica.clock.wall,
    recordFailed: (error: unknown) => {
      throw error;
    },
    saved: () => Promise.resolve(false),
    hasMembers: () => false,
    caughtUp: () => Promise.resolve(true),
    caughtUpWithLinked: () => Promise.resolve(true),
    trackDelivery: () => () => true,
  };
  const objects = new Objects({ store, copies: 1, slices, backed, maxCached, isReady, ...defaults, ...others });
  await objects.buckets.create('box');
  return objects;
}

/** A folder that is deleted after the test. */
export async function testFolder(): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'merganser-'));
  // A node may still write the slices of a request that has ended.
  onTestFinished(() => rm(folder, { recursive: true, force: true, maxRetries: 10 }));
  return folder;
}

/** Bytes that do not repeat, others for each seed. */
export function bytesOf(length: number, seed = 1): Buffer {
  const key = createHash('md5').update(String(seed)).digest();
  return createCipheriv('aes-128-ctr', key, Buffer.alloc(16)).update(Buffer.alloc(length));
}

/** Sends bytes in chunks, as a connection does. */
export async function* inChunks(bytes: Uint8Array, length = 65_536): AsyncGenerator<Uint8Array, void, undefined> {
  for (let at = 0; at < bytes.length; at += length) yield bytes.subarray(at, at + length);
}

export async function readAll(body: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of body) chunks.push(chunk);
  return Buffer.concat(chunks);
}

/** Reads an object from `start` to `end`; undefined if there is none. */
export async function read(objects: Objects, key: string, start = 0, end?: number): Promise<Buffer | undefined> {
  const reader = await objects.open('box', key);
  return reader && readAll(reader.read(start, end ?? reader.info.size, never));
}

export function md5(bytes: Uint8Array): string {
  return createHash('md5').update(bytes).digest('hex');
}
