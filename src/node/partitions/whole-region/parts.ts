/**
 * Runs one partition's *part* of a backup, an import or similar work, at any node that serves the partition.
 *
 * A stream cannot be sent twice. So a part takes two requests: `reserve` finds a copy and delays its drop (pins.ts), and
 * can be repeated; the second request does the work, and is never repeated. A move therefore interrupts no part, but
 * the loss of its node makes it fail.
 */
import { json } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import type { BackingRequest } from '../../../base/collection-name.js';
import { MerganserError } from '../../../base/error.js';
import { utf8 } from '../../../base/text.js';
import { stringify } from '../../../base/json/json-text.js';
import { toJson } from '../../../base/json/json-value.js';
import { DownloadLimit } from '../../storage/download-limit.js';
import type { ImportOptions } from '../../storage/export.js';
import type { Copy } from '../copy.js';
import type { Partitions } from '../partitions.js';
import type { Pins } from '../pins.js';
import { requestPart } from './part-request.js';
import { exportSupplement } from '../../storage/export-supplement.js';
import type { RestoreRequest } from '../../storage/copy-options.js';

/** How long a part waits for a copy that moves, and the pause between two attempts. */
const SEARCH_MS = 5_000;
const RETRY_MS = 25;

export type Bytes = AsyncIterable<Uint8Array>;
export type Download = AsyncGenerator<Uint8Array, void, undefined>;

type Task =
  | { readonly action: 'reserve' | 'backup' | 'digest' | 'compact' }
  // Nodes of release 0.10 also send `restore` as `copy`, and `import` as `add`.
  | ({ readonly action: 'restore' | 'copy' } & Omit<RestoreRequest, 'unsigned'>)
  | { readonly action: 'export'; readonly prefix: string }
  | { readonly action: 'supplement' }
  | { readonly action: 'verify'; readonly repair: boolean; readonly timeoutMs?: number | undefined }
  | ({ readonly action: 'import' | 'add' } & ImportOptions)
  | ({ readonly action: 'backing' } & BackingRequest);

export class Parts {
  readonly #partitions: Partitions;
  readonly #limits = { backup: new DownloadLimit('backups'), export: new DownloadLimit('exports') };

  constructor(partitions: Partitions) {
    this.#partitions = partitions;
  }

  /** The numbers of all partitions. Errors: PARTITION_UNAVAILABLE or NOT_READY, unless each one is served or loading. */
  all(): number[] {
    const { held, map } = this.#partitions;
    const missing = map.partitions.find(
      (one) => (held.get(one)?.state ?? 'copying') === 'copying' && !map.holders(one).some(({ isUp }) => isUp),
    );
    if (missing !== undefined) throw this.#partitions.unavailable(missing);
    return map.partitions;
  }

  /** Runs a task whose result is a stream. Errors: PARTITION_UNAVAILABLE, and those of the task and of `body`. */
  async *stream(partition: number, task: Task, body?: Bytes): Download {
    // The digest of another region would hide a difference from it.
    const node = await this.#reserve(partition, task.action === 'digest');
    yield* this.#send(node, partition, task, body);
  }

  /** Like `stream`, for a task whose result is JSON. */
  async run<T>(partition: number, task: Task, body?: Bytes): Promise<T> {
    return (await json(this.stream(partition, task, body))) as T;
  }

  /** Runs a task at this node's copy. Errors: WRONG_NODE, BAD_ARGUMENT, and those of the task. */
  async serve(partition: number, request: object, body: Bytes): Promise<Bytes> {
    const task = request as Task;
    const held = this.#partitions.held.get(partition);
    const copy = held?.servingCopy;
    if (held === undefined || copy === undefined || (task.action === 'reserve' && held.state !== 'serving'))
      throw new MerganserError('WRONG_NODE', `${this.#partitions.self} does not serve partition ${partition} now`);
    const { pins } = held;
    if (task.action === 'reserve') {
      pins.reserve();
      return streamOf('{}');
    }
    if (task.action === 'backup') return this.#limits.backup.admit(pinned(pins, () => copy.handlers.backup()));
    if (task.action === 'export')
      return this.#limits.export.admit(pinned(pins, () => copy.handlers.exportKeys(task.prefix)));
    if (task.action === 'supplement')
      return this.#limits.export.admit(pinned(pins, () => exportSupplement(copy.parts.engine)));
    pins.begin();
    return streamOf(stringify(await execute(copy, task, body).finally(() => pins.end())));
  }

  async *#send(node: string, partition: number, task: Task, body?: Bytes): Download {
    if (node === this.#partitions.self) yield* await this.serve(partition, task, body ?? streamOf(''));
    else yield* requestPart(this.#partitions, node, { partition, task, body });
  }

  /** Returns the name of a node that keeps its copy for the next request. */
  async #reserve(partition: number, needsOwnRegion: boolean): Promise<string> {
    const partitions = this.#partitions;
    const deadline = performance.now() + SEARCH_MS;
    for (;;) {
      const others = partitions
        .remote(partition)
        .filter(({ region }) => !needsOwnRegion || region === partitions.options.region);
      const nodes = [...(partitions.local(partition) ? [partitions.self] : []), ...others.map(({ node }) => node)];
      let failure: unknown = partitions.unavailable(partition);
      for (const node of nodes) {
        try {
          await json(this.#send(node, partition, { action: 'reserve' }));
          return node;
        } catch (error) {
          failure = error;
        }
      }
      if (performance.now() > deadline) throw failure;
      await pause(RETRY_MS);
    }
  }
}

async function execute({ handlers, node, parts }: Copy, task: Task, body: Bytes): Promise<object> {
  if (task.action === 'restore' || task.action === 'copy') return handlers.restore(body, { ...task, unsigned: false });
  if (task.action === 'import' || task.action === 'add') return handlers.importKeys(body, task);
  if (task.action === 'compact') return parts.compaction.compact();
  if (task.action === 'digest') return handlers.digest();
  if (task.action === 'verify')
    return parts.waits.verify(task.repair, task.timeoutMs === undefined ? {} : { timeoutMs: task.timeoutMs });
  if (task.action !== 'backing' || !['save', 'fresh', 'load'].includes(task.method))
    throw new MerganserError('BAD_ARGUMENT', 'the task is unknown; run the same release at all nodes');
  const value: unknown = await node.backing(task.name)[task.method](task.id as string);
  return value === undefined ? {} : { value: toJson(value) };
}

async function* pinned(pins: Pins, begin: () => Bytes): Download {
  pins.begin();
  try {
    yield* begin();
  } finally {
    pins.end();
  }
}

export async function* streamOf(text: string): Download {
  yield utf8(text);
}
