/**
 * The source of server-sent events (event-stream.ts) for the read `since` of a log or stream. Its events are pages of new
 * entries, and their ids are cursors. So a client that reconnects receives each entry once, at any node.
 */
import type { Steps } from '../../../base/steps.js';
import type { Operation } from '../../../protocol/operands.js';
import type { Service } from '../../service/service.js';
import type { Log, Stream } from '../../../store/api/handles.js';
import type { Target } from '../../service/target.js';
import type { ConnectionMemory } from '../../memory/connection-memory.js';
import type { LiveEvent, LiveSource } from './event-stream.js';
import { encodeJson } from './json-answer.js';

/**
 * Streams the new entries of a log. A reconnecting client passes the id of its last event as `cursor`, which overrides
 * the cursor in `operation`. The constructor throws if the key is invalid.
 */
export class LiveLog implements LiveSource {
  readonly #service: Service;
  readonly #memory: ConnectionMemory;
  readonly #target: Target;
  /** The read `since`. Its `value` is the cursor, which advances with each page. */
  readonly #operation: Operation;
  readonly #changed: () => void;
  readonly #unwatch: () => void;

  constructor(
    service: Service,
    memory: ConnectionMemory,
    target: Target,
    operation: Operation,
    changed: () => void,
    cursor: string | undefined,
  ) {
    this.#service = service;
    this.#memory = memory;
    this.#target = target;
    this.#operation = { ...operation, value: cursor ?? operation.value };
    this.#changed = changed;
    this.#unwatch = service.store.watch(target.type, target.name, changed);
  }

  /** Returns the next page as an event, and advances the cursor; undefined if there is nothing new. */
  *next(): Steps<LiveEvent | undefined> {
    const page = (this.#target.handle(this.#service.store) as Log | Stream).lazySince(
      this.#operation.value as string | undefined,
    );
    // An empty page is sent only to report `missed`: the log's cap has dropped entries before the client received them.
    if (page.entries.length === 0 && !('missed' in page && page.missed)) return undefined;
    this.#operation.value = page.cursor;
    // Schedule another event for the entries that did not fit into this page.
    if (page.more === true) this.#changed();
    return { id: page.cursor, json: yield* encodeJson(this.#memory, page) };
  }

  end(): void {
    this.#unwatch();
  }
}
